use super::Invariant;
use crate::{
    checkers::{Findings, states},
    evidence::Evidence,
};

/// Checks that replicas at the same applied index have the same state.
#[derive(Clone, Copy, Debug)]
pub struct StatesEqual;

impl Invariant for StatesEqual {
    fn name(&self) -> &'static str {
        "states-equal"
    }

    fn claim(&self) -> &'static str {
        "replicas at the same applied index have the same state"
    }

    fn check(&self, evidence: &Evidence) -> Findings {
        states::check(&evidence.states)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        checkers::states::AppliedState,
        record::Verdict::{Held, Violated},
    };

    #[test]
    fn diverged_replica_state_is_a_violation() {
        for (hash, expected) in [("x", Held), ("y", Violated)] {
            let state = |replica: &str, hash: &str| AppliedState {
                replica: replica.to_owned(),
                index: 4,
                hash: hash.to_owned(),
            };
            let states = vec![state("r1", "x"), state("r2", hash)];
            let evidence = Evidence { states, ..Evidence::default() };
            assert_eq!(StatesEqual.check(&evidence).verdict(), expected);
        }
    }
}
