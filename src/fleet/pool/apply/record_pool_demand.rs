use std::sync::Arc;

use navarch_proto::fleet::{
    Accepted, FleetSpec, NotifierSpec, PoolDemand, PoolSpec, ProviderSpec, RecordPoolDemand,
};

use crate::{
    config::queries::find_pool,
    event::{Context, Event, EventKind, Subject},
    instance::apply::launch_failures::same_launch_settings,
    outcome::Refusal,
    pool::model::Pool,
    proposal::shared,
    scheduler::readiness::scales_by_demand,
    state::FleetState,
};

/// Records a pool's job demand and node resources from its scheduler. Requires feature level 2.
pub(crate) fn apply(
    proposal: RecordPoolDemand,
    state: &mut FleetState,
    context: &mut Context<'_>,
) -> Result<Accepted, Refusal> {
    let pool = shared::pool(state, &proposal.pool)?;
    shared::check_revision(&format!("pool {}", pool.name), proposal.pool_revision, pool.revision)?;
    let mut after = (*pool).clone();
    if let Some(shapes) = proposal.shapes {
        after.shapes = Some(Arc::new(shapes));
    }
    if let Some(backoffs) = proposal.backoffs {
        after.backoffs = Arc::new(backoffs);
    }
    if let Some(demand) = proposal.demand {
        // Only an increase emits an event, which wakes the autoscaler. A decrease waits for the
        // autoscaler's next run, because demand also drops briefly between two jobs. The
        // release of a launch group must not wait.
        let before = pool.demand.as_ref().and_then(|known| known.nodes);
        let is_release = pool.gang_limit().is_some() && demand.nodes < before;
        if let Some(nodes) = demand.nodes.filter(|nodes| is_release || *nodes > before.unwrap_or(0))
        {
            let before = before.map_or("unknown".to_owned(), |nodes| nodes.to_string());
            let event =
                Event::new(EventKind::PoolDemandReported, Subject::Pool(pool.name.as_str()));
            context.emit(event.reason(&demand.summary).change("nodes", before, nodes));
        }
        let unchanged = pool.demand.as_ref().filter(|known| known.summary == demand.summary);
        let since_ms = unchanged.map_or(context.now.as_ms(), |known| known.since_ms);
        after.demand = Some(Arc::new(PoolDemand { since_ms, ..demand }));
    }
    state.pools.insert(after.name.clone(), Arc::new(after));
    Ok(Accepted::default())
}

/// Clears the recorded node resources, labels and taints of pools whose new machines may differ
/// from earlier ones, the recorded demand of pools that no longer autoscale on it, and the backoffs
/// of pools that have changed in any way.
pub(crate) fn forget_changed(pools: &mut [Arc<Pool>], before: &FleetSpec, after: &FleetSpec) {
    for pool in pools.iter_mut().filter(|pool| {
        pool.shapes.is_some() || pool.launch_groups.is_some() || pool.demand.is_some()
    }) {
        let name = pool.name.as_str();
        let specs = find_pool(before, name).zip(find_pool(after, name));
        let is_same = specs.is_some_and(|(old, new)| {
            same_launch_settings(old, new)
                && old.user_data == new.user_data
                && old.join_script == new.join_script
                && notifier(before, old) == notifier(after, new)
                && providers(before, old).eq(providers(after, new))
        });
        let shapes = pool.shapes.clone().filter(|_| is_same);
        let follows = specs.is_some_and(|(_, new)| scales_by_demand(new));
        let demand = pool.demand.clone().filter(|_| follows);
        let is_unchanged = specs.is_some_and(|(old, new)| old == new);
        let backoffs = if is_unchanged { Arc::clone(&pool.backoffs) } else { Arc::default() };
        let launch_groups = pool.launch_groups.clone().filter(|_| is_same && follows);
        *pool = Arc::new(Pool { shapes, launch_groups, demand, backoffs, ..(**pool).clone() });
    }
}

fn notifier<'a>(spec: &'a FleetSpec, pool: &'a PoolSpec) -> Option<&'a NotifierSpec> {
    pool.notifier.as_ref().or(spec.settings.as_ref().and_then(|one| one.notifier.as_ref()))
}

fn providers<'a>(
    spec: &'a FleetSpec,
    pool: &'a PoolSpec,
) -> impl Iterator<Item = &'a ProviderSpec> {
    spec.providers.iter().filter(|one| pool.providers.iter().any(|entry| entry.name == one.name))
}
