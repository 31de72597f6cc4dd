//! Whether a pool's workload scheduler can use its nodes. Tracked from feature level 2 on.

use navarch_proto::fleet::{NotReady, PoolSpec};

use crate::{level::needs_demand, model::Node, state::FleetState};

/// The rule name of the condition that a node has while its scheduler cannot use it.
pub(crate) const SCHEDULER_RULE: &str = "scheduler-not-ready";

/// Returns whether a pool autoscales on the job demand that its scheduler reports.
pub fn scales_by_demand(spec: &PoolSpec) -> bool {
    !spec.retiring && spec.autoscaling.as_ref().is_some_and(needs_demand)
}

impl FleetState {
    /// Returns how long a node may stay unusable for its scheduler, in milliseconds. Returns `None`
    /// if the pool is not required to join the scheduler, because a fleet-wide scheduler also
    /// covers pools whose machines do other work.
    pub fn join_timeout_ms(&self, node: &Node) -> Option<u64> {
        let spec = self.pool_spec(self.instance_of(node)?.pool.as_str())?;
        let must_join = spec.workload.is_some() || scales_by_demand(spec);
        let configured = spec.workload.as_ref().map(|one| one.join_timeout_ms).filter(|ms| *ms > 0);
        (must_join && self.has_operations() && self.has_scheduler(node))
            .then(|| configured.unwrap_or(self.settings.registration_timeout_ms.saturating_mul(2)))
    }

    /// Returns why the node's scheduler cannot use it, if that is so.
    pub fn not_ready<'a>(&self, node: &'a Node) -> Option<&'a NotReady> {
        let not_ready = node.scheduler.as_ref()?.not_ready.as_ref()?;
        self.join_timeout_ms(node).map(|_| not_ready)
    }
}
