//! Tests of tokens and scopes.

mod joins;
mod scopes;
mod tokens;
