use navarch_fleet::{FleetState, LogTime, Node, PoolName};

/// The leader's knowledge of the workloads that run on nodes.
pub(crate) trait Workload: Send + Sync {
    /// Returns whether the node is known to be alive and to run no work.
    fn is_idle(&self, fleet: &FleetState, node: &Node, now: LogTime) -> bool;

    /// Returns whether a cordoned node is idle, or `None` until its scheduler has confirmed the
    /// cordon.
    fn stays_idle(&self, fleet: &FleetState, node: &Node, now: LogTime) -> Option<bool>;

    /// Returns whether jobs may be waiting for the pool's nodes.
    fn has_waiting_jobs(&self, fleet: &FleetState, pool: &PoolName, now: LogTime) -> bool;
}
