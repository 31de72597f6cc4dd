use std::{collections::BTreeMap, path::Path};

use serde::Serialize;

use crate::{
    error::ChaosError,
    faults::catalog,
    invariants,
    record::{Injection, RunRecord, Verdict},
    report::Report,
};

/// The faults and invariants that a set of runs covered.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Coverage {
    /// The number of runs.
    pub runs: usize,
    /// For each fault, how often it was injected, was skipped, and had no observed effect.
    pub faults: BTreeMap<String, [u64; 3]>,
    /// For each invariant, the number of runs in which it held, was violated, and was inconclusive.
    pub invariants: BTreeMap<String, [u64; 3]>,
    /// The reasons why the set of runs does not pass, if any.
    pub violations: Vec<String>,
}

/// Computes the coverage of all run records in `directory`. A violation is reported unless at least
/// one run put the leader in a minority partition.
///
/// # Errors
///
/// Fails if a record cannot be read.
pub fn coverage(directory: &Path) -> Result<Coverage, ChaosError> {
    Ok(Coverage::of(&RunRecord::load_all(directory)?))
}

impl Coverage {
    fn of(records: &[RunRecord]) -> Self {
        let mut coverage = Self { runs: records.len(), ..Self::default() };
        // Faults and invariants that no run covered are listed with zero counts.
        for name in catalog::names() {
            coverage.faults.entry(name).or_default();
        }
        for invariant in invariants::all() {
            coverage.invariants.entry(invariant.name().to_owned()).or_default();
        }
        for record in records {
            for fault in &record.faults {
                let column = match fault.injection {
                    Injection::Injected => 0,
                    Injection::Skipped => 1,
                    Injection::Indeterminate => 2,
                };
                coverage.faults.entry(fault.fault.clone()).or_default()[column] += 1;
            }
            for (name, times) in record.seeds.iter().flat_map(|seeds| &seeds.injected) {
                coverage.faults.entry(name.clone()).or_default()[0] += times;
            }
            for invariant in &record.invariants {
                let column = match invariant.verdict {
                    Verdict::Held => 0,
                    Verdict::Violated => 1,
                    Verdict::Unknown => 2,
                };
                coverage.invariants.entry(invariant.invariant.clone()).or_default()[column] += 1;
            }
        }
        coverage.add_violations();
        coverage
    }

    fn add_violations(&mut self) {
        let main = catalog::LEADER_IN_MINORITY;
        if self.faults.get(main).is_none_or(|[injected, ..]| *injected == 0) {
            self.violations.push(format!(
                "none of the {} runs put the leader in a minority, which is required; run a \
                 scenario with {main}",
                self.runs
            ));
        }
        for (name, [_, violated, unknown]) in &self.invariants {
            if *violated > 0 {
                self.violations.push(format!("{name} was violated in {violated} runs"));
            }
            if *unknown > 0 {
                self.violations.push(format!("{name} is unknown in {unknown} runs"));
            }
        }
    }
}

impl Report for Coverage {
    fn rows(&self) -> Vec<Vec<String>> {
        let head = |words: [&str; 4]| words.map(str::to_owned).to_vec();
        let row = |(name, counts): (&String, &[u64; 3])| {
            std::iter::once(name.clone()).chain(counts.map(|count| count.to_string())).collect()
        };
        let mut rows = vec![head(["fault", "injected", "skipped", "indeterminate"])];
        rows.extend(self.faults.iter().map(row));
        rows.push(Vec::new());
        rows.push(head(["invariant", "held", "violated", "unknown"]));
        rows.extend(self.invariants.iter().map(row));
        rows
    }

    fn violations(&self) -> &[String] {
        &self.violations
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record::{FaultRecord, InvariantRecord};

    fn run(fault: &str, injection: Injection, verdict: Verdict) -> RunRecord {
        RunRecord {
            faults: vec![FaultRecord {
                fault: fault.to_owned(),
                targets: Vec::new(),
                from_ms: 0,
                until_ms: None,
                injection,
                why: String::new(),
            }],
            invariants: vec![InvariantRecord {
                invariant: "states-equal".to_owned(),
                verdict,
                checked: 1,
                evidence: String::new(),
            }],
            ..RunRecord::default()
        }
    }

    #[test]
    fn fault_coverage_check_fails_if_no_run_partitioned_the_leader_into_a_minority() {
        let main = catalog::LEADER_IN_MINORITY;
        let tried = Coverage::of(&[run(main, Injection::Indeterminate, Verdict::Held)]);
        assert_eq!(tried.violations.len(), 1, "{:?}", tried.violations);
        let runs = [
            run(main, Injection::Injected, Verdict::Held),
            run("kill-all", Injection::Skipped, Verdict::Held),
        ];
        let covered = Coverage::of(&runs);
        assert!(covered.violations.is_empty(), "{:?}", covered.violations);
        assert_eq!((covered.faults[main], covered.faults["kill-all"]), ([1, 0, 0], [0, 1, 0]));
        assert_eq!(
            covered.faults["kill-leader"],
            [0, 0, 0],
            "untested faults are listed with zero counts"
        );
        assert_eq!(covered.invariants["states-equal"], [2, 0, 0]);
        let broken = Coverage::of(&[run(main, Injection::Injected, Verdict::Violated)]);
        assert_eq!(broken.violations.len(), 1);
    }
}
