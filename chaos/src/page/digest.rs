use std::collections::BTreeMap;

use super::{
    coverage::{Coverage, isolates_leader},
    findings::Finding,
    format::{count, number},
    simulated::Simulated,
};
use crate::record::{AvailabilityRecord, BugRecord, RunRecord, Verdict};

/// The kinds of run that a complete report includes, each with the message shown when it is
/// missing.
const KINDS: [(&str, &str); 6] = [
    ("sim", "no simulation results in this directory"),
    ("scenario", "no scenario results in this directory"),
    ("availability", "no measurements of client downtime in this directory"),
    ("power-loss", "no power loss results in this directory"),
    ("mutants", "no results for planted bugs in this directory"),
    ("rest", "no idle run in this directory, so spurious elections were not counted"),
];

/// The aggregated results of all run records.
#[derive(Clone, Debug)]
pub struct Digest {
    /// The run records, oldest first.
    pub runs: Vec<RunRecord>,
    /// The result for each invariant, violations first.
    pub findings: Vec<Finding>,
    /// How often each fault was injected or skipped, by fault name.
    pub coverage: BTreeMap<String, Coverage>,
    /// The simulation results, if any.
    pub simulated: Option<Simulated>,
    /// Descriptions of results that the report lacks.
    pub missing: Vec<String>,
}

/// The overall result of a report.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// An invariant was violated or a simulation seed failed.
    Violated,
    /// An invariant check was inconclusive or had no data to examine.
    Unknown,
    /// No invariant was checked and no simulation was run.
    Nothing,
    /// All checked invariants held.
    Held,
}

impl Outcome {
    /// Returns the report's headline for this outcome.
    pub fn headline(self) -> &'static str {
        match self {
            Self::Violated => "An invariant was violated",
            Self::Unknown => "Some checks were inconclusive",
            Self::Nothing => "Nothing was checked",
            Self::Held => "All checked invariants held",
        }
    }
}

impl Digest {
    /// Aggregates `runs`, which must be sorted oldest first.
    pub fn of(runs: Vec<RunRecord>) -> Self {
        let simulated = Simulated::of(&runs);
        let injected = simulated.as_ref().map(|all| all.injected.clone()).unwrap_or_default();
        let coverage = Coverage::of(&runs, &injected);
        let missing = missing(&runs, &coverage);
        let findings = Finding::all(&runs);
        Self { runs, findings, coverage, simulated, missing }
    }

    /// Returns the overall result.
    pub fn outcome(&self) -> Outcome {
        let failed = self.simulated.as_ref().is_some_and(|all| !all.failed.is_empty());
        let any = |verdict| self.findings.iter().any(|finding| finding.verdict == verdict);
        let seeds = self.simulated.as_ref().map_or(0, |all| all.seeds);
        match () {
            () if failed || any(Verdict::Violated) => Outcome::Violated,
            () if any(Verdict::Unknown) => Outcome::Unknown,
            () if self.findings.is_empty() && seeds == 0 => Outcome::Nothing,
            () => Outcome::Held,
        }
    }

    /// Returns the number of invariants with the given verdict.
    pub fn verdicts(&self, verdict: Verdict) -> u64 {
        self.findings.iter().filter(|finding| finding.verdict == verdict).count() as u64
    }

    /// Returns the labeled totals for the report's header.
    pub(super) fn totals(&self) -> Vec<(String, String)> {
        let sum = |of: fn(&Coverage) -> u64| self.coverage.values().map(of).sum::<u64>();
        let took_ms = self.runs.iter().map(|run| run.took_ms).sum();
        let kinds = self.coverage.values().filter(|fault| fault.was_injected()).count() as u64;
        let mut totals = vec![
            (count(self.runs.len() as u64, "run", "runs"), super::format::duration(took_ms)),
            (
                "faults injected".to_owned(),
                format!("{} of {kinds} kinds", number(sum(|of| of.injected + of.simulated))),
            ),
            (
                "faults not injected".to_owned(),
                format!(
                    "{} skipped, {} indeterminate",
                    number(sum(|of| of.skipped)),
                    number(sum(|of| of.indeterminate))
                ),
            ),
            (
                "invariants".to_owned(),
                format!(
                    "{} violated, {} unknown, {} held",
                    self.verdicts(Verdict::Violated),
                    self.verdicts(Verdict::Unknown),
                    self.verdicts(Verdict::Held)
                ),
            ),
        ];
        if let Some(all) = &self.simulated {
            let failed = all.failed.len() as u64;
            let text = format!("{} run, {} failed", number(all.seeds), number(failed));
            totals.push(("simulated seeds".to_owned(), text));
        }
        let calls = self.runs.iter().flat_map(|run| &run.load);
        let (acknowledged_calls, failed) =
            calls.fold((0, 0), |(acknowledged_calls, failed), point| {
                (acknowledged_calls + point.acknowledged, failed + point.failed)
            });
        if acknowledged_calls + failed > 0 {
            let text =
                format!("{} acknowledged, {} failed", number(acknowledged_calls), number(failed));
            totals.push(("calls under load".to_owned(), text));
        }
        totals
    }

    /// Returns the distinct builds that were tested.
    pub(super) fn builds(&self) -> Vec<&str> {
        let mut builds: Vec<_> = self.runs.iter().map(|run| &*run.build).collect();
        builds.retain(|build| !build.is_empty());
        builds.sort_unstable();
        builds.dedup();
        builds
    }

    /// Returns the start of the first run and the end of the last, in milliseconds since the Unix
    /// epoch.
    pub(super) fn span(&self) -> (u64, u64) {
        let first = self.runs.iter().map(|run| run.started_unix_ms).min().unwrap_or(0);
        let last = self.runs.iter().map(|run| run.started_unix_ms + run.took_ms).max();
        (first, last.unwrap_or(0))
    }

    /// Returns each availability measurement with the run that made it.
    pub(super) fn availability(&self) -> impl Iterator<Item = (&RunRecord, &AvailabilityRecord)> {
        self.runs.iter().flat_map(|run| run.availability.iter().map(move |of| (run, of)))
    }

    /// Returns the newest detection result for each deliberately injected bug, sorted by name.
    pub(super) fn bugs(&self) -> impl Iterator<Item = &BugRecord> {
        let newest: BTreeMap<&str, &BugRecord> =
            self.runs.iter().flat_map(|run| &run.bugs).map(|bug| (&*bug.bug, bug)).collect();
        newest.into_values()
    }
}

fn missing(runs: &[RunRecord], coverage: &BTreeMap<String, Coverage>) -> Vec<String> {
    let there = |kind: &str| runs.iter().any(|run| run.run == kind && has_results(run));
    let kinds = KINDS.iter().filter(|(kind, _)| !there(kind));
    let mut missing: Vec<_> = kinds.map(|(kind, words)| format!("{kind}: {words}")).collect();
    let mut faults = coverage.iter().filter(|(_, of)| of.was_injected());
    if !faults.any(|(fault, _)| isolates_leader(fault)) {
        missing.push(
            "no partition put the leader in a minority, so these runs do not meet the required \
             coverage"
                .to_owned(),
        );
    }
    if runs.iter().all(|run| run.load.is_empty()) {
        missing.push("no run in this directory measured throughput over time".to_owned());
    }
    missing
}

/// Returns whether the record contains any results. The record of a skipped run has none.
fn has_results(run: &RunRecord) -> bool {
    let RunRecord { invariants, availability, rejoin, bugs, seeds, .. } = run;
    let measured = !(availability.is_empty() && rejoin.is_empty());
    seeds.is_some() || measured || !(invariants.is_empty() && bugs.is_empty())
}
