use navarch_proto::fleet::{Accepted, RecordObserved};

use crate::{outcome::Refusal, state::FleetState, wording::wording};

/// Advances the index of the last event delivered to observers. It emits no event, because that
/// event would need delivery too.
pub(super) fn apply(
    proposal: &RecordObserved,
    state: &mut FleetState,
) -> Result<Accepted, Refusal> {
    let newest = state.last_event_index();
    if proposal.event_index > newest {
        return Err(Refusal::invalid(wording!(
            state.level(),
            observed_event_not_found(proposal.event_index, newest)
        )));
    }
    state.observed_event_index = state.observed_event_index.max(proposal.event_index);
    Ok(Accepted::default())
}
