//! Property tests: invariants that must be true after every entry of a random proposal sequence.

use std::sync::Arc;

use navarch_analysis::{due_changes, needs_refresh};
use navarch_fleet::{Applied, FleetState, HIGHEST_LEVEL, Instance, LogTime};
use navarch_proto::api::HealthStatus;
use navarch_proto::fleet::{
    Envelope, RecordVerdict, SetLevel, outcome::Result as OutcomeResult, proposal::Kind,
};
use proptest::prelude::*;

use crate::{
    generator::steps::{Step, step},
    harness::{Fleet, verdict},
};

pub(crate) fn is_accepted(applied: &Applied) -> bool {
    matches!(applied.outcome.result, Some(OutcomeResult::Accepted(_)))
}

/// Hashes the state without its replicated clock, event log and stored request outcomes.
pub(crate) fn records(state: &FleetState) -> [u8; 32] {
    state.without_clock_and_events().without_request_outcomes().hash()
}

/// Asserts that the links between nodes and instances agree in both directions.
pub(crate) fn check_joins(state: &FleetState) {
    for node in state.nodes() {
        if let Some(id) = &node.instance_id {
            let instance = state.instance(id.as_str()).expect("a node's instance must exist");
            assert_eq!(instance.node_id.as_ref(), Some(&node.id));
            assert_eq!(node.pool.as_ref(), Some(&instance.pool));
        }
    }
    for instance in state.instances() {
        if state.node_of_instance(instance.id.as_str()).is_none() {
            assert!(instance.node_id.is_none() || !instance.is_live());
        }
    }
}

/// Asserts that every instance being replaced has a live replacement that refers back to it.
fn check_replacements(state: &FleetState) {
    for instance in state.instances().filter(|instance| instance.is_being_replaced()) {
        let by = instance.replaced_by.as_ref().and_then(|by| state.instance(by.as_str()));
        let by = by.expect("the replacement must exist");
        assert!(by.is_live() && by.replaces.as_ref() == Some(&instance.id), "{by:?}");
    }
}

/// Asserts that every machine's provider and pool are still configured, and that retiring pools
/// have a target of 0.
fn check_retirement(state: &FleetState) {
    // A failed launch may produce a machine after its provider or pool was removed.
    let expected = |one: &&Arc<Instance>| {
        let is_late = &*one.status_message == "its machine turned up late"
            || one.status_message.contains("was launched after the instance had failed");
        one.is_live() || (one.may_have_machine() && !is_late)
    };
    for instance in state.instances().filter(expected) {
        assert!(state.provider_spec(instance.provider.as_str()).is_some(), "{instance:?}");
        // An orphaned machine's label may name a pool that is not in the configuration.
        let is_orphan = instance.id.as_str().starts_with('o');
        assert!(is_orphan || state.pool(instance.pool.as_str()).is_some(), "{instance:?}");
    }
    for pool in state.pools() {
        let spec = state.pool_spec(pool.name.as_str()).expect("a pool is configured");
        let counts = state.pool_counts(pool.name.as_str());
        assert!((spec.min_nodes..=spec.max_nodes).contains(&pool.target), "{pool:?}");
        assert!(!spec.retiring || (pool.target, counts.being_replaced) == (0, 0), "{pool:?}");
    }
}

/// Asserts that no node needs a refresh after its due changes. Otherwise the leader
/// would propose refreshes forever.
fn check_refresh_settles(fleet: &Fleet) {
    if fleet.state.level() < HIGHEST_LEVEL {
        return;
    }
    let mut copy = fleet.clone();
    let ids = fleet.state.nodes().map(|node| node.id.as_str());
    copy.now_ms = fleet.state.log_time_ms();
    for plan in due_changes(&fleet.state, ids, fleet.state.log_time()) {
        copy.accept(plan);
    }
    for node in copy.state.nodes() {
        assert!(!needs_refresh(&copy.state, node, copy.state.log_time()), "{node:#?}");
    }
}

fn check_journal(state: &FleetState, applied: &Applied, last_before: u64) {
    let events: Vec<_> = state.events_since(0, usize::MAX).collect();
    let ends = events.first().zip(events.last()).map(|(first, last)| (first.index, last.index));
    assert!(ends.is_none_or(|ends| ends == (state.first_event_index(), state.last_event_index())));
    for pair in events.windows(2) {
        let is_restore = state.level() >= 4 && pair[1].kind == "adoption-begun";
        let step = pair[1].index.checked_sub(pair[0].index);
        assert!(step == Some(1) || (is_restore && step > Some(1)), "not consecutive: {pair:?}");
    }
    let returned: Vec<u64> = applied.events.iter().map(|event| event.index).collect();
    let new: Vec<u64> =
        events.iter().map(|event| event.index).filter(|index| *index > last_before).collect();
    assert_eq!(returned, new, "apply returns exactly the events appended to the event log");
}

fn check_order(fleet: &Fleet, envelope: &Envelope) {
    let kind = envelope.proposal.as_ref().and_then(|proposal| proposal.kind.as_ref());
    let Some(Kind::RequestInstance(order)) = kind else {
        return;
    };
    // A retried request that only returns its stored outcome creates no instance.
    let Some(instance) = fleet.state.instance(&order.instance_id) else {
        return;
    };
    if instance.revision.0 == 1 && instance.created_at == fleet.state.log_time() {
        let occupancy = fleet.state.pool_counts(instance.pool.as_str()).occupancy();
        let limit = fleet.state.pool_spec(instance.pool.as_str()).map_or(0, |spec| spec.max_nodes);
        assert!(occupancy <= limit, "{occupancy} > {limit}");
    }
}

/// Asserts that a health verdict that the leader would skip as unchanged really changes nothing.
/// Checks a repeat of this entry's verdict, and a healthy report for each node.
fn check_skipped_verdicts(fleet: &Fleet, envelope: &Envelope) {
    let own = match envelope.proposal.clone().and_then(|proposal| proposal.kind) {
        Some(Kind::RecordVerdict(own)) => Some(RecordVerdict { request_id: "new".into(), ..own }),
        _ => None,
    };
    let healthy = fleet.state.nodes().map(|node| RecordVerdict {
        node_incarnation: node.incarnation,
        policy_revision: fleet.state.policy_revision(),
        ..verdict(node.id.as_str(), HealthStatus::Healthy, HealthStatus::Unknown)
    });
    let mut copy = fleet.clone();
    for verdict in own.into_iter().chain(healthy) {
        let envelope = copy.envelope(Kind::RecordVerdict(verdict.clone()));
        if copy.state.is_unchanged_by(&verdict, LogTime::from_ms(envelope.log_time_ms)) {
            let applied = copy.apply_envelope(&envelope);
            assert!(is_accepted(&applied) && applied.events.is_empty(), "{verdict:?}");
            assert_eq!(records(&copy.state), records(&fleet.state), "{verdict:?}");
        }
    }
}

fn run(fleet: &mut Fleet, step: &Step) -> Applied {
    let envelope = step.envelope(fleet);
    let before = fleet.state.clone();
    let applied = fleet.apply_envelope(&envelope);
    assert!(fleet.state.log_time() >= before.log_time());
    if is_accepted(&applied) {
        check_order(fleet, &envelope);
    } else {
        assert_eq!(records(&fleet.state), records(&before), "rejected: {applied:?}");
    }
    fleet.check_indexes();
    check_joins(&fleet.state);
    check_refresh_settles(fleet);
    check_skipped_verdicts(fleet, &envelope);
    check_replacements(&fleet.state);
    check_retirement(&fleet.state);
    check_journal(&fleet.state, &applied, before.last_event_index());
    applied
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 256, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn random_proposal_sequences_keep_invariants_across_snapshot_and_feature_level_change(
        steps in prop::collection::vec(step(), 1..160),
        cut in 0..160_usize,
        steps_at_level in prop::collection::vec(prop_oneof![3 => Just(0), 2 => 0..160_usize], HIGHEST_LEVEL as usize),
    ) {
        let mut fleet = Fleet::at_level(0);
        let mut restored: Option<Fleet> = None;
        for (position, step) in steps.iter().enumerate() {
            let mut at = 0;
            for (level, count) in (1..).zip(&steps_at_level) {
                at += count;
                for fleet in std::iter::once(&mut fleet).chain(&mut restored).filter(|_| position == at) {
                    fleet.accept(Kind::SetLevel(SetLevel { level }));
                }
            }
            if position == cut {
                let mut bytes = Vec::new();
                fleet.state.write_snapshot(&mut bytes).unwrap();
                let state = FleetState::read_snapshot(&mut bytes.as_slice()).unwrap();
                restored = Some(Fleet { state, ..fleet.clone() });
            }
            let applied = run(&mut fleet, step);
            if let Some(restored) = &mut restored {
                let envelope = step.envelope(restored);
                let again = restored.apply_envelope(&envelope);
                prop_assert_eq!(again, applied);
            }
        }
        if let Some(restored) = restored {
            prop_assert_eq!(restored.state.hash(), fleet.state.hash());
            restored.check_indexes();
        }
    }

    #[test]
    fn arbitrary_log_entry_never_panics_and_failed_apply_leaves_state_unchanged(bytes in prop::collection::vec(any::<u8>(), 0..200)) {
        let mut fleet = Fleet::configured();
        let before = fleet.state.hash();
        if fleet.state.apply(99, &bytes).is_err() {
            prop_assert_eq!(fleet.state.hash(), before);
        }
    }

    #[test]
    fn cloned_state_is_unaffected_by_later_entries(steps in prop::collection::vec(step(), 1..40)) {
        let mut fleet = Fleet::configured();
        for step in &steps {
            let view = fleet.state.clone();
            let hash = view.hash();
            let envelope = step.envelope(&mut fleet);
            fleet.apply_envelope(&envelope);
            prop_assert_eq!(view.hash(), hash);
        }
    }
}
