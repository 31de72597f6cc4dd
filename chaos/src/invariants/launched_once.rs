use std::collections::BTreeSet;

use navarch_fake_cloud::audit_log::Effect;

use super::Invariant;
use crate::{checkers::Findings, evidence::Evidence};

/// Checks that each launch request creates at most one instance.
#[derive(Clone, Copy, Debug)]
pub struct LaunchedOnce;

impl Invariant for LaunchedOnce {
    fn name(&self) -> &'static str {
        "bought-once"
    }

    fn claim(&self) -> &'static str {
        "each launch request creates at most one instance"
    }

    fn check(&self, evidence: &Evidence) -> Findings {
        let mut findings = Findings::default();
        let Some(ledger) = &evidence.ledger else { return findings };
        let mut orders = BTreeSet::new();
        for entry in ledger.iter().filter(|entry| entry.effect == Effect::Created) {
            findings.checked(1);
            let Some(order) = &entry.idempotency_key else {
                findings
                    .violated(format!("instance launched without an idempotency key: {entry:?}"));
                continue;
            };
            findings.expect(orders.insert(order), || format!("instance launched twice: {entry:?}"));
        }
        findings.add_statistic(format!(
            "{} instances were launched, each from a distinct launch request",
            orders.len()
        ));
        findings
    }
}

#[cfg(test)]
mod tests {
    use navarch_fake_cloud::audit_log::AuditLogEntry;

    use super::*;
    use crate::{
        evidence::samples::{evidence_from, launched, terminated},
        record::Verdict::{Held, Unknown, Violated},
    };

    #[test]
    fn second_instance_for_one_launch_request_is_a_violation() {
        let nameless = AuditLogEntry { idempotency_key: None, ..launched(1, 1, "i1") };
        let table = [
            (vec![], Unknown),
            (vec![launched(1, 1, "i1"), terminated(2, 1, "i1"), launched(3, 1, "i2")], Held),
            (vec![launched(1, 1, "i1"), terminated(2, 1, "i1"), launched(3, 1, "i1")], Violated),
            (vec![nameless], Violated),
        ];
        for (ledger, expected) in table {
            assert_eq!(LaunchedOnce.check(&evidence_from(Vec::new(), ledger)).verdict(), expected);
        }
    }
}
