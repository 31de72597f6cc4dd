//! Handlers for machines: adoption, termination, and the adopt mode after a restore.

pub(super) mod adopt_instance;
pub(super) mod adopt_mode;
pub(super) mod end_adoption;
#[cfg(test)]
pub(crate) mod held_machines_test;
pub(super) mod terminate_instance;
