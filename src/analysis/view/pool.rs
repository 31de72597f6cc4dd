//! Converts pools to API messages.

use navarch_fleet::{FleetState, LogTime, Mode, Pool};
use navarch_proto::{
    api,
    fleet::{Autoscaling, autoscaling::Strategy},
};

use super::spares::spares_info;

/// Returns a pool's API message. This scans the pool's nodes.
pub fn pool_info(fleet: &FleetState, pool: &Pool) -> api::PoolInfo {
    let name = pool.name.as_str();
    let pause = fleet.pause_of(name);
    let spec = fleet.pool_spec(name).cloned().unwrap_or_default();
    let mut counts = fleet.pool_counts(name);
    counts.running = fleet.member_count(name).unwrap_or(counts.running);
    let healthy = fleet.nodes_in_pool(name).filter(|node| fleet.is_serving(node)).count();
    api::PoolInfo {
        name: name.to_owned(),
        target: fleet.target_and_spares(pool).0,
        mode: Mode::of(&spec).to_string(),
        external: spec.external.is_some(),
        min_nodes: spec.min_nodes,
        max_nodes: spec.max_nodes,
        size: counts.size(),
        occupancy: counts.occupancy(),
        provisioning: counts.provisioning,
        pending_registration: counts.pending_registration,
        running: counts.running,
        terminating: counts.terminating,
        failed: counts.failed,
        nodes: u32::try_from(fleet.node_count_in_pool(name)).unwrap_or(u32::MAX),
        healthy_nodes: u32::try_from(healthy).unwrap_or(u32::MAX),
        instance_type: spec.instance_type,
        providers: spec.providers.into_iter().map(|provider| provider.name).collect(),
        autoscaler: strategy_name(spec.autoscaling.as_ref()).to_owned(),
        reason: pool.reason.to_string(),
        held_reason: pool.held_reason.to_string(),
        replacement_held: pool.replacement_held.to_string(),
        scale_down_held: pool.scale_down_held.to_string(),
        spares: spares_info(fleet, pool, fleet.log_time()),
        demand: pool.demand.as_ref().map(|one| one.summary.clone()).unwrap_or_default(),
        demand_since: pool.demand.as_ref().map(|one| LogTime::from_ms(one.since_ms).to_timestamp()),
        paused: pause.is_some(),
        fleet_paused: fleet.fleet_pause().is_some(),
        pool_paused: pool.paused,
        paused_until: pause.and_then(|pause| pause.until).map(LogTime::to_timestamp),
        retiring: spec.retiring,
        cooldown_until: pool.cooldown.earlier().map(LogTime::to_timestamp),
        scale_up_after: pool.cooldown.up.map(LogTime::to_timestamp),
        scale_down_after: pool.cooldown.down.map(LogTime::to_timestamp),
        hold_until: pool.hold_until.map(LogTime::to_timestamp),
        revision: pool.revision.0,
        drifted: 0,
        in_service: None,
        out_of_service: None,
        failed_launches: pool.failed_launches(),
        next_launch_at: pool
            .launch_failures
            .iter()
            .map(|failures| failures.until)
            .min()
            .map(LogTime::to_timestamp),
    }
}

/// Returns the configuration name of an autoscaling strategy.
fn strategy_name(autoscaling: Option<&Autoscaling>) -> &'static str {
    match autoscaling.and_then(|autoscaling| autoscaling.strategy.as_ref()) {
        None => "",
        Some(Strategy::Reactive(_)) => "reactive",
        Some(Strategy::Demand(_)) => "demand",
        Some(Strategy::Queue(_)) => "queue",
        Some(Strategy::Scheduled(_)) => "scheduled",
        Some(Strategy::Predictive(_)) => "predictive",
        Some(Strategy::Composite(_)) => "composite",
    }
}
