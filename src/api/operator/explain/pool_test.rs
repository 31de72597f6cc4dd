use std::sync::Arc;

use navarch_proto::fleet::{
    ApplyFleetSpec, BreakerScope, DecisionInputs, FailInstance, FailureKind, FleetSpec,
    GroupRelease, HoldPool, HoldReplacement, LaunchGroup, LaunchGroups, PausePool, PoolDemand,
    PoolProvider, ProviderSpec, RecordBreaker, RequestInstance, ScalePool, SetPoolTarget,
    proposal::Kind,
};
use navarch_store::{
    Author, FleetStore,
    testing::{TestGroup, propose},
};

use super::*;

fn info_of_a(fleet: &FleetState) -> navarch_proto::api::PoolInfo {
    crate::pool_info::info(fleet, &Liveness::default(), fleet.pool("a").unwrap(), fleet.log_time())
}

/// Returns a fleet with one pool, `a`, of 1 to 3 instances at provider `cloud`.
fn fleet() -> FleetStore {
    let group = TestGroup::new();
    let (store, _) = group.leading(1);
    let provider =
        ProviderSpec { name: "cloud".to_owned(), r#type: "fake".to_owned(), ..Default::default() };
    let entry = PoolProvider { name: "cloud".to_owned(), weight: 1, ..Default::default() };
    let pool = PoolSpec {
        name: "a".to_owned(),
        providers: vec![entry],
        instance_type: "h100".to_owned(),
        min_nodes: 1,
        max_nodes: 3,
        cooldown_ms: 60_000,
        ..PoolSpec::default()
    };
    let spec = FleetSpec { providers: vec![provider], pools: vec![pool], ..FleetSpec::default() };
    accept(
        &store,
        Kind::ApplyFleetSpec(ApplyFleetSpec { spec: Some(spec), ..ApplyFleetSpec::default() }),
    );
    store
}

fn accept(store: &FleetStore, kind: Kind) {
    propose(store, kind, &Author::caller("operator")).unwrap();
}

fn launch(id: &str) -> Kind {
    Kind::RequestInstance(RequestInstance {
        instance_id: id.to_owned(),
        pool: "a".to_owned(),
        provider: "cloud".to_owned(),
        region: "eu".to_owned(),
        instance_type: "h100".to_owned(),
        request_body: vec![1].into(),
        ..RequestInstance::default()
    })
}

fn decision(cause: &str, reason: &str, start_cooldown: bool) -> Kind {
    let inputs = DecisionInputs { target: 1, min_nodes: 1, max_nodes: 3, ..Default::default() };
    Kind::SetPoolTarget(SetPoolTarget {
        pool: "a".to_owned(),
        target: 1,
        reason: reason.to_owned(),
        pool_revision: 1,
        start_cooldown,
        cause: cause.to_owned(),
        inputs: Some(inputs),
    })
}

fn scale(target: u32) -> Kind {
    let pool = "a".to_owned();
    Kind::ScalePool(ScalePool { pool, target, hold_until_ms: u64::MAX, ..Default::default() })
}

#[tokio::test(flavor = "current_thread")]
async fn pool_explanation_lists_each_reason_that_blocks_scaling() {
    let pool = || "a".to_owned();
    let held = HoldPool { pool: pool(), reason: "out of stock".to_owned(), ..Default::default() };
    let steps: [(&str, Vec<Kind>, &str); 7] = [
        ("held", vec![Kind::HoldPool(held)], "purchases: paused: out of stock"),
        (
            "in cooldown",
            vec![decision("cooldown", "cooling down until 1970-01-01T00:01:00Z (busy)", true)],
            "cooldown: the autoscaler's cooldown blocks load-based scaling until",
        ),
        (
            "out of capacity",
            vec![
                launch("i1"),
                Kind::FailInstance(FailInstance {
                    instance_id: "i1".to_owned(),
                    kind: FailureKind::Capacity.into(),
                    ..FailInstance::default()
                }),
            ],
            "capacity: cloud had no capacity for h100 in \"eu\", once; the backoff ends in 30 s, or \
             immediately after `navarch pool retry a`",
        ),
        (
            "at its maximum",
            ["i1", "i2", "i3"].map(launch).to_vec(),
            "occupancy: 3 machines count toward max_nodes, the pool's maximum",
        ),
        (
            "stopped by the breaker",
            vec![Kind::HoldReplacement(HoldReplacement {
                pool: pool(),
                reason: "more than 55 % of the pool's nodes are unhealthy".to_owned(),
            })],
            "replacement: more than 55 %",
        ),
        ("manual target", vec![scale(2)], "set by hand: autoscaling is suspended until"),
        (
            "paused",
            vec![Kind::PausePool(PausePool { pool: pool(), paused: true, ..Default::default() })],
            "paused: pool a is paused; run `navarch pool resume a`",
        ),
    ];
    for (what, kinds, expected) in steps {
        let store = fleet();
        for kind in kinds {
            accept(&store, kind);
        }
        let now = store.log_time();
        let explained =
            explain(&store.view().fleet, "a", &Autoscalers::default(), &Liveness::default(), now)
                .unwrap();
        let reported: Vec<_> =
            explained.findings.iter().map(|one| format!("{}: {}", one.topic, one.text)).collect();
        assert!(reported.iter().any(|one| one.starts_with(expected)), "{what}: {reported:#?}");
    }
}

#[tokio::test(flavor = "current_thread")]
async fn pool_explanation_shows_an_open_circuit_breaker_and_why_it_opened() {
    let store = fleet();
    accept(
        &store,
        Kind::RecordBreaker(RecordBreaker {
            scope: BreakerScope::Pool.into(),
            name: "a".to_owned(),
            open: true,
            reason: "6 of 9".to_owned(),
            ..RecordBreaker::default()
        }),
    );
    let now = store.log_time();
    let explained =
        explain(&store.view().fleet, "a", &Autoscalers::default(), &Liveness::default(), now)
            .unwrap();
    let reported = explained.findings.iter().find(|one| one.topic == "breaker").unwrap();
    let expected = "node replacement and lost-node detection are stopped by the circuit breaker of pool a, 0 s ago: 6 \
         of 9";
    assert_eq!(reported.text, expected);
}

#[tokio::test(flavor = "current_thread")]
async fn pool_explanation_shows_why_the_removal_of_the_pool_has_not_finished() {
    let store = fleet();
    accept(&store, launch("i1"));
    let mut spec = (**store.view().fleet.spec().unwrap()).clone();
    spec.pools.clear();
    let spec = Some(spec);
    accept(
        &store,
        Kind::ApplyFleetSpec(ApplyFleetSpec {
            spec,
            only_if_unset: false,
            force: true,
            ..Default::default()
        }),
    );
    let explained = || {
        let now = store.log_time();
        explain(&store.view().fleet, "a", &Autoscalers::default(), &Liveness::default(), now)
            .unwrap()
    };
    let summary = || explained().summary;
    assert!(explained().findings.iter().any(|one| one.topic == "removal"));
    let left = "size 1, target 0 (within 0 to 3): the pool is being removed, 1 machine is left: ";
    assert_eq!(summary(), format!("{left}the machines must be drained and terminated first"));
    let pool = "a".to_owned();
    accept(&store, Kind::PausePool(PausePool { pool, paused: true, ..Default::default() }));
    assert_eq!(summary(), format!("{left}an operator paused the pool"));
}

#[tokio::test(flavor = "current_thread")]
async fn pool_explanation_shows_why_a_launch_group_is_not_released() {
    let pause = PausePool { pool: "a".to_owned(), paused: true, ..Default::default() };
    for (kind, nodes, expected) in [
        (None, Some(0), "releasing them to try another zone"),
        (Some(Kind::PausePool(pause)), Some(0), "kept while the pool is paused"),
        (Some(scale(2)), Some(0), "kept while the pool is scaled manually"),
        (None, None, "kept while the scheduler does not respond"),
    ] {
        let store = fleet();
        if let Some(kind) = kind {
            accept(&store, kind);
        }
        let fleet = store.view().fleet;
        let group = LaunchGroup { release: Some(GroupRelease::default()), ..Default::default() };
        let mut pool = Pool::clone(fleet.pool("a").unwrap());
        pool.launch_groups = Some(Arc::new(LaunchGroups { active: Some(group), deferred: None }));
        pool.demand = Some(Arc::new(PoolDemand { nodes, ..Default::default() }));
        let found = launch_groups::findings(&fleet, &PoolSpec::default(), &pool, store.log_time());
        assert!(found[0].text.ends_with(expected), "{found:?}");
    }
}

#[tokio::test(flavor = "current_thread")]
async fn pool_explanation_says_who_has_the_machines_of_an_empty_launch_group_that_timed_out() {
    let fleet = fleet().view().fleet;
    let group = LaunchGroup { nodes: 2, billed_since_ms: 1, ..Default::default() };
    let mut pool = Pool::clone(fleet.pool("a").unwrap());
    pool.launch_groups = Some(Arc::new(LaunchGroups { active: Some(group), deferred: None }));
    let now = LogTime::from_ms(86_400_000);
    let found = launch_groups::findings(&fleet, &PoolSpec::default(), &pool, now);
    assert!(found[0].text.ends_with("earlier jobs have the idle machines"), "{found:?}");
}

#[test]
fn pool_explanation_shows_when_each_active_scaling_cooldown_ends() {
    let (now, at) = (LogTime::from_ms(1_000_000), |ms| LogTime::optional(ms));
    for (up, down, expected) in [
        (
            1_060_000,
            1_060_000,
            vec![
                "the autoscaler's cooldown blocks load-based scaling until 1970-01-01T00:17:40Z (in 60 s)",
            ],
        ),
        (
            1_001_000,
            1_060_000,
            vec![
                "the autoscaler's cooldown blocks load-based scaling up until 1970-01-01T00:16:41Z (in 1 s)",
                "the autoscaler's cooldown blocks load-based scaling down until 1970-01-01T00:17:40Z (in 60 s)",
            ],
        ),
        (
            1_000_000,
            1_001_000,
            vec![
                "the autoscaler's cooldown blocks load-based scaling down until 1970-01-01T00:16:41Z (in 1 s)",
            ],
        ),
        (0, 0, Vec::new()),
    ] {
        let reported = cooldowns(Cooldown { up: at(up), down: at(down) }, now);
        let texts: Vec<_> = reported.iter().map(|one| one.text.as_str()).collect();
        assert_eq!(texts, expected);
    }
}

#[tokio::test(flavor = "current_thread")]
async fn pool_explanation_recomputes_the_last_scaling_decision_from_its_recorded_inputs() {
    for (cause, expected) in [("steady", true), ("demand", false)] {
        let store = fleet();
        accept(&store, decision(cause, "because", false));
        let now = store.log_time();
        let explained =
            explain(&store.view().fleet, "a", &Autoscalers::default(), &Liveness::default(), now)
                .unwrap();
        assert_eq!(explained.reproduced, Some(expected), "{cause}");
        assert!(explained.inputs.iter().any(|one| one.topic == "max_nodes" && one.text == "3"));
    }
    let unknown = explain(
        &fleet().view().fleet,
        "b",
        &Autoscalers::default(),
        &Liveness::default(),
        LogTime::from_ms(0),
    )
    .unwrap_err();
    assert!(unknown.message().contains("no pool \"b\""), "{unknown:?}");
}

#[tokio::test(flavor = "current_thread")]
async fn pool_explanation_recomputes_a_decision_only_if_its_custom_autoscaler_is_registered() {
    use std::{collections::BTreeMap, sync::Arc};

    use navarch_scaling::{Autoscaler, Decision, Needs, PoolView};

    struct Custom(&'static str);

    impl Autoscaler for Custom {
        fn name(&self) -> &str {
            self.0
        }

        fn needs(&self) -> Needs {
            Needs::default()
        }

        fn decide(&self, view: &PoolView) -> Decision {
            Decision::demand(view, view.target, "as it is")
        }
    }

    let custom = |name: &'static str| {
        let autoscaler: Arc<dyn Autoscaler> = Arc::new(Custom(name));
        Autoscalers::new(BTreeMap::from([("a".to_owned(), autoscaler)])).unwrap()
    };
    let night = "x-night: as it is: stay at 1";
    for (decided, here, expected, reported) in [
        ("because", Autoscalers::default(), Some(true), None),
        (night, custom("x-night"), Some(true), Some("x-night (custom)")),
        (
            "because",
            custom("x-night"),
            Some(true),
            Some("the last decision was made by the configured"),
        ),
        (night, custom("x-day"), None, Some("this replica has x-day for")),
        (night, Autoscalers::default(), None, Some("has no custom autoscaler for")),
    ] {
        let store = fleet();
        accept(&store, decision("steady", decided, false));
        let now = store.log_time();
        let explained =
            explain(&store.view().fleet, "a", &here, &Liveness::default(), now).unwrap();
        assert_eq!(explained.reproduced, expected, "{decided} {here:?}");
        let finding = explained.findings.iter().find(|one| one.topic == "autoscaler");
        let text = finding.map(|one| one.text.as_str());
        let fits = match (text, reported) {
            (Some(text), Some(reported)) => text.contains(reported),
            (text, reported) => text == reported,
        };
        assert!(fits, "{decided} {here:?}: {text:?}");
        let fleet = store.view().fleet;
        let pool = info_of_a(&fleet);
        assert_eq!(pool.autoscaler == "x-night", decided == night, "{}", pool.autoscaler);
    }
}

#[test]
fn explanation_reports_instances_that_drifted_from_the_configuration() {
    let store = fleet();
    accept(&store, launch("i-1"));
    let fleet = store.view().fleet;
    let reported = |fleet: &FleetState| {
        let explained =
            explain(fleet, "a", &Autoscalers::default(), &Liveness::default(), store.log_time())
                .unwrap();
        let drifted = info_of_a(fleet).drifted;
        let finding = explained.findings.into_iter().find(|one| one.topic == "drift");
        (drifted, finding.map(|one| one.text))
    };
    assert_eq!(reported(&fleet), (0, None));
    let mut spec = (**fleet.spec().unwrap()).clone();
    "h200".clone_into(&mut spec.pools[0].instance_type);
    accept(
        &store,
        Kind::ApplyFleetSpec(ApplyFleetSpec { spec: Some(spec), ..ApplyFleetSpec::default() }),
    );
    let text = "1 of the pool's instances differs from the current configuration; for example, i-1 \
        (h100 of cloud in eu) differs in its provider, type or location; `navarch rollout start \
        --pool a --drifted --action replace` replaces them";
    assert_eq!(reported(&store.view().fleet), (1, Some(text.to_owned())));
}
