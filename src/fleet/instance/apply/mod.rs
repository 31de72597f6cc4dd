//! Applies proposals about instances.

pub(crate) mod adopt_machine;
mod adoption_check;
pub(crate) mod fail_instance;
pub(crate) mod instances;
pub(crate) mod keep_instance;
pub(crate) mod launch_failures;
pub(crate) mod matching;
pub(crate) mod record_boot;
pub(crate) mod record_orphan;
pub(crate) mod record_purchase;
pub(crate) mod record_termination;
pub(crate) mod relaunches;
pub(crate) mod request_instance;
pub(crate) mod terminate_instance;
pub(crate) mod withdraw_termination;
