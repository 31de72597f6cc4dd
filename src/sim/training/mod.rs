//! Simulates training jobs on a pool whose machines fail at a constant rate or as in a recorded
//! trace, and measures the lost GPU-hours.
//!
//! | file | contents |
//! |---|---|
//! | `plan` | a scenario's job, failure and reservation settings |
//! | `failures` | generates a run's failures in advance |
//! | `trace` | reads a fault trace, and maps its fault types to symptoms |
//! | `hardware` | repair times and the reservation's available hosts |
//! | `jobs` | a gang scheduler for the jobs |
//! | `scheduler` | the view of that scheduler that the controllers poll |
//! | `losses` | lost GPU-hours by cause |
//! | `workload` | advances all of the above, once per simulated second |
//! | `strategy` | the variants of a scenario that `--compare` and `--sweep-spares` run |

mod failures;
pub(super) mod hardware;
mod jobs;
pub(super) mod losses;
pub(super) mod plan;
pub(super) mod scheduler;
pub(super) mod strategy;
pub(super) mod trace;
pub(super) mod workload;
