use std::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
    time::Duration,
};

use async_trait::async_trait;
use navarch_fleet::{FleetState, Liveness as Heartbeat, LogTime, PoolName};
use navarch_proto::fleet::{DeclareLost, proposal::Kind};
use navarch_store::{
    leader::{Controller, LeaderSession, Report},
    liveness::{self, Liveness},
};

use crate::{
    breaker::{
        failure_ratios::FailureRatios,
        heartbeats::{HeartbeatSnapshot, NodeHeartbeat},
        missing_instances::MissingInstances,
    },
    periods::heartbeat_check_period,
};

const NAME: &str = "lost-nodes";
const MINUTE_MS: u64 = 60_000;
/// Number of heartbeat timeouts to wait before declaring a loss when a fleet of one or two nodes is
/// entirely silent.
const TINY_FLEET_TIMEOUTS: u64 = 10;

/// The controller that declares silent nodes lost. It does nothing during mass silence, which more
/// likely indicates a network or control plane problem, or while the leader refuses connections.
pub(crate) struct LostNodes {
    liveness: Arc<Liveness>,
    missing_instances: MissingInstances,
    /// When each pool's nodes were declared lost in the last minute, oldest first. `None` until
    /// this leader first needs the times and loads them from the fleet state.
    declared_ms: Option<BTreeMap<Option<PoolName>, VecDeque<u64>>>,
    /// When all nodes must next be scanned for heartbeat timeouts.
    next_check: NextLossCheck,
}

/// The earliest time on the replicated clock at which any node can time out. Until then, the
/// controller does not scan the nodes. The time is valid while the configuration stays at
/// `spec_revision`.
#[derive(Default)]
struct NextLossCheck {
    until_ms: u64,
    spec_revision: u64,
}

impl NextLossCheck {
    /// Computes when to scan for heartbeat timeouts next, given a scan at `now_ms`. A node that
    /// sends a heartbeat after this scan cannot be lost until a full timeout has passed.
    fn after(heartbeats: &HeartbeatSnapshot<'_>, fleet: &FleetState, now_ms: u64) -> Self {
        let upper_bound_ms = now_ms.saturating_add(fleet.settings().heartbeat_timeout_ms);
        let known = heartbeats.nodes().filter(|one| !one.node.is_lost()).map(|one| one.due_ms(1));
        Self {
            until_ms: known.fold(upper_bound_ms, u64::min),
            spec_revision: fleet.spec_revision(),
        }
    }

    fn is_pending(&self, fleet: &FleetState, now_ms: u64) -> bool {
        now_ms < self.until_ms && fleet.spec_revision() == self.spec_revision
    }
}

impl LostNodes {
    pub(crate) fn new(liveness: Arc<Liveness>, missing_instances: MissingInstances) -> Self {
        Self {
            liveness,
            missing_instances,
            declared_ms: None,
            next_check: NextLossCheck::default(),
        }
    }

    /// Returns the nodes to declare lost in this run of the controller.
    fn plan(&mut self, fleet: &FleetState, now_ms: u64) -> Vec<DeclareLost> {
        if self.liveness.refused_connections().any_recent(fleet, now_ms)
            || self.next_check.is_pending(fleet, now_ms)
        {
            return Vec::new();
        }
        let liveness = Arc::clone(&self.liveness);
        let missing_instances = self.missing_instances.clone();
        let heartbeats = HeartbeatSnapshot::new(fleet, &liveness, &missing_instances, now_ms);
        self.next_check = NextLossCheck::after(&heartbeats, fleet, now_ms);
        if self.next_check.is_pending(fleet, now_ms) {
            return Vec::new();
        }
        let statuses: Vec<_> = heartbeats.nodes().collect();
        let failure_ratios = FailureRatios::of(fleet, statuses.iter().copied(), now_ms);
        let now = LogTime::from_ms(now_ms);
        let timeouts = if failure_ratios.is_tiny_and_silent() { TINY_FLEET_TIMEOUTS } else { 1 };
        let mut left: BTreeMap<Option<PoolName>, usize> = BTreeMap::new();
        let mut plan = Vec::new();
        for one in &statuses {
            if one.node.is_lost()
                || one.due_ms(timeouts) > now_ms
                || fleet.is_silence_expected(one.node, LogTime::from_ms(now_ms))
            {
                continue;
            }
            // Both the recorded breakers and the current failure counts are checked. An earlier
            // leader may have opened a breaker, and a current outage may not have opened one yet.
            if failure_ratios.breaker_check(one.node).is_some()
                || fleet.stopped_by(one.node, now).is_some()
            {
                continue;
            }
            let size = failure_ratios.pool_size(one.node);
            let left = left
                .entry(one.node.pool.clone())
                .or_insert_with_key(|pool| self.left(fleet, pool, size, now_ms));
            if let Some(rest) = left.checked_sub(1) {
                *left = rest;
                plan.push(declaration(fleet, one, now_ms));
            }
        }
        plan
    }

    /// Returns how many more nodes in a pool of `size` may be declared lost this minute. The rate
    /// limit keeps staggered timeouts from bypassing the breaker.
    fn left(
        &mut self,
        fleet: &FleetState,
        pool: &Option<PoolName>,
        size: usize,
        now_ms: u64,
    ) -> usize {
        let declared = self.declared_ms.get_or_insert_with(|| logged_losses(fleet));
        let percent = fleet.settings().losses_a_minute_percent as usize;
        let limit = (size * percent / 100).max(1);
        let Some(times) = declared.get_mut(pool) else { return limit };
        while times.front().is_some_and(|&at_ms| at_ms.saturating_add(MINUTE_MS) <= now_ms) {
            times.pop_front();
        }
        limit.saturating_sub(times.len())
    }

    /// Returns whether a node that is planned to be declared lost is still past its heartbeat
    /// timeout.
    fn still_silent(&self, fleet: &FleetState, lost: &DeclareLost, now_ms: u64) -> bool {
        let Some(node) = fleet.node(&lost.node_id) else { return false };
        let assigned_ms = self.liveness.of(node.number).told_interval_ms;
        let timeout_ms = liveness::timeout_ms(fleet.settings(), assigned_ms);
        let seen_ms = self.liveness.last_seen_ms(fleet, node.number);
        seen_ms.saturating_add(timeout_ms) <= now_ms
    }

    fn note(&mut self, fleet: &FleetState, node_id: &str, now_ms: u64) {
        let pool = fleet.node(node_id).and_then(|node| node.pool.clone());
        let declared = self.declared_ms.get_or_insert_default();
        declared.entry(pool).or_default().push_back(now_ms);
    }
}

/// Returns when nodes were declared lost according to the fleet state, so that a leader change does
/// not reset the limit on nodes declared lost per minute.
fn logged_losses(fleet: &FleetState) -> BTreeMap<Option<PoolName>, VecDeque<u64>> {
    let mut losses: BTreeMap<Option<PoolName>, VecDeque<u64>> = BTreeMap::new();
    for node in fleet.inactive_nodes() {
        if let Heartbeat::Lost(loss) = &node.liveness {
            losses.entry(node.pool.clone()).or_default().push_back(loss.at.as_ms());
        }
    }
    for times in losses.values_mut() {
        times.make_contiguous().sort_unstable();
    }
    losses
}

fn declaration(fleet: &FleetState, one: &NodeHeartbeat<'_>, now_ms: u64) -> DeclareLost {
    DeclareLost {
        node_id: one.node.id.as_str().to_owned(),
        last_seen_ms: fleet.last_seen(one.node.number).map_or(0, |seen| seen.at.as_ms()),
        node_revision: one.node.revision.0,
        reason: format!(
            "no heartbeat for at least {} s; the node's heartbeat timeout is {} s",
            one.silent_for_ms(now_ms) / 1_000,
            one.timeout_ms / 1_000
        ),
    }
}

#[async_trait]
impl Controller for LostNodes {
    fn name(&self) -> &'static str {
        NAME
    }

    fn period(&self, fleet: &FleetState, _: u64) -> Duration {
        heartbeat_check_period(fleet.settings(), fleet.node_count())
    }

    async fn reconcile(&mut self, leader: &LeaderSession) -> Report {
        let mut report = Report::default();
        let fleet = leader.view().fleet;
        for lost in self.plan(&fleet, leader.now_ms()) {
            // Liveness is rechecked just before each proposal, because a heartbeat may have arrived
            // since planning.
            let now_ms = leader.now_ms();
            if !self.still_silent(&leader.view().fleet, &lost, now_ms) {
                continue;
            }
            let node_id = lost.node_id.clone();
            let steps = report.steps;
            let next = report.proposed(leader.propose(Kind::DeclareLost(lost)).await);
            if report.steps > steps {
                self.note(&fleet, &node_id, now_ms);
            }
            if next.is_break() {
                break;
            }
        }
        report
    }
}

#[cfg(test)]
#[path = "lost_nodes_test.rs"]
mod tests;
