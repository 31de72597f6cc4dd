//! Prices and costs of instances.

pub(crate) mod codec;
mod members;
pub(crate) mod model;
pub(crate) mod prices;
pub(crate) mod spending;
