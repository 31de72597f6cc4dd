use std::collections::BTreeMap;

use navarch_proto::{api::FleetEvent, timestamp::to_unix_ms};

use super::Invariant;
use crate::{checkers::Findings, evidence::Evidence};

/// Checks that a pool launches no instances while it is in backoff because earlier instances never
/// became ready. The backoff limits the cost of a misconfiguration. Applies only to pools with a
/// single location.
#[derive(Clone, Copy, Debug)]
pub struct LaunchesPaused;

impl Invariant for LaunchesPaused {
    fn name(&self) -> &'static str {
        "launches-paused"
    }

    fn claim(&self) -> &'static str {
        "a pool launches nothing during the backoff after instances that never became ready"
    }

    fn check(&self, evidence: &Evidence) -> Findings {
        let mut findings = Findings::default();
        // This maps each pool to the time at which its launch backoff ends, in milliseconds.
        let mut waits: BTreeMap<&str, u64> = BTreeMap::new();
        for event in evidence.journal() {
            let at_ms = event.time.as_ref().map_or(0, to_unix_ms);
            let pool = event.subject.strip_prefix("pool/").unwrap_or_default();
            match event.kind.as_str() {
                "launch-backoff" => {
                    let pause_ms = after(event, "pause_ms").parse::<u64>().unwrap_or(0);
                    waits.insert(pool, at_ms + pause_ms);
                    findings.checked(1);
                }
                // An operator's retry or a configuration change ends the pool's launch backoff
                // immediately.
                "pool-retried" | "pool-changed" | "pool-removed" => drop(waits.remove(pool)),
                "provider-changed" => waits.clear(),
                "instance-requested" => {
                    let pool = after(event, "pool");
                    let until_ms = waits.get(pool).copied().unwrap_or(0);
                    findings.expect(until_ms <= at_ms, || {
                        format!(
                            "{} was requested for {pool}, whose launches are paused until \
                             {until_ms}",
                            event.subject
                        )
                    });
                }
                _ => {}
            }
        }
        findings
    }
}

fn after<'a>(event: &'a FleetEvent, field: &str) -> &'a str {
    let change = event.changes.iter().find(|change| change.field == field);
    change.map_or("", |change| change.after.as_str())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        evidence::samples::{changing, event, evidence_from},
        record::Verdict::{Held, Unknown, Violated},
    };

    #[test]
    fn instance_launch_while_the_pool_is_in_launch_backoff_is_a_violation() {
        let pause = || changing(event(10, "pool/a", "launch-backoff", ""), "pause_ms", "100");
        let order =
            |at, pool| changing(event(at, "instance/i", "instance-requested", ""), "pool", pool);
        let retried = event(20, "pool/a", "pool-retried", "");
        let table = [
            (vec![order(5, "a")], Unknown),
            (vec![pause(), order(50, "b"), order(110, "a")], Held),
            (vec![pause(), order(109, "a")], Violated),
            (vec![pause(), retried, order(50, "a")], Held),
        ];
        for (journal, expected) in table {
            let evidence = evidence_from(journal, Vec::new());
            assert_eq!(LaunchesPaused.check(&evidence).verdict(), expected, "{evidence:?}");
        }
    }
}
