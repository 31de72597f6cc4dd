//! Queries about machines and pools that several invariants use.

use navarch_fleet::{BreakerKey, FleetState, LogTime};
use navarch_proto::api::NodeStatus;

use super::REACTION;
use crate::swarm::{
    setup::{Mode, pool_name},
    time::HOUR,
    world::{Machine, World},
};

pub(super) fn status(machine: &Machine, fleet: &FleetState) -> NodeStatus {
    fleet.node(&machine.id).map_or(NodeStatus::Unknown, |node| node.status())
}

pub(super) fn target(fleet: &FleetState, pool: usize) -> usize {
    fleet.pool(&pool_name(pool)).map_or(0, |pool| pool.target as usize)
}

/// Returns how many machines a pool needs for its target and its spares.
pub(super) fn wanted(world: &World, fleet: &FleetState, pool: usize) -> usize {
    let setup = &world.setup.pools[pool];
    if setup.external.is_some() {
        return world.members(pool).count();
    }
    (target(fleet, pool) + setup.spares as usize).min(setup.max_nodes as usize)
}

/// Returns whether the operator or a breaker has stopped Navarch from changing the pool.
pub(super) fn is_stopped(world: &World, fleet: &FleetState, pool: usize) -> bool {
    let now = LogTime::from_ms(world.now);
    let keys = [BreakerKey::fleet(), BreakerKey::pool(&pool_name(pool))];
    let machines = world.machines.iter().filter(|one| one.pool == pool);
    let mut nodes = machines.filter_map(|one| fleet.node(&one.id)).filter(|node| !node.is_gone());
    let has_open = fleet.breakers().any(|(_, breaker)| breaker.is_open(now));
    let mut is_covered = || {
        keys.iter().filter_map(|key| fleet.breaker(key)).any(|one| one.is_open(now))
            || nodes.any(|node| fleet.stopped_by(node, now).is_some())
    };
    !world.allows_changes(pool) || (has_open && is_covered())
}

/// Returns the pools whose modes limit what Navarch does to the machine's node. An orphan's node has
/// no pool: "Nodes without a configured pool get the lowest mode of all external pools"
/// (docs/existing-fleet.md).
fn limiting_pools(machine: &Machine, world: &World) -> impl Iterator<Item = usize> {
    let has_no_pool = machine.is_orphan && machine.has_node;
    (0..world.pools.len()).filter(move |pool| {
        *pool == machine.pool || (has_no_pool && world.setup.pools[*pool].external.is_some())
    })
}

/// Returns whether the modes let Navarch repair or terminate the machine.
pub(super) fn may_change(machine: &Machine, world: &World) -> bool {
    limiting_pools(machine, world).all(|pool| world.setup.mode(pool) == Mode::Repair)
}

/// Returns whether Navarch may cordon the machine, and has had the time to do so.
pub(super) fn may_cordon(machine: &Machine, world: &World) -> bool {
    limiting_pools(machine, world).all(|pool| {
        world.setup.mode(pool) != Mode::Observe
            && world.pools[pool].observed_at + REACTION < world.now
    })
}

/// Returns whether the pool has lost machines recently, which limits its replacement launches.
pub(super) fn has_losses(world: &World, pool: usize) -> bool {
    let is_recent = |at: u64| world.now < at + 2 * HOUR;
    world.machines.iter().any(|one| one.pool == pool && one.terminated_at.is_some_and(is_recent))
}

/// Counts the machines beyond those that the pool keeps for `min_nodes` and its spares.
pub(super) fn above_minimum(world: &World, pool: usize) -> usize {
    let setup = &world.setup.pools[pool];
    world.members(pool).count().saturating_sub((setup.min_nodes + setup.spares) as usize)
}
