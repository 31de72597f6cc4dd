//! Applies proposals about the health of nodes and GPUs.

pub(crate) mod clear_rule_verdicts;
pub(crate) mod findings;
pub(crate) mod forgive_gpu;
pub(crate) mod gpu_records;
pub(crate) mod missing_gpus;
pub(crate) mod parts;
pub(crate) mod quarantined_gpus;
pub(crate) mod record_verdict;
pub(crate) mod repaired;
pub(crate) mod reports;
pub(crate) mod rule_notices;
