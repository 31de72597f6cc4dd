//! Tests of machines that are handed over to their owner.

use std::sync::Arc;

use navarch_analysis::{forecast, list_problems};
use navarch_fleet::{FleetState, LogTime, OperationState};
use navarch_proto::{
    api::{HealthEventType, HealthStatus, NodeStatus, StartRolloutRequest},
    fleet::{
        BeginAdoption, CreateOperation, EndAdoption, ExternalPool, KubernetesSpec, NotifierSpec,
        PausePool, PoolSpec, RejectionCode, proposal::Kind,
    },
};
use navarch_scheduler::SchedulerNode;

use super::hand_overs::HandOvers;
use crate::{
    breaker::missing_instances::MissingInstances,
    node::lost_nodes::LostNodes,
    rollout::{expected_driver_test::register_driver, rollouts_test::request},
    scheduler::scheduler_nodes::SchedulerNodes,
    testing::{
        fixture::{Fixture, HOUR, check, xid},
        scheduler::ScriptedScheduler,
    },
};

pub(super) const NODES: [&str; 6] = ["e1", "e2", "e3", "e4", "e5", "e6"];

/// The external pool `x`, whose nodes have joined a scheduler.
pub(super) struct Owned {
    pub(super) fleet: Fixture,
    pub(super) scheduler: Arc<ScriptedScheduler>,
}

impl Owned {
    pub(super) async fn new(method: &str) -> Self {
        let mut owned = Self { fleet: Fixture::new().await, scheduler: Arc::default() };
        let (r#type, kubernetes) = ("kubernetes".to_owned(), Some(KubernetesSpec::default()));
        let pool = PoolSpec {
            name: "x".to_owned(),
            mode: "repair".to_owned(),
            external: Some(ExternalPool { replace: method.to_owned(), ..Default::default() }),
            notifier: Some(NotifierSpec { r#type, kubernetes, ..Default::default() }),
            unhealthy_after: 1,
            auto_replace: true,
            ..PoolSpec::default()
        };
        owned.fleet.configure(|spec| spec.pools.push(pool));
        for node in NODES {
            owned.fleet.register_in("x", node, "boot-1");
            owned.join(node, node);
        }
        owned.add_controllers();
        owned.run(20).await;
        owned
    }

    fn add_controllers(&mut self) {
        let Fixture { controllers, schedulers, world, .. } = &mut self.fleet;
        let (notifiers, providers) =
            (Arc::new(self.scheduler.notifiers()), Arc::clone(&world.providers));
        controllers.push(Box::new(SchedulerNodes::new(Arc::clone(&notifiers), schedulers.clone())));
        controllers.push(Box::new(LostNodes::new(
            Arc::clone(&world.liveness),
            MissingInstances::default(),
        )));
        controllers.push(Box::new(HandOvers::new(providers, notifiers, schedulers.clone())));
    }

    /// Replaces the controllers that remember anything about owners.
    pub(super) fn change_leader(&mut self) {
        self.fleet.controllers.truncate(self.fleet.controllers.len() - 3);
        self.add_controllers();
    }

    pub(super) fn join(&self, node: &str, uid: &str) {
        self.scheduler.join(node, node);
        self.scheduler.change(node, |seen| {
            seen.joined_ms = Some(self.fleet.world.now_ms());
            uid.clone_into(&mut seen.ownership.uid);
            seen.ownership.is_protected_by_us = Some(false);
        });
    }

    pub(super) fn remove(&mut self, node: &str) {
        self.scheduler.leave(node);
        self.fleet.silent.insert(node.to_owned());
    }

    pub(super) async fn run(&mut self, seconds: u64) {
        for _ in 0..seconds / 5 {
            self.fleet.run(5).await;
        }
    }

    pub(super) async fn fail(&mut self, node: &str, repair: &str) {
        self.fleet.event(node, xid(64, repair, &format!("{node}-gpu0"))).await;
        self.run(30).await;
    }

    pub(super) fn seen(&self, node: &str) -> SchedulerNode {
        let mut copy = SchedulerNode::default();
        self.scheduler.change(node, |seen| copy.clone_from(seen));
        copy
    }

    pub(super) fn problems(&self) -> Vec<&'static str> {
        let all =
            list_problems(&self.fleet.world.fleet(), LogTime::from_ms(self.fleet.world.now_ms()));
        all.iter().map(|one| one.kind.name()).collect()
    }

    /// Returns the UIDs that were handed over since the last call.
    fn requests(&self) -> String {
        self.scheduler
            .take_calls()
            .iter()
            .filter_map(|one| one.strip_prefix("hand over "))
            .collect()
    }

    fn last_result(&self) -> OperationState {
        self.fleet.world.fleet().finished_operations().next_back().unwrap().state
    }
}

fn replace(node: &str) -> Kind {
    let (cause, action) = ("operator".to_owned(), "replace".to_owned());
    Kind::CreateOperation(CreateOperation {
        node_id: node.to_owned(),
        cause,
        action,
        ..Default::default()
    })
}

#[tokio::test(flavor = "current_thread")]
async fn hand_over_waits_for_jobs_is_requested_once_and_spares_a_new_node_of_the_same_name() {
    let mut owned = Owned::new("karpenter").await;
    owned.scheduler.run("e1", &["job 1"]);
    owned.fail("e1", "replace").await;
    assert_eq!(
        (&*owned.requests(), owned.seen("e1").ownership.is_protected_by_us),
        ("", Some(true))
    );
    owned.scheduler.run("e1", &[]);
    owned.run(30).await;
    owned.change_leader();
    owned.fleet.cordon("e1", 0);
    owned.run(30).await;
    assert_eq!(
        (&*owned.requests(), owned.seen("e1").ownership.is_protected_by_us),
        ("e1", Some(false))
    );
    assert_eq!(owned.fleet.world.reject(replace("e1")), RejectionCode::Precondition);
    let mut bytes = Vec::new();
    owned.fleet.world.fleet().write_snapshot(&mut bytes).unwrap();
    let restored = FleetState::read_snapshot(&mut bytes.as_slice()).unwrap();
    assert_eq!(restored.node("e1").unwrap().hand_over().unwrap().uid, "e1");
    owned.remove("e1");
    owned.join("e1", "new");
    owned.run(60).await;
    assert!(owned.fleet.world.fleet().node("e1").is_none());
    assert_eq!(
        (owned.last_result(), owned.seen("e1").cordoned_by_us),
        (OperationState::Succeeded, None)
    );
}

#[tokio::test(flavor = "current_thread")]
async fn accepted_hand_over_survives_a_restore_and_is_not_repeated() {
    let mut owned = Owned::new("gke").await;
    owned.fail("e1", "replace").await;
    assert_eq!(owned.fleet.progress("e1"), "fault await-owner running");
    let (machine_tag, restored_ms) = ("cluster".to_owned(), owned.fleet.world.now_ms());
    let begin = BeginAdoption { machine_tag, snapshot_index: 1, restored_ms };
    owned.fleet.world.accept(Kind::BeginAdoption(begin));
    let (fleet, now) = (owned.fleet.world.fleet(), LogTime::from_ms(restored_ms));
    let incident = fleet.incident(fleet.open_incident_id("e1").unwrap(), now).unwrap();
    assert_eq!(incident.repairs[0].outcome, "pending");
    assert!(forecast(&fleet).pools.iter().all(|pool| pool.name != "x"), "x launches nothing");
    owned.fleet.world.accept(Kind::EndAdoption(EndAdoption::default()));
    owned.run(30).await;
    assert_eq!(owned.fleet.progress("e1"), "fault await-owner running");
    assert_eq!((&*owned.requests(), owned.problems().len()), ("e1", 0));
}

#[tokio::test(flavor = "current_thread")]
async fn restore_keeps_the_problems_and_alerts_of_broken_nodes() {
    let mut owned = Owned::new("none").await;
    owned.fail("e1", "replace").await;
    owned.fail("e2", "replace").await;
    let alerts = owned.fleet.alerts();
    assert_eq!(alerts.len(), 2);
    let (machine_tag, restored_ms) = ("cluster".to_owned(), owned.fleet.world.now_ms());
    let begin = BeginAdoption { machine_tag, snapshot_index: 1, restored_ms };
    owned.fleet.world.accept(Kind::BeginAdoption(begin));
    owned.run(30).await;
    assert_eq!(owned.problems(), ["adoption", "needs-replacement", "operation-stopped"]);
    assert!(owned.fleet.world.events("alert-resolved").is_empty());
    // This controller's pass comes before the operations continue.
    let mut early = crate::alert::alerts::Alerts::default();
    owned.fleet.world.reconcile(&mut early);
    owned.fleet.world.accept(Kind::EndAdoption(EndAdoption::default()));
    owned.fleet.world.reconcile(&mut early);
    owned.run(30).await;
    assert_eq!(owned.fleet.alerts(), alerts);
    assert_eq!(owned.fleet.world.events("alert-resolved").len(), 1, "only adopt mode has ended");
}

#[tokio::test(flavor = "current_thread")]
async fn pause_stops_a_hand_over_that_is_logged_but_not_sent() {
    let mut owned = Owned::new("karpenter").await;
    let sender = owned.fleet.controllers.pop().unwrap();
    owned.fail("e1", "replace").await;
    assert_eq!(owned.fleet.progress("e1"), "fault hand-over running");
    owned.fleet.controllers.push(sender);
    for (paused, expected) in [(true, ""), (false, "e1")] {
        owned.fleet.world.accept(Kind::PausePool(PausePool {
            pool: "x".to_owned(),
            paused,
            ..Default::default()
        }));
        owned.run(30).await;
        assert_eq!(owned.requests(), expected);
    }
}

#[tokio::test(flavor = "current_thread")]
async fn slow_owner_stops_further_hand_overs_but_no_repairs() {
    let mut owned = Owned::new("gke").await;
    owned.fail("e1", "replace").await;
    owned.fail("e2", "replace").await;
    owned.fail("e3", "reset-gpu").await;
    owned.fleet.answer("e3", "reset-gpu", "").await;
    owned.fleet.report("e3", vec![]).await;
    owned.run(HOUR).await;
    assert_eq!((&*owned.requests(), owned.problems()), ("e1", vec!["needs-replacement"; 2]));
    assert!(owned.fleet.info("e2").message.contains("waiting for their owner"));
    owned.remove("e1");
    owned.run(90).await;
    assert_eq!(owned.requests(), "e2");
    owned.remove("e2");
    owned.run(90).await;
    owned.fail("e4", "replace").await;
    assert!(owned.fleet.info("e4").message.contains("hand-overs in the last hour"));
}

#[tokio::test(flavor = "current_thread")]
async fn machine_that_returns_with_a_fault_is_not_handed_over_again() {
    let mut owned = Owned::new("gke").await;
    owned.fail("e1", "replace").await;
    owned.fleet.register_in("x", "e1", "boot-2");
    owned.fleet.report("e1", vec![check(HealthStatus::Unhealthy)]).await;
    owned.run(30).await;
    assert_eq!(owned.fleet.progress("e1"), "fault await-owner running");
    owned.run(HOUR).await;
    assert_eq!(owned.problems(), ["needs-replacement"]);
    owned.boot_with("e1", ["new", "e1-gpu1"]).await;
    owned.fleet.report("e1", vec![]).await;
    owned.run(30).await;
    assert_eq!((&*owned.requests(), owned.fleet.status("e1")), ("e1", NodeStatus::Active));
    assert_eq!(owned.last_result(), OperationState::Succeeded);
}

#[tokio::test(flavor = "current_thread")]
async fn lost_node_is_handed_over_only_if_its_scheduler_has_long_lost_it_too() {
    let mut owned = Owned::new("karpenter").await;
    owned.fleet.silent.extend(["e1".to_owned(), "e2".to_owned()]);
    owned.scheduler.change("e2", |seen| seen.is_responding = false);
    owned.run(800).await;
    assert_eq!(owned.requests(), "");
    owned.run(400).await;
    assert_eq!((&*owned.requests(), &*owned.fleet.progress("e1")), ("e2", "none"));
}

#[tokio::test(flavor = "current_thread")]
async fn replace_rollout_continues_only_after_a_new_node_has_joined() {
    let mut owned = Owned::new("hyperpod").await;
    let rollout = StartRolloutRequest { pool: "x".to_owned(), ..request("replace", 1) };
    owned.fleet.start(rollout).await.unwrap();
    owned.run(30).await;
    owned.remove("e1");
    owned.run(120).await;
    assert_eq!((&*owned.requests(), &*owned.fleet.picture()), ("e1", "running ippppp"));
    owned.fleet.register_in("x", "e7", "boot-1");
    owned.join("e7", "e7");
    owned.run(60).await;
    assert_eq!((&*owned.requests(), &*owned.fleet.picture()), ("e2", "running sipppp"));
    owned.remove("e2");
    owned.run(HOUR + 120).await;
    assert_eq!((&*owned.requests(), &*owned.fleet.picture()), ("", "paused sfpppp"));
}

#[tokio::test(flavor = "current_thread")]
async fn requested_replacement_without_a_scheduler_alerts_until_the_machine_reboots() {
    let mut owned = Owned::new("none").await;
    owned.fleet.configure(|spec| spec.pools[1].notifier = None);
    owned.fleet.world.accept(replace("e1"));
    owned.run(10).await;
    owned.fleet.finish_drain("e1").await;
    owned.run(30).await;
    assert_eq!(owned.problems(), ["needs-replacement"]);
    owned.fleet.register_in("x", "e1", "boot-2");
    owned.fleet.report("e1", vec![]).await;
    assert_eq!((owned.problems().len(), owned.fleet.status("e1")), (0, NodeStatus::Active));
}

#[tokio::test(flavor = "current_thread")]
async fn cordon_resolves_the_alert_of_a_machine_that_waits_for_its_replacement_until_it_expires() {
    let mut owned = Owned::new("none").await;
    owned.fail("e1", "replace").await;
    let alerts = owned.fleet.alerts();
    assert_eq!((owned.problems(), alerts.len()), (vec!["needs-replacement"], 1));
    owned.fleet.cordon("e1", owned.fleet.world.now_ms() + 60_000);
    owned.run(10).await;
    assert_eq!((owned.problems(), owned.fleet.alerts()), (vec![], vec![]));
    owned.run(90).await;
    assert_eq!(owned.fleet.alerts(), alerts);
}

#[tokio::test(flavor = "current_thread")]
async fn node_beyond_the_limit_on_hand_overs_is_a_problem_at_once_and_loses_its_dead_job() {
    let mut owned = Owned::new("none").await;
    owned.fail("e1", "replace").await;
    owned.scheduler.run("e2", &["job 1"]);
    owned.scheduler.change("e2", |seen| (seen.gpus, seen.work[0].gpus) = (Some(2), 2));
    let mut fault = xid(79, "replace", "e2-gpu0");
    fault.event.as_mut().unwrap().set_event_type(HealthEventType::Xid);
    owned.fleet.event("e2", fault).await;
    assert_eq!(owned.problems(), ["needs-replacement"; 2]);
    owned.run(60).await;
    assert_eq!(owned.fleet.progress("e2"), "fault drain waiting");
    assert!(owned.scheduler.take_calls().contains(&"evict e2".to_owned()));
}

#[tokio::test(flavor = "current_thread")]
async fn owners_new_node_must_have_the_driver_that_the_rollout_expects() {
    let (pool, expected_driver) = ("x".to_owned(), "580.*".to_owned());
    let rollout = StartRolloutRequest { pool, expected_driver, ..request("replace", 1) };
    for (version, picture) in [("580.1", "running sipppp"), ("570.1", "paused fppppp")] {
        let mut owned = Owned::new("hyperpod").await;
        owned.fleet.start(rollout.clone()).await.unwrap();
        owned.run(30).await;
        owned.remove("e1");
        owned.run(120).await;
        owned.fleet.register_in("x", "e7", "boot-1");
        owned.join("e7", "e7");
        owned.run(60).await;
        assert_eq!(owned.fleet.picture(), "running ippppp");
        register_driver(&mut owned.fleet, "e7", version).await;
        assert_eq!(owned.fleet.picture(), picture);
    }
    let refusal = Owned::new("karpenter").await.fleet.start(rollout).await.unwrap_err();
    assert!(refusal.contains("omit --expect-driver"), "{refusal}");
}

#[tokio::test(flavor = "current_thread")]
async fn manual_hand_over_names_the_faults_of_the_node() {
    let mut owned = Owned::new("hyperpod").await;
    owned.fleet.configure(|spec| spec.pools[1].auto_replace = false);
    owned.fail("e1", "replace").await;
    owned.fleet.world.accept(replace("e1"));
    owned.run(30).await;
    assert_eq!(owned.fleet.progress("e1"), "operator await-owner running");
    let fleet = owned.fleet.world.fleet();
    let node = fleet.node("e1").unwrap();
    assert_eq!(node.operation().unwrap().conditions, [node.faults().next().unwrap().description()]);
}
