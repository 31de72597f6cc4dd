use super::Invariant;
use crate::{
    checkers::{Findings, sets},
    evidence::Evidence,
};

/// Checks that the replicas contain no data that clients never wrote, and no data from rejected
/// writes.
#[derive(Clone, Copy, Debug)]
pub struct NoPhantom;

impl Invariant for NoPhantom {
    fn name(&self) -> &'static str {
        "no-phantom"
    }

    fn claim(&self) -> &'static str {
        "the state contains only data that clients sent"
    }

    fn check(&self, evidence: &Evidence) -> Findings {
        sets::check_phantoms(&evidence.history)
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
    fn set_element_that_no_client_sent_is_a_violation() {
        let table: [(&[(&str, u64)], Verdict); 2] =
            [(&[("a", 1)], Held), (&[("a", 1), ("b", 1)], Violated)];
        for (elements, expected) in table {
            assert_eq!(NoPhantom.check(&set_evidence(elements)).verdict(), expected);
        }
    }
}
