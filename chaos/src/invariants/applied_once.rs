use super::Invariant;
use crate::{
    checkers::{Findings, sets},
    evidence::Evidence,
};

/// Checks that a write retried with the same request ID takes effect only once.
#[derive(Clone, Copy, Debug)]
pub struct AppliedOnce;

impl Invariant for AppliedOnce {
    fn name(&self) -> &'static str {
        "applied-once"
    }

    fn claim(&self) -> &'static str {
        "no write is applied twice, even when retried"
    }

    fn check(&self, evidence: &Evidence) -> Findings {
        sets::check_single(&evidence.history)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        evidence::samples::set_evidence,
        record::Verdict::{self, Held, Violated},
    };

    #[test]
    fn set_element_added_twice_is_a_violation() {
        let table: [(&[(&str, u64)], Verdict); 2] = [(&[("a", 1)], Held), (&[("a", 2)], Violated)];
        for (elements, expected) in table {
            assert_eq!(AppliedOnce.check(&set_evidence(elements)).verdict(), expected);
        }
    }
}
