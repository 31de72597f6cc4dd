//! Applies proposals about jobs, and about nodes in their schedulers.

mod driver_upgrades;
pub(crate) mod jobs;
pub(crate) mod record_claims;
pub(crate) mod record_job_results;
pub(crate) mod record_scheduler_nodes;
