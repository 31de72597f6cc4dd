//! The fleet and a scheduler, with the controllers that look at it.

use std::sync::Arc;

use navarch_proto::fleet::{
    Autoscaling, CordonNode, Demand, DrainNode, NotifierSpec, RecordTermination, ScalePool,
    SlurmSpec, TerminateInstance, UncordonNode, Workload, autoscaling::Strategy, proposal::Kind,
};
use navarch_scaling::Autoscalers;
use navarch_store::leader::Report;

use super::{scheduler_nodes::SchedulerNodes, schedulers::Schedulers};
use crate::{
    scaling::{autoscaler::Autoscaler, scale_down::ScaleDown},
    testing::{TestFleet, pool, scheduler::ScriptedScheduler, spec},
};

struct World {
    fleet: TestFleet,
    slurm: Arc<ScriptedScheduler>,
    nodes: SchedulerNodes,
    scale_down: ScaleDown,
    autoscaler: Autoscaler,
}

/// A pool of `count` running machines that have joined Slurm as `n1`, `n2`, ...
fn world(count: u32, drain_deadline_ms: u64) -> World {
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
    let schedulers = Schedulers::default();
    for number in 1..=count {
        fleet.running(&format!("i{number}"), "a");
        slurm.join(&format!("n{number}"), &format!("i{number}"));
    }
    let world = World {
        nodes: SchedulerNodes::new(Arc::new(slurm.notifiers()), schedulers.clone()),
        scale_down: ScaleDown::new(Arc::clone(&fleet.liveness)).asking(schedulers.clone()),
        autoscaler: Autoscaler::new(Arc::clone(&fleet.metrics), Autoscalers::default())
            .asking(schedulers),
        fleet,
        slurm,
    };
    world.scale(count);
    world
}

impl World {
    fn scale(&self, target: u32) {
        let pool = "a".to_owned();
        self.fleet.accept(Kind::ScalePool(ScalePool { pool, target, ..ScalePool::default() }));
    }

    /// One look at the scheduler, after the pause that lies between two.
    async fn look(&mut self) -> Report {
        self.fleet.advance(5).await;
        self.fleet.reconcile(&mut self.nodes)
    }

    fn scale_down(&mut self) {
        self.fleet.reconcile(&mut self.scale_down);
    }

    fn state(&self, node_id: &str) -> String {
        self.fleet.node(node_id).administrative.to_string()
    }

    fn word(&self, node_id: &str) -> (String, String) {
        let info = self.fleet.node(node_id).to_info(None);
        (info.cordoned_in_scheduler, info.waits_for)
    }

    fn cordon(&self) {
        let (node_id, reason) = ("m-i1".to_owned(), "fan".to_owned());
        self.fleet.accept(Kind::CordonNode(CordonNode {
            node_id,
            reason,
            ..CordonNode::default()
        }));
    }

    fn drain(&self, deadline_ms: u64) {
        self.fleet.accept(Kind::DrainNode(DrainNode {
            node_id: "m-i1".to_owned(),
            reason: "fan".to_owned(),
            deadline_ms,
            ..DrainNode::default()
        }));
    }
}

/// Without it a machine would be taken from under a job, or kept after the last one.
#[tokio::test(flavor = "current_thread")]
async fn a_drain_ends_with_the_last_job() {
    let mut world = world(1, 0);
    world.slurm.run("n1", &["job 17"]);
    world.drain(0);
    world.look().await;
    assert_eq!(world.slurm.take_calls(), ["hold n1: fan"]);
    for _ in 0..3 {
        world.look().await;
    }
    assert_eq!(world.state("m-i1"), "draining");
    assert_eq!(world.word("m-i1").1, "job 17");
    world.slurm.run("n1", &[]);
    world.look().await;
    assert_eq!(world.state("m-i1"), "drained");
    assert_eq!(world.slurm.take_calls(), [""; 0], "it stays held");
}

/// Without it a repair would wait for a job that runs for weeks.
#[tokio::test(flavor = "current_thread")]
async fn a_deadline_ends_what_is_left() {
    let mut world = world(1, 0);
    world.slurm.run("n1", &["job 17"]);
    world.drain(world.fleet.now_ms() + 20_000);
    for _ in 0..3 {
        world.look().await;
    }
    assert_eq!(world.slurm.take_calls(), ["hold n1: fan"]);
    world.look().await;
    assert_eq!(world.slurm.take_calls(), ["evict n1"]);
    assert_eq!(world.state("m-i1"), "draining", "the job is ending");
    world.fleet.advance(60).await;
    world.look().await;
    assert_eq!(world.state("m-i1"), "drained");
}

/// Without it what people decide on one side would be unknown on the other, or be undone there.
#[tokio::test(flavor = "current_thread")]
async fn cordons_go_both_ways_and_belong_to_who_made_them() {
    let mut world = world(2, 0);
    world.cordon();
    world.slurm.change("n2", |node| node.cordoned_by_others = Some("disk (ann)".to_owned()));
    world.look().await;
    assert_eq!(world.slurm.take_calls(), ["hold n1: fan"]);
    assert_eq!(world.word("m-i2").0, "disk (ann)");
    assert_eq!(world.state("m-i2"), "active");
    // One that we hold as well as she does is released by nobody but her.
    world.slurm.change("n1", |node| {
        node.cordoned_by_us = None;
        node.cordoned_by_others = Some("mine".to_owned());
    });
    world.look().await;
    world.fleet.accept(Kind::UncordonNode(UncordonNode {
        node_id: "m-i1".to_owned(),
        ..UncordonNode::default()
    }));
    world.look().await;
    assert_eq!(world.slurm.take_calls(), [""; 0]);
    assert_eq!(world.word("m-i1").0, "mine");
}

/// Without it the two would undo each other's decision again and again.
#[tokio::test(flavor = "current_thread")]
async fn a_node_that_somebody_resumes_there_works_again_here() {
    let mut world = world(1, 0);
    world.cordon();
    world.look().await;
    world.look().await;
    world.slurm.change("n1", |node| node.cordoned_by_us = None);
    world.look().await;
    assert_eq!(world.state("m-i1"), "active");
    assert_eq!(world.slurm.take_calls(), ["hold n1: fan"]);
    // The other way round it is released there, and a cordon right after that is a new one.
    world.cordon();
    world.look().await;
    world.look().await;
    world.fleet.accept(Kind::UncordonNode(UncordonNode {
        node_id: "m-i1".to_owned(),
        ..UncordonNode::default()
    }));
    world.look().await;
    world.cordon();
    world.look().await;
    assert_eq!(world.slurm.take_calls(), ["hold n1: fan", "release n1", "hold n1: fan"]);
    assert_eq!(world.state("m-i1"), "cordoned");
}

/// Without it a job would end because another machine was idle, or because a scheduler was silent.
#[tokio::test(flavor = "current_thread")]
async fn idle_machines_go_first_and_none_while_nobody_knows() {
    let mut world = world(3, 0);
    world.slurm.run("n1", &["job 1"]);
    world.slurm.run("n2", &["job 2"]);
    world.scale(2);
    world.scale_down();
    assert_eq!(world.state("m-i3"), "active", "it has not been asked yet");
    world.slurm.silence(true);
    world.look().await;
    world.scale_down();
    let held = || world.fleet.fleet().pool("a").unwrap().scale_down_held.to_string();
    assert_eq!(held(), "Slurm: slurmctld does not answer");
    assert_eq!(world.state("m-i3"), "active");
    world.slurm.silence(false);
    world.look().await;
    world.scale_down();
    assert_eq!(
        ["m-i1", "m-i2", "m-i3"].map(|id| world.state(id)),
        ["active", "active", "draining"]
    );
    let held = world.fleet.fleet().pool("a").unwrap().scale_down_held.to_string();
    assert_eq!(held, "");
}

/// Without it a machine at work would be drained although another one is idle by now.
#[tokio::test(flavor = "current_thread")]
async fn an_idle_machine_takes_the_place_of_one_that_drains() {
    let mut world = world(2, 0);
    world.slurm.run("n1", &["job 1"]);
    world.slurm.run("n2", &["job 2"]);
    world.scale(1);
    world.look().await;
    world.scale_down();
    assert_eq!(["m-i1", "m-i2"].map(|id| world.state(id)), ["draining", "active"]);
    world.slurm.run("n2", &[]);
    world.look().await;
    world.scale_down();
    assert_eq!(["m-i1", "m-i2"].map(|id| world.state(id)), ["active", "draining"]);
}

/// Without it a pool would not follow its queue, or give back a machine that somebody looks at.
#[tokio::test(flavor = "current_thread")]
async fn the_work_says_how_many_machines_are_needed() {
    let mut world = world(3, 0);
    world.slurm.run("n1", &["job 1"]);
    world.slurm.change("n2", |node| node.cordoned_by_others = Some("disk".to_owned()));
    world.slurm.wait(4);
    world.look().await;
    world.fleet.reconcile(&mut world.autoscaler);
    let pool = world.fleet.fleet().pool("a").unwrap().clone();
    assert_eq!(
        (pool.target, &*pool.reason),
        (6, "Slurm: 1 node at work, 1 held by hand, 4 jobs wait for 4 nodes: 3 to 6")
    );
    world.slurm.silence(true);
    world.look().await;
    world.fleet.reconcile(&mut world.autoscaler);
    let pool = world.fleet.fleet().pool("a").unwrap().clone();
    assert_eq!((pool.target, &*pool.reason), (6, "Slurm: slurmctld does not answer: holding 6"));
}

/// Without it Slurm would wait for machines that are gone, and a drain for a node that never joined.
#[tokio::test(flavor = "current_thread")]
async fn nodes_and_machines_that_are_gone_are_forgotten() {
    let mut world = world(1, 0);
    let instance_id = "i1".to_owned();
    world.fleet.accept(Kind::TerminateInstance(TerminateInstance {
        instance_id: instance_id.clone(),
        ..TerminateInstance::default()
    }));
    world.fleet.accept(Kind::RecordTermination(RecordTermination { instance_id, ended_ms: 0 }));
    world.look().await;
    assert_eq!(world.slurm.take_calls(), ["remove n1"]);
    world.fleet.running("i2", "a");
    world
        .fleet
        .accept(Kind::DrainNode(DrainNode { node_id: "m-i2".to_owned(), ..DrainNode::default() }));
    world.look().await;
    assert_eq!(world.state("m-i2"), "draining", "it may be about to join");
    world.fleet.advance(30).await;
    world.look().await;
    assert_eq!(world.state("m-i2"), "drained");
}

/// Without it a broken node would take job after job until its replacement runs.
#[tokio::test(flavor = "current_thread")]
async fn an_unhealthy_node_takes_no_new_jobs() {
    let mut world = world(1, 0);
    world.look().await;
    let unhealthy = navarch_proto::api::HealthStatus::Unhealthy;
    world.fleet.report("m-i1", unhealthy, unhealthy);
    world.fleet.reconcile(&mut world.nodes);
    let calls = world.slurm.take_calls();
    assert!(calls.len() == 1 && calls[0].starts_with("hold n1"), "without a pause: {calls:?}");
}
