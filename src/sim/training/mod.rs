//! Simulates training jobs on a pool whose machines fail at a constant rate or as in a recorded
//! trace, and measures the lost GPU-hours.
//!
//! | file | contents |
//! |---|---|
//! | `failures` | generates a run's failures in advance |
//! | `jobs` | a gang scheduler for the jobs |
//! | `scheduler` | the view of that scheduler that the controllers poll |
//! | `workload` | advances all of the above, once per simulated second |
//! | `strategy` | the variants of a scenario that `--compare` and `--sweep-spares` run |

mod failures;
mod jobs;
pub(super) mod scheduler;
pub(super) mod strategy;
pub(super) mod workload;
