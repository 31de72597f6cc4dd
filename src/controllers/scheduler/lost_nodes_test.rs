//! Tests that a machine whose agent is down keeps its jobs.

use std::sync::Arc;

use navarch_fleet::InstanceState;
use navarch_proto::{
    api::{NodeMetadata, RegisterNodeRequest},
    fleet::{
        ClearLost, CreateOperation, DeclareLost, DrainNode, NotifierSpec, PoolSpec, RecordBoot,
        RegisterNode, SlurmSpec, proposal::Kind,
    },
};
use navarch_provider::{Machine, MachineState, labels};
use navarch_store::leader::Controller;

use super::{scheduler_nodes::SchedulerNodes, schedulers::Schedulers};
use crate::{
    alert::alerts::Alerts,
    breaker::missing_instances::MissingInstances,
    instance::{launch::stale_instances::StaleInstances, orphan::orphans::Orphans},
    operation::controller::Operations,
    testing::{TestFleet, machine, pool, scheduler::ScriptedScheduler, spec},
};

struct Fixture {
    fleet: TestFleet,
    slurm: Arc<ScriptedScheduler>,
    /// The scheduler poll runs last, so that the other controllers act on the previous poll's stale
    /// data first.
    controllers: Vec<Box<dyn Controller>>,
}

impl Fixture {
    /// Creates a fleet of ten machines that have joined Slurm as `n1` to `n10`.
    async fn new(pool: PoolSpec) -> Self {
        let slurm =
            Some(SlurmSpec { url: "http://slurm.example".to_owned(), ..Default::default() });
        let notifier = NotifierSpec { r#type: "slurm".to_owned(), slurm, ..Default::default() };
        let fleet = TestFleet::with_spec(spec(vec![PoolSpec { notifier: Some(notifier), ..pool }]));
        let mut world = Self { fleet, slurm: Arc::default(), controllers: Vec::new() };
        for number in 1..=10 {
            world.fleet.launched(&format!("i{number}"), "a");
            let metadata = NodeMetadata { boot_id: "boot".to_owned(), ..NodeMetadata::default() };
            let (node_id, metadata) = (format!("m-i{number}"), Some(metadata));
            let request = Some(RegisterNodeRequest { node_id, metadata, ..Default::default() });
            world.fleet.accept(Kind::RegisterNode(RegisterNode { request, ..Default::default() }));
            world.slurm.join(&format!("n{number}"), &format!("i{number}"));
        }
        world.start_controllers();
        world.fleet.advance(600).await;
        world.run(5).await;
        world
    }

    fn start_controllers(&mut self) {
        let TestFleet { liveness, providers, .. } = &self.fleet;
        let (liveness, providers) = (|| Arc::clone(liveness), || Arc::clone(providers));
        let schedulers = Schedulers::default();
        self.controllers = vec![
            Box::new(Operations {
                providers: providers(),
                liveness: liveness(),
                missing_instances: MissingInstances::default(),
                schedulers: schedulers.clone(),
            }),
            Box::new(super::silences::Silences {
                providers: providers(),
                liveness: liveness(),
                missing_instances: MissingInstances::default(),
                schedulers: schedulers.clone(),
            }),
            Box::new(StaleInstances::new(
                liveness(),
                providers(),
                Default::default(),
                schedulers.clone(),
            )),
            Box::new(Orphans::new(
                liveness(),
                providers(),
                Default::default(),
                Default::default(),
                schedulers.clone(),
            )),
            Box::new(Alerts::default().with_source(Box::new(schedulers.clone()))),
            Box::new(SchedulerNodes::new(Arc::new(self.slurm.notifiers()), schedulers)),
        ];
    }

    /// Runs each controller every 5 s. All agents except that of `m-i1` send heartbeats.
    async fn run(&mut self, seconds: u64) {
        for _ in 0..seconds / 5 {
            (2..=10).for_each(|number| self.fleet.heartbeat(&format!("m-i{number}"), 50.0));
            for controller in &mut self.controllers {
                // A finished step of an operation triggers the next one at once.
                while self.fleet.reconcile(&mut **controller).steps > 0
                    && controller.name() == "operations"
                {}
            }
            self.fleet.advance(5).await;
        }
    }

    fn lose_agent(&self) {
        self.fleet.accept(Kind::DeclareLost(DeclareLost {
            node_id: "m-i1".to_owned(),
            node_revision: self.fleet.node("m-i1").revision.0,
            reason: "no heartbeat".to_owned(),
            ..DeclareLost::default()
        }));
    }

    /// Returns whether a restart or replacement of instance `i1` has started.
    fn is_touched(&self) -> bool {
        let instance = self.fleet.instance("i1");
        !self.fleet.fleet().commands_of("m-i1").is_empty()
            || instance.replaced_by.is_some()
            || instance.state != InstanceState::Running
    }

    fn alerts(&self) -> Vec<String> {
        let fleet = self.fleet.fleet();
        fleet.alerts().filter(|one| one.over.is_none()).map(|one| one.text.to_string()).collect()
    }
}

#[tokio::test(flavor = "current_thread")]
async fn node_without_heartbeats_keeps_its_job_while_it_responds_to_the_scheduler() {
    // With the default `repair` list, a lost machine is restarted first. With only `reset-gpu`, it
    // is replaced immediately.
    let repairs = [vec![], vec!["reset-gpu".to_owned()]];
    for repair in repairs {
        let mut world = Fixture::new(PoolSpec { repair, ..pool("a", 10, 10) }).await;
        world.slurm.run("n1", &["job 17"]);
        world.lose_agent();
        world.run(3_600).await;
        world.start_controllers();
        world.run(60).await;
        assert!(!world.is_touched());
        assert_eq!(world.slurm.take_calls(), ["hold n1: no heartbeat"]);
        let text = "node m-i1 sends no heartbeats, and is neither restarted nor replaced: Slurm reports the node as alive and running \
                    job 17; check the agent on the machine";
        assert_eq!(world.alerts(), [format!("{text}; next: `navarch explain node m-i1`")]);
        assert_eq!(world.fleet.events("alert"), ["alert-firing"], "also with a new leader");
        assert_eq!(&*world.fleet.fleet().pool("a").unwrap().replacement_held, text);
        world.slurm.run("n1", &[]);
        world.run(10).await;
        assert!(world.is_touched());
        assert_eq!(world.alerts(), [""; 0]);
    }
}

#[tokio::test(flavor = "current_thread")]
async fn lost_node_is_not_restarted_or_replaced_if_a_job_started_just_before_it_was_cordoned() {
    let mut world = Fixture::new(pool("a", 10, 10)).await;
    world.lose_agent();
    world.run(5).await;
    world.slurm.run("n1", &["job 17"]);
    world.run(60).await;
    assert!(!world.is_touched());
}

#[tokio::test(flavor = "current_thread")]
async fn lost_node_is_not_restarted_or_replaced_while_the_workload_scheduler_is_unreachable() {
    let mut world = Fixture::new(pool("a", 10, 10)).await;
    world.slurm.silence(true);
    world.lose_agent();
    world.run(1_800).await;
    assert!(!world.is_touched());
    assert!(
        world.alerts()[0]
            .contains("the node's jobs are unknown (Slurm: slurmctld does not answer)")
    );
    world.slurm.silence(false);
    world.run(15).await;
    assert!(world.is_touched());
}

#[tokio::test(flavor = "current_thread")]
async fn timeout_for_jobs_on_a_lost_node_starts_when_the_node_stops_responding_to_the_scheduler() {
    let mut world = Fixture::new(pool("a", 10, 10)).await;
    world.slurm.run("n1", &["job 17"]);
    world.lose_agent();
    world.run(1_800).await;
    world.slurm.change("n1", |node| node.is_responding = false);
    world.run(900).await;
    assert!(!world.is_touched());
    world.run(10).await;
    assert!(world.is_touched());
}

#[tokio::test(flavor = "current_thread")]
async fn lost_node_is_uncordoned_in_the_workload_scheduler_when_its_heartbeats_resume() {
    let mut world = Fixture::new(pool("a", 10, 10)).await;
    world.slurm.run("n1", &["job 17"]);
    world.lose_agent();
    world.run(30).await;
    let (node_id, seen_ms) = ("m-i1".to_owned(), world.fleet.now_ms());
    world.fleet.accept(Kind::ClearLost(ClearLost { node_id, seen_ms }));
    world.run(10).await;
    assert_eq!(world.slurm.take_calls(), ["hold n1: no heartbeat", "release n1"]);
    assert_eq!(world.alerts(), [""; 0]);
}

#[tokio::test(flavor = "current_thread")]
async fn lost_node_without_auto_replace_raises_alert_but_is_not_cordoned() {
    let mut world = Fixture::new(PoolSpec { auto_replace: false, ..pool("a", 10, 10) }).await;
    world.slurm.run("n1", &["job 17"]);
    world.lose_agent();
    world.run(30).await;
    assert_eq!((world.slurm.take_calls().len(), world.alerts().len()), (0, 1));
}

#[tokio::test(flavor = "current_thread")]
async fn machine_without_registered_agent_is_kept_while_it_runs_a_job() {
    let mut world = Fixture::new(pool("a", 10, 11)).await;
    world.fleet.launched("new", "a");
    world.fleet.accept(Kind::RecordBoot(RecordBoot { instance_id: "new".to_owned() }));
    let labels = [(labels::CLUSTER, "cluster-1"), (labels::POOL, "a")];
    let labels = labels.map(|(key, value)| (key.to_owned(), value.to_owned())).into();
    let orphan = Machine { labels, ..machine("stray", MachineState::Running) };
    world.fleet.clouds["other"].list_from_now(vec![orphan]);
    for machine in ["m-new", "stray"] {
        world.slurm.join(machine, machine);
        world.slurm.run(machine, &["job 18"]);
    }
    let ended =
        |world: &Fixture| ["instance-failed", "orphan"].map(|kind| world.fleet.events(kind).len());
    world.run(1_200).await;
    assert_eq!(ended(&world), [0, 0]);
    world.slurm.run("m-new", &[]);
    world.slurm.run("stray", &[]);
    world.run(80).await;
    assert_eq!(ended(&world), [1, 1]);
}

/// Drains `m-i2`, starts a job on it, and requests its replacement, which must wait for the job.
async fn replacing_a_drained_node_with_a_job() -> Fixture {
    let mut world = Fixture::new(pool("a", 10, 10)).await;
    let [node_id, cause, action, reason] =
        ["m-i2", "operator", "replace", "fan"].map(str::to_owned);
    world.fleet.accept(Kind::DrainNode(DrainNode {
        node_id: node_id.clone(),
        reason: reason.clone(),
        ..Default::default()
    }));
    world.run(20).await;
    assert_eq!(world.fleet.node("m-i2").scheduling_state.to_string(), "drained");
    world.slurm.run("n2", &["job 17"]);
    world.run(10).await;
    world.fleet.accept(Kind::CreateOperation(CreateOperation { node_id, cause, action, reason }));
    world.run(600).await;
    assert!(world.fleet.instance("i2").is_live());
    world
}

#[tokio::test(flavor = "current_thread")]
async fn repair_of_a_drained_node_waits_for_its_job_across_leaders_and_scheduler_outages() {
    let mut world = replacing_a_drained_node_with_a_job().await;
    world.start_controllers();
    world.run(20).await;
    assert!(world.fleet.instance("i2").is_live());
    world.slurm.silence(true);
    world.run(120).await;
    assert!(world.fleet.instance("i2").is_live());
    world.slurm.silence(false);
    world.slurm.run("n2", &[]);
    world.run(120).await;
    assert!(!world.fleet.instance("i2").is_live());
}

#[tokio::test(flavor = "current_thread")]
async fn earlier_deadline_of_an_operator_ends_a_repairs_wait_for_a_job() {
    let mut world = replacing_a_drained_node_with_a_job().await;
    let (node_id, deadline_ms) = ("m-i2".to_owned(), world.fleet.now_ms() + 5_000);
    world.fleet.accept(Kind::DrainNode(DrainNode { node_id, deadline_ms, ..Default::default() }));
    world.run(20).await;
    assert!(world.slurm.take_calls().contains(&"evict n2".to_owned()));
    assert!(world.fleet.instance("i2").is_live(), "the job is still exiting");
    world.slurm.run("n2", &[]);
    world.run(20).await;
    assert!(!world.fleet.instance("i2").is_live());
}

#[tokio::test(flavor = "current_thread")]
async fn silent_node_counts_as_down_only_while_its_scheduler_agrees() {
    let mut world = Fixture::new(pool("a", 10, 10)).await;
    let incident = |world: &Fixture| {
        let fleet = world.fleet.fleet();
        let now = navarch_fleet::LogTime::from_ms(world.fleet.leader("test").now_ms());
        let one = fleet.incident(fleet.open_incident_id("m-i1").unwrap(), now).unwrap();
        (one.class, one.failure_ms / 60_000)
    };
    world.run(600).await;
    assert_eq!(incident(&world), ("unobserved".to_owned(), 0));
    world.slurm.change("n1", |node| node.is_responding = false);
    world.run(90).await;
    world.start_controllers();
    world.slurm.silence(true);
    world.run(60).await;
    assert_eq!(incident(&world), ("unreachable".to_owned(), 2), "also with a new leader");
    world.slurm.silence(false);
    world.slurm.change("n1", |node| node.is_responding = true);
    world.run(120).await;
    let recovered = incident(&world);
    world.run(600).await;
    assert_eq!(incident(&world), recovered);
    assert_eq!(world.fleet.fleet().open_incident_id("m-i2"), None);
}

#[tokio::test(flavor = "current_thread")]
async fn busy_lost_node_that_briefly_does_not_respond_to_its_scheduler_is_not_down() {
    let mut world = Fixture::new(pool("a", 10, 10)).await;
    world.slurm.run("n1", &["job 17"]);
    world.lose_agent();
    world.run(300).await;
    world.slurm.change("n1", |node| node.is_responding = false);
    for (seconds, is_down) in [(15, false), (30, true)] {
        world.run(seconds).await;
        assert_eq!(world.fleet.fleet().is_confirmed_down(&world.fleet.node("m-i1")), is_down);
    }
}
