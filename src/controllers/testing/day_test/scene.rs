//! A simulated deployment: two replicas with all controllers, a fake cloud, and an agent on each
//! machine.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex},
    time::Duration,
};

use navarch_cluster::ReplicaId;
use navarch_fleet::FleetState;
use navarch_host::{Clock, FakeClock, SharedRng, SystemSpawner};
use navarch_notify::Observers;
use navarch_proto::{
    api::{FleetEvent, GpuMetrics, NodeMetadata, NodeMetrics, RegisterNodeRequest},
    fleet::{ApplyFleetSpec, ClearLost, FleetSpec, RegisterNode, proposal::Kind},
};
use navarch_provider::{
    Machine, Provider,
    fake::{AgentHandle, AgentLauncher, CloudOptions, FakeProvider},
    labels,
};
use navarch_scaling::{
    Autoscalers,
    metrics_source::{Heartbeats, Sources},
};
use navarch_store::{
    Author, Committed, FleetStore, ProposeError,
    leader::{Leader, LeaderParts, Reports},
    liveness::Liveness,
    testing::{START_MS, TestGroup, propose},
};
use tokio_util::sync::CancellationToken;

use crate::{
    ControllerParts, provider::providers::Providers, testing::workloads::ScriptedWorkloads,
};

pub(super) const HEARTBEAT_INTERVAL: Duration = Duration::from_millis(HEARTBEAT_INTERVAL_MS);
pub(super) const HEARTBEAT_INTERVAL_MS: u64 = 30_000;

/// Number of task yields per clock step. No wake-up in this test triggers a longer chain of
/// wake-ups.
const YIELDS_PER_STEP: usize = 16;

pub(super) struct Scene {
    pub(super) group: TestGroup,
    replicas: Arc<Vec<Replica>>,
    pub(super) behavior: Arc<AgentBehavior>,
    stop: CancellationToken,
}

#[derive(Clone)]
struct Replica {
    store: FleetStore,
    liveness: Arc<Liveness>,
    reports: Reports,
}

/// The scripted behavior of the simulated agents.
#[derive(Default)]
pub(super) struct AgentBehavior {
    /// Pools whose machines boot but never register.
    pub(super) dumb_pools: Mutex<BTreeSet<String>>,
    /// Nodes that have stopped sending heartbeats.
    pub(super) silent: Mutex<BTreeSet<String>>,
    /// The GPU utilization of each pool's nodes. The default is 50%.
    pub(super) load: Mutex<BTreeMap<String, f64>>,
}

impl Scene {
    /// Elects replica 1 and applies `spec`. `capacity` limits the cloud's supply of individual
    /// instance types.
    pub(super) async fn start(spec: FleetSpec, capacity: BTreeMap<String, u32>) -> Self {
        let group = TestGroup::on(FakeClock::settling(START_MS, YIELDS_PER_STEP));
        let replica = |id| Replica {
            store: group.store(id),
            liveness: Arc::default(),
            reports: Reports::default(),
        };
        let replicas: Arc<Vec<Replica>> = Arc::new([1, 2].map(replica).into());
        let behavior = Arc::<AgentBehavior>::default();
        let booter = Booter {
            replicas: Arc::clone(&replicas),
            behavior: Arc::clone(&behavior),
            clock: group.clock.clone(),
        };
        let options = CloudOptions { capacity, ..CloudOptions::default() };
        let spawner = SystemSpawner::current();
        let cloud: Arc<dyn Provider> = Arc::new(FakeProvider::new(
            options,
            group.clock.clone(),
            Arc::clone(&spawner),
            Arc::new(booter),
        ));
        let workloads = Arc::new(ScriptedWorkloads::new(group.clock.clone()));
        let stop = CancellationToken::new();
        for (id, replica) in (1..).zip(&*replicas) {
            let cloud = Arc::clone(&cloud);
            let build: crate::provider::providers::ProviderFactory =
                Box::new(move |_| Ok(Arc::clone(&cloud)));
            let (id_of_cluster, clock) = ("cluster-1".to_owned(), group.clock.clone());
            let providers = Providers::built_by(build, id_of_cluster, clock);
            let providers = Arc::new(providers.with_chance(SharedRng::seeded(id)));
            let liveness = Arc::clone(&replica.liveness);
            let heartbeats = Arc::new(Heartbeats::new(Arc::clone(&liveness)));
            let metrics = Arc::new(Sources::new(group.clock.clone()).with(heartbeats));
            let parts = ControllerParts {
                liveness: Arc::clone(&liveness),
                providers,
                metrics,
                autoscalers: Autoscalers::default(),
                notifiers: Arc::new(workloads.notifiers()),
                observers: Observers::default(),
            };
            let parts = LeaderParts {
                store: replica.store.clone(),
                liveness,
                controllers: Arc::new(move || crate::all(&parts)),
                reports: replica.reports.clone(),
                spawner: Arc::clone(&spawner),
                name: format!("r{id}"),
                half_lease: Duration::from_millis(300),
            };
            tokio::spawn(Leader::new(parts, "boot".to_owned()).run(stop.clone()));
        }
        let scene = Self { group, replicas, behavior, stop };
        scene.elect(Some(1)).await;
        assert_eq!(scene.replicas[0].store.view().fleet.level(), navarch_fleet::HIGHEST_LEVEL);
        scene.apply_spec(spec);
        scene
    }

    pub(super) fn apply_spec(&self, spec: FleetSpec) {
        let apply = ApplyFleetSpec { spec: Some(spec), ..ApplyFleetSpec::default() };
        self.propose(Kind::ApplyFleetSpec(apply)).unwrap();
    }

    /// Elects the given replica, or none, and lets the new leader open its session.
    pub(super) async fn elect(&self, leader: Option<u64>) {
        self.group.group.elect(leader.map(ReplicaId));
        self.group.advance(0).await;
    }

    pub(super) async fn sleep(&self, seconds: u64) {
        self.group.advance(seconds).await;
    }

    pub(super) fn fleet(&self) -> Arc<FleetState> {
        self.replicas[0].store.view().fleet
    }

    /// Submits a proposal to the current leader as an operator.
    pub(super) fn propose(&self, kind: Kind) -> Result<Committed, ProposeError> {
        self.propose_as(kind, &Author::caller("operator"))
    }

    pub(super) fn propose_as(
        &self,
        kind: Kind,
        author: &Author,
    ) -> Result<Committed, ProposeError> {
        propose(&leading(&self.replicas).unwrap().store, kind, author)
    }

    pub(super) fn now_ms(&self) -> u64 {
        leading(&self.replicas).unwrap().store.log_time_ms()
    }

    /// Returns the timestamps of the events of `kind` whose subject matches, oldest first.
    pub(super) fn times(&self, kind: &str, subject: impl Fn(&str) -> bool) -> Vec<u64> {
        let fleet = self.fleet();
        let events = fleet.events_since(0, usize::MAX);
        let these = events.filter(|event| event.kind == kind && subject(&event.subject));
        these.map(|event| time_ms(event)).collect()
    }

    /// Returns the times at which the autoscaler changed a pool's target, oldest first.
    pub(super) fn moves(&self, pool: &str) -> Vec<u64> {
        let fleet = self.fleet();
        let subject = format!("pool/{pool}");
        let moves = |event: &&Arc<navarch_proto::api::FleetEvent>| {
            let decided = event.kind == "pool-decided" && event.subject == subject;
            decided && event.changes.iter().any(|change| change.field == "target")
        };
        let events = fleet.events_since(0, usize::MAX);
        events.filter(moves).map(|event| time_ms(event)).collect()
    }

    /// Returns the node IDs of a pool's live instances, sorted by instance ID.
    pub(super) fn nodes(&self, pool: &str) -> Vec<String> {
        let fleet = self.fleet();
        let live = |instance: &&Arc<navarch_fleet::Instance>| instance.is_live();
        let nodes = fleet.instances_in_pool(pool).filter(live);
        nodes.filter_map(|one| one.node_id.as_ref().map(ToString::to_string)).collect()
    }

    /// Returns the last error of each of the current leader's controllers whose latest run failed.
    pub(super) fn complaints(&self) -> Vec<String> {
        let reports = leading(&self.replicas).unwrap().reports.all();
        let failed = reports.into_iter().filter(|report| report.failed > 0);
        failed.map(|report| format!("{}: {}", report.controller, report.last_error)).collect()
    }
}

impl Drop for Scene {
    fn drop(&mut self) {
        self.stop.cancel();
    }
}

pub(super) fn time_ms(event: &FleetEvent) -> u64 {
    let time = event.time.unwrap();
    u64::try_from(time.seconds * 1_000 + i64::from(time.nanos / 1_000_000)).unwrap()
}

fn leading(replicas: &[Replica]) -> Option<&Replica> {
    replicas.iter().find(|replica| replica.store.leadership_state().session().is_some())
}

/// Starts an agent on each machine.
struct Booter {
    replicas: Arc<Vec<Replica>>,
    behavior: Arc<AgentBehavior>,
    clock: Clock,
}

impl AgentLauncher for Booter {
    fn boot(&self, machine: &Machine) -> AgentHandle {
        let stop = CancellationToken::new();
        let agent = Agent {
            node_id: machine.id.clone(),
            pool: machine.labels[labels::POOL].clone(),
            instance: machine.labels[labels::INSTANCE].clone(),
            replicas: Arc::clone(&self.replicas),
            behavior: Arc::clone(&self.behavior),
        };
        let (clock, stopped) = (self.clock.clone(), stop.clone());
        if !self.behavior.dumb_pools.lock().unwrap().contains(&agent.pool) {
            tokio::spawn(stopped.run_until_cancelled_owned(agent.run(clock)));
        }
        AgentHandle::new(stop)
    }
}

struct Agent {
    node_id: String,
    pool: String,
    instance: String,
    replicas: Arc<Vec<Replica>>,
    behavior: Arc<AgentBehavior>,
}

impl Agent {
    async fn run(self, clock: Clock) {
        while !self.register() {
            clock.sleep(Duration::from_secs(1)).await;
        }
        loop {
            if !self.behavior.silent.lock().unwrap().contains(&self.node_id) {
                self.heartbeat();
            }
            clock.sleep(HEARTBEAT_INTERVAL).await;
        }
    }

    fn register(&self) -> bool {
        let Some(leader) = leading(&self.replicas) else { return false };
        let label = ("navarch.instance".to_owned(), self.instance.clone());
        let metadata = NodeMetadata { labels: [label].into(), ..NodeMetadata::default() };
        let request = RegisterNodeRequest {
            node_id: self.node_id.clone(),
            provider: "cloud".to_owned(),
            zone: "z1".to_owned(),
            metadata: Some(metadata),
            ..RegisterNodeRequest::default()
        };
        let register = RegisterNode { request: Some(request), ..RegisterNode::default() };
        let author = Author::caller(format!("agent:{}", self.node_id));
        propose(&leader.store, Kind::RegisterNode(register), &author).is_ok()
    }

    fn heartbeat(&self) {
        let Some(leader) = leading(&self.replicas) else { return };
        let fleet = leader.store.view().fleet;
        let Some(node) = fleet.node(&self.node_id) else { return };
        let load = self.behavior.load.lock().unwrap().get(&self.pool).copied().unwrap_or(50.0);
        let gpu = GpuMetrics { utilization_percent: load, ..GpuMetrics::default() };
        let metrics = NodeMetrics { gpu_metrics: vec![gpu], ..NodeMetrics::default() };
        let now_ms = leader.store.log_time_ms();
        leader.liveness.record_heartbeat(node.number, now_ms, Some(&metrics), 30_000);
        if node.is_lost() {
            let clear = ClearLost { node_id: self.node_id.clone(), seen_ms: now_ms };
            let author = Author::caller(format!("agent:{}", self.node_id));
            propose(&leader.store, Kind::ClearLost(clear), &author).unwrap();
        }
    }
}
