//! The states of an act on a machine.

use crate::fleet::{Act, act::State};

impl Act {
    /// Returns whether the act may have changed the machine, so that it cannot be taken back.
    pub fn may_have_effect(&self) -> bool {
        matches!(self.state(), State::Sent | State::Accepted)
    }

    /// Moves to `state`, unless the act is accepted. An empty `answer` keeps the last one until then.
    pub fn advance(&mut self, state: State, answer: &str, now_ms: u64) {
        if ![state, State::Accepted].contains(&self.state()) {
            (self.state, self.since_ms) = (state.into(), now_ms);
        }
        if !answer.is_empty() || state == State::Accepted {
            answer.clone_into(&mut self.answer);
        }
    }
}
