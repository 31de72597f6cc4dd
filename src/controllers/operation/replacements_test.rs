//! Tests of rollouts that replace machines, and of detecting configuration drift.

use navarch_fleet::InstanceState;
use navarch_proto::{
    api::{NodeStatus, StartRolloutRequest},
    fleet::{
        BootDisk, DriftPolicy, FailInstance, FailureKind, FleetSpec, RecordTermination, Workload,
        change_rollout::Change, proposal::Kind,
    },
};

use crate::{
    rollout::rollouts_test::request,
    testing::fixture::{Fixture, NODE},
};

fn surging(max_unavailable: u32, max_surge: u32) -> StartRolloutRequest {
    StartRolloutRequest { max_surge: max_surge.to_string(), ..request("replace", max_unavailable) }
}

fn set_image(spec: &mut FleetSpec, image: &str) {
    spec.pools[0].boot_disk = Some(BootDisk { image: image.to_owned(), ..BootDisk::default() });
}

impl Fixture {
    async fn fail(&mut self, instance_id: &str, kind: FailureKind) {
        let (instance_id, kind) = (instance_id.to_owned(), kind.into());
        self.world.accept(Kind::FailInstance(FailInstance {
            instance_id,
            kind,
            ..Default::default()
        }));
        self.run(1).await;
    }

    async fn terminate(&mut self, node: &str) {
        self.finish_drain(node).await;
        let instance_id = node.strip_prefix("m-").unwrap().to_owned();
        let gone = RecordTermination { instance_id, ..RecordTermination::default() };
        self.world.accept(Kind::RecordTermination(gone));
        self.run(1).await;
    }

    /// Boots the one requested instance, which then reports its health.
    async fn boot_healthy(&mut self) {
        let node = format!("m-{}", self.requested().concat());
        self.boot_requested().await;
        self.report(&node, vec![]).await;
    }

    fn drifted(&self, change: impl FnOnce(&mut FleetSpec)) -> (u32, u32) {
        let fleet = self.world.fleet();
        let mut wanted = FleetSpec::clone(fleet.spec().unwrap());
        change(&mut wanted);
        let drift = navarch_rollout::drift_changes(&fleet, &wanted);
        drift.first().map_or((0, 0), |drift| (drift.machines, drift.newly))
    }
}

#[tokio::test(flavor = "current_thread")]
async fn surge_rollout_keeps_a_node_active_until_its_replacement_reports_its_health() {
    let mut fleet = Fixture::for_rollouts(|_| {}).await;
    fleet.start(surging(3, 1)).await.unwrap();
    let new = format!("m-{}", fleet.requested().concat());
    fleet.boot_requested().await;
    assert_eq!(fleet.status(NODE), NodeStatus::Active);
    fleet.report(&new, vec![]).await;
    assert_eq!(fleet.status(NODE), NodeStatus::Draining);
    fleet.terminate(NODE).await;
    assert_eq!((&*fleet.picture(), fleet.requested().len()), ("running sippp", 1));
    assert!(fleet.quarantined().is_empty() && fleet.world.events("instance-failed").is_empty());
}

#[tokio::test(flavor = "current_thread")]
async fn canceling_a_surge_rollout_drains_the_extra_machine_without_a_deadline() {
    let workload = Workload { drain_deadline_ms: 8_000, ..Workload::default() };
    let mut fleet = Fixture::for_rollouts(|pool| pool.workload = Some(workload)).await;
    fleet.use_webhook();
    fleet.start(surging(1, 1)).await.unwrap();
    let new = format!("m-{}", fleet.requested().concat());
    fleet.boot_healthy().await;
    fleet.change(Change::Cancel).await;
    assert_eq!((&*fleet.progress(&new), fleet.deadline(&new)), ("scale-down drain running", None));
    assert_eq!(fleet.world.fleet().inactive_nodes().count(), 1);
}

#[tokio::test(flavor = "current_thread")]
async fn rollout_delays_its_next_drain_while_a_cloud_interruption_drains_another_node() {
    let mut fleet = Fixture::for_rollouts(|pool| pool.auto_replace = false).await;
    fleet.start(surging(1, 1)).await.unwrap();
    fleet.report("m-i5", vec![fleet.notice(120)]).await;
    fleet.boot_healthy().await;
    assert_eq!(
        (fleet.status(NODE), fleet.status("m-i5")),
        (NodeStatus::Active, NodeStatus::Draining)
    );
    assert!(fleet.info(NODE).message.contains("max-unavailable is 1"));
    fleet.report("m-i5", vec![]).await;
    assert_eq!(fleet.status(NODE), NodeStatus::Draining);
}

#[tokio::test(flavor = "current_thread")]
async fn rollout_drains_the_old_node_first_if_the_cloud_is_full_unless_max_surge_is_set() {
    for (request, status) in
        [(surging(1, 1), NodeStatus::Active), (request("replace", 1), NodeStatus::Draining)]
    {
        let mut fleet = Fixture::for_rollouts(|_| {}).await;
        fleet.start(request).await.unwrap();
        fleet.fail(&fleet.requested().concat(), FailureKind::Capacity).await;
        assert_eq!((&*fleet.picture(), fleet.status(NODE)), ("running ipppp", status));
    }
}

#[tokio::test(flavor = "current_thread")]
async fn rollout_to_a_new_zone_keeps_the_old_machine_while_that_zone_has_no_capacity() {
    let mut fleet = Fixture::for_rollouts(|_| {}).await;
    fleet.configure(|spec| spec.pools[0].zones = vec!["new".to_owned()]);
    fleet.start(request("replace", 1)).await.unwrap();
    fleet.fail(&fleet.requested().concat(), FailureKind::Capacity).await;
    assert_eq!((&*fleet.picture(), fleet.status(NODE)), ("running ipppp", NodeStatus::Active));
}

#[tokio::test(flavor = "current_thread")]
async fn invalid_launch_request_for_the_canary_pauses_the_rollout_and_keeps_the_old_node() {
    let mut fleet = Fixture::for_rollouts(|_| {}).await;
    fleet.start(request("replace", 2)).await.unwrap();
    fleet.fail(&fleet.requested().concat(), FailureKind::Invalid).await;
    assert_eq!((&*fleet.picture(), fleet.status(NODE)), ("paused fpppp", NodeStatus::Active));
}

#[tokio::test(flavor = "current_thread")]
async fn rollout_does_not_advance_until_the_terminated_machines_replacement_is_verified() {
    let mut fleet = Fixture::for_rollouts(|pool| pool.max_nodes = 5).await;
    fleet.start(request("replace", 2)).await.unwrap();
    fleet.terminate(NODE).await;
    fleet.world.launched("n1", "a");
    fleet.fail("n1", FailureKind::Stale).await;
    assert_eq!(fleet.picture(), "paused fpppp", "a broken image must cost only one machine");
    // The failed machine still counts toward `max_nodes`.
    fleet.configure(|spec| spec.pools[0].max_nodes = 6);
    fleet.configure(|spec| set_image(spec, "fixed"));
    fleet.change(Change::Resume).await;
    fleet.world.launched("n2", "a");
    fleet.register("m-n2", "boot-1");
    fleet.run(1).await;
    assert_eq!(fleet.picture(), "running ipppp");
    fleet.report("m-n2", vec![]).await;
    assert_eq!(fleet.picture(), "running siipp");
}

#[tokio::test(flavor = "current_thread")]
async fn machines_count_as_drifted_only_while_their_settings_differ_from_the_configuration() {
    let fleet = Fixture::new().await;
    let of_provider =
        |spec: &mut FleetSpec| drop(spec.providers[0].options.insert("image".into(), "v1".into()));
    assert_eq!(fleet.drifted(|spec| spec.pools[0].max_nodes = 9), (0, 0));
    assert_eq!(fleet.drifted(|spec| spec.pools[0].user_data = "#!/bin/sh".to_owned()), (5, 5));
    assert_eq!(fleet.drifted(of_provider), (5, 5));
    fleet.configure(of_provider);
    fleet.scale(6);
    fleet.world.running("i6", "a");
    assert_eq!(fleet.drifted(|spec| set_image(spec, "v1")), (5, 0));
    assert_eq!(fleet.drifted(|spec| set_image(spec, "v2")), (6, 1));
    assert_eq!(fleet.drifted(|spec| spec.providers[0].options.clear()), (1, 1));
}

#[tokio::test(flavor = "current_thread")]
async fn each_config_change_starts_a_rollout_but_reapplying_does_not_restart_a_canceled_one() {
    let policy = DriftPolicy { max_surge: "0".to_owned(), ..DriftPolicy::default() };
    let mut fleet = Fixture::for_rollouts(|pool| pool.drift = Some(policy)).await;
    let apply = async |fleet: &mut Fixture, image: &str| {
        fleet.configure(|spec| set_image(spec, image));
        fleet.run(5).await;
        format!("{} {}", fleet.rollout().id, fleet.picture())
    };
    assert_eq!(apply(&mut fleet, "v2").await, "ro-1 running ipppp");
    assert_eq!(apply(&mut fleet, "v3").await, "ro-2 running ipppp");
    fleet.change(Change::Cancel).await;
    assert_eq!(apply(&mut fleet, "v3").await, "ro-2 canceled ppppp");
    assert_eq!(apply(&mut fleet, "v4").await, "ro-3 running ipppp");
    assert!(!apply(&mut fleet, "").await.contains("running"));
    assert_eq!(fleet.rollout().id, "ro-3");
    assert_eq!(
        (fleet.status(NODE), fleet.instance_state(NODE)),
        (NodeStatus::Active, InstanceState::Running)
    );
}
