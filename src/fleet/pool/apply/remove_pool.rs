use std::sync::Arc;

use navarch_proto::fleet::{Accepted, FleetSpec, RemovePool};

use crate::{
    breaker::model::BreakerKey,
    event::{Context, Event, EventKind, Subject},
    outcome::Refusal,
    proposal::shared,
    state::FleetState,
    wording::wording,
};

/// Deletes a pool that was removed from the configuration, once it has no machines left.
pub(crate) fn apply(
    proposal: &RemovePool,
    state: &mut FleetState,
    context: &mut Context<'_>,
) -> Result<Accepted, Refusal> {
    let pool = shared::pool(state, &proposal.pool)?;
    let name = pool.name.as_str();
    if !state.is_retiring(name) {
        return Err(Refusal::precondition(wording!(state.level(), pool_is_not_retiring(name))));
    }
    let occupancy = state.member_count(name).unwrap_or(state.instances.counts(name).occupancy());
    if occupancy > 0 {
        return Err(Refusal::precondition(wording!(
            state.level(),
            retiring_pool_has_instances(name, occupancy)
        )));
    }
    let mut spec = state.spec.as_deref().map_or_else(FleetSpec::default, FleetSpec::clone);
    spec.pools.retain(|known| known.name != name);
    let event = Event::new(EventKind::PoolRemoved, Subject::Pool(name))
        .reason(wording!(state.level(), retirement_finished()));
    context.emit(event);
    state.bill_members(name);
    state.pools.remove(name);
    state.pool_metrics.remove(name);
    state.breakers.remove(&BreakerKey::pool(name));
    state.spec_revision += 1;
    state.spec = Some(Arc::new(spec));
    Ok(Accepted { revision: state.spec_revision, ..Accepted::default() })
}
