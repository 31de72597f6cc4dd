//! The texts of feature levels 0 and 1. Never edit them: replicas of release 0.2.0 store the same
//! bytes.

mod access;
mod group;
mod health;
mod instance;
mod node;
mod pool;

pub(crate) use access::*;
pub(crate) use group::*;
pub(crate) use health::*;
pub(crate) use instance::*;
pub(crate) use node::*;
pub(crate) use pool::*;

/// The first feature level that no longer uses these texts.
pub(crate) const REPLACED_AT_LEVEL: u32 = 2;
