//! Queries for sweeps, which run a health check on many nodes. A controller plans them.

use std::sync::Arc;

use navarch_proto::api::{ActiveCheck, Sweep, SweepState};

use crate::{
    node::model::Node,
    operation::model::Cause,
    pool::mode::{Mode, Restriction},
    rollout::turn::PROGRAMS_LABEL,
    state::FleetState,
    time::LogTime,
};

/// The node label with which an agent advertises support for active health checks.
pub const ACTIVE_CHECKS_LABEL: &str = "navarch.active-checks";

/// Returns the user-facing name of a health check sweep, such as `check-3`.
pub fn sweep_name(id: u64) -> String {
    format!("check-{id}")
}

impl Node {
    /// Returns whether the node is reserved for an active health check.
    pub fn is_being_checked(&self) -> bool {
        self.operation().is_some_and(|operation| operation.cause == Cause::Check)
    }
}

impl FleetState {
    /// Returns the running and recently finished health check sweeps, oldest first.
    pub fn sweeps(&self) -> impl DoubleEndedIterator<Item = &Arc<Sweep>> {
        self.sweeps.values()
    }

    /// Returns the health check sweep with this ID, if it is still stored.
    pub fn sweep(&self, id: u64) -> Option<&Arc<Sweep>> {
        self.sweeps.get(&id)
    }

    /// Returns the health check sweep that is running in a pool. A pool has at most one.
    pub fn running_sweep(&self, pool: &str) -> Option<&Arc<Sweep>> {
        self.sweeps().find(|one| one.state() == SweepState::Running && one.pool == pool)
    }

    /// Returns why an active check may not run on the node now, without considering its jobs.
    pub fn check_obstacle(&self, node: &Node, check: &ActiveCheck, now: LogTime) -> Option<String> {
        let name = &check.diagnostic;
        let obstacle = match node.operation() {
            _ if self.is_leaving(node) => "the machine is terminated or being terminated",
            Some(one) => return Some(format!("the node has operation {} ({})", one.id, one.cause)),
            None if node.is_lost() => "the node sends no heartbeats",
            None if node.maintenance_since().is_some() => "the node is in maintenance",
            None if node.health.latched => "the node is unhealthy",
            None if node.awaits_preflight => "the node awaits its preflight check",
            None if self.stopped_by(node, now).is_some() => "a circuit breaker is open",
            None if let Some(restriction) = self.restriction(node) => match restriction {
                Restriction::Provider(_) => "the node's provider is in observe mode",
                other => return Some(other.with_remedy(Mode::Repair)),
            },
            None => {
                let labels = node.metadata().labels;
                let mut programs =
                    labels.get(PROGRAMS_LABEL).into_iter().flat_map(|all| all.split(','));
                if !labels.contains_key(ACTIVE_CHECKS_LABEL) {
                    return Some("the agent cannot run active checks; upgrade it".to_owned());
                }
                return (!programs.any(|one| one == name)).then(|| {
                    format!("the agent does not allow {name}; start it with --diagnostic {name}=/PROGRAM")
                });
            }
        };
        Some(obstacle.to_owned())
    }
}
