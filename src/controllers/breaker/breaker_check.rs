use std::{cell::OnceCell, sync::Arc};

use navarch_fleet::{BreakerKey, FleetState, Instance, LogTime, Node};
use navarch_store::liveness::Liveness;

use crate::breaker::{
    failure_ratios::FailureRatios, heartbeats::HeartbeatSnapshot,
    missing_instances::MissingInstances,
};

/// What stops losses and replacements: a breaker that is open, or one that would open by what is seen now, whichever
/// is stricter. Who is heard is looked at only where somebody asks.
pub(crate) struct BreakerCheck<'a> {
    fleet: &'a FleetState,
    parts: (&'a Liveness, &'a MissingInstances),
    now_ms: u64,
    seen: OnceCell<FailureRatios<'a>>,
}

impl<'a> BreakerCheck<'a> {
    pub(crate) fn new(
        fleet: &'a FleetState,
        parts: (&'a Arc<Liveness>, &'a MissingInstances),
        now_ms: u64,
    ) -> Self {
        Self { fleet, parts: (parts.0, parts.1), now_ms, seen: OnceCell::new() }
    }

    /// Why a node's machine may not be replaced by what is recorded.
    pub(crate) fn recorded(&self, node: &Node) -> Option<String> {
        let now = LogTime::from_ms(self.now_ms);
        let (key, breaker) = self.fleet.stopped_by(node, now)?;
        Some(format!("stopped by the breaker of {key}: {}", breaker.reason(now)))
    }

    /// The same, by what is seen now as well.
    pub(crate) fn reason(&self, node: &Node) -> Option<String> {
        self.recorded(node)
            .or_else(|| self.seen().breaker_check(node).map(|key| about_to_open(&key)))
    }

    /// Whether a machine that its provider has no more may not be failed, which would have it replaced.
    pub(crate) fn is_stopped(&self, instance: &Instance) -> bool {
        if self.fleet.instance_stopped_by(instance, LogTime::from_ms(self.now_ms)).is_some() {
            return true;
        }
        let node = self.fleet.node_of_instance(instance.id.as_str());
        node.is_some_and(|node| self.seen().breaker_check(node).is_some())
    }

    fn seen(&self) -> &FailureRatios<'a> {
        self.seen.get_or_init(|| {
            let heartbeats = HeartbeatSnapshot::new(self.fleet, self.parts, self.now_ms);
            FailureRatios::of(self.fleet, heartbeats.nodes(), self.now_ms)
        })
    }
}

fn about_to_open(key: &BreakerKey) -> String {
    format!("stopped by the breaker of {key}, which is about to open")
}
