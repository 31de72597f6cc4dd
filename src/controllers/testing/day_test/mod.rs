//! Simulates a day on the fake clock and checks that every deadline and period is met to the
//! second, with and without a leader change.

mod scene;

use std::{collections::BTreeMap, time::Duration};

use navarch_proto::{
    api::{HealthStatus, NodeCommandType},
    fleet::{
        Autoscaling, DrainNode, ForgetNode, PoolProvider, PoolSpec, ProviderSpec, QueueCommand,
        Reactive, RecordVerdict, RejectionCode, RetryPool, ScalePool, Settings, TerminateInstance,
        UncordonNode, autoscaling::Strategy, proposal::Kind,
    },
};
use navarch_store::Author;

use self::scene::{HEARTBEAT_INTERVAL, HEARTBEAT_INTERVAL_MS, Scene};

const MINUTE: u64 = 60;
const HOUR: u64 = 3_600;
/// How long the group has no leader during a failover, in seconds.
const FAILOVER: u64 = 3;
const HEARTBEAT_TIMEOUT: u64 = 90;

fn pool(name: &str, min_nodes: u32, max_nodes: u32) -> PoolSpec {
    PoolSpec {
        name: name.to_owned(),
        providers: vec![PoolProvider { name: "cloud".to_owned(), ..PoolProvider::default() }],
        instance_type: "h100-8x".to_owned(),
        region: "eu".to_owned(),
        min_nodes,
        max_nodes,
        cooldown_ms: 300_000,
        unhealthy_after: 2,
        auto_replace: true,
        ..PoolSpec::default()
    }
}

/// Returns a configuration with one pool per deadline, so that the checks are independent. The
/// workload system never completes a drain.
fn spec() -> navarch_proto::fleet::FleetSpec {
    let reactive = Reactive { scale_up_at: 80.0, scale_down_at: 20.0 };
    let elastic = PoolSpec {
        autoscaling: Some(Autoscaling { strategy: Some(Strategy::Reactive(reactive)) }),
        workload: Some(navarch_proto::fleet::Workload {
            drain_deadline_ms: HOUR * 1_000,
            ..Default::default()
        }),
        ..pool("elastic", 1, 4)
    };
    let silent = PoolSpec { workload: elastic.workload.clone(), ..pool("silent", 3, 4) };
    let no_capacity = PoolSpec { instance_type: "l4-1x".to_owned(), ..pool("sold-out", 0, 1) };
    let webhook = crate::testing::webhook();
    let cloud = ProviderSpec {
        name: "cloud".to_owned(),
        r#type: "fake".to_owned(),
        ..ProviderSpec::default()
    };
    let settings = Settings { notifier: Some(webhook), ..Settings::default() };
    navarch_proto::fleet::FleetSpec {
        settings: Some(settings),
        providers: vec![cloud],
        pools: vec![
            pool("drained", 1, 2),
            pool("dumb", 0, 3),
            elastic,
            // This pool is at its maximum size, so the machine is drained before its replacement is
            // launched.
            pool("ill", 2, 2),
            silent,
            no_capacity,
        ],
        ..navarch_proto::fleet::FleetSpec::default()
    }
}

#[test]
fn controllers_meet_every_deadline_to_the_second_over_a_simulated_day() {
    // The runtime has no timer or I/O driver, which proves that the controllers use only the fake
    // clock.
    let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
    runtime.block_on(live_through_a_day());
}

async fn live_through_a_day() {
    let capacity = BTreeMap::from([("l4-1x".to_owned(), 0)]);
    let scene = Scene::start(spec(), capacity).await;
    scene.sleep(MINUTE).await;
    let sizes = ["drained", "dumb", "elastic", "ill", "silent"].map(|pool| scene.nodes(pool).len());
    assert_eq!(sizes, [1, 0, 1, 2, 3], "every pool is at its minimum");
    assert_eq!(scene.complaints(), [""; 0]);

    let morning = Deadlines::set(&scene).await;
    morning.check(&scene, None).await;
    scene.sleep(4 * HOUR).await;
    let session = scene.fleet().session().id.0;
    let noon = Deadlines::set(&scene).await;
    scene.elect(None).await;
    scene.sleep(FAILOVER).await;
    scene.elect(Some(2)).await;
    let opened_ms = scene.fleet().session().opened_at.as_ms();
    assert_eq!(opened_ms, scene.now_ms());
    check_fence(&scene, session);
    noon.check(&scene, Some(opened_ms)).await;

    scene.sleep(24 * HOUR).await;
    check_retention(&scene);
    check_digests(&scene).await;
    assert_eq!(scene.complaints(), [""; 0]);
}

/// A set of deadlines that all started at the same time.
struct Deadlines {
    start_ms: u64,
    silent: String,
    last_heartbeat_ms: u64,
    ill: String,
    drained: String,
}

fn scale(pool: &str, target: u32, hold_until_ms: u64) -> Kind {
    Kind::ScalePool(ScalePool {
        pool: pool.to_owned(),
        target,
        hold_until_ms,
        ..Default::default()
    })
}

impl Deadlines {
    /// Starts one scenario per deadline: a machine that never registers, a silent node, an
    /// unhealthy event, a drain, a command, a busy pool whose autoscaling is suspended for 30
    /// minutes, and a pool without provider capacity.
    async fn set(scene: &Scene) -> Self {
        let start_ms = scene.now_ms();
        let (silent, ill, drained) = (
            scene.nodes("silent").remove(0),
            scene.nodes("ill").remove(0),
            scene.nodes("drained").remove(0),
        );
        scene.behavior.dumb_pools.lock().unwrap().insert("dumb".to_owned());
        scene.propose(scale("dumb", 1, 0)).unwrap();
        scene.propose(scale("sold-out", 1, 0)).unwrap();
        scene.behavior.silent.lock().unwrap().insert(silent.clone());
        scene.behavior.load.lock().unwrap().insert("elastic".to_owned(), 95.0);
        scene.propose(scale("elastic", 1, start_ms + 30 * MINUTE * 1_000)).unwrap();
        scene.propose(unhealthy_event(scene, &ill)).unwrap();
        let node_id = drained.clone();
        let deadline_ms = start_ms + HOUR * 1_000;
        let drain = DrainNode { node_id, deadline_ms, ..DrainNode::default() };
        scene.propose(Kind::DrainNode(drain)).unwrap();
        let command = QueueCommand {
            command_id: format!("command-{start_ms}"),
            node_id: scene.nodes("silent").remove(1),
            r#type: NodeCommandType::RunDiagnostic.into(),
            deadline_ms: start_ms + 20 * MINUTE * 1_000,
            ..QueueCommand::default()
        };
        scene.propose(Kind::QueueCommand(command)).unwrap();
        // The next replicated heartbeat batch records the time of the silent node's last heartbeat.
        scene.sleep(10).await;
        let fleet = scene.fleet();
        let last_heartbeat_ms =
            fleet.last_seen(fleet.node(&silent).unwrap().number).unwrap().at.as_ms();
        assert!(
            last_heartbeat_ms <= start_ms && last_heartbeat_ms + HEARTBEAT_INTERVAL_MS > start_ms
        );
        Self { start_ms, silent, last_heartbeat_ms, ill, drained }
    }

    /// Advances about two hours and checks the event log. `opened_ms` is when a new session opened,
    /// if there was a failover.
    async fn check(&self, scene: &Scene, opened_ms: Option<u64>) {
        // The first scale-up happens when autoscaling resumes after 30 minutes. The load drops
        // before a third scale-up can happen.
        scene.sleep(36 * MINUTE).await;
        scene.behavior.load.lock().unwrap().insert("elastic".to_owned(), 5.0);
        let fallen_ms = scene.now_ms();
        scene.sleep(80 * MINUTE).await;
        self.check_loss(scene, opened_ms);
        self.check_registration(scene);
        self.check_unhealthy_node(scene);
        self.check_scaling(scene, fallen_ms);
        self.check_backoff(scene);
        self.after(scene, "command-expired", |_| true, 20 * MINUTE);
        let drained = format!("node/{}", self.drained);
        // The work outlasts the operator's deadline, so the node is not drained and an alert fires.
        assert_eq!(self.since_start(scene, "node-drained", |subject| subject == drained), [0; 0]);
        let fleet = scene.fleet();
        assert!(fleet.alerts().any(|one| one.over.is_none() && *one.subject == *drained));
        self.tidy(scene).await;
    }

    /// Asserts that the first matching event occurred `seconds` after the start, to the second.
    fn after(&self, scene: &Scene, kind: &str, subject: impl Fn(&str) -> bool, seconds: u64) {
        let first = self.since_start(scene, kind, subject).into_iter().next();
        assert_second(kind, first, self.start_ms + seconds * 1_000);
    }

    fn since_start(&self, scene: &Scene, kind: &str, subject: impl Fn(&str) -> bool) -> Vec<u64> {
        let times = scene.times(kind, subject).into_iter();
        times.filter(|&at| at >= self.start_ms).collect()
    }

    /// Asserts that the silent node is lost one timeout after its last heartbeat or the failover,
    /// and is kept past the drain deadline, because the webhook still reports its work.
    fn check_loss(&self, scene: &Scene, opened_ms: Option<u64>) {
        let seen_ms = opened_ms.unwrap_or(self.last_heartbeat_ms);
        let silent = format!("node/{}", self.silent);
        let lost = self.since_start(scene, "node-lost", |_| true);
        assert_eq!(lost.len(), 1, "no other node may be lost");
        let due_ms = seen_ms + HEARTBEAT_TIMEOUT * 1_000;
        assert_second("node-lost", lost.first().copied(), due_ms);
        let gone = self.since_start(scene, "node-terminated", |subject| subject == silent);
        let began_ms = self.since_start(scene, "node-draining", |subject| subject == silent)[0];
        assert!(began_ms <= lost[0] + 10_000, "lost at {lost:?}, draining at {began_ms}");
        assert_eq!(gone, [0; 0], "a silent agent does not permit ending reported work");
        assert!(scene.nodes("silent").contains(&self.silent));
    }

    /// Asserts that a machine that never registers fails one timeout after it is seen running, and
    /// that its replacements are launched with backoff.
    fn check_registration(&self, scene: &Scene) {
        let fleet = scene.fleet();
        let dumb: Vec<String> =
            fleet.instances_in_pool("dumb").map(|one| format!("instance/{}", one.id)).collect();
        let is_dumb = |subject: &str| dumb.iter().any(|one| one == subject);
        let launched = self.since_start(scene, "instance-bought", is_dumb);
        let failed = self.since_start(scene, "instance-failed", is_dumb);
        assert!(failed.len() >= 4, "{failed:?}");
        let booted = self.since_start(scene, "instance-booted", is_dumb);
        assert!(booted.len() >= failed.len(), "{booted:?}");
        for ((launched, booted), failed) in launched.iter().zip(&booted).zip(&failed) {
            // The provider is polled once a minute, and the machine boots for two seconds.
            assert!(
                booted - launched <= (MINUTE + 3) * 1_000,
                "launched {launched}, booted {booted}"
            );
            assert_second("registration", Some(*failed), booted + 10 * MINUTE * 1_000);
        }
        for (tries, (failed, launched)) in failed.iter().zip(&launched[1..]).enumerate() {
            let pause_ms = if tries == 0 { 0 } else { (2 * MINUTE * 1_000) << (tries - 1) };
            let late_ms = (launched - failed).checked_sub(pause_ms);
            // The provisioner runs once per second.
            let on_time = late_ms.is_some_and(|late| late <= 2_000);
            assert!(on_time, "try {tries}: failed {failed}, launched {launched}, pause {pause_ms}");
        }
    }

    /// Asserts that a node is drained ten minutes after an unhealthy event, and replaced after the
    /// one-hour drain deadline.
    fn check_unhealthy_node(&self, scene: &Scene) {
        let ill = format!("node/{}", self.ill);
        let began_ms = self.since_start(scene, "node-draining", |subject| subject == ill)[0];
        // While no node has an operation, the operations controller runs every five seconds.
        let due_ms = self.start_ms + 10 * MINUTE * 1_000;
        assert!((due_ms..=due_ms + 5_000).contains(&began_ms), "due {due_ms}, began {began_ms}");
        // The drain deadline is measured from the start of the drain.
        let steps = self.since_start(scene, "operation-step-finished", |subject| subject == ill);
        let ended_ms = steps.into_iter().find(|at| *at > began_ms);
        assert_second("the end of the drain", ended_ms, began_ms + HOUR * 1_000);
        assert!(!scene.nodes("ill").contains(&self.ill));
    }

    /// Asserts that the pool is first resized when autoscaling resumes, and then one cooldown after the
    /// last resize or the fall in load, within one autoscaler interval.
    fn check_scaling(&self, scene: &Scene, fallen_ms: u64) {
        let moves = scene.moves("elastic").into_iter();
        let decided: Vec<u64> = moves.filter(|&at| at >= self.start_ms).collect();
        let interval_ms = 30_000;
        let hold_over_ms = self.start_ms + 30 * MINUTE * 1_000;
        assert!((hold_over_ms..hold_over_ms + interval_ms).contains(&decided[0]), "{decided:?}");
        // The pool scales up twice and down twice. The second scale-down does not wait for the
        // drain of the first.
        assert_eq!(decided.len(), 4);
        // The autoscaler learns of the fall from the next heartbeat, at its next run.
        let unaware_ms = HEARTBEAT_INTERVAL_MS + interval_ms;
        let starts = [(decided[0], 0), (fallen_ms, unaware_ms), (decided[2], 0)];
        for ((start_ms, late_ms), resized_ms) in starts.into_iter().zip(&decided[1..]) {
            let expected = 300_000..=300_000 + late_ms + interval_ms;
            assert!(expected.contains(&(resized_ms - start_ms)), "{decided:?}");
        }
    }

    /// Asserts that a launch without capacity is retried after 30 s, with the delay doubling up to
    /// 30 minutes.
    fn check_backoff(&self, scene: &Scene) {
        let refused = self.since_start(scene, "capacity-backoff", |_| true);
        let pauses = [30, 60, 120, 240, 480, 960, 1_800, 1_800];
        for (pair, pause) in refused.windows(2).zip(pauses) {
            assert_second("capacity-backoff", Some(pair[1]), pair[0] + pause * 1_000);
        }
        assert!(refused.len() >= 8, "{refused:?}");
    }

    /// Stops the scenarios that would otherwise continue indefinitely.
    async fn tidy(&self, scene: &Scene) {
        scene.propose(scale("dumb", 0, 0)).unwrap();
        // The launch backoff is reset so that it does not carry over to the next set of scenarios.
        let retry = RetryPool { pool: "dumb".to_owned(), ..RetryPool::default() };
        scene.propose(Kind::RetryPool(retry)).unwrap();
        scene.propose(scale("sold-out", 0, 0)).unwrap();
        let node_id = self.drained.clone();
        let uncordon = UncordonNode { node_id, ..UncordonNode::default() };
        scene.propose(Kind::UncordonNode(uncordon)).unwrap();
        let instance_id = scene.fleet().find_instance(&self.silent).unwrap().id.to_string();
        let terminate = TerminateInstance { instance_id, ..TerminateInstance::default() };
        scene.propose(Kind::TerminateInstance(terminate)).unwrap();
        scene.sleep(2 * HOUR).await;
        let nodes = scene.nodes("silent");
        assert!(nodes.len() == 3 && !nodes.contains(&self.silent), "the machine must be replaced");
        let fleet = scene.fleet();
        assert_eq!(fleet.backoffs().count(), 0, "refusals are forgotten");
        assert_eq!(fleet.pool_counts("dumb").occupancy(), 0);
        assert!(fleet.pools().all(|pool| pool.held_reason.is_empty()), "no hold stays");
    }
}

/// Asserts that `at_ms` is at `due_ms` or at most one second later.
fn assert_second(what: &str, at_ms: Option<u64>, due_ms: u64) {
    let at_ms = at_ms.unwrap_or_else(|| panic!("{what}: never"));
    let late = i128::from(at_ms) - i128::from(due_ms);
    assert!((0..=1_000).contains(&late), "{what}: {late} ms late");
}

fn unhealthy_event(scene: &Scene, node_id: &str) -> Kind {
    let fleet = scene.fleet();
    Kind::RecordVerdict(RecordVerdict {
        node_id: node_id.to_owned(),
        verdict: HealthStatus::Unhealthy.into(),
        checks: HealthStatus::Healthy.into(),
        events: HealthStatus::Unhealthy.into(),
        policy_revision: fleet.policy_revision(),
        node_incarnation: fleet.node(node_id).unwrap().incarnation,
        ..RecordVerdict::default()
    })
}

/// Asserts that proposals from the previous leader session are fenced.
fn check_fence(scene: &Scene, session: u64) {
    let attempt = |session| {
        let author = Author::controller("provisioner", session);
        let forget = Kind::ForgetNode(ForgetNode { node_id: "none".to_owned() });
        scene.propose_as(forget, &author).unwrap_err().rejection_code()
    };
    assert_eq!(attempt(session), Some(RejectionCode::Fenced));
    let present = scene.fleet().session().id.0;
    assert_eq!(attempt(present), Some(RejectionCode::NotFound));
}

/// Asserts that the record of each terminated or failed instance is deleted after one day.
fn check_retention(scene: &Scene) {
    let fleet = scene.fleet();
    let mut dropped = 0;
    for event in fleet.events_since(0, usize::MAX).filter(|event| event.kind == "instance-dropped")
    {
        let gone = scene.times("instance-terminated", |subject| subject == event.subject);
        let failed = scene.times("instance-failed", |subject| subject == event.subject);
        let finished = gone.first().or(failed.first()).copied().unwrap();
        assert_second(
            "instance-dropped",
            Some(scene::time_ms(event)),
            finished + 24 * HOUR * 1_000,
        );
        dropped += 1;
    }
    assert!(dropped > 20, "{dropped}");
    let now_ms = scene.now_ms();
    let overdue = |one: &&std::sync::Arc<navarch_fleet::Instance>| {
        one.is_finished() && one.state_since.plus_ms(24 * HOUR * 1_000).as_ms() + 1_000 < now_ms
    };
    assert_eq!(fleet.instances().filter(overdue).count(), 0);
}

/// Asserts that every heartbeat reaches the log within five seconds.
async fn check_digests(scene: &Scene) {
    let period = Duration::from_secs(5);
    for _ in 0..60 {
        scene.sleep(1).await;
        let fleet = scene.fleet();
        for node in fleet.nodes().filter(|node| !node.is_lost()) {
            if node.scheduling_state == navarch_fleet::SchedulingState::Terminated {
                continue;
            }
            let seen = fleet.last_seen(node.number).unwrap();
            let age = Duration::from_millis(scene.now_ms() - seen.at.as_ms());
            assert!(age <= HEARTBEAT_INTERVAL + period, "{}: {age:?}", node.id);
        }
    }
}
