//! The settings that are local to one replica.

pub(crate) mod backup;
pub(crate) mod replica;
