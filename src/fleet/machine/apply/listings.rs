//! Records what providers list of the machines whose agents are silent.

use navarch_proto::fleet::{Accepted, Listing, RecordListings};

use crate::{limits::MAX_REFRESHED, outcome::Refusal, state::FleetState};

pub(crate) fn record(
    proposal: &RecordListings,
    state: &mut FleetState,
) -> Result<Accepted, Refusal> {
    if proposal.instances.len() > MAX_REFRESHED {
        return Err(Refusal::invalid(format!(
            "the listing has {} machines; the limit is {MAX_REFRESHED}",
            proposal.instances.len()
        )));
    }
    for entry in &proposal.instances {
        set(state, &entry.instance_id, entry.listing);
    }
    Ok(Accepted::default())
}

/// Replaces an instance's listing. A machine that stops or resumes to be billed gets its cost so far
/// stored.
pub(crate) fn set(state: &mut FleetState, id: &str, listing: Option<Listing>) {
    let known = state.instances.get(id).filter(|one| one.may_have_machine());
    let Some(instance) = known.filter(|one| one.listing != listing).cloned() else { return };
    let is_free = |listing: Option<Listing>| listing.is_some_and(|one| one.is_free);
    let changes_bill = is_free(instance.listing) != is_free(listing);
    if changes_bill {
        state.record_final_cost(&instance, 0);
    }
    let now = state.log_time;
    state.instances.update(id, |record| {
        record.listing = listing;
        if changes_bill {
            record.billed_until = Some(now);
        }
    });
}
