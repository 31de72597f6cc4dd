use std::{collections::BTreeMap, sync::Arc, time::Duration};

use async_trait::async_trait;
use navarch_fleet::{
    Breaker as Record, BreakerCounts, BreakerKey, BreakerScope, BreakerTrip, EventKind, FleetState,
    LogTime, NodeId, limits::MAX_UNREACHABLE,
};
use navarch_proto::fleet::{self, BreakerForce, OverrideBreaker, RecordBreaker, proposal::Kind};
use navarch_store::{
    leader::{Controller, LeaderSession, Report},
    liveness::{self, Liveness},
};

use super::{
    acknowledged::AcknowledgedBreakers,
    domains::describe_domain,
    failure_ratios::{BreakerAssessment, FEW, FailureRatios},
    heartbeats::HeartbeatSnapshot,
    missing_instances::MissingInstances,
};
use crate::{
    notify::event_mapping::time_ms,
    periods::{IDLE_PERIOD, heartbeat_check_period},
};

const NAME: &str = "breaker";

/// The controller that opens a breaker when too many nodes fail together, closes it after a
/// recovery window, and expires overrides. Breaker state is stored in the log, so a leader change
/// neither opens nor closes a breaker.
pub(crate) struct Breaker {
    liveness: Arc<Liveness>,
    missing_instances: MissingInstances,
    /// Whether the controller's last run found that more than `FEW` nodes may be failing.
    troubled: bool,
    acknowledged: AcknowledgedBreakers,
}

impl Breaker {
    pub(crate) fn new(liveness: Arc<Liveness>, missing_instances: MissingInstances) -> Self {
        let acknowledged = AcknowledgedBreakers::default();
        Self { liveness, missing_instances, troubled: false, acknowledged }
    }

    fn plan(&mut self, fleet: &FleetState, now_ms: u64) -> Vec<Kind> {
        self.troubled = self.may_be_troubled(fleet, now_ms);
        if !self.troubled && !under_way(fleet) {
            return Vec::new();
        }
        let heartbeats =
            HeartbeatSnapshot::new(fleet, &self.liveness, &self.missing_instances, now_ms);
        let failure_ratios = FailureRatios::of(fleet, heartbeats.nodes(), now_ms);
        let mut assessments: Vec<(BreakerKey, BreakerAssessment)> = failure_ratios
            .groups()
            .map(|group| (group.key.clone(), failure_ratios.judge(group)))
            .collect();
        let mut unreachable = BTreeMap::new();
        for (group, nodes) in failure_ratios.incidents(fleet, LogTime::from_ms(now_ms)) {
            assessments.push((group.key.clone(), failure_ratios.judge(group)));
            unreachable.insert(group.key.clone(), nodes);
        }
        // A pool or zone without nodes is assessed as healthy, so that its breaker can close.
        for (key, _) in fleet.breakers() {
            if !assessments.iter().any(|(known, _)| known == key) {
                assessments.push((key.clone(), EMPTY_GROUP));
            }
        }
        assessments.sort_unstable_by(|left, right| left.0.cmp(&right.0));
        let inputs = BreakerInputs {
            fleet,
            can_judge: heartbeats.can_judge(),
            now: LogTime::from_ms(now_ms),
        };
        let step = |(key, seen): &(BreakerKey, _)| match key.scope {
            BreakerScope::Domain => {
                inputs.domain_step(key, *seen, unreachable.remove(key).unwrap_or_default())
            }
            _ => inputs.step(key, *seen),
        };
        let endings = inputs.can_judge.then(|| self.acknowledged.endings(fleet, &assessments));
        assessments.iter().filter_map(step).chain(endings.flatten()).collect()
    }

    /// Cheaply estimates whether more than `FEW` nodes may be failing, so that a healthy fleet
    /// needs no full scan.
    fn may_be_troubled(&self, fleet: &FleetState, now_ms: u64) -> bool {
        let usual_ms = liveness::interval_hint_ms(fleet.settings(), fleet.node_count());
        let silent =
            fleet.node_count().saturating_sub(self.liveness.count_recently_seen(now_ms, usual_ms));
        let unhealthy = fleet.inactive_nodes().filter(|node| node.has_unhealthy_verdict());
        silent + self.missing_instances.count() + unhealthy.take(FEW + 1).count() > FEW
    }
}

/// The assessment of a pool or zone that has no nodes.
const EMPTY_GROUP: BreakerAssessment = BreakerAssessment {
    mass: false,
    calm: true,
    counts: BreakerCounts { lost: 0, silent: 0, unhealthy: 0, size: 0 },
};

/// Returns whether any breaker is open or has an override.
fn under_way(fleet: &FleetState) -> bool {
    fleet.breakers().any(|(_, breaker)| breaker.opening.is_some() || breaker.forced.is_some())
}

/// The inputs shared by all breaker decisions in one run of the controller.
struct BreakerInputs<'a> {
    fleet: &'a FleetState,
    /// Whether the leader has run long enough to distinguish silent nodes from nodes whose next
    /// heartbeat is not due yet.
    can_judge: bool,
    now: LogTime,
}

impl BreakerInputs<'_> {
    fn step(&self, key: &BreakerKey, seen: BreakerAssessment) -> Option<Kind> {
        let none = Record::default();
        let breaker = self.fleet.breaker(key).map_or(&none, |breaker| breaker);
        if breaker.force(self.now).is_some() {
            return None;
        }
        if breaker.forced.is_some() {
            return Some(ran_out(key, breaker));
        }
        let Some(opening) = &breaker.opening else {
            return seen
                .mass
                .then(|| record(key, breaker, true, None, self.opened(key, seen.counts), seen));
        };
        if !self.can_judge {
            return None;
        }
        let window_ms = self.fleet.settings().breaker_window_ms;
        match (seen.calm, opening.calm_since) {
            (true, _) if self.was_scale_down(opening, seen.counts) => {
                let reason = "the silent nodes were removed by their owner".to_owned();
                Some(record(key, breaker, false, None, reason, seen))
            }
            (true, Some(since)) if since.plus_ms(window_ms) <= self.now => {
                Some(record(key, breaker, false, None, self.closed(), seen))
            }
            (true, None) => Some(record(key, breaker, true, Some(self.now), String::new(), seen)),
            (false, Some(_)) => Some(record(key, breaker, true, None, String::new(), seen)),
            (true, Some(_)) | (false, None) => None,
        }
    }

    /// Plans the next change to a failure domain's breaker. Also updates a tripped breaker's counts
    /// and unreachable nodes.
    fn domain_step(
        &self,
        key: &BreakerKey,
        seen: BreakerAssessment,
        mut unreachable: Vec<String>,
    ) -> Option<Kind> {
        unreachable.truncate(MAX_UNREACHABLE);
        let update = || {
            let breaker = self.fleet.breaker(key).filter(|_| self.can_judge)?;
            let trip = breaker.opening.as_ref()?;
            let is_same = trip
                .unreachable
                .iter()
                .map(NodeId::as_str)
                .eq(unreachable.iter().map(String::as_str));
            (!is_same || trip.counts != seen.counts)
                .then(|| record(key, breaker, true, trip.calm_since, String::new(), seen))
        };
        Some(match self.step(key, seen).or_else(update)? {
            Kind::RecordBreaker(change) if change.open => Kind::RecordBreaker(RecordBreaker {
                reason: describe_domain(seen.counts),
                unreachable,
                ..change
            }),
            other => other,
        })
    }

    /// Returns whether the nodes that opened a breaker have since been removed by their owner, which
    /// may stop a machine well before it deletes the node.
    fn was_scale_down(&self, trip: &BreakerTrip, now: BreakerCounts) -> bool {
        let BreakerCounts { lost, silent, unhealthy, size } = trip.counts;
        let removals = self.fleet.events_since(0, usize::MAX).filter(|event| {
            event.kind == EventKind::NodeForgotten.as_str()
                && event.actor == "controller:scheduler-nodes"
                && time_ms(event) >= trip.at.as_ms()
        });
        let missing = size.saturating_sub(now.size).min(lost + silent);
        let removed = removals.take(missing as usize).count();
        removed > 0 && (lost + silent + unhealthy) as usize <= removed + FEW
    }

    fn opened(&self, key: &BreakerKey, counts: BreakerCounts) -> String {
        let BreakerCounts { lost, silent, unhealthy, size } = counts;
        let summary =
            format!("{lost} lost, {silent} silent and {unhealthy} newly unhealthy of {size} nodes");
        let percent = self.fleet.settings().breaker_open_percent;
        match key.scope {
            BreakerScope::Fleet => format!(
                "{summary} when the breaker opened: nodes were failing across all zones, or no \
                 node was sending heartbeats"
            ),
            _ => format!("{summary}, more than {percent} %, when the breaker opened"),
        }
    }

    fn closed(&self) -> String {
        let settings = self.fleet.settings();
        format!(
            "less than {} % of the nodes, or only one, were failing for {} s, not counting \
             failures older than `window`; heartbeat timeouts restart now",
            settings.breaker_close_percent,
            settings.breaker_window_ms / 1_000
        )
    }
}

fn record(
    key: &BreakerKey,
    breaker: &Record,
    open: bool,
    calm_since: Option<LogTime>,
    reason: String,
    seen: BreakerAssessment,
) -> Kind {
    let BreakerCounts { lost, silent, unhealthy, size } = seen.counts;
    Kind::RecordBreaker(RecordBreaker {
        scope: scope(key.scope).into(),
        name: key.name.to_string(),
        open,
        reason,
        counts: Some(fleet::BreakerCounts { lost, silent, unhealthy, size }),
        calm_since_ms: calm_since.map_or(0, LogTime::as_ms),
        unreachable: Vec::new(),
        breaker_revision: breaker.revision.0,
    })
}

fn ran_out(key: &BreakerKey, breaker: &Record) -> Kind {
    Kind::OverrideBreaker(OverrideBreaker {
        scope: scope(key.scope).into(),
        name: key.name.to_string(),
        force: BreakerForce::None.into(),
        duration_ms: 0,
        reason: "the operator's override of the circuit breaker expired".to_owned(),
        breaker_revision: breaker.revision.0,
    })
}

fn scope(scope: BreakerScope) -> fleet::BreakerScope {
    match scope {
        BreakerScope::Fleet => fleet::BreakerScope::Fleet,
        BreakerScope::Pool => fleet::BreakerScope::Pool,
        BreakerScope::Zone => fleet::BreakerScope::Zone,
        BreakerScope::Domain => fleet::BreakerScope::Domain,
    }
}

#[async_trait]
impl Controller for Breaker {
    fn name(&self) -> &'static str {
        NAME
    }

    /// Returns an interval short enough to notice silent nodes before they are declared lost.
    fn period(&self, fleet: &FleetState, _: u64) -> Duration {
        let shortest = heartbeat_check_period(fleet.settings(), fleet.node_count());
        if self.troubled || under_way(fleet) {
            return shortest;
        }
        let half_ms = fleet.settings().heartbeat_interval_ms / 2;
        Duration::from_millis(half_ms).min(IDLE_PERIOD).max(shortest)
    }

    async fn reconcile(&mut self, leader: &LeaderSession) -> Report {
        let mut report = Report::default();
        let fleet = leader.view().fleet;
        let steps = self.plan(&fleet, leader.now_ms());
        let _ = leader.apply_steps(steps, &mut report).await;
        report
    }
}

#[cfg(test)]
#[path = "breaker_controller_test.rs"]
mod tests;
