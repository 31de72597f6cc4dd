use std::collections::BTreeSet;

use navarch_proto::{api::FleetEvent, timestamp::to_unix_ms};

use super::Invariant;
use crate::{
    checkers::Findings,
    evidence::{CutOff, Evidence},
};

/// Checks that disconnected nodes are replaced within the disruption budget, and that no node is
/// replaced while a pool or fleet breaker is open.
#[derive(Clone, Copy, Debug)]
pub struct NoMassReplacement;

impl Invariant for NoMassReplacement {
    fn name(&self) -> &'static str {
        "no-mass-replacement"
    }

    fn claim(&self) -> &'static str {
        "disconnected nodes are replaced within the disruption budget, and never while a breaker \
         is open"
    }

    fn check(&self, evidence: &Evidence) -> Findings {
        let mut findings = Findings::default();
        let replacements = replacements(evidence.journal());
        for CutOff { pool, percent, window, most_replaced } in &evidence.cut_offs {
            let replaced = replacements.iter().filter(|one| one.pool == pool);
            let replaced = replaced.filter(|one| window.holds(one.at_ms)).count();
            findings.checked(1);
            findings.expect(replaced <= *most_replaced as usize, || {
                format!(
                    "too many replacements after {percent} % of pool {pool} disconnected: \
                     {replaced} replaced, limit {most_replaced}"
                )
            });
            findings
                .add_statistic(format!("{percent} % of {pool} disconnected: {replaced} replaced"));
        }
        for Replacement { instance, pool, breaker_was_open, .. } in &replacements {
            findings.checked(1);
            findings.expect(!breaker_was_open, || {
                format!(
                    "{instance} of {pool} was requested as a replacement while a breaker was open"
                )
            });
        }
        findings
    }
}

/// An instance that was requested to replace another instance.
struct Replacement<'a> {
    instance: &'a str,
    pool: &'a str,
    at_ms: u64,
    breaker_was_open: bool,
}

/// Returns all instance replacements in `events`, noting for each whether a circuit breaker was
/// open at the time.
fn replacements(events: &[FleetEvent]) -> Vec<Replacement<'_>> {
    let (mut replacements, mut open) = (Vec::new(), BTreeSet::new());
    for event in events {
        let change = |field: &str| event.changes.iter().find(|change| change.field == field);
        match event.kind.as_str() {
            "breaker-opened" => drop(open.insert(event.subject.as_str())),
            // A circuit breaker that an operator has overridden is treated as closed.
            "breaker-closed" | "breaker-overridden" => drop(open.remove(event.subject.as_str())),
            "instance-requested" if change("replaces").is_some() => {
                let pool = change("pool").map_or("", |change| change.after.as_str());
                let stops = |breaker: &&str| {
                    *breaker == "fleet" || breaker.strip_prefix("pool/") == Some(pool)
                };
                replacements.push(Replacement {
                    instance: &event.subject,
                    pool,
                    at_ms: event.time.as_ref().map_or(0, to_unix_ms),
                    breaker_was_open: open.iter().any(stops),
                });
            }
            _ => {}
        }
    }
    replacements
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        evidence::{
            Window,
            samples::{changing, event, evidence_from},
        },
        record::Verdict::{Held, Violated},
    };

    fn replacement(at: u64) -> FleetEvent {
        let requested = event(at, &format!("instance/{at}"), "instance-requested", "");
        changing(changing(requested, "pool", "a"), "replaces", "i0")
    }

    #[test]
    fn replacing_nodes_over_the_limit_or_while_the_circuit_breaker_is_open_is_a_violation() {
        let opened = |at, subject| event(at, subject, "breaker-opened", "many are silent");
        let closed = |at, subject| event(at, subject, "breaker-closed", "calm");
        let table = [
            (vec![], Held),
            (vec![replacement(5), replacement(6)], Held),
            (vec![replacement(5), replacement(6), replacement(7)], Violated),
            (vec![replacement(5), replacement(6), replacement(20)], Held),
            (vec![opened(4, "pool/a"), replacement(5)], Violated),
            (vec![opened(4, "fleet"), replacement(5)], Violated),
            (vec![opened(4, "pool/b"), replacement(5)], Held),
            (vec![opened(3, "pool/a"), closed(4, "pool/a"), replacement(5)], Held),
        ];
        for (journal, expected) in table {
            let mut evidence = evidence_from(journal, Vec::new());
            let window = Window { from_ms: 1, until_ms: 10 };
            let pool = "a".to_owned();
            evidence.cut_offs = vec![CutOff { pool, percent: 30, window, most_replaced: 2 }];
            assert_eq!(NoMassReplacement.check(&evidence).verdict(), expected, "{evidence:?}");
        }
    }
}
