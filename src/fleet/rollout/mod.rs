//! Rollouts, which perform one action on many healthy nodes, a few at a time.

pub(crate) mod apply;
pub(crate) mod codec;
pub(crate) mod expected_driver;
pub(crate) mod id;
pub(crate) mod load;
pub(crate) mod model;
mod owners;
mod queries;
pub(crate) mod turn;
