use std::{
    fmt,
    sync::{Arc, Mutex, PoisonError},
};

use navarch_fleet::{FleetState, Node};

/// A function that returns whether a node's scheduler reports work on the node at the given time,
/// or `None` if the node has no scheduler or no recent report.
pub type WorkQuery = Arc<dyn Fn(&FleetState, &Node, u64) -> Option<bool> + Send + Sync>;

/// Lets API handlers query whether a node runs jobs, according to the leader's last scheduler poll.
#[derive(Default)]
pub struct SchedulerWork(Mutex<Option<WorkQuery>>);

impl SchedulerWork {
    /// Sets the function that reports whether a node runs jobs, for the current leader session.
    pub fn set(&self, query: WorkQuery) {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = Some(query);
    }

    /// Returns whether the node's scheduler reports work on it, or `None` without a recent report.
    pub fn is_busy(&self, fleet: &FleetState, node: &Node, now_ms: u64) -> Option<bool> {
        let query = self.0.lock().unwrap_or_else(PoisonError::into_inner).clone()?;
        query(fleet, node, now_ms)
    }
}

impl fmt::Debug for SchedulerWork {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("SchedulerWork")
    }
}
