//! The invariants about rollouts.

use std::collections::BTreeSet;

use navarch_fleet::{Cause, FleetState, MemberState, Node, RolloutState};
use navarch_proto::api::NodeStatus;

use super::{Finding, Invariant, Oracle, jobs::LOST, queries::wanted};
use crate::swarm::{
    setup::pool_name,
    world::{Machine, World},
};

/// The machines of one pool that Navarch reports as unavailable.
#[derive(Default)]
pub(super) struct Availability {
    /// The machines whose nodes are out of service, except spares.
    out: BTreeSet<usize>,
    /// The spares that a rollout is working on, which therefore cannot be activated.
    reserved: BTreeSet<usize>,
    /// The pool's peak number of registered machines, capped at its target size plus spares.
    size: usize,
    /// How many machines the pool is short of `size`.
    missing: usize,
}

/// Returns whether Navarch displays the machine as draining for a rollout.
pub(super) fn is_in_turn(machine: &Machine, fleet: &FleetState) -> bool {
    fleet.node(&machine.id).is_some_and(|node| {
        node.status() == NodeStatus::Draining && node.scheduling_reason.starts_with("rollout ")
    })
}

/// Returns whether another operation, such as a repair, has taken over a drain or replacement that
/// a rollout started.
pub(super) fn was_taken_over(machine: &Machine, fleet: &FleetState) -> bool {
    let mut parts = fleet.rollouts().filter_map(|rollout| rollout.member(&machine.id));
    parts.any(|part| part.message.contains(" took over: "))
}

impl Oracle {
    /// Checks `--max-unavailable` whenever a rollout has taken a node out of service. Other nodes
    /// that became unavailable since the last check are not counted, because they may still have
    /// been available when the rollout acted.
    pub(super) fn judge_rollouts(&mut self, world: &World, fleet: &FleetState) -> Vec<Finding> {
        let mut findings = Vec::new();
        for (pool, controls) in world.pools.iter().enumerate() {
            let Some(rollout) = &controls.rollout else { continue };
            let before = self.availability.remove(&pool).unwrap_or_default();
            let now = availability(world, fleet, pool, before.size);
            let new = now.out.difference(&before.out).filter(|one| !before.reserved.contains(*one));
            // A machine that is gone, or does not respond to its scheduler, is out of service already.
            let was_serving = |one: &Machine| {
                one.terminated_at.is_none()
                    && (!world.has_scheduler() || world.now < one.reachable_at + LOST)
            };
            let new = new.map(|one| &world.machines[*one]);
            let taken = new.filter(|one| is_in_turn(one, fleet) && was_serving(one)).count();
            // Nodes whose scale-down has just started are not counted, because they may have been
            // back in service earlier in this simulation step.
            let stayed = now.out.intersection(&before.out).filter(|one| {
                let operation =
                    fleet.node(&world.machines[**one].id).and_then(|node| node.operation());
                operation.is_none_or(|one| {
                    one.cause != Cause::ScaleDown || one.created_at.as_ms() < world.now
                })
            });
            let total = taken + stayed.count() + now.missing.min(before.missing);
            let limit = rollout.order.max_unavailable as usize;
            if taken > 0 && total > limit {
                let name = pool_name(pool);
                let message =
                    format!("{name} has {total} nodes unavailable; its rollout allows {limit}");
                findings.push((Invariant::RolloutsKeepLimit, message));
            }
            self.availability.insert(pool, now);
        }
        findings
    }
}

fn availability(world: &World, fleet: &FleetState, pool: usize, size: usize) -> Availability {
    let nodes = world.machines.iter().filter(|one| one.pool == pool).filter_map(|machine| {
        Some((machine.number, &**fleet.node(&machine.id).filter(|node| !node.is_gone())?))
    });
    // An orphan's node belongs to no pool.
    let nodes: Vec<(usize, &Node)> = nodes.filter(|(_, node)| node.pool.is_some()).collect();
    let members = nodes.iter().filter(|(number, _)| !world.machines[*number].is_orphan);
    let instances: Vec<_> = members.filter_map(|(_, node)| fleet.instance_of(node)).collect();
    let registered = instances.len();
    // A replacement that runs beside the old machine does not make the pool larger.
    let replacements = instances.iter().filter_map(|old| old.replaced_by.as_ref());
    let pairs = replacements.filter(|id| instances.iter().any(|new| new.id == **id)).count();
    let size = size.max(registered - pairs).min(wanted(world, fleet, pool));
    let is_out = |node: &Node| node.status() != NodeStatus::Active && node.spare_since.is_none();
    // A draining machine and its replacement are one position in the pool.
    let is_doubled = |node: &Node| {
        let turns = fleet.rollouts().flat_map(|rollout| rollout.in_progress());
        let mut turns = turns.filter(|(id, _)| {
            fleet.node(id.as_str()).is_some_and(|old| !old.is_gone() && is_out(old))
        });
        turns.any(|(_, turn)| turn.successor.is_some() && turn.successor == node.instance_id)
    };
    let out = nodes.iter().filter(|(_, node)| is_out(node) && !is_doubled(node));
    let out = out.map(|(number, _)| *number).collect();
    let is_reserved = |node: &Node| {
        node.spare_since.is_some() && node.operation().is_some_and(|one| one.rollout.is_some())
    };
    let reserved = nodes.iter().filter(|(_, node)| is_reserved(node)).map(|one| one.0).collect();
    Availability { out, reserved, size, missing: size.saturating_sub(registered) }
}

/// Reports a running rollout that has no node in progress, although its whole pool is healthy and
/// in service.
pub(super) fn is_stalled(world: &World, fleet: &FleetState, pool: usize) -> Option<Finding> {
    let rollout = fleet.rollout(world.pools[pool].rollout.as_ref()?.id)?;
    let is_fine = |machine: &Machine| {
        let node = fleet.node(&machine.id).filter(|_| machine.is_sound(world.now));
        machine.hold.is_none()
            && node.is_some_and(|node| node.status() == NodeStatus::Active || node.is_ready_spare())
    };
    // "No node starts while `--max-unavailable` of the pools' nodes are out of service for any
    // reason" (docs/rollouts.md). That includes the lost nodes of removed external machines.
    let lost = world.machines.iter().filter(|one| {
        one.pool == pool
            && one.is_external()
            && fleet.node(&one.id).is_some_and(|node| node.is_lost())
    });
    let limit = world.pools[pool].rollout.as_ref()?.order.max_unavailable as usize;
    let is_stalled = rollout.state == RolloutState::Running
        && lost.count() < limit.max(1)
        && rollout.count(MemberState::InProgress) == 0
        && world.members(pool).count() == wanted(world, fleet, pool)
        && world.live().filter(|one| one.pool == pool).all(is_fine);
    let message = || format!("the rollout of {} is not making progress", pool_name(pool));
    is_stalled.then(|| (Invariant::RolloutsProgress, message()))
}
