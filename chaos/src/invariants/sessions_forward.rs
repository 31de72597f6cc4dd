use super::Invariant;
use crate::{
    checkers::{Findings, sessions},
    evidence::Evidence,
};

/// Checks that each client's reads are monotonic, whichever replicas serve them.
#[derive(Clone, Copy, Debug)]
pub struct SessionsForward;

impl Invariant for SessionsForward {
    fn name(&self) -> &'static str {
        "sessions-forward"
    }

    fn claim(&self) -> &'static str {
        "no client reads an older state after a newer one"
    }

    fn check(&self, evidence: &Evidence) -> Findings {
        let mut findings = sessions::check_forward(&evidence.history);
        findings.merge(sessions::check_pages(&evidence.history));
        findings
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        history::{Operation, Recorder, Value},
        record::Verdict::{Held, Violated},
    };

    #[test]
    fn response_with_a_decreasing_log_index_or_a_skipped_event_is_a_violation() {
        for (index, page, expected) in [(5, 8, Held), (4, 8, Violated), (5, 9, Violated)] {
            let recorder = Recorder::default();
            for index in [5, index] {
                let read = Operation::Read { key: "k".to_owned() };
                recorder.invoke(0, 1, read).ok(0, None, Some(index));
            }
            let read = recorder.invoke(0, 2, Operation::ReadJournal { since: 7 });
            read.ok(0, Some(Value::Journal(vec![page])), None);
            let evidence = Evidence { history: recorder.events(), ..Evidence::default() };
            assert_eq!(SessionsForward.check(&evidence).verdict(), expected, "{index}, {page}");
        }
    }
}
