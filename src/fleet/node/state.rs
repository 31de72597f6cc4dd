//! The one state of a node that tables, filters, counts, pages and metrics show.

use navarch_proto::{
    api::{HealthStatus, NodeInfo, NodeStatus},
    fleet::MachineActivity,
};

use super::{model::Node, scheduling_state::SchedulingState};
use crate::state::FleetState;

named_enum! {
    /// The state of a node. If several apply, the node has the first.
    NodeState {
        /// The machine is terminated.
        Terminated = "terminated",
        /// The node has a fault, a failed check or an interruption notice, also during its repair.
        Unhealthy = "unhealthy",
        /// The node was declared lost for missing heartbeats.
        Lost = "lost",
        /// The node's heartbeat is overdue. It is not declared lost while a breaker is open.
        Silent = "silent",
/// The fleet was restored from a snapshot, and the node's agent has not reported since.
Unconfirmed = "unconfirmed",
        /// The node is waiting for its work to end.
        Draining = "draining",
        /// The node's drain has finished.
        Drained = "drained",
        /// The node is cordoned in Navarch or in its scheduler, and not only as a spare.
        Cordoned = "cordoned",
        /// The node's scheduler cannot use it.
        NotReady = "not-ready",
        /// The node is ready to take the place of another.
        Spare = "spare",
        /// The node is kept for a job that has lost another, and starts no other job.
        Kept = "kept",
        /// The node is in service, with a health warning.
        Degraded = "degraded",
        /// The node is in service.
        Active = "active",
    }
}

impl NodeState {
    /// Returns whether the node works, and jobs can start on it.
    pub fn is_in_service(self) -> bool {
        matches!(self, Self::Active | Self::Degraded)
    }

    /// Returns whether the node exists, and is neither in service, nor a ready spare, nor kept for a job.
    pub fn is_out_of_service(self) -> bool {
        !self.is_in_service() && !matches!(self, Self::Spare | Self::Kept | Self::Terminated)
    }

    /// Returns whether the node is unhealthy or unreachable.
    pub fn is_failed(self) -> bool {
        matches!(self, Self::Unhealthy | Self::Lost | Self::Silent)
    }

    /// Reads the state from an API message. Releases up to 0.3.0 send only its parts.
    pub fn of_info(node: &NodeInfo) -> Self {
        Self::named(&node.state).unwrap_or(match node.status() {
            NodeStatus::Terminated => Self::Terminated,
            _ if !node.unhealthy_reasons.is_empty() => Self::Unhealthy,
            _ if node.lost => Self::Lost,
            NodeStatus::Unhealthy => Self::Unhealthy,
            _ if node.silent => Self::Silent,
            NodeStatus::Draining if node.drained => Self::Drained,
            NodeStatus::Draining => Self::Draining,
            _ if !node.cordoned_in_scheduler.is_empty() => Self::Cordoned,
            NodeStatus::Cordoned if node.spare => Self::Spare,
            NodeStatus::Cordoned => Self::Cordoned,
            _ if node.health_status() == HealthStatus::Degraded => Self::Degraded,
            NodeStatus::Active | NodeStatus::Unknown => Self::Active,
        })
    }
}

impl Node {
    /// Returns the node's state. Its record does not show whether it `is_silent`.
    pub fn state(&self, is_silent: bool) -> NodeState {
        match self.scheduling_state {
            SchedulingState::Terminated => NodeState::Terminated,
            _ if self.health.latched => NodeState::Unhealthy,
            _ if self.is_lost() => NodeState::Lost,
            _ if is_silent => NodeState::Silent,
            SchedulingState::Draining(drain) if drain.drained => NodeState::Drained,
            SchedulingState::Draining(_) => NodeState::Draining,
            _ if self.is_cordoned_by_others() => NodeState::Cordoned,
            SchedulingState::Cordoned if !self.is_held_only_as_spare() => NodeState::Cordoned,
            _ if self.unusable().is_some() => NodeState::NotReady,
            SchedulingState::Cordoned => NodeState::Spare,
            _ if self.health.verdict == HealthStatus::Degraded => NodeState::Degraded,
            SchedulingState::Active => NodeState::Active,
        }
    }

    fn is_held_only_as_spare(&self) -> bool {
        self.spare_since.is_some() && self.operation().is_none_or(|one| one.rollout.is_none())
    }
}

impl FleetState {
    /// Returns the node's state. `is_overdue` is whether its heartbeat is overdue, which
    /// `Liveness::node_state` supplies. Without that, only the nodes of a dark domain are silent.
    #[doc(hidden)]
    pub fn node_state(&self, node: &Node, is_overdue: bool) -> NodeState {
        match self.is_silent(node, is_overdue) {
            is_silent if !node.shows_snapshot() => match node.state(is_silent) {
                state if state.is_in_service() && self.kept_for(node).is_some() => NodeState::Kept,
                state => state,
            },
            _ if node.is_lost() => NodeState::Lost,
            true => NodeState::Silent,
            false => NodeState::Unconfirmed,
        }
    }

    pub(crate) fn is_silent(&self, node: &Node, is_overdue: bool) -> bool {
        (is_overdue && node.activity() != MachineActivity::Asleep) || self.is_in_outage(node)
    }
}
