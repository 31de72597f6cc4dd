//! Tests when a scheduler's jobs are signaled and evicted, and what is recorded about them.

use navarch_analysis::basic_node_info;
use navarch_proto::{
    api::{DecidingEvent, HealthEventType, HealthStatus, JobOutcome},
    fleet::{
        ApplyFleetSpec, FleetSpec, PausePool, RecordSilence, RecordTermination, RecordVerdict,
        SilentNode, proposal::Kind,
    },
};
use navarch_scheduler::{Signal, Work};

use super::scheduling_test::{Fixture, world};

fn job(id: &str, gpus: u32) -> Work {
    Work { id: format!("job {id}"), gpus, ..Work::default() }
}

/// Returns a fixture whose first node has eight GPUs and runs `jobs`.
fn running(jobs: Vec<Work>, drain_deadline_ms: u64) -> Fixture {
    let world = world(4, drain_deadline_ms);
    world.slurm.change("n1", |node| (node.gpus, node.work) = (Some(8), jobs));
    world
}

impl Fixture {
    pub(super) fn report_xid(&self, code: u32) {
        let (status, event_type) = (HealthStatus::Unhealthy.into(), HealthEventType::Xid.into());
        let action = "replace".to_owned();
        self.fleet.accept(Kind::RecordVerdict(RecordVerdict {
            node_id: "m-i1".to_owned(),
            node_incarnation: self.fleet.node("m-i1").incarnation,
            policy_revision: self.fleet.fleet().policy_revision(),
            verdict: status,
            events: status,
            rule: "fatal-xid".to_owned(),
            reason: format!("XID {code}"),
            deciding_event: Some(DecidingEvent { code, event_type, action, ..Default::default() }),
            ..RecordVerdict::default()
        }));
    }

    fn pause(&self, paused: bool) {
        let pause = PausePool { pool: "a".to_owned(), paused, ..PausePool::default() };
        self.fleet.accept(Kind::PausePool(pause));
    }

    /// Runs the controllers for `seconds`, and returns their signals and evictions.
    async fn orders_within(&mut self, seconds: u64) -> Vec<String> {
        for _ in 0..seconds / 5 {
            self.poll().await;
            self.scale_down();
        }
        let mut calls = self.slurm.take_calls();
        calls.retain(|call| call.starts_with("evict") || call.starts_with("signal"));
        calls.dedup_by(|one, other| one == other && one.starts_with("evict"));
        calls
    }

    fn records(&self) -> Vec<(String, JobOutcome)> {
        self.fleet.fleet().job_records().map(|job| (job.id.clone(), job.outcome())).collect()
    }
}

#[tokio::test(flavor = "current_thread")]
async fn job_with_all_gpus_is_evicted_30_seconds_after_a_fault_has_stopped_one() {
    for drain_deadline_ms in [0, 7_200_000] {
        let mut world = running(vec![job("17", 8)], drain_deadline_ms);
        world.report_xid(79);
        assert_eq!(world.orders_within(25).await, [""; 0]);
        assert_eq!(world.orders_within(10).await, ["evict n1"]);
        let outcomes = [JobOutcome::Hit, JobOutcome::Evicted];
        assert_eq!(world.records(), outcomes.map(|outcome| ("job 17".to_owned(), outcome)));
    }
}

#[tokio::test(flavor = "current_thread")]
async fn job_that_may_still_work_or_is_protected_is_not_evicted_early() {
    let protected = Work { is_protected: true, ..job("17", 8) };
    for (case, jobs, code) in [
        ("another fault", vec![job("17", 8)], 64),
        ("some of the GPUs", vec![job("17", 4)], 79),
        ("unknown GPUs", vec![job("17", 0)], 79),
        ("another job", vec![job("17", 8), job("18", 0)], 79),
        ("do-not-disrupt", vec![protected], 79),
        ("maintenance", vec![job("17", 8)], 79),
    ] {
        let mut world = running(jobs, 0);
        if case == "maintenance" {
            world.cordon();
        }
        world.report_xid(code);
        assert_eq!(world.orders_within(300).await, [""; 0], "{case}");
    }
}

#[tokio::test(flavor = "current_thread")]
async fn pause_stops_the_countdown_of_a_dead_job() {
    let mut world = running(vec![job("17", 8)], 0);
    world.report_xid(79);
    assert_eq!(world.orders_within(10).await, [""; 0]);
    world.pause(true);
    assert_eq!(world.orders_within(120).await, [""; 0]);
    world.pause(false);
    assert_eq!(world.orders_within(15).await, [""; 0]);
    assert_eq!(world.orders_within(10).await, ["evict n1"]);
}

#[tokio::test(flavor = "current_thread")]
async fn only_a_job_that_asks_for_a_signal_gets_it_and_a_new_leader_does_not_repeat_it() {
    let asking = Work { signal: Signal::requested_by("navarch:signal=USR2@60"), ..job("17", 4) };
    let mut world = running(vec![asking, job("18", 4)], 0);
    world.drain(world.fleet.now_ms() + 120_000);
    assert_eq!(world.orders_within(55).await, [""; 0]);
    assert_eq!(world.orders_within(20).await, ["signal job 17"]);
    world.change_leader();
    assert_eq!(world.orders_within(30).await, [""; 0]);
    assert_eq!(world.orders_within(30).await, ["evict n1"]);
}

#[tokio::test(flavor = "current_thread")]
async fn machine_stays_for_the_grace_period_of_an_evicted_job() {
    let mut world = world(1, 60_000);
    world.slurm.change("n1", |node| node.work = vec![Work { grace_ms: 600_000, ..job("17", 8) }]);
    world.poll().await;
    world.scale(0);
    // The fault gives the scale-down its deadline.
    world.report_xid(64);
    assert_eq!(world.orders_within(600).await, [""; 0]);
    assert_eq!(world.orders_within(120).await, ["evict n1"]);
    world.orders_within(540).await;
    assert!(world.fleet.instance("i1").is_live());
    assert!(!basic_node_info(&world.fleet.node("m-i1"), None).drained);
    world.orders_within(120).await;
    assert!(!world.fleet.instance("i1").is_live());
    assert_eq!(world.records().last(), Some(&("job 17".to_owned(), JobOutcome::Evicted)));
    let gone = RecordTermination { instance_id: "i1".to_owned(), ..RecordTermination::default() };
    world.fleet.accept(Kind::RecordTermination(gone));
    assert_eq!(world.records().last(), Some(&("job 17".to_owned(), JobOutcome::Ended)));
}

#[tokio::test(flavor = "current_thread")]
async fn jobs_that_start_and_end_on_healthy_nodes_write_nothing_to_the_log() {
    let mut world = running(Vec::new(), 0);
    // A pool that scales by demand records that demand.
    let mut spec = FleetSpec::clone(world.fleet.fleet().spec().unwrap());
    spec.pools[0].autoscaling = None;
    let apply = ApplyFleetSpec { spec: Some(spec), ..ApplyFleetSpec::default() };
    world.fleet.accept(Kind::ApplyFleetSpec(apply));
    world.orders_within(30).await;
    let index = world.fleet.leader("test").view().index;
    for jobs in [&["job 1"][..], &["job 1", "job 2"], &[], &["job 3"]] {
        world.slurm.run("n1", jobs);
        world.orders_within(10).await;
    }
    assert_eq!(world.fleet.leader("test").view().index, index);
}

#[tokio::test(flavor = "current_thread")]
async fn job_that_starts_after_a_fault_is_not_recorded_as_hit() {
    let mut world = running(vec![job("17", 4)], 0);
    world.report_xid(48);
    world.orders_within(15).await;
    world.slurm.change("n1", |node| node.work.push(job("18", 4)));
    world.orders_within(180).await;
    assert_eq!(world.records(), [("job 17".to_owned(), JobOutcome::Hit)]);
}

#[tokio::test(flavor = "current_thread")]
async fn job_on_a_silent_node_is_recorded_as_hit_once_the_machine_is_confirmed_down() {
    let mut world = running(vec![job("17", 4)], 0);
    world.slurm.change("n1", |node| node.is_responding = false);
    for (confirmation, count) in [("", 0), ("down", 1)] {
        let (node_id, confirmation) = ("m-i1".to_owned(), confirmation.to_owned());
        let nodes = vec![SilentNode { node_id, since_ms: world.fleet.now_ms(), confirmation }];
        world.fleet.accept(Kind::RecordSilence(RecordSilence { nodes }));
        world.poll().await;
        assert_eq!(world.records(), vec![("job 17".to_owned(), JobOutcome::Hit); count]);
    }
}
