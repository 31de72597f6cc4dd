use std::collections::BTreeMap;

use navarch_proto::{api::FleetEvent, timestamp::to_unix_ms};

use super::Invariant;
use crate::{checkers::Findings, evidence::Evidence};

/// Grace period after a pool's target size is lowered. Launches for the old target are allowed
/// during this period, because the controller may have read slightly stale state.
const GRACE_MS: u64 = 10_000;

/// Checks that no instance is requested beyond a pool's target, counting requested, booting and
/// running instances. An instance and its replacement count as one.
#[derive(Clone, Copy, Debug)]
pub struct RequestedWithinTarget;

impl Invariant for RequestedWithinTarget {
    fn name(&self) -> &'static str {
        "ordered-within-target"
    }

    fn claim(&self) -> &'static str {
        "no instance is requested beyond a pool's target"
    }

    fn check(&self, evidence: &Evidence) -> Findings {
        let mut findings = Findings::default();
        if evidence.journals.is_empty() {
            return findings;
        }
        if !evidence.has_complete_event_log() {
            findings.undecided("no event log still contains the first event");
            return findings;
        }
        let mut accounts = PoolAccounts::default();
        for event in evidence.journal() {
            if let Some((pool, size, target)) = accounts.take(event) {
                findings.checked(1);
                findings.expect(size <= target, || {
                    format!(
                        "launching {} brings the size to {size} in pool {pool}, whose target \
                         is {target}",
                        event.subject
                    )
                });
            }
        }
        findings.add_statistic(format!(
            "checked the launch requests in {} pools",
            accounts.pools.len()
        ));
        findings
    }
}

/// Pool targets and live instances, reconstructed from the event log.
#[derive(Default)]
struct PoolAccounts<'a> {
    pools: BTreeMap<&'a str, Targets>,
    /// Maps each requested, booting or running instance to its pool and the instance that it
    /// replaces.
    live: BTreeMap<&'a str, (&'a str, Option<&'a str>)>,
}

/// A pool's current target size, and each previous target size with the time at which it was
/// replaced, in milliseconds.
#[derive(Default)]
struct Targets {
    present: u64,
    past: Vec<(u64, u64)>,
}

impl<'a> PoolAccounts<'a> {
    /// Updates pool sizes and target sizes from one event. If the event requests an instance that
    /// is not a replacement, returns the pool's name, its new size and its largest allowed size.
    fn take(&mut self, event: &'a FleetEvent) -> Option<(&'a str, u64, u64)> {
        let change = |field: &str| event.changes.iter().find(|change| change.field == field);
        let after = |field: &str| change(field).map(|change| change.after.as_str());
        let at_ms = event.time.as_ref().map_or(0, to_unix_ms);
        let instance = event.subject.strip_prefix("instance/").unwrap_or_default();
        match event.kind.as_str() {
            "instance-requested" | "instance-adopted" => {
                let pool = after("pool").unwrap_or_default();
                let replaces = after("replaces").filter(|replaced| !replaced.is_empty());
                self.live.insert(instance, (pool, replaces));
                let counts = event.kind == "instance-requested" && replaces.is_none();
                return counts.then(|| (pool, self.size(pool), self.wanted(pool, at_ms)));
            }
            "instance-terminating" | "instance-failed" | "instance-terminated" => {
                self.live.remove(instance);
            }
            "replacement-cancelled" => {
                let by = change("replaced_by").map(|change| change.before.as_str());
                if let Some((_, replaces)) = by.and_then(|by| self.live.get_mut(by)) {
                    *replaces = None;
                }
            }
            _ => {
                let pool = event.subject.strip_prefix("pool/");
                let target = after("target").and_then(|target| target.parse().ok());
                if let (Some(pool), Some(target)) = (pool, target) {
                    let targets = self.pools.entry(pool).or_default();
                    targets.past.push((targets.present, at_ms));
                    targets.present = target;
                }
            }
        }
        None
    }

    fn size(&self, pool: &str) -> u64 {
        let of_pool = self.live.values().filter(|(of, _)| *of == pool);
        let once = |(_, replaces): &&(&str, Option<&str>)| {
            replaces.is_none_or(|replaced| !self.live.contains_key(replaced))
        };
        of_pool.filter(once).count() as u64
    }

    /// Returns the largest target size that the pool had in the `GRACE_MS` milliseconds up to
    /// `at_ms`.
    fn wanted(&self, pool: &str, at_ms: u64) -> u64 {
        let Some(targets) = self.pools.get(pool) else { return 0 };
        let late = targets.past.iter().filter(|(_, ended_ms)| ended_ms + GRACE_MS >= at_ms);
        late.map(|(target, _)| *target).fold(targets.present, u64::max)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        evidence::samples::{changing, event, evidence_from},
        record::Verdict::{Held, Unknown, Violated},
    };

    fn target(at: u64, target: &str) -> FleetEvent {
        changing(event(at, "pool/a", "pool-scaled", ""), "target", target)
    }

    fn order(at: u64, id: &str, replaces: &str) -> FleetEvent {
        let requested = event(at, &format!("instance/{id}"), "instance-requested", "");
        changing(changing(requested, "pool", "a"), "replaces", replaces)
    }

    fn end(at: u64, id: &str) -> FleetEvent {
        event(at, &format!("instance/{id}"), "instance-terminating", "")
    }

    #[test]
    fn requesting_more_instances_than_the_pool_target_size_is_a_violation() {
        let late = |at: u64| FleetEvent { index: 4, ..order(at, "i2", "") };
        let table = [
            (vec![], Unknown),
            (vec![target(1, "1"), order(2, "i1", "")], Held),
            (vec![target(1, "1"), order(2, "i1", ""), order(3, "i2", "")], Violated),
            (vec![target(1, "1"), order(2, "i1", ""), end(3, "i1"), order(4, "i2", "")], Held),
            (vec![target(1, "1"), order(2, "i1", ""), order(3, "i2", "i1")], Held),
            (
                vec![target(1, "1"), order(2, "i1", ""), order(3, "i2", "i1"), order(4, "i3", "")],
                Violated,
            ),
            (vec![target(1, "2"), order(2, "i1", ""), target(3, "1"), late(4)], Held),
            (vec![target(1, "2"), order(2, "i1", ""), target(3, "1"), late(20_000)], Violated),
            (vec![target(5, "1"), order(6, "i1", "")], Unknown),
        ];
        for (journal, expected) in table {
            let evidence = evidence_from(journal, Vec::new());
            assert_eq!(RequestedWithinTarget.check(&evidence).verdict(), expected, "{evidence:?}");
        }
    }
}
