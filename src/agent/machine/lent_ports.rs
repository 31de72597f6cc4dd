//! Records that a fabric port is lent, and decides whether that explains its outage.

use super::{
    memory::Phase,
    scan::{Scan, State},
};

/// Records that the port's interface, or its whole card, is lent.
pub(super) fn note_away(scan: &mut Scan<'_>, id: &str) {
    scan.memory.lent.insert(id.to_owned());
    scan.memory.attachments.entry(id.to_owned()).or_default().phase = Phase::Away;
    forget_outage(scan, id);
}

/// Prevents an outage that a move has caused from counting as a flap.
pub(super) fn forget_outage(scan: &mut Scan<'_>, id: &str) {
    if let Some(known) = scan.memory.ports.get_mut(id) {
        (known.is_up, known.unconfirmed_ms) = (false, None);
    }
}

pub(super) fn phase(scan: &Scan<'_>, id: &str) -> Phase {
    scan.memory.attachments.get(id).map_or(Phase::OnHost, |one| one.phase)
}

/// Returns the check state and the explanation for a port that is down, if lending explains that.
pub(super) fn explain_outage(scan: &Scan<'_>, id: &str) -> Option<(State, &'static str)> {
    match phase(scan, id) {
        Phase::OnHost => None,
        Phase::Away => Some((State::Unknown, "while its interface is lent to a container")),
        Phase::Starting { .. } => Some((State::Unknown, "but its interface has only just started")),
        Phase::Disabled => {
            // A disabled interface is no evidence that an earlier problem has ended.
            let has_problem =
                scan.memory.open.get("port-down").is_some_and(|ports| ports.contains_key(id));
            let state = if has_problem { State::Unknown } else { State::Good };
            Some((state, "because its interface is disabled until a container uses it again"))
        }
    }
}
