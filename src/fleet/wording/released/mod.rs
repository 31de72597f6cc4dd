//! The texts of feature levels 0 and 1. Never edit them: replicas of release 0.2.0 store the same
//! bytes.

mod credentials;
mod group;
mod health;
mod instances;
mod nodes;
mod pools;

pub(crate) use credentials::*;
pub(crate) use group::*;
pub(crate) use health::*;
pub(crate) use instances::*;
pub(crate) use nodes::*;
pub(crate) use pools::*;
