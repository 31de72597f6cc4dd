use super::Invariant;
use crate::{checkers::Findings, evidence::Evidence};

/// Checks that no pool ever exceeded its maximum size, according to the cloud's audit log.
#[derive(Clone, Copy, Debug)]
pub struct WithinMaximum;

impl Invariant for WithinMaximum {
    fn name(&self) -> &'static str {
        "within-maximum"
    }

    fn claim(&self) -> &'static str {
        "a pool never has more instances than its maximum"
    }

    fn check(&self, evidence: &Evidence) -> Findings {
        let mut findings = Findings::default();
        let Some(ledger) = &evidence.ledger else { return findings };
        for entry in ledger {
            for (pool, maximum) in &evidence.maxima {
                let live = entry.live_by_pool.get(pool).copied().unwrap_or(0);
                findings.checked(1);
                findings.expect(live <= *maximum, || {
                    format!("{live} instances in {pool} exceed the maximum of {maximum}: {entry:?}")
                });
            }
        }
        let peak = |pool: &String| ledger.iter().filter_map(|one| one.live_by_pool.get(pool)).max();
        for (pool, maximum) in &evidence.maxima {
            let peak = peak(pool).copied().unwrap_or(0);
            findings.add_statistic(format!("{pool}: peak {peak}, maximum {maximum}"));
        }
        findings
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        evidence::samples::{evidence_from, launched},
        record::Verdict::{Held, Unknown, Violated},
    };

    #[test]
    fn pool_that_briefly_exceeds_its_maximum_size_is_a_violation() {
        for (maximum, expected) in [(Some(1), Held), (Some(0), Violated), (None, Unknown)] {
            let mut evidence = evidence_from(Vec::new(), vec![launched(1, 1, "i1")]);
            evidence.maxima =
                maximum.map(|maximum| ("a".to_owned(), maximum)).into_iter().collect();
            assert_eq!(WithinMaximum.check(&evidence).verdict(), expected);
        }
    }
}
