//! Tests of feature levels and the behavior that each adds.

use navarch_fleet::{ApplyFault, FleetState, HIGHEST_LEVEL, required_level};
use navarch_proto::{
    api::DecidingEvent,
    fleet::{
        ApplyFleetSpec, CordonNode, DrainNode, FleetSpec, PausePool, RecordBoot, RecordPoolMetrics,
        RecordVerdict, RejectionCode, ScalePool, SetLevel, Settings, proposal::Kind,
    },
};
use prost::Message as _;

use crate::harness::{Fleet, register_plain};

fn raise(level: u32) -> Kind {
    Kind::SetLevel(SetLevel { level })
}

fn pause(until_ms: u64) -> Kind {
    let pool = "a".to_owned();
    Kind::PausePool(PausePool { pool, paused: true, until_ms, ..PausePool::default() })
}

#[test]
fn feature_level_increases_by_one_and_never_decreases() {
    let mut fleet = Fleet::at_level(0);
    assert_eq!(fleet.state.level(), 0);
    fleet.accept(raise(1));
    assert_eq!(fleet.state.level(), 1);
    assert_eq!(fleet.reject(raise(1)), RejectionCode::Precondition);
    assert_eq!(fleet.reject(raise(0)), RejectionCode::Precondition);
    assert!(fleet.kinds_since(0).contains(&"level-raised".to_owned()));
}

#[test]
fn log_entry_that_sets_an_unsupported_feature_level_fails_to_apply() {
    let mut fleet = Fleet::at_level(0);
    let envelope = fleet.envelope(raise(HIGHEST_LEVEL + 1));
    let applied = fleet.state.apply(fleet.index, &envelope.encode_to_vec());
    assert_eq!(applied, Err(ApplyFault::UnknownProposal { index: fleet.index }));
}

#[test]
fn snapshot_uses_the_oldest_format_that_represents_the_state() {
    let mut fleet = Fleet::at_level(0);
    let format = |state: &FleetState| {
        let mut bytes = Vec::new();
        state.write_snapshot(&mut bytes).unwrap();
        let read = FleetState::read_snapshot(&mut bytes.as_slice()).unwrap();
        assert_eq!((read.level(), read.hash()), (state.level(), state.hash()));
        // The format number is the header's first field, after the item's length and tag bytes.
        bytes.iter().position(|byte| *byte == 0x08).map(|place| bytes[place + 1])
    };
    assert_eq!(format(&fleet.state), Some(1));
    fleet.accept(raise(1));
    assert_eq!(format(&fleet.state), Some(3));
    fleet.accept(raise(2));
    assert_eq!(format(&fleet.state), Some(3));
}

#[test]
fn proposals_with_new_fields_require_a_higher_feature_level() {
    assert_eq!([required_level(&pause(0)), required_level(&pause(1))], [0, 1]);
    assert_eq!([required_level(&raise(1)), required_level(&raise(2))], [0, 1]);
    let scale = |reason: &str| {
        Kind::ScalePool(ScalePool { reason: reason.to_owned(), ..ScalePool::default() })
    };
    assert_eq!([required_level(&scale("")), required_level(&scale("why"))], [0, 1]);
    let verdict = |action: &str| {
        let event = DecidingEvent { action: action.to_owned(), ..DecidingEvent::default() };
        Kind::RecordVerdict(RecordVerdict { deciding_event: Some(event), ..Default::default() })
    };
    assert_eq!([required_level(&verdict("")), required_level(&verdict("reset-gpu"))], [0, 1]);
    let apply = |changes: &str| {
        Kind::ApplyFleetSpec(ApplyFleetSpec { changes: changes.to_owned(), ..Default::default() })
    };
    assert_eq!([required_level(&apply("")), required_level(&apply("a: 1 -> 2"))], [0, 1]);
}

#[test]
fn pool_pause_records_its_end_time_and_an_outdated_resume_request_is_rejected() {
    let mut fleet = Fleet::at_level(0);
    let until_ms = fleet.now_ms + 1_000;
    fleet.accept(pause(until_ms));
    let paused = fleet.state.pool("a").unwrap().clone();
    assert_eq!(paused.paused_until.map(|until| until.as_ms()), Some(until_ms));
    let resume = Kind::PausePool(PausePool {
        pool: "a".to_owned(),
        pool_revision: paused.revision.0,
        ..PausePool::default()
    });
    fleet.accept(pause(0));
    assert_eq!(fleet.state.pool("a").unwrap().paused_until, None);
    assert_eq!(fleet.reject(resume), RejectionCode::Stale);
    fleet.advance(2_000);
    assert_eq!(fleet.reject(pause(until_ms)), RejectionCode::Invalid, "the expiry is in the past");
}

#[test]
fn cordon_cancels_a_drain_from_feature_level_1() {
    for (level, expected) in [(0, "draining"), (1, "cordoned")] {
        let mut fleet = Fleet::at_level(0);
        fleet.accept(register_plain("n"));
        if level == 1 {
            fleet.accept(raise(1));
        }
        let node_id = || "n".to_owned();
        fleet.accept(Kind::DrainNode(DrainNode { node_id: node_id(), ..DrainNode::default() }));
        fleet.accept(Kind::CordonNode(CordonNode { node_id: node_id(), ..CordonNode::default() }));
        let node = fleet.state.node("n").unwrap();
        assert_eq!(node.scheduling_state.to_string(), expected, "level {level}");
    }
}

#[test]
fn event_for_an_applied_configuration_includes_the_diff_unless_the_diff_is_outdated() {
    let mut fleet = Fleet::at_level(0);
    fleet.accept(raise(1));
    let mut apply = |max_nodes: u32, compared_revision: u64| {
        let mut spec = (**fleet.state.spec().unwrap()).clone();
        spec.pools[0].max_nodes = max_nodes;
        let changes = format!("max_nodes: {max_nodes}");
        let apply =
            ApplyFleetSpec { spec: Some(spec), changes, compared_revision, ..Default::default() };
        let before = fleet.state.last_event_index();
        fleet.accept(Kind::ApplyFleetSpec(apply));
        let applied = fleet
            .state
            .events_since(before, 9)
            .find(|event| event.kind == "fleet-spec-applied")
            .map(|event| event.reason.clone());
        (applied, fleet.state.spec_revision())
    };
    let (logged, revision) = apply(50, 1);
    assert_eq!(logged.as_deref(), Some("max_nodes: 50"));
    assert_eq!(apply(51, revision - 1).0.as_deref(), Some(""));
}

#[test]
fn setting_a_boot_timeout_or_recording_a_machine_boot_requires_feature_level_2() {
    let settings = Settings { boot_timeout_ms: 1, ..Settings::default() };
    let spec = FleetSpec { settings: Some(settings), ..FleetSpec::default() };
    let apply = Kind::ApplyFleetSpec(ApplyFleetSpec { spec: Some(spec), ..Default::default() });
    assert_eq!(
        [apply, Kind::RecordBoot(RecordBoot::default())].map(|kind| required_level(&kind)),
        [2, 2]
    );
}

#[test]
fn rejection_message_keeps_the_previous_releases_wording_below_feature_level_2() {
    let mut fleet = Fleet::at_level(0);
    let report = RecordPoolMetrics { pool: "a".to_owned(), ..RecordPoolMetrics::default() };
    let released =
        "the report on pool a holds no figure; give pending_jobs, queue_depth or utilization";
    let current =
        "the report for pool a contains no metrics; set pending_jobs, queue_depth or utilization";
    for (level, expected) in [(1, released), (2, current)] {
        fleet.accept(raise(level));
        assert_eq!(fleet.rejection(Kind::RecordPoolMetrics(report.clone())).message, expected);
    }
}
