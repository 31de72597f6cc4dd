use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use futures::FutureExt as _;
use navarch_cluster::ReplicaId;
use navarch_controllers::{ControllerParts, Notifiers, Providers};
use navarch_fleet::{HIGHEST_LEVEL, NodeNumber};
use navarch_host::{Clock, FakeClock};
use navarch_notify::{NotificationTargets, Observers};
use navarch_proto::{
    api::{GpuMetrics, NodeMetrics, RegisterNodeRequest},
    fleet::{
        ApplyFleetSpec, OpenSession, RecordPoolMetrics, RecordPurchase, RegisterNode,
        RequestInstance, ScalePool, SetLevel, proposal::Kind,
    },
};
use navarch_provider::{Machine, MachineState, Provider, labels};
use navarch_scaling::{
    Autoscalers,
    metrics_source::{Heartbeats, Pushed, Sources},
};
use navarch_store::{
    Author, FleetMachine, FleetStore, LeadershipState, LocalGroup,
    leader::{Controller, LeaderSession},
    liveness::Liveness,
};

use super::{
    listed_cloud::ListedCloud,
    spec::{INSTANCE_TYPE, JOBS_PER_NODE, PROVIDER, REGION, pool_name, spec},
};

/// Initial wall-clock time of the fleet. The exact value is irrelevant.
const START_MS: u64 = 1_750_000_000_000;
/// Timeout for state changes, which the benchmark's in-process store commits immediately.
const PROPOSE_TIMEOUT: Duration = Duration::from_secs(10);
/// TTL of the reported pool metrics: one hour, in milliseconds.
const METRICS_TTL_MS: u64 = 3_600_000;
/// Cluster ID that the machines are labeled with.
const CLUSTER: &str = "bench";
/// GPU utilization in percent, chosen so that no autoscaling strategy changes a target.
const BUSY: f64 = 50.0;
/// Heartbeat interval, in milliseconds.
const INTERVAL_MS: u32 = 10_000;

/// A leader's in-process fleet, on a fake clock that only the benchmark advances.
pub struct BenchFleet {
    pub(super) time: Arc<FakeClock>,
    pub(super) cloud: Arc<ListedCloud>,
    pub(super) leader: LeaderSession,
    pub(super) controllers: Vec<Box<dyn Controller>>,
    store: FleetStore,
    liveness: Arc<Liveness>,
    numbers: Vec<NodeNumber>,
}

impl BenchFleet {
    /// Builds a fleet of `nodes` running nodes, spread evenly over `pools` pools.
    pub fn build(nodes: usize, pools: usize) -> Result<Self, String> {
        let time = FakeClock::settling(START_MS, 1);
        let clock = Clock::fake(Arc::clone(&time));
        let (store, session) = local_store(&clock)?;
        let liveness = Arc::<Liveness>::default();
        liveness.open_session(store.log_time_ms());
        let cloud =
            Arc::new(ListedCloud::new((0..nodes).map(|one| machine_of(one, pools)).collect()));
        let parts = parts(&cloud, &liveness, &clock);
        let mut fleet = Self {
            time,
            cloud,
            leader: LeaderSession::new(session, store.clone(), Duration::from_millis(300)),
            controllers: navarch_controllers::all(&parts),
            store,
            liveness,
            numbers: Vec::with_capacity(nodes),
        };
        fleet.fill(nodes, pools)?;
        Ok(fleet)
    }

    fn fill(&mut self, nodes: usize, pools: usize) -> Result<(), String> {
        let counts = Self::counts(nodes, pools);
        let spec = spec(pools, |pool| counts.get(pool).copied().unwrap_or_default());
        self.propose(Kind::ApplyFleetSpec(ApplyFleetSpec {
            spec: Some(spec),
            ..Default::default()
        }))?;
        for (pool, &target) in counts.iter().enumerate() {
            let pool = pool_name(pool);
            self.propose(Kind::RecordPoolMetrics(RecordPoolMetrics {
                pool: pool.clone(),
                queue_depth: Some(target * JOBS_PER_NODE),
                ttl_ms: METRICS_TTL_MS,
                ..RecordPoolMetrics::default()
            }))?;
            self.propose(Kind::ScalePool(ScalePool {
                pool,
                target,
                hold_until_ms: 0,
                ..Default::default()
            }))?;
        }
        for number in 0..nodes {
            self.add(&machine_of(number, pools))?;
        }
        let fleet = self.store.view().fleet;
        self.numbers = fleet.nodes().map(|node| node.number).collect();
        Ok(())
    }

    /// Returns the number of nodes in each pool.
    fn counts(nodes: usize, pools: usize) -> Vec<u32> {
        let mut counts = vec![0_u32; pools];
        (0..nodes).for_each(|node| counts[pool_of(node, pools)] += 1);
        counts
    }

    /// Records a machine's launch request and launch, and registers its node.
    fn add(&self, machine: &Machine) -> Result<(), String> {
        let instance_id = machine.idempotency_key.clone();
        self.propose(Kind::RequestInstance(RequestInstance {
            instance_id: instance_id.clone(),
            pool: machine.labels.get(labels::POOL).cloned().unwrap_or_default(),
            provider: PROVIDER.to_owned(),
            region: REGION.to_owned(),
            zone: machine.zone.clone(),
            instance_type: INSTANCE_TYPE.to_owned(),
            request_body: Bytes::from_static(b"{}"),
            ..RequestInstance::default()
        }))?;
        self.propose(Kind::RecordPurchase(RecordPurchase {
            instance_id,
            provider_ref: machine.id.clone(),
            region: REGION.to_owned(),
            zone: machine.zone.clone(),
            price_per_hour: machine.price_per_hour,
            ..RecordPurchase::default()
        }))?;
        let request = RegisterNodeRequest {
            node_id: machine.id.clone(),
            provider: PROVIDER.to_owned(),
            region: REGION.to_owned(),
            zone: machine.zone.clone(),
            instance_type: INSTANCE_TYPE.to_owned(),
            ..RegisterNodeRequest::default()
        };
        self.propose(Kind::RegisterNode(RegisterNode {
            request: Some(request),
            ..RegisterNode::default()
        }))
    }

    /// Records a heartbeat for every node at the current time.
    pub(super) fn send_heartbeats(&self) {
        let gpu = GpuMetrics { utilization_percent: BUSY, ..GpuMetrics::default() };
        let metrics = NodeMetrics { gpu_metrics: vec![gpu], ..NodeMetrics::default() };
        let now_ms = self.store.log_time_ms();
        for number in &self.numbers {
            self.liveness.record_heartbeat(*number, now_ms, Some(&metrics), INTERVAL_MS);
        }
    }

    fn propose(&self, kind: Kind) -> Result<(), String> {
        propose(&self.store, kind, &Author::caller("operator")).map(|_| ())
    }
}

/// Creates an in-process leader store and returns it with the ID of its leadership session.
pub(crate) fn local_store(clock: &Clock) -> Result<(FleetStore, u64), String> {
    let (machine, views) = FleetMachine::new();
    let group = LocalGroup::new(Box::new(machine), 1, clock.clone());
    let store = FleetStore::new(group.replica(ReplicaId(1)), views, clock.clone());
    group.elect(Some(ReplicaId(1)));
    let session = open_session(&store)?;
    for level in 1..=HIGHEST_LEVEL {
        propose(&store, Kind::SetLevel(SetLevel { level }), &Author::caller("replica"))?;
    }
    Ok((store, session))
}

/// Proposes a state change to the in-process store, which commits it synchronously.
pub(crate) fn propose(store: &FleetStore, kind: Kind, author: &Author) -> Result<u64, String> {
    let deadline = store.clock().now() + PROPOSE_TIMEOUT;
    let answered = store.propose(kind, author, deadline).now_or_never();
    let committed = answered
        .ok_or(
            "a proposed state change was not committed immediately, which the benchmark requires",
        )?
        .map_err(|error| error.to_string())?;
    Ok(committed.accepted.session)
}

fn open_session(store: &FleetStore) -> Result<u64, String> {
    let open = OpenSession {
        replica: CLUSTER.to_owned(),
        wall_clock_ms: START_MS,
        ..OpenSession::default()
    };
    let session = propose(store, Kind::OpenSession(open), &Author::caller("replica"))?;
    store.session_clock().open(store.view().fleet.log_time_ms());
    store.set_leadership_state(LeadershipState::Leading { session });
    Ok(session)
}

fn parts(cloud: &Arc<ListedCloud>, liveness: &Arc<Liveness>, clock: &Clock) -> ControllerParts {
    let known = Arc::clone(cloud);
    let build: navarch_controllers::ProviderFactory =
        Box::new(move |_| Ok(Arc::clone(&known) as Arc<dyn Provider>));
    let providers = Providers::built_by(build, CLUSTER.to_owned(), clock.clone());
    let metrics = Sources::new(clock.clone())
        .with(Arc::<Pushed>::default())
        .with(Arc::new(Heartbeats::new(Arc::clone(liveness))));
    ControllerParts {
        liveness: Arc::clone(liveness),
        providers: Arc::new(providers),
        metrics: Arc::new(metrics),
        autoscalers: Autoscalers::default(),
        notifiers: Arc::new(Notifiers::built_by(Box::new(|_| Ok(NotificationTargets::noop())))),
        observers: Observers::default(),
    }
}

/// Assigns nodes to pools round-robin, so that adjacent IDs are in different pools, as in a fleet
/// that grew over time.
fn pool_of(node: usize, pools: usize) -> usize {
    node % pools
}

fn machine_of(number: usize, pools: usize) -> Machine {
    let label = |key: &str, value: String| (key.to_owned(), value);
    let instance_id = format!("i-{number:032x}");
    Machine {
        id: format!("gpu-{number:07}"),
        name: instance_id.clone(),
        idempotency_key: instance_id.clone(),
        instance_type: INSTANCE_TYPE.to_owned(),
        region: REGION.to_owned(),
        zone: format!("eu-{}", number % 3),
        state: MachineState::Running,
        ip: None,
        ssh_port: None,
        gpu_count: 8,
        gpu_type: "H100".to_owned(),
        price_per_hour: 25.0,
        labels: [
            label(labels::CLUSTER, CLUSTER.to_owned()),
            label(labels::POOL, pool_name(pool_of(number, pools))),
            label(labels::INSTANCE, instance_id),
        ]
        .into(),
        created_at_ms: Some(START_MS),
        terminated_at_ms: None,
    }
}
