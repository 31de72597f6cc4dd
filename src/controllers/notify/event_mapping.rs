//! Converts fleet events into observer notifications.

use navarch_fleet::{EventKind, FleetState};
use navarch_notify::{HealthTransition, InstanceFailure};
use navarch_proto::{api::FleetEvent, timestamp::to_unix_ms};

/// The `failure` value in events for an instance whose agent never registered.
const STALE: &str = "stale";

/// Returns the ID of the node that is the event's subject, if any.
pub(crate) fn node_of(event: &FleetEvent) -> Option<&str> {
    event.subject.strip_prefix("node/")
}

/// Returns the event's time, in milliseconds since the Unix epoch.
pub(crate) fn time_ms(event: &FleetEvent) -> u64 {
    event.time.as_ref().map_or(0, to_unix_ms)
}

/// Returns the new value of `field`, or `None` if the event did not change it.
pub(crate) fn after<'a>(event: &'a FleetEvent, field: &str) -> Option<&'a str> {
    let change = event.changes.iter().find(|change| change.field == field)?;
    Some(&change.after)
}

/// Returns the node health change that an event describes, if any. Health changes through a report
/// or when an operator clears a verdict, but not when a node is lost.
pub(crate) fn health_transition(
    event: &FleetEvent,
    fleet: &FleetState,
) -> Option<HealthTransition> {
    let node_id = node_of(event)?;
    let health = event.changes.iter().find(|change| change.field == "health")?;
    // An event includes the health rule only when the rule changed, so fall back to the node's
    // rule.
    let same_rule = || fleet.node(node_id).map_or("", |node| &node.health.rule);
    Some(HealthTransition {
        event_index: event.index,
        node_id: node_id.to_owned(),
        from: health.before.clone(),
        to: health.after.clone(),
        rule: after(event, "rule").unwrap_or_else(same_rule).to_owned(),
        reason: event.reason.clone(),
        at_ms: time_ms(event),
    })
}

/// Returns the instance failure that an event describes, if any.
pub(crate) fn instance_failure(event: &FleetEvent, fleet: &FleetState) -> Option<InstanceFailure> {
    if event.kind != EventKind::InstanceFailed.as_str() {
        return None;
    }
    let instance_id = event.subject.strip_prefix("instance/")?;
    let instance = fleet.instance(instance_id);
    let provider_ref = instance.and_then(|one| one.provider_ref.as_ref());
    Some(InstanceFailure {
        event_index: event.index,
        instance_id: instance_id.to_owned(),
        pool: instance.map_or_else(String::new, |one| one.pool.to_string()),
        provider_ref: provider_ref.map_or_else(String::new, ToString::to_string),
        failure: after(event, "failure").unwrap_or_default().to_owned(),
        reason: event.reason.clone(),
        at_ms: time_ms(event),
    })
}

/// Returns whether the instance was launched but its agent never registered.
pub(crate) fn is_stale(failure: &InstanceFailure) -> bool {
    failure.failure == STALE
}

#[cfg(test)]
mod tests {
    use navarch_proto::{
        api::HealthStatus,
        fleet::{DeclareLost, proposal::Kind},
    };

    use super::*;
    use crate::testing::{TestFleet, pool};

    #[tokio::test(flavor = "current_thread")]
    async fn only_events_that_change_node_health_produce_health_transition_notifications() {
        let world = TestFleet::new(vec![pool("a", 0, 5)]);
        world.running("i1", "a");
        world.report("m-i1", HealthStatus::Unhealthy, HealthStatus::Unknown);
        // The node stays marked unhealthy until that is cleared, so a new report changes its health
        // status but not the health rule that is recorded as the cause.
        world.report("m-i1", HealthStatus::Healthy, HealthStatus::Unknown);
        world.accept(Kind::DeclareLost(DeclareLost {
            node_id: "m-i1".to_owned(),
            node_revision: world.node("m-i1").revision.0,
            ..DeclareLost::default()
        }));
        let fleet = world.fleet();
        let transitions: Vec<HealthTransition> = fleet
            .events_since(0, usize::MAX)
            .filter_map(|event| health_transition(event, &fleet))
            .collect();
        let words: Vec<_> =
            transitions.iter().map(|one| (one.from.as_str(), one.to.as_str(), one.at_ms)).collect();
        let now_ms = world.now_ms();
        let expected = [("unknown", "unhealthy", now_ms), ("unhealthy", "healthy", now_ms)];
        assert_eq!(words, expected);
        let failures = fleet.events_since(0, usize::MAX);
        assert_eq!(failures.filter_map(|event| instance_failure(event, &fleet)).count(), 0);
    }

    #[tokio::test(flavor = "current_thread")]
    async fn consecutive_health_notifications_caused_by_the_same_rule_each_name_that_rule() {
        let world = TestFleet::new(vec![pool("a", 0, 5)]);
        world.running("i1", "a");
        let verdict = |verdict: HealthStatus| {
            Kind::RecordVerdict(navarch_proto::fleet::RecordVerdict {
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
        let fleet = world.fleet();
        let all = fleet.events_since(0, usize::MAX);
        let transitions = all.filter_map(|event| health_transition(event, &fleet));
        assert_eq!(transitions.map(|one| one.rule).collect::<Vec<_>>(), ["thermal"; 2]);
    }
}
