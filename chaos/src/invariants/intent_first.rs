use std::collections::BTreeSet;

use navarch_fake_cloud::audit_log::Effect;

use super::Invariant;
use crate::{checkers::Findings, evidence::Evidence};

/// The event kinds that record Navarch's decision to launch an instance or to adopt an existing
/// one.
const DECISIONS: [&str; 2] = ["instance-requested", "instance-adopted"];

/// Checks that the event log records a launch request or an adoption for every launched instance.
#[derive(Clone, Copy, Debug)]
pub struct IntentFirst;

impl Invariant for IntentFirst {
    fn name(&self) -> &'static str {
        "intent-first"
    }

    fn claim(&self) -> &'static str {
        "no instance is launched without a recorded decision"
    }

    fn check(&self, evidence: &Evidence) -> Findings {
        let mut findings = Findings::default();
        let Some(ledger) = &evidence.ledger else { return findings };
        if !evidence.has_complete_event_log() {
            findings.undecided("no event log still contains the first event");
            return findings;
        }
        let decided: BTreeSet<_> = evidence
            .journal()
            .iter()
            .filter(|event| DECISIONS.contains(&&*event.kind))
            .filter_map(|event| event.subject.strip_prefix("instance/"))
            .collect();
        for entry in ledger.iter().filter(|entry| entry.effect == Effect::Created) {
            let order = entry.idempotency_key.as_deref().unwrap_or_default();
            if evidence.outside_orders.contains(order) {
                continue;
            }
            findings.checked(1);
            findings.expect(decided.contains(order), || {
                format!(
                    "the cloud launched instance {:?} for launch request {order:?}, but the \
                     event log has no decision to launch it",
                    entry.instance_id
                )
            });
        }
        findings.add_statistic(format!("{} decisions", decided.len()));
        findings
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        evidence::samples::{event, evidence_from, launched},
        record::Verdict::{Held, Unknown, Violated},
    };

    #[test]
    fn instance_launch_without_a_recorded_decision_to_launch_is_a_violation() {
        let decision = |at| event(at, "instance/i1", "instance-requested", "too few");
        let table = [
            (vec![decision(1)], "i1", Held),
            (vec![decision(1)], "i2", Violated),
            (vec![decision(7)], "i1", Unknown),
        ];
        for (journal, order, expected) in table {
            let mut evidence = evidence_from(journal, vec![launched(1, 1, order)]);
            assert_eq!(IntentFirst.check(&evidence).verdict(), expected);
            evidence.outside_orders.insert(order.to_owned());
            assert_eq!(
                IntentFirst.check(&evidence).verdict(),
                Unknown,
                "the instance was launched outside Navarch"
            );
        }
    }
}
