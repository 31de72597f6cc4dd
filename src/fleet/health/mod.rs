//! Verdicts, conditions, health events, and the records of GPUs.

pub(crate) mod apply;
pub(crate) mod codec;
pub(crate) mod condition;
pub(crate) mod ending;
pub(crate) mod gpu_driver;
pub(crate) mod gpu_record;
pub(crate) mod gpu_record_table;
pub(crate) mod history_table;
pub(crate) mod model;
pub(crate) mod node_history;
pub(crate) mod quarantined_gpu;
mod queries;
pub(crate) mod rule_notice;
