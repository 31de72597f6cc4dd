//! The invariants about jobs that have ended. They follow "Jobs that run again" in `docs/jobs.md`.

use navarch_fleet::FleetState;
use navarch_proto::api::NodeStatus;

use super::{
    Finding, Invariant, REACTION,
    queries::{is_stopped, may_change, status},
};
use crate::swarm::{
    scenario::Exit,
    time::SECOND,
    world::{EndedJob, World},
};

/// Checks a requeue that Navarch has just requested.
pub(super) fn is_wrong(ended: &EndedJob, world: &World) -> Option<Finding> {
    let machine = &world.machines[ended.machine];
    let (opened_at, closes_at) = world.pools[machine.pool].breaker_open;
    ended.requeues.last().filter(|at| **at >= world.now)?;
    // A machine that has sent nothing since may have died before the job.
    let has_died = machine.heartbeat_at < ended.at + 2 * SECOND && !machine.is_running(world.now);
    let (invariant, why) = match ended.exit {
        Exit::Success | Exit::Cancellation => (Invariant::RestartsNeedFailure, "had not failed"),
        _ if !ended.work.can_restart => (Invariant::RestartsNeedFailure, "may not be requeued"),
        _ if !(ended.is_hit || has_died) => {
            (Invariant::RestartsNeedFailure, "had failed for its own error")
        }
        // A restore can lose the record of the first time.
        _ if ended.requeues.len() > 1 && machine.is_tracked => {
            (Invariant::RestartsNeedFailure, "had been requeued before")
        }
        _ if !machine.is_orphan && !world.allows_changes(machine.pool) => {
            (Invariant::SafeguardsApply, "has a pool that allows no changes")
        }
        _ if !machine.is_orphan && (opened_at..closes_at).contains(&world.now) => {
            (Invariant::SafeguardsApply, "has a pool whose breaker is open")
        }
        _ if machine.hold.is_some_and(|hold| hold.since + REACTION < world.now)
            && !machine.has_stale_record
            && !machine.is_given_up =>
        {
            (Invariant::SafeguardsApply, "was on a machine in maintenance")
        }
        Exit::Error => return None,
    };
    Some((invariant, format!("{} was requeued, although it {why}", ended.work.id)))
}

/// Finds a job that is known to have crashed on the GPU with XID 79, although nothing prevents its requeue.
pub(super) fn is_left(ended: &EndedJob, world: &World, fleet: &FleetState) -> Option<Finding> {
    let (machine, job) = (&world.machines[ended.machine], ended.job);
    // A mostly faulty pool is left alone (docs/safeguards.md).
    let unwell =
        world.members(machine.pool).filter(|one| status(one, fleet) != NodeStatus::Active).count();
    let is_left = ended.exit == Exit::Error
        && ended.requeues.is_empty()
        && ended.work.can_restart
        && ended.is_known
        && (job.holds_all_gpus() || (job.gpus[0] && job.is_mapped))
        && machine.is_tracked
        && machine.hold.is_none()
        && !machine.is_orphan
        && may_change(machine, world)
        && !is_stopped(world, fleet, machine.pool)
        && (unwell <= 2 || unwell * 100 <= world.members(machine.pool).count() * 55);
    is_left.then(|| {
        (
            Invariant::CrashedJobsRestart,
            format!("{} has stayed failed after its crash", ended.work.id),
        )
    })
}
