//! Applies proposals about tokens, secrets and sessions.

pub(crate) mod join_token;
pub(crate) mod node_secret;
pub(crate) mod tokens;
pub(crate) mod user_sessions;
