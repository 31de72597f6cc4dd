//! Commands for tokens and sign-in.

pub(crate) mod login;
mod rows;
pub(crate) mod token;
