//! Converts records to API messages, and describes them.

pub(crate) mod breaker;
pub(crate) mod instance;
pub(crate) mod membership;
pub(crate) mod names;
pub(crate) mod node;
pub(crate) mod operation;
pub(crate) mod pool;
pub(crate) mod spares;
