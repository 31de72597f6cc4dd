//! Tests of the scheduler sync, scale-down and autoscaler against a scripted scheduler.

use std::sync::Arc;

use navarch_analysis::basic_node_info;
use navarch_proto::api::{NodeMetadata, RegisterNodeRequest};
use navarch_proto::fleet::{
    Autoscaling, CordonNode, Demand, DrainNode, NotifierSpec, RecordTermination, RegisterNode,
    ScalePool, SlurmSpec, TerminateInstance, UncordonNode, Workload, autoscaling::Strategy,
    proposal::Kind,
};
use navarch_scaling::Autoscalers;
use navarch_store::leader::Report;

use super::scheduler_nodes::SchedulerNodes;
use crate::{
    operation::controller::Operations,
    pool::{autoscaler::Autoscaler, scale_down::ScaleDown},
    testing::{TestFleet, pool, scheduler::ScriptedScheduler, spec},
};

pub(super) struct Fixture {
    pub(super) fleet: TestFleet,
    pub(super) slurm: Arc<ScriptedScheduler>,
    nodes: SchedulerNodes,
    scale_down: ScaleDown,
    operations: Operations,
    autoscaler: Autoscaler,
}

/// Returns a fixture whose pool has `count` running machines that have joined Slurm as `n1`, `n2`,
/// ...
pub(super) fn world(count: u32, drain_deadline_ms: u64) -> Fixture {
    let mut pool = pool("a", 0, 9);
    pool.cooldown_ms = 0;
    pool.autoscaling = Some(Autoscaling { strategy: Some(Strategy::Demand(Demand::default())) });
    pool.workload = Some(Workload { drain_deadline_ms, ..Workload::default() });
    let mut whole = spec(vec![pool]);
    let slurm = SlurmSpec { url: "http://slurm.example".to_owned(), ..SlurmSpec::default() };
    let notifier =
        NotifierSpec { r#type: "slurm".to_owned(), slurm: Some(slurm), ..NotifierSpec::default() };
    whole.settings.get_or_insert_default().notifier = Some(notifier);
    let fleet = TestFleet::with_spec(whole);
    let slurm = Arc::new(ScriptedScheduler::default());
    let schedulers = fleet.schedulers();
    for number in 1..=count {
        fleet.running(&format!("i{number}"), "a");
        slurm.join(&format!("n{number}"), &format!("i{number}"));
    }
    let world = Fixture {
        nodes: SchedulerNodes::new(Arc::new(slurm.notifiers()), schedulers.clone()),
        scale_down: ScaleDown::new(Arc::clone(&fleet.liveness), schedulers.clone()),
        operations: Operations { schedulers: schedulers.clone(), ..fleet.operations() },
        autoscaler: Autoscaler::new(Arc::clone(&fleet.metrics), Autoscalers::default(), schedulers),
        fleet,
        slurm,
    };
    world.scale(count);
    world
}

impl Fixture {
    pub(super) fn scale(&self, target: u32) {
        let pool = "a".to_owned();
        self.fleet.accept(Kind::ScalePool(ScalePool { pool, target, ..ScalePool::default() }));
    }

    /// Waits for the poll interval and then polls the scheduler once.
    pub(super) async fn poll(&mut self) -> Report {
        self.fleet.advance(5).await;
        self.fleet.reconcile(&mut self.nodes)
    }

    /// Starts a new leader session, which remembers nothing about the scheduler.
    pub(super) fn change_leader(&mut self) {
        self.fleet.new_session();
        self.operations.schedulers = self.fleet.schedulers();
        let notifiers = Arc::new(self.slurm.notifiers());
        self.nodes = SchedulerNodes::new(notifiers, self.operations.schedulers.clone());
    }

    pub(super) fn scale_down(&mut self) {
        self.fleet.reconcile(&mut self.scale_down);
        self.fleet.reconcile(&mut self.operations);
    }

    pub(super) fn state(&self, node_id: &str) -> String {
        self.fleet.node(node_id).scheduling_state.to_string()
    }

    pub(super) fn scheduler_status(&self, node_id: &str) -> (String, String) {
        let info = basic_node_info(&self.fleet.node(node_id), None);
        (info.cordoned_in_scheduler, info.waits_for)
    }

    pub(super) fn cordon(&self) {
        let (node_id, reason) = ("m-i1".to_owned(), "fan".to_owned());
        self.fleet.accept(Kind::CordonNode(CordonNode {
            node_id,
            reason,
            ..CordonNode::default()
        }));
    }

    pub(super) fn drain(&self, deadline_ms: u64) {
        self.fleet.accept(Kind::DrainNode(DrainNode {
            node_id: "m-i1".to_owned(),
            reason: "fan".to_owned(),
            deadline_ms,
            ..DrainNode::default()
        }));
    }
}

#[tokio::test(flavor = "current_thread")]
async fn drain_finishes_when_last_job_ends() {
    let mut world = world(1, 0);
    world.slurm.run("n1", &["job 17"]);
    world.drain(0);
    world.poll().await;
    assert_eq!(world.slurm.take_calls(), ["hold n1: fan"]);
    for _ in 0..3 {
        world.poll().await;
    }
    assert_eq!(world.state("m-i1"), "draining");
    assert_eq!(world.scheduler_status("m-i1").1, "job 17");
    world.slurm.run("n1", &[]);
    world.poll().await;
    assert_eq!(world.state("m-i1"), "drained");
    assert_eq!(world.slurm.take_calls(), [""; 0], "the node must stay cordoned in the scheduler");
}

#[tokio::test(flavor = "current_thread")]
async fn drain_deadline_evicts_remaining_jobs() {
    let mut world = world(1, 0);
    world.slurm.run("n1", &["job 17"]);
    world.drain(world.fleet.now_ms() + 20_000);
    for _ in 0..3 {
        world.poll().await;
    }
    assert_eq!(world.slurm.take_calls(), ["hold n1: fan"]);
    world.poll().await;
    assert_eq!(world.slurm.take_calls(), ["evict n1"]);
    assert_eq!(world.state("m-i1"), "draining", "the job is ending");
    world.fleet.advance(60).await;
    world.poll().await;
    assert_eq!(world.state("m-i1"), "draining", "the job has outlasted its eviction");
    world.slurm.run("n1", &[]);
    world.poll().await;
    assert_eq!(world.state("m-i1"), "drained");
}

#[tokio::test(flavor = "current_thread")]
async fn cordons_sync_to_and_from_the_scheduler_and_cordons_set_by_others_are_never_lifted() {
    let mut world = world(2, 0);
    world.cordon();
    world.slurm.change("n2", |node| node.cordoned_by_others = Some("disk (ann)".to_owned()));
    world.poll().await;
    assert_eq!(world.slurm.take_calls(), ["hold n1: fan"]);
    assert_eq!(world.scheduler_status("m-i2").0, "disk (ann)");
    assert_eq!(world.state("m-i2"), "active");
    // Navarch must not release a node whose cordon a scheduler administrator has taken over.
    world.slurm.change("n1", |node| {
        node.cordoned_by_us = None;
        node.cordoned_by_others = Some("mine".to_owned());
    });
    world.poll().await;
    world.fleet.accept(Kind::UncordonNode(UncordonNode {
        node_id: "m-i1".to_owned(),
        ..UncordonNode::default()
    }));
    world.poll().await;
    assert_eq!(world.slurm.take_calls(), [""; 0]);
    assert_eq!(world.scheduler_status("m-i1").0, "mine");
}

#[tokio::test(flavor = "current_thread")]
async fn cordon_that_is_gone_from_the_scheduler_is_set_again_with_what_ends_it() {
    let mut world = world(1, 0);
    world.cordon();
    world.poll().await;
    world.poll().await;
    world.slurm.change("n1", |node| node.cordoned_by_us = None);
    world.change_leader();
    for _ in 0..3 {
        world.poll().await;
    }
    assert_eq!(world.state("m-i1"), "cordoned");
    let again = "hold n1: fan (set again; only `navarch uncordon m-i1` ends this)";
    assert_eq!(world.slurm.take_calls(), ["hold n1: fan", again]);
    world.fleet.accept(Kind::UncordonNode(UncordonNode {
        node_id: "m-i1".to_owned(),
        ..UncordonNode::default()
    }));
    world.poll().await;
    world.cordon();
    world.poll().await;
    assert_eq!(world.slurm.take_calls(), ["release n1", "hold n1: fan"]);
}

#[tokio::test(flavor = "current_thread")]
async fn reason_that_a_resume_has_left_is_removed() {
    let mut world = world(1, 0);
    world.slurm.change("n1", |node| node.has_stale_mark = true);
    world.poll().await;
    assert_eq!(world.slurm.take_calls()[..1], ["release n1"]);
}

#[tokio::test(flavor = "current_thread")]
async fn drain_that_waits_for_a_requested_reboot_is_shown_after_the_uncordon() {
    let mut world = world(1, 0);
    world.cordon();
    world.poll().await;
    world.slurm.change("n1", |node| node.has_request = true);
    world.poll().await;
    let node_id = "m-i1".to_owned();
    world.fleet.accept(Kind::UncordonNode(UncordonNode { node_id, ..UncordonNode::default() }));
    assert!(world.scheduler_status("m-i1").0.contains("reboot"));
}

#[tokio::test(flavor = "current_thread")]
async fn scale_down_keeps_nodes_that_the_scheduler_protects_and_reports_why() {
    let mut world = world(2, 0);
    let protect = |world: &Fixture, name: &str, why: Option<&str>| {
        world.slurm.change(name, |node| node.protection = why.map(str::to_owned));
    };
    let held = |world: &Fixture| world.fleet.fleet().pool("a").unwrap().scale_down_held.clone();
    let is_leaving = |world: &Fixture| {
        let fleet = world.fleet.fleet();
        ["m-i1", "m-i2"].map(|id| {
            world.state(id) != "active"
                || fleet.operations().any(|(node, _)| node.id.as_str() == id)
        })
    };
    protect(&world, "n1", Some("it is reserved"));
    world.slurm.run("n2", &["job 2"]);
    world.scale(0);
    world.poll().await;
    world.scale_down();
    assert_eq!(is_leaving(&world), [false, true]);
    assert_eq!(&*held(&world), "Slurm node n1 is protected, because it is reserved");
    // The scheduler's scale-down protection also cancels a removal in progress.
    protect(&world, "n2", Some("it is reserved"));
    world.poll().await;
    world.scale_down();
    assert_eq!(is_leaving(&world), [false, false]);
    protect(&world, "n1", None);
    world.scale(1);
    world.poll().await;
    world.scale_down();
    assert_eq!((is_leaving(&world), &*held(&world)), ([true, false], ""));
}

#[tokio::test(flavor = "current_thread")]
async fn idle_node_protected_from_scale_down_counts_as_capacity_for_queued_jobs() {
    let mut world = world(1, 0);
    world.slurm.change("n1", |node| node.protection = Some("it is reserved".to_owned()));
    world.slurm.wait(3);
    world.poll().await;
    world.fleet.reconcile(&mut world.autoscaler);
    let pool = world.fleet.fleet().pool("a").unwrap().clone();
    assert_eq!(pool.target, 3);
    assert!(pool.reason.contains("1 idle but protected from scale-down"), "{}", pool.reason);
}

#[tokio::test(flavor = "current_thread")]
async fn scale_down_prefers_idle_nodes_and_waits_for_scheduler_data() {
    let mut world = world(3, 0);
    world.slurm.run("n1", &["job 1"]);
    world.slurm.run("n2", &["job 2"]);
    world.scale(2);
    world.scale_down();
    assert_eq!(world.state("m-i3"), "active", "the scheduler has not been polled yet");
    world.slurm.silence(true);
    world.poll().await;
    world.scale_down();
    let held = || world.fleet.fleet().pool("a").unwrap().scale_down_held.to_string();
    assert_eq!(held(), "Slurm: slurmctld does not answer");
    assert_eq!(world.state("m-i3"), "active");
    world.slurm.silence(false);
    world.poll().await;
    world.scale_down();
    assert_eq!(
        ["m-i1", "m-i2", "m-i3"].map(|id| world.state(id)),
        ["active", "active", "draining"]
    );
    let held = world.fleet.fleet().pool("a").unwrap().scale_down_held.to_string();
    assert_eq!(held, "");
}

#[tokio::test(flavor = "current_thread")]
async fn scale_down_removes_an_empty_node_before_one_that_runs_service_pods() {
    for (serving, states) in [("n1", ["active", "draining"]), ("n2", ["draining", "active"])] {
        let mut world = world(2, 0);
        world.slurm.change(serving, |node| node.used_by_services = [("pods".to_owned(), 1)].into());
        world.scale(1);
        world.poll().await;
        world.scale_down();
        assert_eq!(["m-i1", "m-i2"].map(|id| world.state(id)), states);
    }
}

#[tokio::test(flavor = "current_thread")]
async fn scale_down_switches_from_busy_draining_node_to_idle_one() {
    let mut world = world(2, 0);
    world.slurm.run("n1", &["job 1"]);
    world.slurm.run("n2", &["job 2"]);
    world.scale(1);
    world.poll().await;
    world.scale_down();
    assert_eq!(["m-i1", "m-i2"].map(|id| world.state(id)), ["draining", "active"]);
    world.slurm.run("n2", &[]);
    world.poll().await;
    world.scale_down();
    assert_eq!(["m-i1", "m-i2"].map(|id| world.state(id)), ["active", "draining"]);
}

#[tokio::test(flavor = "current_thread")]
async fn autoscaler_target_is_sum_of_busy_nodes_unavailable_nodes_and_nodes_for_queued_jobs() {
    let mut world = world(3, 0);
    world.slurm.run("n1", &["job 1"]);
    world.slurm.change("n2", |node| node.cordoned_by_others = Some("disk".to_owned()));
    world.slurm.wait(4);
    world.poll().await;
    world.fleet.reconcile(&mut world.autoscaler);
    let pool = world.fleet.fleet().pool("a").unwrap().clone();
    assert_eq!(
        (pool.target, &*pool.reason),
        (6, "Slurm: 1 node busy, 1 unavailable, 4 jobs are waiting for 4 nodes: 3 to 6")
    );
    world.slurm.silence(true);
    world.poll().await;
    world.fleet.reconcile(&mut world.autoscaler);
    let pool = world.fleet.fleet().pool("a").unwrap().clone();
    assert_eq!((pool.target, &*pool.reason), (6, "Slurm: slurmctld does not answer: holding 6"));
}

#[tokio::test(flavor = "current_thread")]
async fn terminated_node_is_removed_from_the_scheduler_and_a_node_it_does_not_list_can_drain() {
    let mut world = world(1, 0);
    let instance_id = "i1".to_owned();
    world.fleet.accept(Kind::TerminateInstance(TerminateInstance {
        instance_id: instance_id.clone(),
        ..TerminateInstance::default()
    }));
    world.fleet.accept(Kind::RecordTermination(RecordTermination { instance_id, ended_ms: 0 }));
    world.poll().await;
    assert_eq!(world.slurm.take_calls(), ["remove n1"]);
    world.fleet.running("i2", "a");
    world
        .fleet
        .accept(Kind::DrainNode(DrainNode { node_id: "m-i2".to_owned(), ..DrainNode::default() }));
    world.poll().await;
    assert_eq!(world.state("m-i2"), "draining", "it may be about to join");
    world.fleet.advance(30).await;
    world.poll().await;
    assert_eq!(world.state("m-i2"), "drained");
}

#[tokio::test(flavor = "current_thread")]
async fn unhealthy_node_is_cordoned_in_scheduler_immediately() {
    let mut world = world(1, 0);
    world.poll().await;
    let unhealthy = navarch_proto::api::HealthStatus::Unhealthy;
    world.fleet.report("m-i1", unhealthy, unhealthy);
    world.fleet.reconcile(&mut world.nodes);
    let calls = world.slurm.take_calls();
    assert!(
        calls.len() == 1 && calls[0].starts_with("hold n1"),
        "the cordon must not wait for the poll interval: {calls:?}"
    );
}

#[tokio::test(flavor = "current_thread")]
async fn scheduler_node_and_its_job_are_kept_when_a_new_machine_reuses_the_old_ones_address() {
    let (mut world, address) = (world(1, 0), || "10.0.0.7".to_owned());
    world.fleet.running("i2", "a");
    let metadata = Some(NodeMetadata { internal_ip: address(), ..NodeMetadata::default() });
    let (node_id, provider) = ("m-i2".to_owned(), "cloud".to_owned());
    let request = Some(RegisterNodeRequest { node_id, provider, metadata, ..Default::default() });
    world.fleet.accept(Kind::RegisterNode(RegisterNode { request, ..RegisterNode::default() }));
    world.slurm.change("n1", |node| (node.hosts, node.joined_ms) = (vec![address()], Some(0)));
    world.slurm.run("n1", &["job 1"]);
    let drain = DrainNode { node_id: "m-i2".to_owned(), ..DrainNode::default() };
    world.fleet.accept(Kind::DrainNode(drain));
    for _ in 0..9 {
        world.poll().await;
    }
    assert_eq!(world.state("m-i2"), "draining", "the job may be on either machine");
    let instance_id = "i1".to_owned();
    let end = TerminateInstance { instance_id: instance_id.clone(), ..Default::default() };
    world.fleet.accept(Kind::TerminateInstance(end));
    world.fleet.accept(Kind::RecordTermination(RecordTermination { instance_id, ended_ms: 0 }));
    world.poll().await;
    assert_eq!(world.scheduler_status("m-i2").1, "job 1");
    assert!(!world.slurm.take_calls().contains(&"remove n1".to_owned()));
    world.slurm.change("n1", |node| node.is_responding = false);
    world.poll().await;
    assert_eq!(world.slurm.take_calls(), ["remove n1"]);
}

#[tokio::test(flavor = "current_thread")]
async fn jobs_of_a_node_with_a_reused_address_protect_the_new_machine() {
    let mut world = world(2, 0);
    world.fleet.launched("i3", "a");
    let metadata = NodeMetadata { internal_ip: "10.0.0.7".to_owned(), ..NodeMetadata::default() };
    let (node_id, provider) = ("m-i3".to_owned(), "cloud".to_owned());
    let request =
        RegisterNodeRequest { node_id, provider, metadata: Some(metadata), ..Default::default() };
    world
        .fleet
        .accept(Kind::RegisterNode(RegisterNode { request: Some(request), ..Default::default() }));
    world.slurm.change("n1", |node| {
        (node.hosts, node.partitions) = (vec!["10.0.0.7".to_owned()], Vec::new())
    });
    world.slurm.run("n1", &["pod train-0"]);
    world.poll().await;
    let (fleet, node) = (world.fleet.fleet(), world.fleet.node("m-i3"));
    assert_eq!(
        world.operations.schedulers.is_busy(&fleet, &node, world.fleet.now_ms()),
        Some(true)
    );
}

#[tokio::test(flavor = "current_thread")]
async fn adopt_mode_shows_the_scheduler_as_it_is_now_and_changes_nothing_there() {
    let mut world = world(2, 0);
    world.slurm.change("n2", |node| node.cordoned_by_others = Some("cables".to_owned()));
    world.poll().await;
    world.cordon();
    let begin =
        navarch_proto::fleet::BeginAdoption { machine_tag: "old".to_owned(), ..Default::default() };
    world.fleet.accept(Kind::BeginAdoption(begin));
    world.slurm.change("n2", |node| node.cordoned_by_others = None);
    world.slurm.take_calls();
    world.poll().await;
    assert!(navarch_store::leader::Controller::works_while_adopting(&world.nodes));
    assert_eq!((&*world.scheduler_status("m-i2").0, world.slurm.take_calls()), ("", vec![]));
}

#[tokio::test(flavor = "current_thread")]
async fn powered_off_machine_that_a_scale_down_removes_does_not_count_as_recovered() {
    let mut world = world(3, 0);
    world.poll().await;
    world.slurm.change("n1", |node| {
        (node.is_responding, node.not_ready) = (false, Some("Not responding".to_owned()));
    });
    for _ in 0..6 {
        world.poll().await;
    }
    let incident = world.fleet.fleet().open_incident_id("m-i1").unwrap();
    world.scale(2);
    world.scale_down();
    assert_eq!(world.state("m-i1"), "draining");
    assert_eq!(world.fleet.fleet().open_incident_id("m-i1"), Some(incident));
}
