//! The messages that the state machine stores from feature level 2 on. They must not change once
//! level 2 is released, because all replicas must store the same bytes.

mod access;
mod group;
mod health;
mod instance;
pub(crate) mod macros;
mod node;
mod pool;

pub(crate) use access::*;
pub(crate) use group::*;
pub(crate) use health::*;
pub(crate) use instance::*;
pub(crate) use macros::wording;
pub(crate) use node::*;
pub(crate) use pool::*;
