//! Read-only queries for API tokens.

use std::sync::Arc;

use super::model::Token;
use crate::state::FleetState;

impl FleetState {
    /// Returns the token with this id (the public part of the token).
    pub fn token(&self, id: &str) -> Option<&Arc<Token>> {
        self.tokens.get(id)
    }

    /// Returns the sessions of users who signed in, including some that have ended.
    pub fn user_sessions(&self) -> impl Iterator<Item = &Arc<Token>> {
        self.tokens.values().filter(|one| one.proof_until.is_some())
    }

    /// Returns all named tokens.
    pub fn tokens(&self) -> impl Iterator<Item = &Arc<Token>> {
        self.tokens.values().filter(|one| one.proof_until.is_none())
    }
}
