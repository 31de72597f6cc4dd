//! The settings of machine checks and active checks.

pub(crate) mod active;
pub(crate) mod machine;
