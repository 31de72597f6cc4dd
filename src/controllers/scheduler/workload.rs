//! Finds the idle nodes on which active health checks may run.

use std::sync::Arc;

use navarch_fleet::{FleetState, LogTime, Node, PoolName};
use navarch_scheduler::WaitingWork;
use navarch_store::liveness::Liveness;

use super::{
    capacity::partition,
    schedulers::{SchedulerAnswer, Schedulers},
};
use crate::check::workload::Workload;

/// Without a scheduler, a node counts as idle below this GPU utilization, in percent.
const IDLE_BELOW: u8 = 5;

/// Determines whether nodes are idle, from scheduler reports or, without a scheduler, from
/// heartbeats.
pub(crate) struct KnownWork(pub(crate) Arc<Liveness>, pub(crate) Schedulers);

impl Workload for KnownWork {
    fn is_idle(&self, fleet: &FleetState, node: &Node, now: LogTime) -> bool {
        let Self(liveness, schedulers) = self;
        liveness.is_live(fleet.settings(), node.number, now.as_ms())
            && match schedulers.of_any(fleet, node.pool.as_ref(), now.as_ms()) {
                SchedulerAnswer::Fresh(view) => {
                    let seen = view.node(node.id.as_str());
                    let replicas = view.replicas.get(node.id.as_str());
                    !view.may_have_work(fleet, node)
                        && (seen.is_none_or(|one| one.protection.is_none())
                            || replicas.is_some_and(|found| found.is_only_protection))
                }
                SchedulerAnswer::NoScheduler => {
                    let utilization =
                        liveness.last_seen(fleet, node.number).and_then(|one| one.utilization);
                    utilization.map_or(node.gpu_count == 0, |percent| percent < IDLE_BELOW)
                        && !node.has_unread_gpus()
                }
                SchedulerAnswer::NotYet | SchedulerAnswer::Silent(_) => false,
            }
    }

    fn stays_idle(&self, fleet: &FleetState, node: &Node, now: LogTime) -> Option<bool> {
        self.1.stays_idle(fleet, node, now)
    }

    fn has_waiting_jobs(&self, fleet: &FleetState, pool: &PoolName, now: LogTime) -> bool {
        let own = fleet.pool_spec(pool.as_str()).map(|spec| partition(fleet, spec));
        let waits = |work: &WaitingWork| {
            work.not_for_machines.is_none()
                && (work.partitions.is_empty()
                    || work.partitions.iter().any(|one| own == Some(one)))
        };
        match self.1.of(fleet, pool, now.as_ms()) {
            SchedulerAnswer::Fresh(view) => view.snapshot.waiting.iter().any(waits),
            SchedulerAnswer::Silent(_) => true,
            SchedulerAnswer::NoScheduler | SchedulerAnswer::NotYet => false,
        }
    }
}

impl Schedulers {
    /// Returns whether a node that its operation has cordoned is idle and gets no new job, or `None`
    /// if that is not known yet.
    pub(crate) fn stays_idle(&self, fleet: &FleetState, node: &Node, now: LogTime) -> Option<bool> {
        match self.of_any(fleet, node.pool.as_ref(), now.as_ms()) {
            SchedulerAnswer::Fresh(view) if view.may_have_work(fleet, node) => Some(false),
            // A scheduler poll reads nodes before jobs, so if it shows the node as cordoned, it
            // also shows every job that started before the cordon. Polls from before the node's
            // operation began are ignored, because they may show an earlier cordon.
            SchedulerAnswer::Fresh(view) => {
                let is_held = view.node(node.id.as_str()).is_none_or(|one| {
                    one.cordoned_by_us.is_some() || one.cordoned_by_others.is_some()
                });
                (is_held && node.operation()?.created_at.as_ms() < view.at_ms).then_some(true)
            }
            // No scheduler is needed here: the agent starts no active check while the GPUs are in
            // use.
            SchedulerAnswer::NoScheduler => Some(true),
            SchedulerAnswer::NotYet | SchedulerAnswer::Silent(_) => None,
        }
    }
}
