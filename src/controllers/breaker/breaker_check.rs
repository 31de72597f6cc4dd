use std::cell::OnceCell;

use navarch_fleet::{BreakerKey, FleetState, Instance, LogTime, Node};
use navarch_store::liveness::Liveness;

use super::{
    failure_ratios::FailureRatios, heartbeats::HeartbeatSnapshot,
    missing_instances::MissingInstances,
};

/// Checks whether a breaker blocks declaring a node lost or replacing it. A breaker blocks if it is
/// open, or if current observations would open it. Heartbeats are evaluated lazily, on first use.
pub(crate) struct BreakerCheck<'a> {
    fleet: &'a FleetState,
    liveness: &'a Liveness,
    missing_instances: &'a MissingInstances,
    now_ms: u64,
    ratios: OnceCell<FailureRatios<'a>>,
}

impl<'a> BreakerCheck<'a> {
    /// Prepares to evaluate the circuit breakers against the given fleet state.
    pub(crate) fn new(
        fleet: &'a FleetState,
        liveness: &'a Liveness,
        missing_instances: &'a MissingInstances,
        now_ms: u64,
    ) -> Self {
        Self { fleet, liveness, missing_instances, now_ms, ratios: OnceCell::new() }
    }

    /// Returns why a breaker that is about to open blocks replacing `node`, if one does.
    pub(crate) fn imminent(&self, node: &Node) -> Option<String> {
        self.ratios().breaker_check(node).map(|key| about_to_open(&key))
    }

    /// Returns whether a breaker blocks failing an instance that has vanished from its provider.
    /// Failing the instance would trigger a replacement.
    pub(crate) fn is_stopped(&self, instance: &Instance) -> bool {
        if self.fleet.instance_stopped_by(instance, LogTime::from_ms(self.now_ms)).is_some() {
            return true;
        }
        let node = self.fleet.node_of_instance(instance.id.as_str());
        node.is_some_and(|node| self.ratios().breaker_check(node).is_some())
    }

    fn ratios(&self) -> &FailureRatios<'a> {
        self.ratios.get_or_init(|| {
            let heartbeats = HeartbeatSnapshot::new(
                self.fleet,
                self.liveness,
                self.missing_instances,
                self.now_ms,
            );
            FailureRatios::of(self.fleet, heartbeats.nodes(), self.now_ms)
        })
    }
}

fn about_to_open(key: &BreakerKey) -> String {
    format!("stopped by the circuit breaker of {key:#}, which is about to open")
}
