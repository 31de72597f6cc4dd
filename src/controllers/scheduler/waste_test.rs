use navarch_analysis::{ProblemKind, list_problems};
use navarch_fleet::LogTime;
use navarch_proto::fleet::{
    DrainNode, RecordTermination, RetryPool, TerminateInstance, proposal::Kind,
};
use navarch_scheduler::{FinishedWork, WorkResult};

use super::scheduling_test::{Fixture, world};

impl Fixture {
    /// Submits a job, and returns how many machines the pool then needs.
    async fn submit(&mut self) -> u32 {
        self.slurm.wait(1);
        self.poll().await;
        self.fleet.fleet().pool("a").unwrap().demand.as_ref().unwrap().nodes.unwrap()
    }

    /// Launches a machine for a job that leaves the queue, and releases it.
    async fn round(&mut self, id: &str, meanwhile: impl Fn(&Self)) {
        assert_eq!(self.submit().await, 1, "{id}");
        self.fleet.running(id, "a");
        self.slurm.join(id, id);
        self.slurm.wait(0);
        meanwhile(self);
        let node_id = format!("m-{id}");
        self.fleet.accept(Kind::DrainNode(DrainNode { node_id, ..DrainNode::default() }));
        self.poll().await;
        self.slurm.run(id, &[]);
        self.poll().await;
        let instance_id = id.to_owned();
        let end = TerminateInstance { instance_id: instance_id.clone(), ..Default::default() };
        self.fleet.accept(Kind::TerminateInstance(end));
        self.fleet.accept(Kind::RecordTermination(RecordTermination { instance_id, ended_ms: 0 }));
        self.poll().await;
        self.change_leader();
    }

    fn lists(&self, kind: ProblemKind) -> bool {
        let problems = list_problems(&self.fleet.fleet(), LogTime::from_ms(self.fleet.now_ms()));
        problems.iter().any(|one| one.kind == kind)
    }
}

#[tokio::test(flavor = "current_thread")]
async fn pool_backs_off_for_longer_after_each_wasted_round_from_the_third_on() {
    let mut world = world(0, 0);
    for id in ["i1", "i2", "i3"] {
        assert!(!world.lists(ProblemKind::UnusedMachines));
        world.round(id, |_| ()).await;
    }
    assert_eq!((world.submit().await, world.lists(ProblemKind::UnusedMachines)), (0, true));
    world.fleet.advance(600).await;
    world.round("i4", |_| ()).await;
    world.fleet.advance(1_100).await;
    assert_eq!(world.submit().await, 0);
    world.fleet.accept(Kind::RetryPool(RetryPool { pool: "a".to_owned(), ..RetryPool::default() }));
    assert_eq!((world.submit().await, world.lists(ProblemKind::UnusedMachines)), (1, false));
}

#[tokio::test(flavor = "current_thread")]
async fn job_on_a_new_machine_resets_the_wasted_rounds_even_if_no_poll_sees_it_running() {
    let long: fn(&Fixture) = |world| world.slurm.run("i3", &["job 9"]);
    let short: fn(&Fixture) = |world| {
        let (nodes, ended_ms) = (vec!["i3".to_owned()], world.fleet.now_ms());
        world.slurm.finish(FinishedWork {
            user: String::new(),
            nodes,
            ended_ms,
            result: WorkResult::Succeeded,
        });
    };
    for job in [long, short] {
        let mut world = world(0, 0);
        world.round("i1", |_| ()).await;
        world.round("i2", |_| ()).await;
        world.round("i3", job).await;
        world.round("i4", |_| ()).await;
        assert_eq!(world.submit().await, 1);
    }
}

#[tokio::test(flavor = "current_thread")]
async fn job_that_did_not_start_on_an_idle_node_stays_excluded_under_a_new_leader() {
    let mut world = world(1, 0);
    assert_eq!(world.submit().await, 1);
    for _ in 0..25 {
        world.poll().await;
    }
    world.change_leader();
    assert_eq!((world.submit().await, world.lists(ProblemKind::JobNotStarting)), (0, true));
    world.slurm.wait(0);
    world.poll().await;
    assert!(!world.lists(ProblemKind::JobNotStarting));
}
