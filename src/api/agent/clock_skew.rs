//! The `clock` check, which compares the time in a node's heartbeats with the leader's.

use std::collections::BTreeMap;

use navarch_agent_protocol::machine_checks::{Action, Rule, problem, result};
use navarch_host::{Mutex, MutexGuard};
use navarch_proto::api::{HealthCheckResult, HealthStatus};

/// The name of the health check that reports a node's clock skew.
pub(super) const CLOCK: &str = "clock";
/// The number of consecutive heartbeats that must show clock skew before it is reported. A single
/// heartbeat is not enough, because it may have been delayed in transit.
const HEARTBEATS: u32 = 3;
/// How long a node's recorded clock skew is kept after its last heartbeat.
const RETENTION_MS: u64 = 600_000;

/// The nodes whose last heartbeat showed a clock skew above the limit.
#[derive(Default)]
pub(crate) struct ClockSkews(Mutex<Skews>);

#[derive(Default)]
struct Skews {
    by_node: BTreeMap<String, Skew>,
    swept_ms: u64,
}

struct Skew {
    is_ahead: bool,
    ms: u64,
    heartbeats: u32,
    seen_ms: u64,
}

impl ClockSkews {
    fn lock(&self) -> MutexGuard<'_, Skews> {
        self.0.lock()
    }

    /// Returns whether the node's last heartbeat showed a clock skew above the limit.
    pub(super) fn has(&self, node_id: &str) -> bool {
        self.lock().by_node.contains_key(node_id)
    }

    /// Records the clock skew of a heartbeat that was sent at `own_ms` on the node's clock and
    /// received at `seen_ms` on the leader's.
    pub(super) fn note(&self, node_id: &str, (own_ms, seen_ms): (u64, u64), rule: Rule) {
        let (ms, mut skews) = (own_ms.abs_diff(seen_ms), self.lock());
        if seen_ms.abs_diff(skews.swept_ms) > RETENTION_MS {
            skews.by_node.retain(|_, one| seen_ms.abs_diff(one.seen_ms) < RETENTION_MS);
            skews.swept_ms = seen_ms;
        }
        let before = skews.by_node.remove(node_id).map_or(0, |one| one.heartbeats);
        if rule.limit.is_some_and(|seconds| ms > u64::from(seconds) * 1_000) {
            let heartbeats = before.saturating_add(1);
            let skew = Skew { is_ahead: own_ms > seen_ms, ms, heartbeats, seen_ms };
            skews.by_node.insert(node_id.to_owned(), skew);
        }
    }

    /// Returns a node's `clock` check result, or `None` if it has no lasting skew. `nodes` is the
    /// fleet size.
    pub(super) fn check(
        &self,
        node_id: &str,
        nodes: usize,
        rule: Rule,
    ) -> Option<HealthCheckResult> {
        let skews = self.lock();
        let skew = skews.by_node.get(node_id);
        let skew = skew.filter(|one| one.heartbeats >= HEARTBEATS && rule.action != Action::Off)?;
        // The skew is rounded to seconds, so that the node condition's message does not change with
        // each health report.
        let seconds = (skew.ms + 500) / 1_000;
        let way = if skew.is_ahead { "ahead of" } else { "behind" };
        let text = format!("the node's clock is {seconds} s {way} the leader's");
        Some(match skews.by_node.len() * 2 > nodes {
            true => {
                let text = format!(
                    "{text}; most nodes show clock skew, so the leader's clock may be wrong"
                );
                result(CLOCK, "", HealthStatus::Unknown, &text)
            }
            false => problem((CLOCK, ""), &text, rule.action, false),
        })
    }
}

#[cfg(test)]
mod tests {
    use navarch_proto::api::MachineChecks;

    use super::*;

    #[test]
    fn persistent_clock_skew_marks_a_node_degraded_unless_most_nodes_are_also_skewed() {
        let (skews, rule) = (ClockSkews::default(), Rule::of(CLOCK, &MachineChecks::default()));
        let status = || skews.check("a", 3, rule).map(|one| one.status());
        for (node, own_ms, expected) in [
            ("a", 94_000, None),
            ("a", 95_000, None),
            ("a", 94_000, None),
            ("a", 94_000, None),
            ("a", 94_000, Some(HealthStatus::Degraded)),
            ("b", 94_000, Some(HealthStatus::Unknown)),
            ("a", 100_000, None),
        ] {
            skews.note(node, (own_ms, 100_000), rule);
            assert_eq!(status(), expected, "{node} {own_ms}");
        }
    }
}
