use std::collections::BTreeMap;

use navarch_fake_cloud::audit_log::Effect;
use navarch_proto::api::FleetEvent;

use super::Invariant;
use crate::{checkers::Findings, evidence::Evidence};

/// Checks that a leader changes the cloud only on decisions from its own session (period of
/// leadership) or an earlier one. A deposed leader may finish work late, but must not make new
/// decisions.
#[derive(Clone, Copy, Debug)]
pub struct OneSessionActs;

impl Invariant for OneSessionActs {
    fn name(&self) -> &'static str {
        "one-session-acts"
    }

    fn claim(&self) -> &'static str {
        "a deposed leader acts only on decisions made before its session ended"
    }

    fn check(&self, evidence: &Evidence) -> Findings {
        let mut findings = Findings::default();
        let Some(ledger) = &evidence.ledger else { return findings };
        let decided = Decisions::of(evidence.journal());
        let (mut newest, mut late) = (0, 0_usize);
        for entry in ledger {
            let Some(session) = entry.session.filter(|session| *session > 0) else { continue };
            let order = entry.idempotency_key.as_deref().unwrap_or_default();
            let machine = entry.instance_id.as_deref().unwrap_or_default();
            let since = match entry.effect {
                Effect::Created => decided.launches.get(order),
                Effect::Terminated => {
                    decided.terminations.get(order).or_else(|| decided.terminations.get(machine))
                }
                Effect::None => continue,
            };
            findings.checked(1);
            late += usize::from(session < newest);
            let what = format!(
                "leader session {session} caused the cloud effect {:?} for launch request {order}",
                entry.effect
            );
            match since {
                Some(since) => findings.expect(*since <= session, || {
                    format!("{what}, which was decided in session {since}, by a later leader")
                }),
                None if session < newest => findings.violated(format!(
                    "{what} after session {newest} acted, although the event log has no \
                     decision to do so"
                )),
                None => {}
            }
            newest = newest.max(session);
        }
        findings.add_statistic(format!("{} sessions, {late} late effects", decided.sessions));
        findings
    }
}

/// The session (period of leadership) in which each instance's launch and termination were first
/// decided. An event belongs to the last session that started before it.
#[derive(Default)]
struct Decisions<'a> {
    launches: BTreeMap<&'a str, u64>,
    terminations: BTreeMap<&'a str, u64>,
    sessions: usize,
}

impl<'a> Decisions<'a> {
    fn of(events: &'a [FleetEvent]) -> Self {
        let (mut decisions, mut session) = (Self::default(), 0);
        for event in events {
            let change = |field: &str| event.changes.iter().find(|change| change.field == field);
            let instance = event.subject.strip_prefix("instance/").unwrap_or_default();
            match event.kind.as_str() {
                "session-opened" => {
                    let opened = change("session").and_then(|change| change.after.parse().ok());
                    session = opened.unwrap_or(session);
                    decisions.sessions += 1;
                }
                "instance-requested" | "instance-adopted" => {
                    decisions.launches.entry(instance).or_insert(session);
                }
                "instance-terminating" | "instance-failed" | "orphan-found" => {
                    decisions.terminations.entry(instance).or_insert(session);
                    if let Some(machine) = change("provider_ref") {
                        decisions.terminations.entry(&machine.after).or_insert(session);
                    }
                }
                _ => {}
            }
        }
        decisions
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        evidence::samples::{event, evidence_from, launched, opening, terminated},
        record::Verdict::{Held, Unknown, Violated},
    };

    #[test]
    fn deposed_leader_acting_on_a_newer_leaders_decision_is_a_violation() {
        let journal = vec![
            opening(1, 10),
            event(2, "instance/i1", "instance-requested", "too few"),
            opening(3, 20),
            event(4, "instance/i2", "instance-requested", "too few"),
            event(5, "instance/i1", "instance-terminating", "scaled down"),
        ];
        let table = [
            (vec![], Unknown),
            (vec![launched(1, 10, "i1"), launched(2, 20, "i2")], Held),
            // The deposed leader's launch reaches the cloud late. That is allowed, because it
            // decided on the launch while it was still the leader.
            (vec![launched(1, 20, "i2"), launched(2, 10, "i1")], Held),
            // The new leader completes a launch that the previous leader decided on.
            (vec![launched(1, 20, "i1")], Held),
            (vec![launched(1, 10, "i2")], Violated),
            (vec![launched(1, 20, "i2"), launched(2, 10, "i3")], Violated),
            (vec![launched(1, 20, "i1"), terminated(2, 20, "i1")], Held),
            (vec![launched(1, 10, "i1"), terminated(2, 10, "i1")], Violated),
        ];
        for (ledger, expected) in table {
            let evidence = evidence_from(journal.clone(), ledger);
            assert_eq!(
                OneSessionActs.check(&evidence).verdict(),
                expected,
                "{:?}",
                evidence.ledger
            );
        }
    }
}
