//! Authenticates callers and decides which methods they may call.

pub(crate) mod authorizer;
pub(crate) mod denied_calls;
pub(crate) mod failed_logins;
pub(crate) mod join_proof;
pub(crate) mod principal;
pub(crate) mod remote_callers;
pub(crate) mod scope;
pub(crate) mod state;
pub(crate) mod warnings;
