//! Changes of incidents.

mod details;
pub(crate) mod evidence;
pub(crate) mod findings;
pub(crate) mod follow;
mod phases;
pub(crate) mod proposals;
pub(crate) mod repairs;
