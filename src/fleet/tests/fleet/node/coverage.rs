//! Tests of the sources that agents cannot read.

use navarch_analysis::{ProblemKind, list_problems};
use navarch_fleet::{CoverageState, FleetState, HIGHEST_LEVEL};
use navarch_fuzz::Target;
use navarch_proto::{
    api::{HealthStatus, NodeStatus, SourceCoverage},
    fleet::{RecordVerdict, proposal::Kind},
};

use crate::harness::{Fleet, node_request, register, register_plain, verdict};

fn report(fleet: &mut Fleet, id: &str, coverage: &[SourceCoverage]) {
    let coverage = fleet.state.node(id).unwrap().changed_coverage(coverage);
    let healthy = verdict(id, HealthStatus::Healthy, HealthStatus::Unknown);
    fleet.accept(Kind::RecordVerdict(RecordVerdict { coverage, ..healthy }));
}

fn blind_spots(state: &FleetState) -> Vec<String> {
    let all = list_problems(state, state.log_time()).into_iter();
    let all = all.filter(|one| one.kind == ProblemKind::BlindSpot);
    all.map(|one| format!("{} {}", one.key, one.nodes.len())).collect()
}

#[test]
fn blind_spot_of_a_thousand_nodes_is_one_problem_that_survives_a_snapshot_and_then_ends() {
    let mut fleet = Fleet::at_level(HIGHEST_LEVEL);
    let ids: Vec<_> = (0..1_000).map(|number| format!("n{number}")).collect();
    for id in &ids {
        fleet.accept(register(node_request(id, &[("pool", "a")]), ""));
        let coverage =
            [CoverageState::Unreadable.of("bmc", id), CoverageState::Absent.of("nvme", "")];
        report(&mut fleet, id, &coverage);
        assert_eq!(fleet.status(id), NodeStatus::Active);
    }
    assert_eq!(blind_spots(&fleet.state), ["blind-spot/bmc@a 1000"]);
    let mut bytes = Vec::new();
    fleet.state.write_snapshot(&mut bytes).unwrap();
    let restored = FleetState::read_snapshot(&mut &*bytes).unwrap();
    assert_eq!(blind_spots(&restored), blind_spots(&fleet.state));
    for id in &ids {
        report(&mut fleet, id, &[CoverageState::Watched.of("bmc", "")]);
    }
    assert!(blind_spots(&fleet.state).is_empty());
}

#[test]
fn fuzz_reported_coverage_adds_no_source_and_is_logged_only_once() {
    const WORDS: [&str; 3] = ["unreadable", "\nnvme unreadable x", "|"];
    Target::document("coverage", &WORDS).cases(300).seed("bmc|unreadable|no access").check(
        |input| {
            let text = String::from_utf8_lossy(input);
            let mut parts = text.splitn(3, '|');
            let mut next = || parts.next().unwrap_or_default().to_owned();
            let coverage = [SourceCoverage { source: next(), state: next(), reason: next() }];
            let mut fleet = Fleet::at_level(HIGHEST_LEVEL);
            fleet.accept(register_plain("n"));
            report(&mut fleet, "n", &coverage);
            let node = fleet.state.node("n").unwrap();
            assert!(node.coverage().all(|one| one.source == coverage[0].source));
            assert_eq!(node.changed_coverage(&coverage), None);
        },
    );
}
