use std::collections::BTreeSet;

use navarch_proto::api::FleetEvent;

use super::Invariant;
use crate::{
    checkers::Findings,
    evidence::{Evidence, cloud::is_terminated_by_navarch},
};

/// Checks that every instance that Navarch terminates is managed by Navarch and has a termination
/// reason in the event log.
#[derive(Clone, Copy, Debug)]
pub struct TerminateReason;

impl Invariant for TerminateReason {
    fn name(&self) -> &'static str {
        "terminate-reason"
    }

    fn claim(&self) -> &'static str {
        "every termination has a reason in the event log"
    }

    fn check(&self, evidence: &Evidence) -> Findings {
        let mut findings = Findings::default();
        let Some(ledger) = &evidence.ledger else { return findings };
        let reasons = reasons(evidence.journal());
        for entry in ledger.iter().filter(|entry| is_terminated_by_navarch(entry)) {
            findings.checked(1);
            let machine = entry.instance_id.as_deref().unwrap_or_default();
            let order = entry.idempotency_key.as_deref().unwrap_or_default();
            findings.expect(reasons.contains(order) || reasons.contains(machine), || {
                format!(
                    "instance {machine} of launch request {order} was terminated without a \
                     recorded reason in the event log"
                )
            });
            findings.expect(!evidence.strangers.contains(machine), || {
                format!("instance {machine} is not managed by Navarch but was terminated")
            });
        }
        findings.add_statistic(format!("{} instances have a termination reason", reasons.len()));
        findings
    }
}

/// Returns the IDs of the instances, including orphaned ones, that have a termination reason in the
/// event log.
fn reasons(events: &[FleetEvent]) -> BTreeSet<&str> {
    const KINDS: [&str; 3] = ["instance-terminating", "instance-failed", "orphan-found"];
    let with_reason =
        events.iter().filter(|event| KINDS.contains(&&*event.kind) && !event.reason.is_empty());
    with_reason
        .flat_map(|event| {
            let machine = event.changes.iter().find(|change| change.field == "provider_ref");
            let id = event.subject.strip_prefix("instance/");
            id.into_iter().chain(machine.map(|change| change.after.as_str()))
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        evidence::samples::{changing, event, evidence_from, terminated},
        record::Verdict::{Held, Violated},
    };

    #[test]
    fn terminating_an_instance_without_a_recorded_reason_is_a_violation() {
        let terminating = |reason| event(1, "instance/i1", "instance-terminating", reason);
        let orphan =
            changing(event(1, "instance/o", "orphan-found", "no record"), "provider_ref", "m-i1");
        let table = [
            (terminating("scaled down"), Held),
            (orphan, Held),
            (terminating(""), Violated),
            (event(1, "instance/i2", "instance-terminating", "scaled down"), Violated),
        ];
        for (event, expected) in table {
            let mut evidence = evidence_from(vec![event], vec![terminated(2, 1, "i1")]);
            assert_eq!(TerminateReason.check(&evidence).verdict(), expected);
            evidence.strangers.insert("m-i1".to_owned());
            assert_eq!(
                TerminateReason.check(&evidence).verdict(),
                Violated,
                "Navarch does not manage this instance"
            );
        }
    }
}
