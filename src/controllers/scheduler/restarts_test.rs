//! Tests which jobs run again after a failure, and which nodes they get.

use std::sync::Arc;

use navarch_analysis::{ProblemKind, list_problems, reliability};
use navarch_fleet::{LogTime, NodeState};
use navarch_proto::{
    api::{GetReliabilityRequest, JobOutcome},
    fleet::{PauseFleet, PoolSpec, Workload, proposal::Kind},
};
use navarch_provider::MachineState;
use navarch_scheduler::{Owner, WaitingWork, Work};
use rstest::rstest;

use super::{
    scheduler_nodes::SchedulerNodes,
    shared_nodes_test::{Cluster, NO_CALLS, fault, job},
};
use crate::{operation::power::Power, pool::spares::Spares, testing::fixture::NODE};

/// Returns the first run of a job that has both GPUs of the node, and 16 in all.
fn training() -> Work {
    let attempt = "0".to_owned();
    Work {
        can_restart: true,
        can_use_spare: true,
        attempt,
        job_gpus: 16,
        ..job("training", &[0, 1])
    }
}

impl Cluster {
    /// Lowers the target so that one node becomes a spare, and returns that node's name.
    async fn reserve_spare(&mut self) -> String {
        let spares =
            Spares::new(Arc::clone(&self.fleet.world.liveness), self.fleet.schedulers.clone());
        self.fleet.controllers.push(Box::new(spares));
        self.fleet.scale(4);
        let hold = self.calls_within(20, "hold").await.remove(0);
        hold["hold ".len().."hold n5".len()].to_owned()
    }

    async fn lose_gpu(&mut self) {
        self.fleet.event(NODE, fault(79, "reboot", "")).await;
    }

    fn end_job(&self, state: &str) {
        self.scheduler.end_job("n1", state, self.fleet.world.now_ms());
    }

    /// Starts the job's second run on a node.
    fn start_again(&self, node: &str) {
        let next =
            Work { attempt: "1".to_owned(), started_ms: self.fleet.world.now_ms(), ..training() };
        self.scheduler.edit(|snapshot| snapshot.waiting.clear());
        self.scheduler.change(node, |node| node.work = vec![next]);
    }

    /// Returns the text of the problem about jobs that do not run again.
    fn problem(&self) -> Option<String> {
        let (fleet, now) = (self.fleet.world.fleet(), LogTime::from_ms(self.fleet.world.now_ms()));
        let mut all = list_problems(&fleet, now).into_iter();
        all.find(|one| one.kind == ProblemKind::JobNotStarting).map(|one| one.text)
    }

    /// Discards what the leader remembers about the scheduler.
    fn forget(&mut self) {
        let nodes = SchedulerNodes::new(
            Arc::new(self.scheduler.notifiers()),
            self.fleet.schedulers.clone(),
        );
        self.fleet.controllers[0] = Box::new(nodes);
    }
}

#[rstest]
#[case::crashed(training(), 79, "FAILED", true)]
#[case::canceled(training(), 79, "CANCELLED", false)]
#[case::succeeded(training(), 79, "COMPLETED", false)]
#[case::no_requeue(Work { can_restart: false, ..training() }, 79, "FAILED", false)]
#[case::other_gpu(Work { can_restart: true, ..job("training", &[1]) }, 79, "FAILED", false)]
#[case::fault_that_stops_nothing(training(), 64, "FAILED", false)]
#[tokio::test(flavor = "current_thread")]
async fn only_a_job_that_has_crashed_on_a_stopped_gpu_is_requeued(
    #[case] job: Work,
    #[case] code: u32,
    #[case] state: &str,
    #[case] is_requeued: bool,
    #[values(false, true)] is_seen_running: bool,
) {
    let mut cluster = Cluster::running(vec![job]).await;
    if is_seen_running {
        cluster.fleet.event(NODE, fault(code, "reboot", "")).await;
        cluster.calls_within(5, "").await;
        cluster.end_job(state);
    } else {
        cluster.end_job(state);
        cluster.forget();
        cluster.fleet.event(NODE, fault(code, "reboot", "")).await;
    }
    assert_eq!(cluster.calls_within(10, "requeue").await.len(), usize::from(is_requeued));
    assert_eq!(cluster.calls_within(120, "requeue").await, NO_CALLS);
    assert_eq!(cluster.fleet.world.events("job-restarted").len(), usize::from(is_requeued));
}

#[tokio::test(flavor = "current_thread")]
async fn job_that_failed_before_the_fault_is_not_requeued() {
    let mut cluster = Cluster::running(vec![training()]).await;
    cluster.scheduler.end_job("n1", "FAILED", cluster.fleet.world.now_ms() - 3_000);
    cluster.lose_gpu().await;
    assert_eq!(cluster.calls_within(60, "requeue").await, NO_CALLS);
    assert_eq!(cluster.fleet.world.events("job-not-restarted"), NO_CALLS);
}

#[tokio::test(flavor = "current_thread")]
async fn job_is_not_requeued_if_the_next_one_had_its_gpus_at_the_fault() {
    let mut cluster = Cluster::running(vec![training()]).await;
    let started_ms = cluster.fleet.world.now_ms() - 1_200;
    cluster.scheduler.end_job("n1", "FAILED", started_ms);
    cluster
        .scheduler
        .change("n1", |node| node.work = vec![Work { started_ms, ..job("next", &[0, 1]) }]);
    cluster.lose_gpu().await;
    assert_eq!(cluster.calls_within(300, "requeue").await, NO_CALLS);
}

#[tokio::test(flavor = "current_thread")]
async fn job_is_requeued_once_for_one_failure_even_by_a_new_leader() {
    let mut cluster = Cluster::running(vec![training()]).await;
    cluster.lose_gpu().await;
    cluster.end_job("FAILED");
    assert_eq!(cluster.calls_within(10, "requeue").await, ["requeue training"]);
    cluster.start_again("n1");
    cluster.end_job("FAILED");
    cluster.forget();
    assert_eq!(cluster.calls_within(60, "requeue").await, NO_CALLS);
}

#[tokio::test(flavor = "current_thread")]
async fn crashed_job_that_a_safeguard_holds_is_given_up_with_the_reason() {
    let off = |pool: &mut PoolSpec| {
        pool.workload = Some(Workload { keeps_dead_jobs: true, ..Workload::default() })
    };
    let mut cluster = Cluster::new(vec![training()], &[], off).await;
    cluster.lose_gpu().await;
    cluster.end_job("FAILED");
    assert_eq!(cluster.calls_within(700, "requeue").await, NO_CALLS);
    let last = cluster.fleet.world.fleet().job_records().next_back().cloned().unwrap();
    assert_eq!(
        (last.outcome(), &*last.reason),
        (JobOutcome::NotRestarted, "`scheduler.fatal_deadline` is off")
    );
    assert_eq!(cluster.problem(), None, "the configuration asks for this");
}

#[tokio::test(flavor = "current_thread")]
async fn report_counts_all_gpus_of_a_job_from_the_failure_until_it_runs_again() {
    let mut cluster = Cluster::running(vec![training()]).await;
    let failed_ms = cluster.fleet.world.now_ms();
    cluster.lose_gpu().await;
    cluster.end_job("FAILED");
    cluster.calls_within(900, "").await;
    cluster.forget();
    cluster.start_again("n2");
    let hours = (cluster.fleet.world.now_ms() - failed_ms) as f64 / 3_600_000.0;
    cluster.calls_within(10, "").await;
    let (fleet, now) =
        (cluster.fleet.world.fleet(), LogTime::from_ms(cluster.fleet.world.now_ms()));
    let report = reliability(&fleet, &GetReliabilityRequest::default(), now).unwrap();
    assert_eq!((report.restarted_jobs, fleet.job_claims().count()), (1, 0));
    assert!((report.job_lost_gpu_hours - 16.0 * hours).abs() < 0.02, "{report:?}");
}

#[tokio::test(flavor = "current_thread")]
async fn pod_has_run_again_once_its_owner_has_a_newer_one() {
    let owner = Some(Owner { uid: "train".to_owned(), ..Owner::default() });
    let pod = |id: &str, started_ms| Work {
        owner: owner.clone(),
        id: id.to_owned(),
        attempt: id.to_owned(),
        started_ms,
        ..training()
    };
    let mut cluster = Cluster::running(vec![pod("first", 0)]).await;
    cluster.scheduler.change("n3", |node| node.work = vec![pod("peer", 0)]);
    cluster.lose_gpu().await;
    assert_eq!(cluster.calls_within(60, "evict").await, ["evict first"]);
    assert_eq!(cluster.fleet.world.events("job-ran-again"), NO_CALLS);
    let next = pod("next", cluster.fleet.world.now_ms());
    cluster.scheduler.change("n2", |node| node.work = vec![next]);
    cluster.calls_within(10, "").await;
    assert_eq!(cluster.fleet.world.events("job-ran-again").len(), 1);
}

#[rstest]
#[case::stopped_gpu(0, &["evict training"])]
#[case::other_gpu(1, &[])]
#[tokio::test(flavor = "current_thread")]
async fn pod_that_keeps_crashing_on_a_stopped_gpu_waits_for_no_deadline(
    #[case] gpu: u32,
    #[case] expected: &[&str],
) {
    let mut cluster = Cluster::running(vec![job("training", &[gpu])]).await;
    cluster.lose_gpu().await;
    let crashed_ms = Some(cluster.fleet.world.now_ms());
    cluster.scheduler.change("n1", |node| node.work[0].crashed_ms = crashed_ms);
    assert_eq!(cluster.calls_within(15, "evict").await, expected);
}

#[tokio::test(flavor = "current_thread")]
async fn requeued_job_is_a_problem_once_it_has_waited_for_long() {
    let mut cluster = Cluster::running(vec![training()]).await;
    cluster.lose_gpu().await;
    cluster.end_job("FAILED");
    cluster.calls_within(1_700, "").await;
    assert_eq!(cluster.problem(), None);
    cluster.calls_within(200, "").await;
    assert!(cluster.problem().unwrap().contains("waiting for nodes"));
    cluster.start_again("n2");
    cluster.calls_within(10, "").await;
    assert_eq!(cluster.problem(), None);
}

#[tokio::test(flavor = "current_thread")]
async fn job_that_could_not_be_requeued_is_a_problem_for_an_hour() {
    let mut cluster = Cluster::running(vec![training()]).await;
    cluster
        .fleet
        .world
        .accept(Kind::PauseFleet(PauseFleet { paused: true, ..PauseFleet::default() }));
    cluster.lose_gpu().await;
    cluster.end_job("FAILED");
    assert_eq!(cluster.calls_within(3_600, "requeue").await, NO_CALLS);
    cluster.scheduler.edit(|snapshot| snapshot.ended.clear());
    cluster.forget();
    cluster.calls_within(10, "").await;
    assert!(cluster.problem().unwrap().contains("paused"));
    cluster.calls_within(700, "").await;
    assert_eq!(cluster.problem(), None);
    assert_eq!(cluster.fleet.world.events("job-not-restarted").len(), 1);
}

#[rstest]
#[case::silent(false, false, &[])]
#[case::given_up(false, true, &["requeue training"])]
#[case::off(true, false, &["requeue training"])]
#[tokio::test(flavor = "current_thread")]
async fn job_that_has_crashed_beside_a_lost_machine_is_requeued_once_the_loss_is_confirmed(
    #[case] is_off: bool,
    #[case] is_given_up: bool,
    #[case] expected: &[&str],
) {
    let mut cluster = Cluster::running(vec![training()]).await;
    let (providers, schedulers) =
        (Arc::clone(&cluster.fleet.world.providers), cluster.fleet.schedulers.clone());
    cluster.fleet.controllers.insert(0, Box::new(Power { providers, schedulers }));
    cluster.fleet.world.cloud().offer_restarts();
    cluster
        .scheduler
        .change("n1", |node| (node.is_responding, node.is_given_up) = (false, is_given_up));
    if is_off {
        cluster.fleet.world.cloud().script_lookups([Some(MachineState::Running); 30]);
        cluster.fleet.world.cloud().stop(NODE);
    }
    cluster.fleet.lose(NODE).await;
    assert_eq!(!cluster.calls_within(20, "out of service n1: true").await.is_empty(), is_off);
    cluster.end_job("FAILED");
    assert_eq!(cluster.calls_within(60, "requeue").await, expected);
}

#[tokio::test(flavor = "current_thread")]
async fn spare_is_kept_and_shown_so_until_the_dead_job_has_left() {
    let mut cluster = Cluster::new(vec![training()], &[], |pool| pool.spares = 1).await;
    cluster.scheduler.change("n2", |node| node.work = vec![training()]);
    let spare = cluster.reserve_spare().await;
    let state = |cluster: &Cluster| {
        let fleet = cluster.fleet.world.fleet();
        fleet.node_state(fleet.node_of_instance(&spare.replace('n', "i")).unwrap(), false)
    };
    cluster.lose_gpu().await;
    let calls = cluster.calls_within(25, "").await;
    assert!(calls.contains(&format!("keep n2,{spare} for training")), "{calls:?}");
    assert!(!calls.contains(&format!("release {spare}")), "{calls:?}");
    assert_eq!(state(&cluster), NodeState::Kept);
    assert_eq!(cluster.calls_within(20, "release").await, [format!("release {spare}")]);
    assert_eq!(state(&cluster), NodeState::Active);
}

#[rstest]
#[case::misses_it(false)]
#[case::sets_it_down_at_once(true)]
#[tokio::test(flavor = "current_thread")]
async fn spare_is_kept_for_the_job_of_a_node_that_its_scheduler_notices_first(
    #[case] is_given_up: bool,
) {
    let mut cluster = Cluster::new(vec![training()], &[], |pool| pool.spares = 1).await;
    let spare = cluster.reserve_spare().await;
    cluster.scheduler.change("n1", |node| {
        (node.is_responding, node.not_ready) = (false, Some("NOT_RESPONDING".to_owned()));
        node.is_given_up = is_given_up;
        node.work.retain(|_| !is_given_up);
    });
    let requeued =
        is_given_up.then(|| WaitingWork { id: "training".to_owned(), ..WaitingWork::default() });
    cluster.scheduler.edit(|snapshot| snapshot.waiting.extend(requeued));
    let calls = cluster.calls_within(60, "").await;
    assert!(calls.contains(&format!("keep {spare} for training")), "{calls:?}");
    assert!(!calls.contains(&format!("release {spare}")), "{calls:?}");
}

#[tokio::test(flavor = "current_thread")]
async fn spare_that_a_job_names_changes_places_with_another_node() {
    let mut cluster = Cluster::new(Vec::new(), &[], |pool| pool.spares = 1).await;
    let spare = cluster.reserve_spare().await;
    let job = WaitingWork {
        id: "job 9".to_owned(),
        named_nodes: vec![spare.clone()],
        ..WaitingWork::default()
    };
    cluster.scheduler.edit(|snapshot| snapshot.waiting = vec![job]);
    let calls = cluster.calls_within(1_200, "").await;
    assert_eq!((calls.len(), calls.contains(&format!("release {spare}"))), (2, true), "{calls:?}");
    cluster.scheduler.wait(0);
    cluster.calls_within(10, "").await;
    assert_eq!(cluster.fleet.world.fleet().job_claims().count(), 0);
}
