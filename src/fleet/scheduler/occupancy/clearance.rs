//! The one rule for every action that can end work: the node is free, or the action's own deadline
//! has passed and evicted work has had its grace period.

use navarch_proto::{api::JobRecord, fleet::Witness};

use super::witnesses::{Observed, Occupancy};
use crate::{
    compat::feature::Feature,
    instance::model::Instance,
    limits::MAX_JOBS_PER_ENTRY,
    node::model::Node,
    operation::model::{Cause, Operation, Step},
    state::FleetState,
    time::LogTime,
};

/// Shows that an action ends no work without permission. Only this module can create one.
#[derive(Clone, Debug, PartialEq)]
pub struct Clearance {
    witness: Witness,
    observed_at: LogTime,
    jobs: Vec<JobRecord>,
}

impl Clearance {
    fn new(witness: Witness, seen: &Observed) -> Self {
        let jobs = seen.occupancy.jobs().iter().take(MAX_JOBS_PER_ENTRY).cloned().collect();
        Self { witness, observed_at: seen.at, jobs }
    }

    /// Returns `Idle` for a free node, `Busy` after a deadline, and `Dead` if only dead work is left.
    pub fn witness(&self) -> Witness {
        self.witness
    }

    /// Returns the time of the observation.
    pub fn observed_at(&self) -> LogTime {
        self.observed_at
    }

    /// Returns the jobs that the action ends.
    pub fn jobs(&self) -> &[JobRecord] {
        &self.jobs
    }
}

impl FleetState {
    /// Decides whether the node's operation may reset, restart or terminate the machine.
    ///
    /// # Errors
    ///
    /// Fails with a sentence that names the work that the operation waits for.
    #[doc(hidden)]
    pub fn clear(&self, node: &Node, seen: &Observed, now: LogTime) -> Result<Clearance, String> {
        let waiting = || format!("waiting for {} to end", seen.occupancy.work());
        let witness = match seen.occupancy {
            Occupancy::Free => Witness::Idle,
            _ if self.awaits_plan(node, now) => return Err(waiting()),
            _ if seen.is_dead && self.permits(node, Witness::Dead, now) => Witness::Dead,
            _ if seen.has_had_grace(now) && self.permits(node, Witness::Busy, now) => Witness::Busy,
            _ => return Err(waiting()),
        };
        Ok(Clearance::new(witness, seen))
    }

    /// Decides whether an operator who drained a node may terminate its machine. With
    /// `after_deadline`, that drain's deadline is the permission.
    ///
    /// # Errors
    ///
    /// Fails with the work that is still on the node.
    #[doc(hidden)]
    pub fn clear_for_operator(
        node: &Node,
        seen: &Observed,
        after_deadline: bool,
        now: LogTime,
    ) -> Result<Clearance, String> {
        match seen.occupancy {
            Occupancy::Free => Ok(Clearance::new(Witness::Idle, seen)),
            _ if after_deadline && node.is_overdue(seen, now) => {
                Ok(Clearance::new(Witness::Busy, seen))
            }
            _ => Err(seen.occupancy.work()),
        }
    }

    /// Decides whether the provider may be called for a step that is already in the Raft log. The
    /// call may be a retry, so work may have started since. A machine without a node was checked
    /// against its scheduler when it was given up.
    ///
    /// # Errors
    ///
    /// Fails with a sentence that names the work that the call waits for.
    #[doc(hidden)]
    pub fn clear_call(
        &self,
        instance: &Instance,
        step: Step,
        observe: impl FnOnce(&Node) -> Observed,
        now: LogTime,
    ) -> Result<Clearance, String> {
        let node = self.node_of_instance(instance.id.as_str()).filter(|node| {
            self.has_operations() && (step != Step::Terminate || node.terminates_if_free())
        });
        let seen = node.map(|node| (node, observe(node)));
        // An earlier request may have silenced the witnesses, so only work that they have seen stops
        // a termination.
        match seen.filter(|(node, seen)| {
            step != Step::Terminate
                || !seen.occupancy.jobs().is_empty()
                || node.delays_termination()
        }) {
            Some((node, seen)) => self.clear(node, &seen, now),
            None => {
                Ok(Clearance { witness: Witness::Unspecified, observed_at: now, jobs: Vec::new() })
            }
        }
    }

    /// Returns whether the node's operation may act on what `witness` says. Every replica checks
    /// this again.
    pub(crate) fn permits(&self, node: &Node, witness: Witness, now: LogTime) -> bool {
        let is_due = |deadline: Option<LogTime>| deadline.is_some_and(|at| at <= now);
        let Some(operation) = node.operation() else { return witness == Witness::Idle };
        match witness {
            Witness::Idle => true,
            Witness::Busy => is_due(self.operation_deadline(node, operation, now)),
            Witness::Dead if node.is_lost() => {
                matches!(operation.cause, Cause::Unreachable | Cause::Orphan)
            }
            Witness::Dead if self.supports(Feature::LeaderPlans) => {
                is_due(node.lifecycle().dead_work.running_deadline())
            }
            Witness::Dead => is_due(self.dead_work_deadline(node, now)),
            Witness::Unspecified => false,
        }
    }
}

impl Node {
    /// Returns whether the machine is being terminated only because it was free.
    #[doc(hidden)]
    pub fn terminates_if_free(&self) -> bool {
        self.lifecycle().terminates_if_free
    }

    /// Returns whether work has started since that decision, and has not been seen to end.
    #[doc(hidden)]
    pub fn delays_termination(&self) -> bool {
        self.terminates_if_free() && self.administrative.unfinished_drain().is_some()
    }

    /// Returns whether the node's drain waits for jobs. A finished drain continues if work appears
    /// before the step that would end it.
    pub(crate) fn waits_for_jobs(&self) -> bool {
        let is_kept_waiting = |one: &Operation| match one.step() {
            Some(Step::Drain) => true,
            Some(step) if step.ends_work() => one.started_at.is_none() || self.delays_termination(),
            _ => false,
        };
        self.administrative.unfinished_drain().is_some()
            && self.operation().is_none_or(is_kept_waiting)
    }

    /// Returns whether the node may still have work, although the deadline of an operator's drain
    /// has passed and evicted work has had its grace period.
    #[doc(hidden)]
    pub fn is_overdue(&self, seen: &Observed, now: LogTime) -> bool {
        let deadline = self.operator_hold().and_then(|hold| hold.drain?.deadline);
        seen.occupancy != Occupancy::Free
            && seen.has_had_grace(now)
            && deadline.is_some_and(|at| at <= now)
    }
}
