//! Handlers for tokens and sign-in.

pub(super) mod sign_in;
pub(super) mod tokens;
