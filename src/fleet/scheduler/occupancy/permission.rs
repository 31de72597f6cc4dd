//! The deadlines after which work may be ended: that of an operation's clocks, and that of an
//! operator's drain. `docs/jobs.md` shows them as a table.

use super::{removal::JobRule, scope::RepairScope};
use crate::{
    compat::{self, feature::Feature},
    node::model::Node,
    operation::{
        hold::DrainRequest,
        model::{Cause, Operation},
        projection::DRAIN_LIMIT_MS,
    },
    problem::model::Problem,
    state::FleetState,
    time::LogTime,
};

/// Shows that jobs on a node may be evicted once a deadline has passed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Permission {
    deadline: LogTime,
    is_interruption: bool,
    reason: String,
    scope: RepairScope,
}

impl Permission {
    pub(crate) fn new(deadline: LogTime, reason: String) -> Self {
        Self { deadline, is_interruption: false, reason, scope: RepairScope::Node }
    }

    /// Returns when the jobs may be evicted.
    pub fn deadline(&self) -> LogTime {
        self.deadline
    }

    /// Returns whether the cloud ends the jobs at the deadline, so that they must leave before it.
    pub fn is_interruption(&self) -> bool {
        self.is_interruption
    }

    /// Returns the part of the node whose jobs may be evicted.
    pub fn scope(&self) -> &RepairScope {
        &self.scope
    }

    /// Returns why the node's jobs have to leave.
    pub fn reason(&self) -> &str {
        &self.reason
    }
}

impl DrainRequest {
    /// Returns a request whose deadline, if any, is counting down.
    pub(crate) const fn until(deadline: Option<LogTime>) -> Self {
        Self { deadline, suspended_at: None }
    }

    /// Returns the deadline, unless it is suspended.
    pub(crate) fn running_deadline(self) -> Option<LogTime> {
        self.deadline.filter(|_| self.suspended_at.is_none())
    }

    /// Starts, suspends or resumes the countdown. `limit_ms` is `None` while it must not run.
    pub(crate) fn counted(self, limit_ms: Option<u64>, now: LogTime) -> Self {
        match (self.deadline, self.suspended_at, limit_ms) {
            (None, _, Some(limit_ms)) => Self::until(Some(now.plus_ms(limit_ms))),
            (Some(_), None, None) if JobRule::Suspension.is_enforced() => {
                Self { suspended_at: Some(now), ..self }
            }
            (Some(deadline), Some(at), Some(_)) => {
                Self::until(Some(deadline.plus_ms(now.as_ms().saturating_sub(at.as_ms()))))
            }
            _ => self,
        }
    }
}

impl FleetState {
    /// Returns the permissions to evict a node's working jobs: that of an operator's unfinished
    /// drain, and that of the node's operation.
    #[doc(hidden)]
    pub fn permissions(&self, node: &Node, now: LogTime) -> impl Iterator<Item = Permission> {
        let of_hold = node.operator_hold().zip(node.operator_deadline()).map(|(hold, deadline)| {
            let reason = format!("{} drained the node: {}", hold.actor, hold.reason);
            Permission::new(deadline, reason.trim_end_matches([':', ' ']).to_owned())
        });
        let operation = node.operation().filter(|_| !self.awaits_plan(node, now));
        let of_operation = operation.and_then(|operation| {
            let deadline = self.operation_deadline(node, operation, now)?;
            let is_interruption = operation.cause == Cause::Interruption;
            let (reason, scope) = (operation.reason.to_string(), self.scope(node));
            Some(Permission { deadline, is_interruption, reason, scope })
        });
        of_hold.into_iter().chain(of_operation)
    }

    /// Returns when an operation may end the node's work, or `None` if it has to wait for the work.
    pub(crate) fn operation_deadline(
        &self,
        node: &Node,
        operation: &Operation,
        now: LogTime,
    ) -> Option<LogTime> {
        match self.supports(Feature::Occupancy) {
            true => self.drain_deadline(node, operation, now),
            false => compat::deadlines::enforced(self, node, operation, now),
        }
    }

    /// Returns how long the repair of a fault waits for working jobs.
    pub(crate) fn repair_wait_ms(&self, node: &Node) -> u64 {
        self.drain_limit_ms(node).unwrap_or(DRAIN_LIMIT_MS)
    }

    /// Returns how long a repair that an operator requests waits for working jobs, if there is a limit.
    #[doc(hidden)]
    pub fn request_wait_ms(&self, node: &Node, now: LogTime) -> Option<u64> {
        self.drain_limit_ms(node).or(self.has_confirmed_fault(node, now).then_some(DRAIN_LIMIT_MS))
    }

    /// Returns how long an operation lets jobs run for its own reason. On a healthy machine, only a
    /// limit that the user has set applies.
    pub(crate) fn own_limit_ms(
        &self,
        node: &Node,
        operation: &Operation,
        now: LogTime,
    ) -> Option<u64> {
        match operation.cause {
            Cause::Operator => self.request_wait_ms(node, now),
            Cause::Planned => {
                Some(self.rollout_of(operation)?.spec.drain_deadline_ms).filter(|ms| *ms > 0)
            }
            Cause::Interruption
            | Cause::ScaleDown
            | Cause::Unreachable
            | Cause::Fault
            | Cause::Orphan
            | Cause::Preflight
            | Cause::NotJoined
            | Cause::Check => None,
        }
    }

    /// Names the key or flag that sets a deadline for a drain that has none, if there is one.
    #[doc(hidden)]
    pub fn deadline_advice(&self, node: &Node) -> Option<String> {
        let command = |verb, id| format!("`{} --deadline DURATION`", Problem::command(verb, id));
        let terminate = || Some(command("instance terminate", self.instance_of(node)?.id.as_str()));
        let drain = node.operation().and_then(|one| Some((one.cause, one.drain?.deadline)));
        let setting = match drain {
            _ if node.operator_deadline().is_some() => return None,
            None if self.has_scheduler(node) => command("drain", node.id.as_str()),
            None | Some((Cause::ScaleDown | Cause::Unreachable, None)) => terminate()?,
            Some((Cause::Operator, None)) => "`scheduler.drain_deadline`".to_owned(),
            Some((Cause::Planned, None)) => "a rollout's `--deadline`".to_owned(),
            Some(_) => return None,
        };
        Some(format!("{setting} sets a deadline"))
    }
}

impl Node {
    /// Returns the deadline of an operator's drain, until that drain has found the node free.
    #[doc(hidden)]
    pub fn operator_deadline(&self) -> Option<LogTime> {
        self.administrative.unfinished_drain()?;
        self.operator_hold()?.drain?.deadline
    }
}
