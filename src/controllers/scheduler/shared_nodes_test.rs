//! Tests which jobs of a shared node a fault or a repair concerns. The node has two GPUs.

use std::sync::Arc;

use navarch_analysis::{ProblemKind, basic_node_info};
use navarch_fleet::{GPU_ORDER_LABEL, GPU_PROCESSES_LABEL, LogTime, SINGLE_RESET_LABEL};
use navarch_proto::{
    api::{GpuProcesses, GpuUse, HealthEventType, HealthStatus},
    fleet::{
        NotifierSpec, Observation, PoolSpec, RecordVerdict, ReportedEvent, SlurmSpec, Workload,
    },
};
use navarch_provider::MachineState;
use navarch_scheduler::{GpuName, GpuSet, OutOfService, Work};
use rstest::rstest;

use super::{dead_machines::StrandedPods, scheduler_nodes::SchedulerNodes};
use crate::{
    alert::{alerts::Alerts, sources::ProblemSource as _},
    operation::{power::Power, waits::Waits},
    testing::{
        fixture::{Fixture, HOUR, NODE, xid},
        scheduler::ScriptedScheduler,
    },
};

pub(super) const NO_CALLS: [&str; 0] = [];

pub(super) struct Cluster {
    pub(super) fleet: Fixture,
    pub(super) scheduler: Arc<ScriptedScheduler>,
}

fn uuid(index: u32) -> String {
    format!("{NODE}-gpu{index}")
}

/// Returns a job that holds the GPUs with these indexes.
pub(super) fn job(id: &str, gpus: &[u32]) -> Work {
    let gpu_set = GpuSet::These(gpus.iter().map(|index| GpuName::Id(uuid(*index))).collect());
    let (id, cgroup, gpus) = (id.to_owned(), id.to_owned(), gpus.len().try_into().unwrap());
    Work { id, cgroup, gpus, gpu_set, ..Work::default() }
}

fn unmapped(id: &str) -> Work {
    Work { gpu_set: GpuSet::Unknown, ..job(id, &[0]) }
}

fn replica(id: &str, gpu: u32) -> Work {
    Work { is_movable: true, ..job(id, &[gpu]) }
}

/// Returns an XID of the first GPU.
pub(super) fn fault(code: u32, action: &str, message: &str) -> Observation {
    let mut fault = xid(code, action, &uuid(0));
    let event = fault.event.as_mut().unwrap();
    (event.event_type, event.gpu_index, event.message) =
        (HealthEventType::Xid.into(), 0, message.to_owned());
    fault
}

impl Cluster {
    pub(super) async fn new(
        jobs: Vec<Work>,
        labels: &[&str],
        change: impl FnOnce(&mut PoolSpec),
    ) -> Self {
        let mut fleet = Fixture::with(|pool| {
            pool.repair = ["reset-gpu", "reboot", "replace"].map(str::to_owned).into();
            change(pool);
        })
        .await;
        let slurm = SlurmSpec { url: "http://slurm.example".to_owned(), ..SlurmSpec::default() };
        let notifier = NotifierSpec {
            r#type: "slurm".to_owned(),
            slurm: Some(slurm),
            ..NotifierSpec::default()
        };
        fleet.configure(|spec| spec.settings.get_or_insert_default().notifier = Some(notifier));
        let labels: Vec<_> =
            labels.iter().map(|key| (*key, "true")).chain([("pool", "a")]).collect();
        fleet.register_with(&labels, NODE, "boot-1");
        let scheduler = Arc::new(ScriptedScheduler::default());
        scheduler.end_single_jobs();
        (1..=5).for_each(|number| scheduler.join(&format!("n{number}"), &format!("i{number}")));
        scheduler.change("n1", |node| (node.gpus, node.work) = (Some(2), jobs));
        let nodes = SchedulerNodes::new(Arc::new(scheduler.notifiers()), fleet.schedulers.clone());
        fleet.controllers.insert(0, Box::new(nodes));
        let mut cluster = Self { fleet, scheduler };
        cluster.calls_within(10, "").await;
        cluster
    }

    pub(super) async fn running(jobs: Vec<Work>) -> Self {
        Self::new(jobs, &[], |_| ()).await
    }

    /// Lets time pass, and returns the scheduler's calls that start with `verb`.
    pub(super) async fn calls_within(&mut self, seconds: u64, verb: &str) -> Vec<String> {
        for _ in 0..seconds / 5 {
            self.fleet.run(5).await;
        }
        self.scheduler.take_calls().into_iter().filter(|call| call.starts_with(verb)).collect()
    }

    async fn evictions_within(&mut self, seconds: u64) -> Vec<String> {
        self.calls_within(seconds, "evict").await
    }

    /// Has the agent report that each job was on a GPU, and whether it still is.
    fn report_uses(&self, uses: &[(&str, u32, bool)]) {
        let (world, seen_ms) = (&self.fleet.world, self.fleet.world.now_ms());
        let to_use = |&(job, gpu, is_current): &(&str, u32, bool)| GpuUse {
            gpu_uuid: uuid(gpu),
            job: job.to_owned(),
            seen_ms,
            is_current,
        };
        let (in_use, uses) = (uses.iter().any(|one| one.2), uses.iter().map(to_use).collect());
        let report = GpuProcesses { in_use, uses, has_uses: true, ..GpuProcesses::default() };
        world.liveness.witnesses().record_processes(
            world.number(NODE),
            report,
            LogTime::from_ms(seen_ms),
        );
    }
}

#[rstest]
#[case::off_the_bus(79, "", &["evict dead"])]
#[case::system_processor(119, "", &["evict dead"])]
#[case::double_bit(48, "", &["evict dead"])]
#[case::failed_remap(64, "", &[])]
#[case::link_of_a_single_gpu(149, "NETIR Fatal XC0", &[])]
#[tokio::test(flavor = "current_thread")]
async fn only_the_job_on_a_stopped_gpu_is_evicted_early(
    #[case] code: u32,
    #[case] message: &str,
    #[case] expected: &[&str],
) {
    let mut cluster =
        Cluster::running(vec![job("dead", &[0]), job("working", &[1]), unmapped("unknown")]).await;
    cluster.fleet.event(NODE, fault(code, "reboot", message)).await;
    assert_eq!(cluster.evictions_within(25).await, NO_CALLS);
    assert_eq!(cluster.evictions_within(600).await, expected);
}

#[rstest]
#[case::fatal_link(149, "NETIR Fatal XC0", None, true)]
#[case::other_link(149, "NETIR Nonfatal XC0", None, false)]
#[case::contained(48, "", Some(94), false)]
#[tokio::test(flavor = "current_thread")]
async fn details_of_an_xid_decide_whether_it_stops_a_job(
    #[case] code: u32,
    #[case] message: &str,
    #[case] other: Option<u32>,
    #[case] is_evicted: bool,
) {
    let mut cluster = Cluster::running(vec![job("both", &[0, 1])]).await;
    cluster.fleet.event(NODE, fault(code, "reset-gpu", message)).await;
    let event = |code| ReportedEvent {
        kind: HealthEventType::Xid.into(),
        code,
        ..ReportedEvent::default()
    };
    let reported_events = other.map(event).into_iter().collect();
    cluster
        .fleet
        .send(
            NODE,
            RecordVerdict {
                reported_events,
                verdict: HealthStatus::Healthy.into(),
                ..RecordVerdict::default()
            },
        )
        .await;
    assert_eq!(cluster.evictions_within(120).await.len(), usize::from(is_evicted));
}

#[rstest]
#[case::known_order(&[GPU_ORDER_LABEL], &["evict first"])]
#[case::unknown_order(&[], &[])]
#[tokio::test(flavor = "current_thread")]
async fn number_of_a_gpu_counts_only_if_the_agent_confirms_the_order(
    #[case] labels: &[&str],
    #[case] expected: &[&str],
) {
    let numbered =
        |id, number| Work { gpu_set: GpuSet::These(vec![GpuName::Number(number)]), ..unmapped(id) };
    let mut cluster =
        Cluster::new(vec![numbered("first", 0), numbered("second", 1)], labels, |_| ()).await;
    cluster.fleet.event(NODE, fault(79, "reboot", "")).await;
    assert_eq!(cluster.evictions_within(120).await, expected);
}

#[tokio::test(flavor = "current_thread")]
async fn agent_knows_the_gpu_of_a_job_that_its_scheduler_does_not() {
    let mut cluster =
        Cluster::new(vec![unmapped("dead"), unmapped("working")], &[GPU_PROCESSES_LABEL], |_| ())
            .await;
    cluster.report_uses(&[("dead", 0, false), ("working", 1, true)]);
    cluster.fleet.event(NODE, fault(79, "reboot", "")).await;
    assert_eq!(cluster.evictions_within(600).await, ["evict dead"]);
    assert_eq!(cluster.fleet.progress(NODE), "fault drain running");
}

#[rstest]
#[case::other_gpu(job("job", &[0]), &[1])]
#[case::further_gpu(job("job", &[1]), &[0, 1])]
#[case::more_gpus_than_allocated(unmapped("job"), &[0, 1])]
#[case::no_gpu_allocated(job("job", &[]), &[0])]
#[case::no_process_yet(unmapped("job"), &[])]
#[case::earlier_run(Work { started_ms: u64::MAX, ..unmapped("job") }, &[0])]
#[tokio::test(flavor = "current_thread")]
async fn job_with_disputed_or_unseen_gpus_is_not_dead_and_delays_the_reset_of_one_gpu(
    #[case] job: Work,
    #[case] seen_on: &[u32],
) {
    let single = |pool: &mut PoolSpec| {
        pool.workload = Some(Workload { resets_single_gpus: true, ..Workload::default() });
    };
    let labels = [SINGLE_RESET_LABEL, GPU_PROCESSES_LABEL, GPU_ORDER_LABEL];
    let mut cluster = Cluster::new(vec![job], &labels, single).await;
    cluster.report_uses(&seen_on.iter().map(|gpu| ("job", *gpu, true)).collect::<Vec<_>>());
    cluster.fleet.event(NODE, fault(119, "reset-gpu", "")).await;
    assert_eq!(cluster.evictions_within(600).await, NO_CALLS);
    assert_eq!(cluster.fleet.progress(NODE), "fault drain running");
}

#[tokio::test(flavor = "current_thread")]
async fn slurm_job_is_recognized_by_its_sluid() {
    let dead = Work { sluid: "sEKNKTV3WPV500".to_owned(), ..unmapped("dead") };
    let mut cluster = Cluster::new(vec![dead], &[GPU_PROCESSES_LABEL], |_| ()).await;
    cluster.report_uses(&[("sEKNKTV3WPV500", 0, false)]);
    cluster.fleet.event(NODE, fault(79, "reboot", "")).await;
    assert_eq!(cluster.evictions_within(120).await, ["evict dead"]);
}

#[rstest]
#[case::alone(false, "fault reboot running")]
#[case::beside_a_process_of_no_job(true, "fault drain running")]
#[tokio::test(flavor = "current_thread")]
async fn repair_of_a_stopped_gpu_does_not_wait_for_a_job_that_cannot_exit(
    #[case] has_other: bool,
    #[case] expected: &str,
) {
    let stuck = Work { stops_by_ms: Some(1), stuck_at_ms: Some(1), ..job("stuck", &[1]) };
    let mut cluster = Cluster::new(vec![stuck], &[GPU_PROCESSES_LABEL], |_| ()).await;
    cluster.report_uses(&[("stuck", 1, true), ("", 1, has_other)]);
    cluster.fleet.event(NODE, fault(79, "reboot", "")).await;
    assert_eq!(cluster.evictions_within(50).await, NO_CALLS);
    assert_eq!(cluster.fleet.progress(NODE), expected);
}

#[tokio::test(flavor = "current_thread")]
async fn no_deadline_ends_a_slurm_worker_that_still_takes_jobs() {
    let worker = Work { takes_jobs: true, is_protected: true, ..job("worker", &[0, 1]) };
    let mut cluster = Cluster::running(vec![worker, job("report", &[])]).await;
    cluster.fleet.event(NODE, fault(79, "reboot", "")).await;
    assert_eq!(cluster.evictions_within(HOUR + 300).await, ["evict report"]);
    assert_eq!(cluster.fleet.progress(NODE), "fault drain running");
    assert!(cluster.waits().contains("worker still takes Slurm jobs"), "{}", cluster.waits());
    cluster.scheduler.change("n1", |node| node.work[0].takes_jobs = false);
    assert_eq!(cluster.evictions_within(10).await, ["evict worker"]);
}

#[tokio::test(flavor = "current_thread")]
async fn dead_replica_leaves_before_a_working_one() {
    let mut cluster = Cluster::running(vec![replica("a-working", 1), replica("b-dead", 0)]).await;
    cluster.fleet.event(NODE, fault(79, "reboot", "")).await;
    assert_eq!(cluster.evictions_within(25).await, ["evict b-dead", "evict a-working"]);
}

#[tokio::test(flavor = "current_thread")]
async fn working_replica_stays_until_it_has_a_place_or_the_repair_can_follow() {
    let placed = Work { fits_elsewhere: true, ..replica("placed", 1) };
    let mut cluster =
        Cluster::running(vec![replica("unplaced", 1), placed, job("report", &[])]).await;
    cluster.fleet.event(NODE, fault(79, "reboot", "")).await;
    assert_eq!(cluster.evictions_within(600).await, ["evict placed"]);
    assert!(
        cluster.fleet.world.events("job-evicted").iter().all(|event| !event.contains("unplaced"))
    );
    cluster.scheduler.change("n1", |node| node.work.retain(|job| job.is_movable));
    assert_eq!(cluster.evictions_within(10).await, ["evict unplaced"]);
}

#[tokio::test(flavor = "current_thread")]
async fn job_without_a_gpu_does_not_delay_a_reset_and_gets_its_whole_time_before_a_reboot() {
    let mut cluster = Cluster::running(vec![job("training", &[1]), job("report", &[])]).await;
    cluster.fleet.event(NODE, fault(64, "reset-gpu", "")).await;
    assert_eq!(cluster.evictions_within(HOUR + 120).await, ["evict training"]);
    assert_eq!(cluster.fleet.progress(NODE), "fault reset-gpu running");
    assert!(!basic_node_info(&cluster.fleet.world.node(NODE), None).drained);
    cluster.fleet.answer(NODE, "reset-gpu", "exit status 1").await;
    assert_eq!(cluster.evictions_within(HOUR - 30).await, NO_CALLS);
    assert_eq!(cluster.fleet.progress(NODE), "fault drain running");
    assert_eq!(cluster.evictions_within(60).await, ["evict report"]);
}

#[rstest]
#[case::repaired("", &[])]
#[case::refused("not run: in use", &["evict working"])]
#[tokio::test(flavor = "current_thread")]
async fn reset_of_one_gpu_leaves_the_other_working_unless_the_driver_refuses(
    #[case] error: &str,
    #[case] expected: &[&str],
) {
    let single = |pool: &mut PoolSpec| {
        pool.workload = Some(Workload { resets_single_gpus: true, ..Workload::default() })
    };
    let mut cluster = Cluster::new(
        vec![replica("dead", 0), replica("working", 1)],
        &[SINGLE_RESET_LABEL],
        single,
    )
    .await;
    cluster.fleet.event(NODE, fault(119, "reset-gpu", "")).await;
    assert_eq!(cluster.evictions_within(25).await, ["evict dead"]);
    for _ in 0..if error.is_empty() { 1 } else { 2 } {
        assert_eq!(cluster.evictions_within(10).await, NO_CALLS);
        assert_eq!(cluster.fleet.command(NODE).unwrap().parameters["gpu"], uuid(0));
        cluster.fleet.answer(NODE, "reset-gpu", error).await;
    }
    assert_eq!(cluster.evictions_within(60).await, expected);
    assert!(cluster.fleet.command(NODE).is_none_or(|one| !one.parameters.contains_key("gpu")));
}

#[rstest]
#[case::answers(true, &["evict dead"])]
#[case::older_agent(false, &["evict dead", "evict working"])]
#[tokio::test(flavor = "current_thread")]
async fn replicas_stay_until_the_agent_has_had_time_to_say_which_has_the_faulty_gpu(
    #[case] answers: bool,
    #[case] expected: &[&str],
) {
    let single = |pool: &mut PoolSpec| {
        pool.workload = Some(Workload { resets_single_gpus: true, ..Workload::default() })
    };
    let jobs = ["dead", "working"].map(|id| Work { is_movable: true, ..unmapped(id) });
    let labels = [SINGLE_RESET_LABEL, GPU_PROCESSES_LABEL];
    let mut cluster = Cluster::new(jobs.into(), &labels, single).await;
    cluster.fleet.event(NODE, fault(119, "reset-gpu", "")).await;
    assert_eq!(cluster.evictions_within(15).await, NO_CALLS);
    if answers {
        cluster.report_uses(&[("dead", 0, true), ("working", 1, true)]);
    }
    assert_eq!(cluster.evictions_within(15).await, expected);
    assert_eq!(cluster.fleet.world.events("job-evicted").len(), expected.len());
}

#[tokio::test(flavor = "current_thread")]
async fn refused_eviction_is_shown_at_once_and_is_a_problem_before_the_deadline() {
    let mut cluster = Cluster::running(vec![job("guarded", &[1])]).await;
    let waits = Waits(cluster.fleet.schedulers.clone());
    cluster.fleet.controllers.pop();
    cluster.fleet.controllers.push(Box::new(Alerts::default().with_source(Box::new(waits))));
    cluster.fleet.event(NODE, fault(64, "reset-gpu", "")).await;
    cluster.calls_within(20, "").await;
    cluster.scheduler.refuse_writes(true);
    cluster.calls_within(540, "").await;
    let message = cluster.fleet.info(NODE).message;
    assert!(message.contains("guarded (the eviction is held up: "), "{message}");
    assert_eq!(cluster.fleet.alerts(), NO_CALLS);
    cluster.calls_within(120, "").await;
    assert_eq!(cluster.fleet.alerts(), ["waiting/1"]);
}

#[tokio::test(flavor = "current_thread")]
async fn refusal_of_one_gpus_reset_does_not_skip_the_reset_of_all_gpus() {
    let single = |pool: &mut PoolSpec| {
        pool.workload = Some(Workload { resets_single_gpus: true, ..Workload::default() });
    };
    let jobs = vec![replica("dead", 0), job("working", &[1]), job("cpu", &[])];
    let mut cluster = Cluster::new(jobs, &[SINGLE_RESET_LABEL], single).await;
    cluster.fleet.event(NODE, fault(119, "reset-gpu", "")).await;
    cluster.calls_within(25, "").await;
    for _ in 0..2 {
        cluster.calls_within(10, "").await;
        cluster.fleet.answer(NODE, "reset-gpu", "not run: In use by another client").await;
    }
    assert_eq!(cluster.evictions_within(3_750).await, ["evict working"]);
    assert_eq!(cluster.fleet.progress(NODE), "fault reset-gpu running");
}

#[rstest]
#[case::off(true, &["out of service n1: true"])]
#[case::only_silent(false, &[])]
#[tokio::test(flavor = "current_thread")]
async fn pods_of_a_lost_machine_are_released_only_if_its_provider_says_that_it_is_off(
    #[case] is_off: bool,
    #[case] expected: &[&str],
) {
    let mut cluster = Cluster::running(Vec::new()).await;
    let (providers, schedulers) =
        (Arc::clone(&cluster.fleet.world.providers), cluster.fleet.schedulers.clone());
    cluster
        .fleet
        .controllers
        .insert(0, Box::new(Power { providers, schedulers: schedulers.clone() }));
    cluster.fleet.world.cloud().offer_restarts();
    cluster.scheduler.change("n1", |node| {
        (node.is_responding, node.stranded) = (false, vec!["Pod ml/train-0".to_owned()]);
        node.ownership.out_of_service = Some(OutOfService::Unmarked);
    });
    if is_off {
        cluster.fleet.world.cloud().script_lookups([Some(MachineState::Running); 30]);
        cluster.fleet.world.cloud().stop(NODE);
    }
    cluster.fleet.lose(NODE).await;
    assert_eq!(cluster.calls_within(20, "out of service").await, expected);
    let problems = StrandedPods(schedulers)
        .problems(&cluster.fleet.world.fleet(), cluster.fleet.world.now_ms());
    let is_named =
        |text: &str| text.contains("Pod ml/train-0") && text.contains("kubectl taint node n1");
    assert_eq!(
        problems.iter().any(|one| one.kind == ProblemKind::StrandedPods && is_named(&one.text)),
        !is_off
    );
    cluster.scheduler.change("n1", |node| node.is_responding = true);
    assert_eq!(
        cluster.calls_within(10, "out of service n1: false").await.len(),
        usize::from(is_off)
    );
}

#[tokio::test(flavor = "current_thread")]
async fn restart_that_waits_for_a_silent_scheduler_does_not_blame_the_provider() {
    let mut cluster = Cluster::running(Vec::new()).await;
    let at = cluster.fleet.controllers.iter().position(|one| one.name() == "restarter").unwrap();
    let restarter = cluster.fleet.controllers.remove(at);
    cluster.fleet.world.cloud().offer_restarts();
    cluster.scheduler.change("n1", |node| node.is_responding = false);
    cluster.fleet.lose(NODE).await;
    cluster.calls_within(30, "").await;
    assert_eq!(cluster.fleet.progress(NODE), "unreachable restart running");
    cluster.scheduler.silence(true);
    cluster.calls_within(60, "").await;
    cluster.fleet.controllers.push(restarter);
    cluster.fleet.run(1).await;
    let fleet = cluster.fleet.world.fleet();
    let message = &fleet.node(NODE).unwrap().operation().unwrap().message;
    assert!(message.starts_with("the request was not sent: waiting for any work"), "{message}");
}
