use std::collections::BTreeMap;

use navarch_proto::timestamp::to_unix_ms;

use super::Invariant;
use crate::{
    checkers::Findings,
    evidence::{Evidence, HeartbeatWindow, Window, cloud::is_terminated_by_navarch},
};

/// Checks that a node that keeps sending heartbeats is neither terminated nor declared lost during
/// a failover, or during any other period that the run lists in `failovers`. Terminations that the
/// test requested are exempt.
#[derive(Clone, Copy, Debug)]
pub struct HealthyKept;

impl Invariant for HealthyKept {
    fn name(&self) -> &'static str {
        "healthy-kept"
    }

    fn claim(&self) -> &'static str {
        "a failover never terminates a node that sends heartbeats, or declares it lost"
    }

    fn check(&self, evidence: &Evidence) -> Findings {
        let mut findings = Findings::default();
        let ends = ends(evidence);
        let mut pairs = 0_usize;
        for failover in &evidence.failovers {
            for HeartbeatWindow { node_id, machine, window } in &evidence.heartbeats {
                if !overlap(window, failover) {
                    continue;
                }
                pairs += 1;
                let named = [node_id.as_str(), machine.as_str()];
                for (at_ms, what) in named.iter().filter_map(|name| ends.get(name)).flatten() {
                    findings.expect(!(failover.holds(*at_ms) && window.holds(*at_ms)), || {
                        format!(
                            "{what} at {at_ms}, although {node_id} never stopped sending \
                             heartbeats"
                        )
                    });
                }
            }
        }
        findings.checked(pairs);
        findings.add_statistic(format!("{} heartbeat periods", evidence.heartbeats.len()));
        findings
    }
}

/// Returns the times at which nodes were declared lost or instances were terminated, keyed by node
/// or instance ID.
fn ends(evidence: &Evidence) -> BTreeMap<&str, Vec<(u64, String)>> {
    let mut ends: BTreeMap<&str, Vec<(u64, String)>> = BTreeMap::new();
    for event in evidence.journal().iter().filter(|event| event.kind == "node-lost") {
        let node = event.subject.trim_prefix("node/");
        let at_ms = event.time.as_ref().map_or(0, to_unix_ms);
        ends.entry(node).or_default().push((at_ms, format!("node {node} was declared lost")));
    }
    for entry in evidence.ledger.iter().flatten() {
        let machine = entry.instance_id.as_deref().unwrap_or_default();
        let order = entry.idempotency_key.as_deref().unwrap_or_default();
        let wanted = [machine, order].iter().any(|id| evidence.terminated.contains(*id));
        if is_terminated_by_navarch(entry) && !wanted {
            let description = format!("instance {machine} was terminated");
            ends.entry(machine).or_default().push((entry.at_ms, description));
        }
    }
    ends
}

fn overlap(one: &Window, other: &Window) -> bool {
    one.from_ms <= other.until_ms && other.from_ms <= one.until_ms
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        evidence::samples::{event, evidence_from, terminated},
        record::Verdict::{Held, Unknown, Violated},
    };

    fn window(from_ms: u64, until_ms: u64) -> Window {
        Window { from_ms, until_ms }
    }

    #[test]
    fn removing_a_node_that_keeps_sending_heartbeats_through_a_failover_is_a_violation() {
        let table = [
            (window(0, 50), vec![], vec![], Held),
            (window(0, 50), vec![terminated(30, 1, "i1")], vec![], Violated),
            (window(0, 50), vec![], vec![event(30, "node/n1", "node-lost", "silent")], Violated),
            (window(0, 50), vec![terminated(45, 1, "i1")], vec![], Held),
            (window(0, 25), vec![terminated(30, 1, "i1")], vec![], Held),
            (window(60, 90), vec![terminated(30, 1, "i1")], vec![], Unknown),
        ];
        for (period, ledger, journal, expected) in table {
            let mut evidence = evidence_from(journal, ledger);
            evidence.failovers = vec![window(20, 40)];
            let (node_id, machine) = ("n1".to_owned(), "m-i1".to_owned());
            evidence.heartbeats = vec![HeartbeatWindow { node_id, machine, window: period }];
            assert_eq!(HealthyKept.check(&evidence).verdict(), expected, "{evidence:?}");
            if evidence.ledger.as_ref().is_some_and(|ledger| !ledger.is_empty()) {
                evidence.terminated.insert("i1".to_owned());
                assert_ne!(
                    HealthyKept.check(&evidence).verdict(),
                    Violated,
                    "the test requested this termination"
                );
            }
        }
    }
}
