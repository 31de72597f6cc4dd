//! Predicts what a fleet restored from a snapshot will launch and terminate once it resumes.

use std::sync::Arc;

use navarch_fleet::{FleetState, Instance, InstanceState, Step};
use navarch_proto::{
    api::{EndAdoptionResponse, PoolForecast},
    fleet::PoolSpec,
};

/// Predicts the launches and terminations that follow the end of adopt mode. It uses stored
/// records only, so it excludes new autoscaler decisions and nodes that turn out to be lost,
/// and includes actions that a breaker, a cost budget or a scheduler will block.
pub fn forecast(fleet: &FleetState) -> EndAdoptionResponse {
    let pools =
        fleet.spec().into_iter().flat_map(|spec| &spec.pools).filter(|one| one.external.is_none());
    let to_terminate = fleet.instances().filter(|instance| match instance.state {
        InstanceState::Terminating => true,
        InstanceState::Failed => instance.may_have_machine(),
        InstanceState::Running => {
            let node = fleet.node_of_instance(instance.id.as_str());
            let operation = node.and_then(|node| node.operation());
            instance.is_being_replaced() || operation.is_some_and(|one| one.goal == Step::Terminate)
        }
        InstanceState::Provisioning
        | InstanceState::PendingRegistration
        | InstanceState::Terminated => false,
    });
    let lines = |instances: Vec<&Arc<Instance>>| {
        instances.into_iter().filter(|one| !fleet.is_observed(one)).map(|one| line(one)).collect()
    };
    let unregistered = fleet.instances_in_state(InstanceState::PendingRegistration);
    EndAdoptionResponse {
        pools: pools.map(|spec| pool_forecast(fleet, spec)).collect(),
        terminations: lines(to_terminate.collect()),
        unregistered: lines(unregistered.collect()),
        ..EndAdoptionResponse::default()
    }
}

fn pool_forecast(fleet: &FleetState, spec: &PoolSpec) -> PoolForecast {
    let name = spec.name.as_str();
    let counts = fleet.pool_counts(name);
    let target = fleet.pool(name).map_or(0, |one| one.target);
    let (size, wanted) = (counts.size(), target + fleet.wanted_spares(name, target));
    let is_frozen = fleet.is_paused(name)
        || spec.providers.iter().all(|one| fleet.machine_restriction(name, &one.name).is_some());
    let wanted = if is_frozen { size } else { wanted };
    let room = spec.max_nodes.saturating_sub(counts.occupancy());
    PoolForecast {
        name: name.to_owned(),
        target,
        size,
        unanswered_orders: counts.provisioning,
        to_buy: wanted.saturating_sub(size).min(room),
        to_terminate: size.saturating_sub(wanted),
    }
}

fn line(instance: &Instance) -> String {
    let machine = instance.provider_ref.as_ref().map_or("", |known| known.as_str());
    let Instance { id, pool, provider, state, .. } = instance;
    format!("{id} ({state}, machine {machine} of {provider}, pool {pool})")
}
