use navarch_proto::fleet::{Accepted, RecordObserved};

use crate::{outcome::Refusal, state::FleetState};

/// Advances the index of the last event delivered to observers. It emits no event, because that
/// event would need delivery too.
pub(super) fn apply(
    proposal: &RecordObserved,
    state: &mut FleetState,
) -> Result<Accepted, Refusal> {
    let newest = state.last_event_index();
    if proposal.event_index > newest {
        return Err(Refusal::invalid(format!(
            "event {} was not there to be observed; the newest is {newest}",
            proposal.event_index
        )));
    }
    state.observed_event_index = state.observed_event_index.max(proposal.event_index);
    Ok(Accepted::default())
}
