//! Tests of node locations, per-node job failure counts and active check sweeps.

use navarch_fleet::{ACTIVE_CHECKS_LABEL, FleetState, PROGRAMS_LABEL, TOPOLOGY_LABEL};
use navarch_proto::{
    api::{ActiveCheck, CheckRun, NodeStatus, SweepState, SweepTrigger},
    fleet::{
        AdvanceSweep, RecordJobResults, RecordLocations, RejectionCode, StartSweep, proposal::Kind,
        record_job_results, record_locations,
    },
};

use crate::harness::*;

const DAY_MS: u64 = 86_400_000;

/// Returns a fleet whose nodes `n1` to `n3` registered before the feature level was raised.
/// Only `n1` has a valid switch path.
fn fleet() -> Fleet {
    let mut fleet = Fleet::at_level(0);
    for (id, path) in [("n1", "s/own"), ("n2", ""), ("n3", "not a path")] {
        let labels = [
            ("pool", "a"),
            (TOPOLOGY_LABEL, path),
            (PROGRAMS_LABEL, "ring"),
            (ACTIVE_CHECKS_LABEL, "true"),
        ];
        fleet.accept(register(node_request(id, &labels), id));
    }
    assert_eq!(fleet.state.node("n1").unwrap().location(), None);
    fleet.raise_level_to(navarch_fleet::HIGHEST_LEVEL);
    fleet
}

fn assert_survives_a_snapshot(fleet: &Fleet) {
    let mut bytes = Vec::new();
    fleet.state.write_snapshot(&mut bytes).unwrap();
    let restored = FleetState::read_snapshot(&mut &*bytes).unwrap();
    assert!(restored.nodes().eq(fleet.state.nodes()) && restored.sweeps().eq(fleet.state.sweeps()));
    assert_eq!(restored.hash(), fleet.state.hash());
}

#[test]
fn node_location_is_taken_from_the_highest_priority_source_that_provides_one() {
    let mut fleet = fleet();
    let report = |fleet: &mut Fleet, source: &str, path: &str| {
        let entry = |id: &str| record_locations::Entry {
            node_id: id.to_owned(),
            path: path.to_owned(),
            ..Default::default()
        };
        let nodes = vec![entry("n1"), entry("n2"), entry("unknown")];
        fleet.accept(Kind::RecordLocations(RecordLocations { source: source.to_owned(), nodes }));
        fleet.state.nodes().map(|node| node.path()).collect::<Vec<_>>().join(" ")
    };
    assert_eq!(report(&mut fleet, "import", "i"), "s/own i ");
    assert_eq!(report(&mut fleet, "provider", "p"), "s/own p ");
    assert_eq!(report(&mut fleet, "kubernetes", "k"), "s/own p ");
    assert_eq!(report(&mut fleet, "provider", ""), "s/own p ");
    for id in ["n1", "n2"] {
        fleet.accept(register(node_request(id, &[("pool", "a")]), "again"));
    }
    assert_eq!(report(&mut fleet, "import", "i"), "i p ");
    assert_survives_a_snapshot(&fleet);
}

#[test]
fn failed_jobs_count_against_a_node_once_per_user_and_day_and_expire_after_28_days() {
    let mut fleet = fleet();
    let results = |fleet: &Fleet, users: &[u32]| {
        let failure = |user: &u32| record_job_results::Failure { user: *user, thousandths: 1_000 };
        let entry = |id: &str, jobs, failures| record_job_results::Entry {
            node_id: id.to_owned(),
            jobs,
            failures,
        };
        let nodes = vec![
            entry("n1", 5, users.iter().map(failure).collect()),
            entry("n2", 50, vec![failure(&9)]),
        ];
        let after_ms = fleet.state.pool("a").unwrap().jobs_counted_ms;
        Kind::RecordJobResults(RecordJobResults {
            pool: "a".to_owned(),
            after_ms,
            until_ms: after_ms + 1,
            nodes,
        })
    };
    let suspects = |fleet: &Fleet| {
        let suspects = navarch_analysis::suspects(
            &fleet.state,
            fleet.state.nodes(),
            navarch_fleet::LogTime::from_ms(fleet.now_ms),
        );
        suspects.into_iter().map(|one| (one.node_id, one.failed_jobs)).collect::<Vec<_>>()
    };
    let first = results(&fleet, &[1, 1, 1, 2]);
    fleet.accept(first.clone());
    assert_eq!(rejection(&fleet.apply(first)).code(), RejectionCode::Stale);
    assert_eq!(suspects(&fleet), []);
    for _ in 0..2 {
        fleet.advance(DAY_MS);
        fleet.accept(results(&fleet, &[1]));
    }
    // Only `n1` is reported as failing repeatedly. The second node also has three failed jobs, but
    // a lower failure rate.
    assert_eq!(suspects(&fleet), [("n1".to_owned(), 4.0)]);
    assert_survives_a_snapshot(&fleet);
    fleet.advance(26 * DAY_MS);
    assert_eq!(suspects(&fleet), []);
}

#[test]
fn operator_started_health_check_sweep_cancels_a_scheduled_sweep_and_uncordons_its_nodes() {
    let (mut fleet, mut spec) = (fleet(), spec());
    let ring = || "ring".to_owned();
    spec.pools.iter_mut().find(|pool| pool.name == "a").unwrap().active_checks =
        vec![ActiveCheck { name: ring(), diagnostic: ring(), nodes: 2, ..Default::default() }];
    fleet.accept(apply_spec(spec));
    let node_ids = vec!["n1".to_owned(), "n2".to_owned()];
    let start = |trigger: SweepTrigger| {
        Kind::StartSweep(StartSweep {
            pool: "a".to_owned(),
            trigger: trigger.into(),
            node_ids: node_ids.clone(),
            ..Default::default()
        })
    };
    let sweep_id = fleet.accept(start(SweepTrigger::Weekly)).sweep_id;
    let run = CheckRun { round: 1, node_ids: node_ids.clone(), ..Default::default() };
    // Two health check runs are requested for the same nodes, so the second is dropped.
    fleet.accept(Kind::AdvanceSweep(AdvanceSweep {
        sweep_id,
        prepare: vec![run; 2],
        ..Default::default()
    }));
    fleet.accept(Kind::AdvanceSweep(AdvanceSweep {
        sweep_id,
        start: vec![1, 2],
        ..Default::default()
    }));
    assert_eq!(
        (fleet.status("n1"), fleet.state.open_commands_of("n2").count()),
        (NodeStatus::Cordoned, 1)
    );
    assert_survives_a_snapshot(&fleet);
    fleet.accept(start(SweepTrigger::Operator));
    assert_eq!(fleet.state.sweep(sweep_id).unwrap().state(), SweepState::Canceled);
    assert_eq!(
        (fleet.status("n1"), fleet.state.open_commands_of("n2").count()),
        (NodeStatus::Active, 0)
    );
    assert!(
        rejection(&fleet.apply(start(SweepTrigger::Operator)))
            .message
            .contains("check cancel check-2")
    );
}
