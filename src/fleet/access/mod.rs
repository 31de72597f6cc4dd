//! API tokens, join tokens, node secrets, sign-in sessions and pool scopes.

pub(crate) mod apply;
pub(crate) mod codec;
pub(crate) mod model;
mod queries;
pub(crate) mod scope;
mod scoped_view;
