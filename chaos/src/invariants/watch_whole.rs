use super::Invariant;
use crate::{
    checkers::{Findings, journal},
    evidence::{Evidence, Watch},
};

/// Checks that an event log watch delivers every event exactly once, across reconnects.
#[derive(Clone, Copy, Debug)]
pub struct WatchComplete;

impl Invariant for WatchComplete {
    fn name(&self) -> &'static str {
        "watch-whole"
    }

    fn claim(&self) -> &'static str {
        "a watch delivers every event exactly once, across reconnects"
    }

    fn check(&self, evidence: &Evidence) -> Findings {
        let mut findings = Findings::default();
        for Watch { watcher, since, resumed, indices } in &evidence.watches {
            findings.merge(journal::check_watch(watcher, *since, indices));
            findings.add_statistic(format!(
                "{watcher}: {} events, resumed {resumed} times",
                indices.len()
            ));
        }
        findings
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record::Verdict::{Held, Violated};

    #[test]
    fn event_missing_from_a_resumed_watch_is_a_violation() {
        for (indices, expected) in [(vec![3, 4, 5], Held), (vec![3, 5], Violated)] {
            let watch = Watch { watcher: "w".to_owned(), since: 2, resumed: 1, indices };
            let evidence = Evidence { watches: vec![watch], ..Evidence::default() };
            assert_eq!(WatchComplete.check(&evidence).verdict(), expected);
        }
    }
}
