//! Queries for sweeps, which run a health check on many nodes. A controller plans them.

use std::sync::Arc;

use navarch_proto::{
    api::{ActiveCheck, Sweep, SweepState},
    timestamp::to_unix_ms,
};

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

    /// Returns whether a fault of the node has ended since the sweep began, which voids its runs.
    pub fn is_void_in(&self, sweep: &Sweep) -> bool {
        self.test_hold().is_some_and(|hold| began_ms(sweep) < hold.last_seen.as_ms())
    }

    /// Returns why the node's agent cannot run the check's program.
    pub fn missing_program(&self, check: &ActiveCheck) -> Option<String> {
        let (name, labels) = (&check.diagnostic, self.metadata().labels);
        let mut programs = labels.get(PROGRAMS_LABEL).into_iter().flat_map(|all| all.split(','));
        if labels.contains_key(PROGRAMS_LABEL) && !labels.contains_key(ACTIVE_CHECKS_LABEL) {
            return Some("the agent cannot run active checks; upgrade it".to_owned());
        }
        (!programs.any(|one| one == name)).then(|| {
            format!("the agent does not allow {name}; start it with --diagnostic {name}=/PROGRAM")
        })
    }
}

/// Why a node takes part in a sweep.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CheckRole {
    /// It is only a partner or a control, and must be in service.
    Partner,
    /// It is checked, and may be awaiting its test.
    Member,
    /// An operator has named it, so it may be cordoned for any reason.
    Named,
}

impl CheckRole {
    fn of(sweep: &Sweep, node: &Node) -> Self {
        match sweep.nodes.binary_search_by(|one| one.node_id.as_str().cmp(node.id.as_str())) {
            Ok(_) if sweep.includes_cordoned => Self::Named,
            Ok(_) => Self::Member,
            Err(_) => Self::Partner,
        }
    }
}

/// Why a sweep has no verdict for a node that [`Node::is_void_in`] it.
pub(super) const VOID: &str = "the node had a fault after the check had begun";

pub(super) fn began_ms(sweep: &Sweep) -> u64 {
    sweep.created_at.as_ref().map_or(0, to_unix_ms)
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

    /// Returns whether an operator has requested the node's check although it was in maintenance.
    pub fn is_checked_despite_maintenance(&self, node: &Node) -> bool {
        let sweep = node.pool.as_ref().and_then(|pool| self.running_sweep(pool.as_str()));
        node.is_being_checked()
            && node.maintenance_since() <= node.operation().map(|one| one.created_at)
            && sweep.is_some_and(|sweep| CheckRole::of(sweep, node) == CheckRole::Named)
    }

    /// Like [`Self::check_obstacle`], for a run of `sweep`.
    pub fn obstacle_in(&self, sweep: &Sweep, node: &Node, now: LogTime) -> Option<String> {
        let obstacle =
            self.check_obstacle(node, sweep.check.as_ref()?, CheckRole::of(sweep, node), now);
        obstacle.or_else(|| node.is_void_in(sweep).then(|| VOID.to_owned()))
    }

    /// Returns why an active check may not run on the node now, without considering its jobs.
    pub fn check_obstacle(
        &self,
        node: &Node,
        check: &ActiveCheck,
        role: CheckRole,
        now: LogTime,
    ) -> Option<String> {
        let is_tested = role == CheckRole::Member && node.is_only_untested();
        let is_named = role == CheckRole::Named;
        let obstacle = match node.operation() {
            _ if self.is_leaving(node) => "the machine is terminated or being terminated",
            Some(one) if is_named && one.cause == Cause::Fault => {
                return Some(format!(
                    "the node has operation {} (fault); if you have repaired it, run `navarch \
                     uncordon --clear-faults`, which tests it first if its pool has a test",
                    one.id
                ));
            }
            Some(one) => return Some(format!("the node has operation {} ({})", one.id, one.cause)),
            None if node.is_lost() => "the node sends no heartbeats",
            None if node.maintenance_since().is_some() && !is_named => "the node is in maintenance",
            None if node.health.latched && !is_named && !is_tested => "the node is unhealthy",
            None if node.awaits_preflight => "the node awaits its preflight check",
            None if self.stopped_by(node, now).is_some() => "a circuit breaker is open",
            None => match self.restriction(node) {
                Some(one) if one.mode() == Mode::Cordon && node.awaits_test() => {
                    return node.missing_program(check);
                }
                Some(Restriction::Provider(_)) => "the node's provider is in observe mode",
                Some(other) => return Some(other.with_remedy(Mode::Repair)),
                None => return node.missing_program(check),
            },
        };
        Some(obstacle.to_owned())
    }
}
