//! Leader sessions, level changes, backups, and adopt mode after a restore.

pub(crate) mod adoption;
pub(crate) mod apply;
mod queries;
