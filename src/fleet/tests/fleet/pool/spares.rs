//! Tests of spares under arbitrary proposal sequences, which stale leaders can produce.

use navarch_analysis::spares_info;
use navarch_fleet::{FleetState, HIGHEST_LEVEL, InstanceState, REPAIR_LABEL};
use navarch_proto::{
    api::{DecidingEvent, HealthStatus, NodeStatus},
    fleet::{
        ActivateSpare, AdvanceOperation, ClearRuleVerdicts, CordonNode, DrainNode, FinishDrain,
        PoolSpec, RecordTermination, RecordVerdict, RefuseDrain, ReserveSpare, ScalePool,
        TerminateInstance, UncordonNode, advance_operation::Change, proposal::Kind,
    },
};
use proptest::prelude::*;

use crate::{
    harness::*,
    proposal::properties::{check_joins, is_accepted, records},
};

const HOUR_MS: u64 = 3_600_000;
const POOLS: [(&str, u32); 2] = [("a", 5), ("b", 2)];

/// Pool `a` has `m0` and `m1` in service and the spares `m2` and `m3`. Pool `b` shares those
/// spares, and is at its target size with `m4` and `m5`.
fn fleet(level: u32) -> Fleet {
    let mut fleet = Fleet::empty();
    fleet.accept(open_session());
    fleet.raise_level_to(level);
    let mut spec = spec();
    spec.pools = vec![
        PoolSpec { auto_replace: true, spares: 2, ..pool_spec("a", 2, 5) },
        PoolSpec { auto_replace: true, spares_from: "a".to_owned(), ..pool_spec("b", 2, 2) },
    ];
    fleet.accept(apply_spec(spec));
    for kind in (0..6).flat_map(|machine| launch(machine, if machine < 4 { "a" } else { "b" })) {
        fleet.accept(kind);
    }
    fleet.advance(HOUR_MS);
    fleet
}

fn launch(machine: u32, pool: &str) -> Vec<Kind> {
    let (instance, node) = (format!("i{machine}"), format!("m{machine}"));
    vec![launch_request(&instance, pool), launch_result(&instance, &node), register_plain(&node)]
}

fn activate(node: &str, pool: &str) -> Kind {
    Kind::ActivateSpare(ActivateSpare { node_id: node.to_owned(), pool: pool.to_owned() })
}

fn fail(node: &str) -> Kind {
    Kind::RecordVerdict(verdict(node, HealthStatus::Healthy, HealthStatus::Unhealthy))
}

fn uncordon(node: &str, keep_cordon: bool) -> Kind {
    Kind::UncordonNode(UncordonNode { node_id: node.to_owned(), keep_cordon, ..Default::default() })
}

/// Reports a fault that the node's agent can repair, and drains the node for the repair.
fn drain_for_repair(fleet: &mut Fleet, node: &str) {
    fleet.accept(register(node_request(node, &[(REPAIR_LABEL, "reset-gpu")]), ""));
    fleet.accept(Kind::RecordVerdict(RecordVerdict {
        node_incarnation: 2,
        deciding_event: Some(DecidingEvent {
            action: "reset-gpu".to_owned(),
            ..Default::default()
        }),
        ..verdict(node, HealthStatus::Healthy, HealthStatus::Unhealthy)
    }));
    let operation_id = fleet.state.node(node).unwrap().operation().unwrap().id.0;
    fleet.accept(Kind::AdvanceOperation(AdvanceOperation {
        operation_id,
        node_id: node.to_owned(),
        step: "drain".to_owned(),
        change: Change::Start.into(),
        node_revision: fleet.state.node(node).unwrap().revision.0,
        ..Default::default()
    }));
    fleet.accept(Kind::FinishDrain(FinishDrain { node_id: node.to_owned(), ..Default::default() }));
}

fn clear_rule() -> Kind {
    let (rule, reason) = ("rule".to_owned(), "a wrong rule".to_owned());
    Kind::ClearRuleVerdicts(ClearRuleVerdicts { rule, reason, ..Default::default() })
}

fn step((verb, machine, pool): (u8, u32, usize)) -> Vec<Kind> {
    let (node_id, instance_id, pool) =
        (format!("m{machine}"), format!("i{machine}"), POOLS[pool].0);
    vec![match verb {
        0 => return launch(machine, pool),
        1 | 2 => fail(&node_id),
        3 | 4 => uncordon(&node_id, verb == 3),
        5 => Kind::CordonNode(CordonNode { node_id, ..Default::default() }),
        6 => Kind::DrainNode(DrainNode { node_id, ..Default::default() }),
        7 => Kind::ScalePool(ScalePool {
            pool: pool.to_owned(),
            target: machine,
            ..Default::default()
        }),
        8 => Kind::TerminateInstance(TerminateInstance { instance_id, ..Default::default() }),
        9 => Kind::RecordTermination(RecordTermination { instance_id, ended_ms: 0 }),
        10 | 11 => Kind::ReserveSpare(ReserveSpare { node_id }),
        12 => Kind::RefuseDrain(RefuseDrain { node_id, ..Default::default() }),
        _ => activate(&node_id, pool),
    }]
}

/// Counts a pool's active nodes without using the code under test.
fn active(state: &FleetState, pool: &str) -> usize {
    let running = state
        .nodes_in_pool(pool)
        .filter(|node| state.instance_of(node).unwrap().state == InstanceState::Running);
    running.filter(|node| node.status() == NodeStatus::Active).count()
}

fn check(fleet: &mut Fleet, kind: &Kind) {
    let before = fleet.state.clone();
    let is_accepted = is_accepted(&fleet.apply(kind.clone()));
    let state = &fleet.state;
    assert!(is_accepted || records(state) == records(&before));
    // A machine that turns up after its instance has ended counts until it is terminated.
    let is_late = matches!(kind, Kind::RecordPurchase(launch)
        if before.instance(&launch.instance_id).is_some_and(|one| !one.is_live()));
    for (pool, max) in POOLS {
        let limit = max.max(before.pool_counts(pool).occupancy() + u32::from(is_late));
        assert!(state.pool_counts(pool).occupancy() <= limit, "{pool} is above its maximum");
    }
    for spare in before.nodes().filter(|node| node.is_ready_spare()) {
        let now = state.node(spare.id.as_str()).unwrap();
        let pool = now.pool.as_ref().unwrap().as_str();
        let was_needed = active(&before, pool) < before.pool(pool).unwrap().target as usize;
        assert!(
            now.status() != NodeStatus::Active || was_needed,
            "{} takes jobs too early",
            now.id
        );
    }
    if let (true, Kind::ActivateSpare(used)) = (is_accepted, kind) {
        assert_eq!(active(state, &used.pool), active(&before, &used.pool) + 1);
        assert_eq!(
            before.node(&used.node_id).unwrap().status(),
            NodeStatus::Cordoned,
            "used twice"
        );
    }
    assert!(
        state.nodes().all(|node| node.spare_since.is_none() || node.status() != NodeStatus::Active)
    );
    fleet.check_indexes();
    check_joins(state);
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: 256,
        failure_persistence: None,
        rng_seed: proptest::test_runner::RngSeed::Fixed(25),
        ..ProptestConfig::default()
    })]

    #[test]
    fn spare_node_is_activated_once_and_only_to_fill_a_missing_pool_slot(steps in prop::collection::vec((0..20_u8, 0..9_u32, 0..2_usize), 1..120), level in prop::sample::select(vec![1, HIGHEST_LEVEL])) {
        let mut fleet = fleet(level);
        for kind in steps.into_iter().flat_map(step) {
            fleet.advance(60_000);
            check(&mut fleet, &kind);
        }
        let mut bytes = Vec::new();
        fleet.state.write_snapshot(&mut bytes).unwrap();
        let restored = FleetState::read_snapshot(&mut bytes.as_slice()).unwrap();
        prop_assert!(restored.nodes().eq(fleet.state.nodes()) && restored.pools().eq(fleet.state.pools()));
    }
}

#[test]
fn repaired_node_becomes_a_spare_node_after_a_spare_node_has_replaced_it() {
    for level in [1, HIGHEST_LEVEL] {
        let mut fleet = fleet(level);
        if level == 1 {
            fleet.accept(fail("m4"));
        } else {
            drain_for_repair(&mut fleet, "m4");
        }
        fleet.accept(activate("m2", "b"));
        assert!(!is_accepted(&fleet.apply(activate("m3", "b"))));
        fleet.advance(HOUR_MS);
        fleet.accept(if level == 1 { uncordon("m4", true) } else { clear_rule() });
        let (state, now) = (&fleet.state, fleet.state.log_time());
        let spares: Vec<_> = state.ready_spares("a").map(|node| node.id.as_str()).collect();
        assert_eq!(spares, ["m3", "m4"]);
        let info = spares_info(state, state.pool("a").unwrap(), now).unwrap();
        let expected =
            "2 of 2 ready at $5.00 per hour, $7.50 so far; 1 activated, covering 8.0 GPU-hours";
        assert_eq!(navarch_analysis::spares_summary(&info), expected);
        assert_eq!(
            ["a", "b"].map(|pool| format!("{:.2}", state.spent_this_month(pool, now))),
            ["20.00", "10.00"]
        );
    }
}

#[test]
fn spare_node_remains_in_reserve_when_its_drain_is_canceled() {
    let node_id = "m2".to_owned();
    let drain = |for_verdict| {
        Kind::DrainNode(DrainNode { node_id: node_id.clone(), for_verdict, ..Default::default() })
    };
    for (level, end) in
        [(1, "refused"), (1, "uncordoned"), (1, "cleared"), (3, "refused"), (3, "uncordoned")]
    {
        let mut fleet = fleet(level);
        if end == "cleared" {
            fleet.accept(fail("m2"));
        }
        fleet.accept(drain(end == "cleared"));
        let node = fleet.state.node("m2").unwrap().clone();
        assert!(!node.is_ready_spare());
        fleet.accept(match end {
            "refused" => Kind::RefuseDrain(RefuseDrain {
                node_id: node_id.clone(),
                node_revision: node.revision.0,
                ..Default::default()
            }),
            "uncordoned" => uncordon("m2", false),
            _ => Kind::ClearRuleVerdicts(ClearRuleVerdicts {
                rule: node.health.rule.to_string(),
                reason: "a wrong rule".to_owned(),
                ..Default::default()
            }),
        });
        assert!(fleet.state.node("m2").unwrap().is_ready_spare(), "{end} at level {level}");
    }
}

#[test]
fn spare_node_returns_to_reserve_when_the_fault_that_drained_it_is_cleared() {
    let mut fleet = fleet(HIGHEST_LEVEL);
    drain_for_repair(&mut fleet, "m2");
    assert!(!fleet.state.node("m2").unwrap().is_ready_spare());
    fleet.accept(clear_rule());
    assert!(fleet.state.node("m2").unwrap().is_ready_spare());
}
