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
//! | `wrong_values` | whether wrong values are a node's fault |
//! | `search` | a sweep's next step between two rounds |
//! | `runs` | the start and the result of a run |
//! | `routine` | the checks that are due without a request |
//! | `controller` | the leader's control loop |
//! | `workload` | `Workload`: which nodes are idle |

mod baseline;
mod control;
pub(crate) mod controller;
mod pairs;
mod routine;
mod runs;
mod search;
mod standing;
pub(crate) mod workload;
mod wrong_values;

#[cfg(test)]
mod before_return_test;
#[cfg(test)]
mod checks_test;
#[cfg(test)]
mod search_test;
