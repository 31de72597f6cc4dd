//! Active checks: programs that measure one or two idle nodes, and the search for the faulty node of
//! a failed pair. All progress is in the fleet state, so a new leader continues where the last one
//! stopped.
//!
//! A *sweep* applies one check to a set of nodes, in one or more *passes*. A *run* executes the
//! check once on one node or pair. Within a pass, later *rounds* retest the nodes of failed runs.
//!
//! | module | contents |
//! |---|---|
//! | `baseline` | what counts as slow |
//! | `standing` | each node's results in the current pass |
//! | `pairs` | which nodes run together next |
//! | `control` | control runs, which show that the check can pass on other machines |
//! | `search` | a sweep's next step between two rounds |
//! | `runs` | the start and the result of a run |
//! | `routine` | the checks that are due without a request |
//! | `controller` | the leader's control loop |

mod baseline;
mod control;
mod controller;
mod pairs;
mod routine;
mod runs;
mod search;
mod standing;

#[cfg(test)]
mod search_test;

pub use controller::Checks;
use navarch_fleet::{FleetState, LogTime, Node, PoolName};

/// The leader's knowledge of the workloads that run on nodes.
pub trait Workload: Send + Sync {
    /// Returns whether the node is known to be alive and to run no work.
    fn is_idle(&self, fleet: &FleetState, node: &Node, now: LogTime) -> bool;

    /// Returns whether a cordoned node is idle, or `None` until its scheduler has confirmed the
    /// cordon.
    fn stays_idle(&self, fleet: &FleetState, node: &Node, now: LogTime) -> Option<bool>;

    /// Returns whether jobs may be waiting for the pool's nodes.
    fn has_waiting_jobs(&self, fleet: &FleetState, pool: &PoolName, now: LogTime) -> bool;
}
