//! The rules of older feature levels.
//!
//! A controller's old rules are in the module with its name. Each function checks the feature level
//! itself. One that replaces a current rule returns `None` at the levels where that rule applies.
//! A controller that only omits a field or a proposal at older levels asks `FleetState::supports`.
//! `replacement` has the `Replacer`, a controller that works only at older levels.

pub(crate) mod autoscaler;
pub(crate) mod corrections;
pub(crate) mod drainer;
mod drains;
pub(crate) mod host_repairs;
pub(crate) mod operations;
pub(crate) mod orphans;
pub(crate) mod provisioner;
pub(crate) mod replacement;
pub(crate) mod scale_down;
pub(crate) mod scheduler_nodes;

#[cfg(test)]
pub(crate) mod conversion_test;
