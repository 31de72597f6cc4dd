//! Handlers for verdicts and the records of GPUs.

pub(super) mod clear_rule_verdicts;
pub(super) mod forgive_gpu;
pub(super) mod get_gpu_history;
pub(super) mod list_given_up_gpus;
pub(super) mod report_fault;
