use navarch_proto::fleet::{Accepted, StandDown};

use crate::{
    event::{Context, Event, EventKind, Subject},
    outcome::Refusal,
    state::FleetState,
    time::LogTime,
};

/// Records that a later restore of this fleet has taken over its machines, as a machine's label
/// shows. This group then stops launching and terminating.
pub(super) fn apply(
    proposal: &StandDown,
    state: &mut FleetState,
    context: &mut Context<'_>,
) -> Result<Accepted, Refusal> {
    if proposal.restored_ms <= state.restored_ms {
        return Err(Refusal::precondition("no group was restored later than this one"));
    }
    if state.superseded_ms < proposal.restored_ms {
        let event = Event::new(EventKind::FleetSuperseded, Subject::Fleet).reason(&format!(
            "machine {} was bought by a group that was restored from a snapshot at {}",
            proposal.machine,
            LogTime::from_ms(proposal.restored_ms).to_timestamp()
        ));
        context.emit(event);
        state.superseded_ms = proposal.restored_ms;
    }
    Ok(Accepted::default())
}
