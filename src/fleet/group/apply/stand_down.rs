use navarch_proto::fleet::{Accepted, StandDown};

use crate::{
    event::{Context, Event, EventKind, Subject},
    outcome::Refusal,
    state::FleetState,
    time::LogTime,
    wording::wording,
};

/// Records that another replica group, restored later from a snapshot of this fleet, has taken over
/// the machines, as a machine's label shows. This group then stops launching and terminating
/// machines.
pub(crate) fn apply(
    proposal: &StandDown,
    state: &mut FleetState,
    context: &mut Context<'_>,
) -> Result<Accepted, Refusal> {
    if proposal.restored_ms <= state.restored_ms {
        return Err(Refusal::precondition(wording!(state.level(), not_superseded())));
    }
    if state.superseded_ms < proposal.restored_ms {
        let event = Event::new(EventKind::FleetSuperseded, Subject::Fleet).reason(&wording!(
            state.level(),
            launched_by_restored_group(
                &proposal.machine,
                LogTime::from_ms(proposal.restored_ms).to_timestamp()
            )
        ));
        context.emit(event);
        state.superseded_ms = proposal.restored_ms;
    }
    Ok(Accepted::default())
}
