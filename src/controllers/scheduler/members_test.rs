//! Tests of external pools: their members, and the settings that depend on them.

use std::sync::Arc;

use navarch_analysis::{dispute, selection_gap};
use navarch_fleet::Mode;
use navarch_proto::{
    api::NodeStatus,
    fleet::{
        CancelOperation, ExternalPool, ForgetNode, NotifierSpec, PoolSpec, SlurmSpec,
        proposal::Kind,
    },
};
use navarch_scaling::Autoscalers;

use super::{members::Members, scheduler_nodes::SchedulerNodes};
use crate::{
    pool::{autoscaler::Autoscaler, retirement::Retirement, spares::Spares},
    testing::{
        fixture::{Fixture, HOUR, xid},
        scheduler::ScriptedScheduler,
    },
};

/// The nodes `n0` to `n9`, which are in the partition of the external pool `racks`.
pub(super) struct Racks {
    pub(super) fleet: Fixture,
    pub(super) slurm: Arc<ScriptedScheduler>,
}

fn external(name: &str, mode: &str) -> PoolSpec {
    let slurm = Some(SlurmSpec { url: "http://slurm.example".to_owned(), ..SlurmSpec::default() });
    PoolSpec {
        name: name.to_owned(),
        mode: mode.to_owned(),
        external: Some(ExternalPool { partition: name.to_owned(), ..ExternalPool::default() }),
        notifier: Some(NotifierSpec { r#type: "slurm".to_owned(), slurm, ..Default::default() }),
        auto_replace: true,
        replace_per_hour_percent: 100,
        ..PoolSpec::default()
    }
}

impl Racks {
    pub(super) async fn new(mode: &str) -> Self {
        let (mut fleet, slurm) = (Fixture::new().await, Arc::new(ScriptedScheduler::default()));
        fleet.configure(|spec| spec.pools.push(external("racks", mode)));
        let (polls, liveness) = (fleet.schedulers.clone(), Arc::clone(&fleet.world.liveness));
        let poller = SchedulerNodes::new(Arc::new(slurm.notifiers()), polls.clone());
        fleet.controllers.push(Box::new(poller));
        fleet.controllers.push(Box::new(Members(polls.clone())));
        fleet.controllers.push(Box::new(Spares::new(liveness, polls)));
        fleet.controllers.push(Box::new(Retirement::default()));
        let mut racks = Self { fleet, slurm };
        (0..10).for_each(|number| racks.add(&format!("n{number}")));
        racks.poll().await;
        racks
    }

    fn add(&self, node: &str) {
        self.fleet.register_in("", node, "boot-1");
        self.slurm.join(node, node);
        self.set_partitions(node, &["racks"]);
    }

    fn set_partitions(&self, node: &str, names: &[&str]) {
        let names = names.iter().map(ToString::to_string).collect();
        self.slurm.change(node, |seen| seen.partitions = names);
    }

    pub(super) async fn poll(&mut self) {
        for _ in 0..5 {
            self.fleet.run(5).await;
        }
    }

    pub(super) async fn configure(&mut self, change: impl FnOnce(&mut PoolSpec)) {
        self.fleet.configure(|spec| change(&mut spec.pools[1]));
        self.poll().await;
    }

    pub(super) async fn fail(&mut self, node: &str) {
        self.fleet.event(node, xid(119, "reset-gpu", &format!("{node}-gpu0"))).await;
        self.poll().await;
    }

    fn pool_of(&self, node: &str) -> String {
        self.fleet.world.node(node).pool.as_ref().map(ToString::to_string).unwrap_or_default()
    }

    fn dispute(&self, node: &str) -> String {
        format!("{:?}", dispute(&self.fleet.world.fleet(), &self.fleet.world.node(node)))
    }

    fn gap(&self) -> Option<String> {
        let fleet = self.fleet.world.fleet();
        selection_gap(&fleet, fleet.pool("racks").unwrap()).map(|(what, _)| what)
    }
}

#[tokio::test(flavor = "current_thread")]
async fn members_follow_the_partition_and_stay_while_the_scheduler_is_silent() {
    let mut racks = Racks::new("repair").await;
    assert_eq!(racks.fleet.world.fleet().member_count("racks"), Some(10));
    let mut members = Members(racks.fleet.schedulers.clone());
    assert_eq!(racks.fleet.world.reconcile(&mut members).steps, 0);
    let mut autoscaler = Autoscaler::new(
        Arc::clone(&racks.fleet.world.metrics),
        Autoscalers::default(),
        Default::default(),
    );
    assert_eq!(racks.fleet.world.reconcile(&mut autoscaler).failed, 0);
    racks.slurm.silence(true);
    racks.set_partitions("n0", &["other"]);
    racks.fleet.register_in("", "n0", "boot-2");
    racks.poll().await;
    assert_eq!(racks.pool_of("n0"), "racks");
    racks.slurm.silence(false);
    racks.poll().await;
    assert_eq!(racks.pool_of("n0"), "");
    racks.fleet.world.new_session();
    let mut successor = Members(racks.fleet.world.schedulers());
    assert_eq!(racks.fleet.world.reconcile(&mut successor).steps, 0);
    assert_eq!(racks.fleet.requested(), Vec::<String>::new());
}

#[tokio::test(flavor = "current_thread")]
async fn node_in_two_pools_is_cordoned_but_not_repaired() {
    let mut racks = Racks::new("repair").await;
    racks.fleet.configure(|spec| spec.pools.push(external("test", "repair")));
    racks.set_partitions("n0", &["racks", "test"]);
    racks.poll().await;
    racks.fail("n0").await;
    assert!(racks.dispute("n0").contains("belongs to pool racks and pool test"));
    assert_eq!(racks.fleet.progress("n0"), "fault drain waiting");
    assert!(racks.slurm.take_calls()[0].starts_with("hold n0"));
    racks.fleet.run(HOUR).await;
    assert!(racks.fleet.alerts().iter().any(|key| key.starts_with("pool-conflict/")));
    racks.set_partitions("n0", &["test"]);
    racks.poll().await;
    assert_eq!(racks.pool_of("n0"), "test");
    assert_eq!(racks.fleet.progress("n0"), "fault reset-gpu running");
}

#[tokio::test(flavor = "current_thread")]
async fn node_that_changes_its_partition_during_a_drain_keeps_its_pool_and_its_job() {
    let mut racks = Racks::new("repair").await;
    racks.fleet.configure(|spec| spec.pools.push(external("test", "repair")));
    racks.slurm.run("n0", &["job 1"]);
    racks.fail("n0").await;
    racks.set_partitions("n0", &["test"]);
    racks.poll().await;
    racks.fleet.run(2 * HOUR).await;
    racks.poll().await;
    assert_eq!((racks.pool_of("n0").as_str(), racks.fleet.command("n0")), ("racks", None));
    assert!(!racks.slurm.take_calls().contains(&"evict n0".to_owned()));
    assert!(racks.dispute("n0").contains("navarch operation cancel op-"));
    let operation_id = racks.fleet.operation("n0").unwrap().id.0;
    let cancel = CancelOperation { operation_id, by_operator: true, ..Default::default() };
    racks.fleet.world.accept(Kind::CancelOperation(cancel));
    racks.poll().await;
    assert_eq!(racks.pool_of("n0"), "test");
}

#[tokio::test(flavor = "current_thread")]
async fn missing_agents_and_a_mistyped_partition_are_reported_and_raise_no_mode() {
    let mut racks = Racks::new("observe").await;
    assert_eq!(racks.gap(), None);
    racks.slurm.join("bare", "bare");
    racks.set_partitions("bare", &["racks"]);
    racks.poll().await;
    assert_eq!(racks.gap().unwrap(), "the partition racks matches 1 node that has no agent: bare");
    racks.configure(|pool| pool.external.as_mut().unwrap().partition = "rakcs".to_owned()).await;
    assert_eq!(racks.gap().unwrap(), "the partition rakcs matches no node");
    assert_eq!(racks.pool_of("n0"), "");
    assert_eq!(racks.fleet.world.fleet().mode_of(&racks.fleet.world.node("n0")), Mode::Observe);
}

#[tokio::test(flavor = "current_thread")]
async fn renamed_pool_takes_over_the_members_and_the_old_one_disappears() {
    let mut racks = Racks::new("repair").await;
    racks.configure(|pool| pool.name = "rows".to_owned()).await;
    let fleet = racks.fleet.world.fleet();
    assert_eq!((fleet.member_count("rows"), fleet.pool("racks")), (Some(10), None));
    assert_eq!(racks.slurm.take_calls(), Vec::<String>::new());
}

#[tokio::test(flavor = "current_thread")]
async fn disruption_budget_is_a_share_of_the_members() {
    let mut racks = Racks::new("repair").await;
    for node in ["n0", "n1", "n2"] {
        racks.fail(node).await;
    }
    assert_eq!(racks.fleet.progress("n1"), "fault reset-gpu running");
    assert!(racks.fleet.info("n2").message.contains("disruption budget reached"));
}

#[tokio::test(flavor = "current_thread")]
async fn idle_member_becomes_a_spare_and_covers_for_a_fault() {
    let mut racks = Racks::new("observe").await;
    racks.slurm.run("n0", &["job 1"]);
    racks.configure(|pool| pool.spares = 1).await;
    assert_eq!(racks.slurm.take_calls(), Vec::<String>::new());
    racks.configure(|pool| pool.mode = "repair".to_owned()).await;
    assert_eq!(racks.slurm.take_calls(), ["hold n1: reserved as a spare of pool racks"]);
    racks.fail("n5").await;
    assert_eq!(racks.fleet.status("n1"), NodeStatus::Active);
    racks.fleet.answer("n5", "reset-gpu", "").await;
    racks.fleet.report("n5", Vec::new()).await;
    racks.poll().await;
    assert!(racks.fleet.world.node("n5").is_ready_spare());
    racks.configure(|pool| pool.mode = "observe".to_owned()).await;
    assert_eq!(racks.fleet.world.node("n5").spare_since, None);
    assert_eq!(racks.slurm.take_calls().last().unwrap(), "release n5");
}

#[tokio::test(flavor = "current_thread")]
async fn preflight_check_runs_only_on_new_idle_members_and_a_failure_only_cordons() {
    let mut racks = Racks::new("repair").await;
    racks.configure(|pool| pool.preflight = "check-gpus".to_owned()).await;
    assert_eq!(racks.slurm.take_calls(), Vec::<String>::new());
    for node in ["busy", "good", "bad"] {
        racks.add(node);
    }
    racks.slurm.run("busy", &["job 1"]);
    racks.poll().await;
    assert_eq!(
        (racks.fleet.status("busy"), racks.fleet.command("busy")),
        (NodeStatus::Active, None)
    );
    racks.fleet.answer("good", "check-gpus", "").await;
    racks.fleet.answer("bad", "check-gpus", "GPU 0 is slow").await;
    racks.poll().await;
    assert_eq!(racks.fleet.status("good"), NodeStatus::Active);
    assert_eq!(
        (racks.fleet.status("bad"), racks.fleet.operation("bad")),
        (NodeStatus::Cordoned, None)
    );
}

#[tokio::test(flavor = "current_thread")]
async fn scheduler_outage_holds_no_scale_down_of_an_external_pool() {
    let mut racks = Racks::new("repair").await;
    racks.slurm.silence(true);
    racks.poll().await;
    let Fixture { world, schedulers, .. } = &racks.fleet;
    let mut scale_down =
        crate::pool::scale_down::ScaleDown::new(Arc::clone(&world.liveness), schedulers.clone());
    world.reconcile(&mut scale_down);
    assert_eq!(&*world.fleet().pool("racks").unwrap().scale_down_held, "");
}

#[tokio::test(flavor = "current_thread")]
async fn forgotten_node_loses_its_cordon_in_the_scheduler() {
    let mut racks = Racks::new("cordon").await;
    racks.fail("n0").await;
    assert!(racks.slurm.take_calls()[0].starts_with("hold n0"));
    racks.fleet.silent.insert("n0".to_owned());
    racks.fleet.world.accept(Kind::ForgetNode(ForgetNode { node_id: "n0".to_owned() }));
    for _ in 0..4 {
        racks.poll().await;
    }
    let calls = racks.slurm.take_calls();
    assert!(calls.iter().any(|call| call == "release n0"), "{calls:?}");
}
