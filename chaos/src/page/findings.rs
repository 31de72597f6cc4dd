use std::collections::BTreeMap;

use super::newest::Newest;
use crate::record::{InvariantRecord, RunRecord, Verdict};

/// The results for one invariant across all runs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    /// The invariant's name.
    pub invariant: String,
    /// The worst verdict in any run.
    pub verdict: Verdict,
    /// The number of runs in which the invariant held.
    pub held: u64,
    /// The number of runs in which the invariant was violated.
    pub violated: u64,
    /// The number of runs in which the check was inconclusive.
    pub unknown: u64,
    /// The total number of items checked.
    pub checked: u64,
    /// Pairs of a run's title and the details of its check result. There is one pair per failing or
    /// inconclusive run, or a single example if all runs passed.
    pub evidence: Vec<(String, String)>,
}

impl Finding {
    /// Aggregates the invariants of `runs`, sorted with violations first, then unknown verdicts.
    pub(super) fn all(runs: &[RunRecord]) -> Vec<Self> {
        let mut found = BTreeMap::<&str, Self>::new();
        for (run, newest) in runs.iter().zip(Newest::of(runs)) {
            for record in run.invariants.iter().filter(|record| counts(run, &newest, record)) {
                let finding =
                    found.entry(&record.invariant).or_insert_with(|| Self::new(&record.invariant));
                finding.checked += record.checked;
                match record.verdict {
                    Verdict::Held => finding.held += 1,
                    Verdict::Violated => finding.violated += 1,
                    Verdict::Unknown => finding.unknown += 1,
                }
                let worse = rank(record.verdict) < rank(finding.verdict);
                if worse || finding.evidence.is_empty() {
                    if finding.verdict == Verdict::Held {
                        finding.evidence.clear();
                    }
                    finding.verdict = record.verdict;
                }
                if record.verdict != Verdict::Held || finding.evidence.is_empty() {
                    finding.evidence.push((title(run), record.evidence.clone()));
                }
            }
        }
        let mut found: Vec<_> = found.into_values().collect();
        found.sort_by_key(|finding| (rank(finding.verdict), finding.invariant.clone()));
        found
    }

    fn new(invariant: &str) -> Self {
        Self {
            invariant: invariant.to_owned(),
            verdict: Verdict::Held,
            held: 0,
            violated: 0,
            unknown: 0,
            checked: 0,
            evidence: Vec::new(),
        }
    }
}

/// Returns whether the report should include a run's result for an invariant. A simulation's result
/// is omitted once newer runs have repeated all of its random seeds. A result other than a pass is
/// also omitted once they have repeated the failed seeds; the report's simulation section lists
/// such superseded failures.
fn counts(run: &RunRecord, newest: &Newest, record: &InvariantRecord) -> bool {
    let Some(seeds) = &run.seeds else { return true };
    let superseded = seeds.failed.iter().all(|failed| !newest.has(failed.seed));
    let fixed = superseded && !seeds.failed.is_empty();
    newest.count() > 0 && (record.verdict == Verdict::Held || !fixed)
}

/// Returns the display title of a run.
pub(super) fn title(run: &RunRecord) -> String {
    if run.name.is_empty() { run.run.clone() } else { format!("{} {}", run.run, run.name) }
}

/// Returns a sort key that puts the worst verdict first.
fn rank(verdict: Verdict) -> u8 {
    match verdict {
        Verdict::Violated => 0,
        Verdict::Unknown => 1,
        Verdict::Held => 2,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record::{FailedSeed, SeedsRecord};

    fn run(name: &str, verdicts: &[(&str, Verdict)]) -> RunRecord {
        let invariants = verdicts.iter().map(|(invariant, verdict)| InvariantRecord {
            invariant: (*invariant).to_owned(),
            verdict: *verdict,
            checked: 5,
            evidence: format!("of {name}"),
        });
        RunRecord {
            name: name.to_owned(),
            invariants: invariants.collect(),
            ..RunRecord::default()
        }
    }

    #[test]
    fn report_lists_invariants_from_violated_to_passed_with_their_evidence() {
        let runs = [
            run("a", &[("x", Verdict::Held), ("y", Verdict::Held), ("z", Verdict::Unknown)]),
            run("b", &[("x", Verdict::Held), ("y", Verdict::Violated)]),
            run("c", &[("y", Verdict::Unknown), ("z", Verdict::Held)]),
        ];
        let found = Finding::all(&runs);
        let order: Vec<_> = found.iter().map(|it| (&*it.invariant, it.verdict)).collect();
        let expected = [("y", Verdict::Violated), ("z", Verdict::Unknown), ("x", Verdict::Held)];
        assert_eq!(order, expected);
        let evidence = |at: usize| found[at].evidence.iter().map(|(_, text)| &**text).collect();
        let [y, z, x]: [Vec<&str>; 3] = [0, 1, 2].map(evidence);
        assert_eq!((y, z, x), (vec!["of b", "of c"], vec!["of a"], vec!["of a"]));
        assert_eq!(
            (found[0].held, found[0].violated, found[0].unknown, found[0].checked),
            (1, 1, 1, 15)
        );
    }

    #[test]
    fn report_omits_a_violation_once_every_failed_simulation_seed_passes_in_a_newer_run() {
        let seeds = |first, run, failed: &[u64]| {
            let failed = failed.iter().map(|&seed| FailedSeed {
                seed,
                why: Vec::new(),
                replay: String::new(),
            });
            Some(SeedsRecord { first, run, failed: failed.collect(), ..SeedsRecord::default() })
        };
        let broken = [("x", Verdict::Violated), ("y", Verdict::Held)];
        let failed = RunRecord { seeds: seeds(1, 10, &[3, 7]), ..run("a", &broken) };
        let whole = [("x", Verdict::Held), ("y", Verdict::Held)];
        let passed =
            |first, count| RunRecord { seeds: seeds(first, count, &[]), ..run("b", &whole) };
        let found = |later: RunRecord| {
            let found = Finding::all(&[failed.clone(), later]);
            found.into_iter().map(|it| (it.invariant, it.violated, it.held)).collect::<Vec<_>>()
        };
        let counts_of = |x: (u64, u64), y| [("x".to_owned(), x.0, x.1), ("y".to_owned(), 0, y)];
        assert_eq!(found(passed(7, 1)), counts_of((1, 1), 2), "seed 3 has not been rerun");
        assert_eq!(
            found(passed(3, 5)),
            counts_of((0, 1), 2),
            "both failed seeds pass, and the old run's other seeds still count"
        );
        assert_eq!(
            found(passed(0, 20)),
            counts_of((0, 1), 1),
            "all seeds of the old run are superseded"
        );
    }
}
