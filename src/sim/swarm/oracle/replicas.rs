//! The invariant about replicas. It follows "Room" in `docs/kubernetes-reference.md`.

use navarch_fleet::{Cause, FleetState};

use super::{Finding, Invariant};
use crate::swarm::{
    setup::pool_name,
    world::{Job, Machine, World},
};

/// Checks the eviction of a replica that has found no room.
pub(super) fn judge(
    machine: &Machine,
    replica: Job,
    world: &World,
    fleet: &FleetState,
) -> Option<Finding> {
    let (operation, controls) = (fleet.node(&machine.id)?.operation()?, &world.pools[machine.pool]);
    let is_planned = match operation.cause {
        Cause::Planned => true,
        // An operator's `pool scale` needs no room, for as long as its target stands.
        Cause::ScaleDown => {
            controls.lowered_at == 0
                || fleet.pool(&pool_name(machine.pool))?.scaled_down_at.is_none()
        }
        _ => false,
    };
    let has_stopped =
        [machine.stopped_in_boot, machine.halted_in_boot].contains(&Some(machine.boots));
    let is_working = !(has_stopped && replica.gpus[0]);
    let message =
        || format!("Navarch evicted a working replica of {} that had no room", machine.id);
    (is_planned && is_working && machine.hold.is_none_or(|hold| hold.drain.is_none()))
        .then(|| (Invariant::ReplicasHaveRoom, message()))
}
