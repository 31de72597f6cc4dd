//! Finds the changes of nodes' health in the event log.

use std::collections::BTreeMap;

use navarch_fleet::{FleetState, verdict_word};
use navarch_notify::HealthTransition;
use navarch_proto::api::{FleetEvent, HealthStatus};

use super::event_mapping::{after, change_of, node_of, time_ms};

/// The previous and the new health for each event that changes a node's health, by event index.
pub(super) struct HealthChanges<'a> {
    fleet: &'a FleetState,
    by_event: BTreeMap<u64, (&'a str, &'a str)>,
}

/// The two fields of events that determine a node's health.
#[derive(Clone, Copy)]
struct Health<'a> {
    /// The verdict of the latest report.
    verdict: &'a str,
    /// Whether an uncleared fault keeps the node unhealthy.
    latched: bool,
}

impl<'a> Health<'a> {
    fn current(fleet: &FleetState, node_id: &str) -> Self {
        let health = fleet.node(node_id).map(|node| &node.health);
        let verdict = verdict_word(health.map_or(HealthStatus::Unknown, |one| one.verdict));
        Self { verdict, latched: health.is_some_and(|one| one.latched) }
    }

    /// A fault such as an XID is reported once, so the verdict of the next report is healthy again.
    fn word(self) -> &'a str {
        if self.latched { "unhealthy" } else { self.verdict }
    }
}

impl<'a> HealthChanges<'a> {
    /// Reads the events after `index`. An event has only the fields that it changed, so they are
    /// undone from the current state backward.
    pub(super) fn since(fleet: &'a FleetState, index: u64) -> Self {
        let events: Vec<_> = fleet.events_since(index, usize::MAX).collect();
        let (mut nodes, mut by_event) = (BTreeMap::new(), BTreeMap::new());
        for event in events.into_iter().rev() {
            let (verdict, latched) = (change_of(event, "health"), change_of(event, "latched"));
            let Some(id) = node_of(event).filter(|_| verdict.or(latched).is_some()) else {
                continue;
            };
            let health = nodes.entry(id).or_insert_with(|| Health::current(fleet, id));
            let to = Health {
                verdict: verdict.map_or(health.verdict, |one| &one.after),
                latched: latched.map_or(health.latched, |one| one.after == "true"),
            };
            *health = Health {
                verdict: verdict.map_or(to.verdict, |one| &one.before),
                latched: latched.map_or(to.latched, |one| one.before == "true"),
            };
            if health.word() != to.word() {
                by_event.insert(event.index, (health.word(), to.word()));
            }
        }
        Self { fleet, by_event }
    }

    /// Returns the health change that an event describes, if any. Health changes through a report
    /// or when a fault is cleared, but not when a node is lost.
    pub(super) fn of(&self, event: &FleetEvent) -> Option<HealthTransition> {
        let (node_id, (from, to)) = (node_of(event)?, *self.by_event.get(&event.index)?);
        // An event includes the health rule only when the rule changed, so fall back to the node's
        // rule.
        let same_rule = || self.fleet.node(node_id).map_or("", |node| &node.health.rule);
        Some(HealthTransition {
            event_index: event.index,
            node_id: node_id.to_owned(),
            from: from.to_owned(),
            to: to.to_owned(),
            rule: after(event, "rule").unwrap_or_else(same_rule).to_owned(),
            reason: event.reason.clone(),
            at_ms: time_ms(event),
        })
    }
}

#[cfg(test)]
mod tests {
    use navarch_proto::fleet::{DeclareLost, RecordVerdict, proposal::Kind};

    use super::*;
    use crate::{
        notify::event_mapping::instance_failure,
        testing::{TestFleet, pool},
    };

    fn transitions(world: &TestFleet) -> Vec<HealthTransition> {
        let fleet = world.fleet();
        let changes = HealthChanges::since(&fleet, 0);
        fleet.events_since(0, usize::MAX).filter_map(|event| changes.of(event)).collect()
    }

    #[tokio::test(flavor = "current_thread")]
    async fn reports_change_a_nodes_health_and_its_loss_does_not() {
        let world = TestFleet::new(vec![pool("a", 0, 5)]);
        world.running("i1", "a");
        world.report("m-i1", HealthStatus::Unhealthy, HealthStatus::Unknown);
        world.report("m-i1", HealthStatus::Healthy, HealthStatus::Unknown);
        world.accept(Kind::DeclareLost(DeclareLost {
            node_id: "m-i1".to_owned(),
            node_revision: world.node("m-i1").revision.0,
            ..DeclareLost::default()
        }));
        let transitions = transitions(&world);
        let words: Vec<_> =
            transitions.iter().map(|one| (one.from.as_str(), one.to.as_str(), one.at_ms)).collect();
        let now_ms = world.now_ms();
        let expected = [("unknown", "unhealthy", now_ms), ("unhealthy", "healthy", now_ms)];
        assert_eq!(words, expected);
        let fleet = world.fleet();
        let mut events = fleet.events_since(0, usize::MAX);
        assert!(events.all(|event| instance_failure(event, &fleet).is_none()));
    }

    #[tokio::test(flavor = "current_thread")]
    async fn consecutive_health_notifications_caused_by_the_same_rule_each_name_that_rule() {
        let world = TestFleet::new(vec![pool("a", 0, 5)]);
        world.running("i1", "a");
        let verdict = |verdict: HealthStatus| {
            Kind::RecordVerdict(RecordVerdict {
                node_id: "m-i1".to_owned(),
                verdict: verdict.into(),
                rule: "thermal".to_owned(),
                policy_revision: world.fleet().policy_revision(),
                node_incarnation: world.node("m-i1").incarnation,
                ..Default::default()
            })
        };
        world.accept(verdict(HealthStatus::Degraded));
        world.accept(verdict(HealthStatus::Unhealthy));
        let rules: Vec<_> = transitions(&world).into_iter().map(|one| one.rule).collect();
        assert_eq!(rules, ["thermal"; 2]);
    }
}
