use std::sync::Arc;

use navarch_proto::fleet::{Accepted, RetryPool};

use crate::{
    event::{Context, Event, EventKind, Subject},
    instance::launch_failures::LaunchFailures,
    outcome::Refusal,
    proposal::shared,
    provider::model::Offering,
    state::FleetState,
};

/// Clears launch failures. With an instance id, only that instance's location is cleared. Without
/// one (an operator's retry), all failures, provider backoffs, the relaunch count and what was
/// learned from the scheduler are cleared.
pub(crate) fn apply(
    proposal: &RetryPool,
    state: &mut FleetState,
    context: &mut Context<'_>,
) -> Result<Accepted, Refusal> {
    let pool = shared::pool(state, &proposal.pool)?;
    shared::check_not_external(state, &pool)?;
    let served = match proposal.instance_id.as_str() {
        "" => None,
        id => Some(shared::instance(state, id)?.launch_place()),
    };
    let mut after = (*pool).clone();
    let is_over = |one: &LaunchFailures| served.as_ref().is_none_or(|place| one.place == *place);
    after.launch_failures.retain(|one| !is_over(one));
    let mut refusals = Vec::new();
    if served.is_none() {
        after.relaunched_at.clear();
        (after.shapes, after.demand) = (None, None);
        let had_groups = after.launch_groups.take().is_some();
        if std::mem::take(&mut after.backoffs) != Arc::default() || had_groups {
            // A poll that is in progress must not restore them.
            after.revision = after.revision.next();
        }
        refusals = backoffs_of(state, &proposal.pool);
    }
    if after != *pool || !refusals.is_empty() {
        let event = Event::new(EventKind::PoolRetried, Subject::Pool(pool.name.as_str()))
            .reason(&proposal.reason)
            .change("launch_failures", pool.failed_launches(), after.failed_launches())
            .change("repurchases", pool.relaunched_at.len(), after.relaunched_at.len())
            .change("refused_places", refusals.len(), 0);
        context.emit(event);
        for key in &refusals {
            state.backoffs.remove(key);
        }
        state.pools.insert(after.name.clone(), Arc::new(after));
    }
    Ok(shared::accepted_pool(state, pool.name.as_str()))
}

/// Returns the backoff keys of the pool's providers.
fn backoffs_of(state: &FleetState, pool: &str) -> Vec<Offering> {
    let Some(spec) = state.pool_spec(pool) else { return Vec::new() };
    let is_used = |key: &&Offering| {
        ["", pool].contains(&&*key.pool)
            && spec.providers.iter().any(|provider| provider.name == key.key.provider.as_str())
    };
    state.backoffs.keys().filter(is_used).cloned().collect()
}
