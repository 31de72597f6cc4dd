//! A test fleet on a fake clock, which tests drive with proposals.

pub(crate) mod cloud;
mod day_test;
pub(crate) mod fixture;
pub(crate) mod power;
pub(crate) mod scheduler;
pub(crate) mod workloads;

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use bytes::Bytes;
use futures::FutureExt as _;
use navarch_fleet::{FleetState, Instance, Node, NodeNumber};
use navarch_host::SharedRng;
use navarch_proto::{
    api::{GpuMetrics, HealthStatus, NodeMetadata, NodeMetrics, RegisterNodeRequest},
    fleet::{
        Accepted, ApplyFleetSpec, FleetSpec, NotifierSpec, PoolProvider, PoolSpec, ProviderSpec,
        RecordPurchase, RecordVerdict, RegisterNode, RejectionCode, RequestInstance, Settings,
        proposal::Kind,
    },
};
use navarch_provider::Provider;
use navarch_scaling::metrics_source::{Heartbeats, Pushed, Sources};
use navarch_store::{
    Author, FleetStore,
    leader::{Controller, LeaderSession, Report},
    liveness::Liveness,
    testing::{TestGroup, propose},
};

pub(crate) use crate::testing::cloud::{Call, LaunchResponse, ScriptedCloud, machine};

use crate::{
    breaker::missing_instances::MissingInstances,
    keyed_calls::BusyKeys,
    notify::notifiers::Notifiers,
    operation::{controller::Operations, drain::drainer::Drainer},
    provider::providers::Providers,
    scheduler::schedulers::Schedulers,
    testing::{power::ScriptedPower, workloads::ScriptedWorkloads},
};

/// A leader's store, liveness, scripted providers and scripted workload system, for testing one
/// controller at a time.
pub(crate) struct TestFleet {
    pub(crate) group: TestGroup,
    pub(crate) liveness: Arc<Liveness>,
    /// The metrics sources: pushed metrics and heartbeats.
    pub(crate) metrics: Arc<Sources>,
    pub(crate) clouds: BTreeMap<String, Arc<ScriptedCloud>>,
    pub(crate) providers: Arc<Providers>,
    pub(crate) power: Arc<ScriptedPower>,
    pub(crate) workloads: Arc<ScriptedWorkloads>,
    pub(crate) notifiers: Arc<Notifiers>,
    pub(crate) store: FleetStore,
    pub(crate) session: u64,
}

/// Returns a webhook that can be asked whether a node is drained.
pub(crate) fn webhook() -> NotifierSpec {
    let (r#type, drain_status_url) = ("webhook".to_owned(), "http://jobs.invalid".to_owned());
    NotifierSpec { r#type, drain_status_url, ..NotifierSpec::default() }
}

/// Returns a pool at the provider `cloud`, with `auto_replace` enabled.
pub(crate) fn pool(name: &str, min_nodes: u32, max_nodes: u32) -> PoolSpec {
    PoolSpec {
        name: name.to_owned(),
        providers: vec![pool_provider("cloud")],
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

pub(crate) fn pool_provider(name: &str) -> PoolProvider {
    PoolProvider { name: name.to_owned(), weight: 1, ..PoolProvider::default() }
}

/// Returns settings with a heartbeat interval of 10 s and a timeout of 30 s.
pub(crate) fn settings() -> Settings {
    Settings { heartbeat_interval_ms: 10_000, heartbeat_timeout_ms: 30_000, ..Settings::default() }
}

/// Returns a fleet configuration with `pools` and the providers `cloud` and `other`.
pub(crate) fn spec(pools: Vec<PoolSpec>) -> FleetSpec {
    let provider = |name: &str| ProviderSpec {
        name: name.to_owned(),
        r#type: "fake".to_owned(),
        ..ProviderSpec::default()
    };
    FleetSpec {
        settings: Some(settings()),
        providers: vec![provider("cloud"), provider("other")],
        pools,
        ..FleetSpec::default()
    }
}

impl TestFleet {
    pub(crate) fn new(pools: Vec<PoolSpec>) -> Self {
        Self::with_spec(spec(pools))
    }

    pub(crate) fn with_spec(spec: FleetSpec) -> Self {
        Self::of(TestGroup::new(), spec)
    }

    pub(crate) fn of(group: TestGroup, spec: FleetSpec) -> Self {
        let (store, session) = group.leading(1);
        let liveness = Arc::<Liveness>::default();
        liveness.open_session(store.log_time_ms());
        let cloud =
            |name: &str| (name.to_owned(), Arc::new(ScriptedCloud::new(group.clock.clone())));
        let clouds = BTreeMap::from(["cloud", "other"].map(cloud));
        let known = clouds.clone();
        let providers = Providers::built_by(
            Box::new(move |spec| {
                let cloud = known.get(&spec.name).ok_or("there is no such cloud")?;
                Ok(Arc::clone(cloud) as Arc<dyn Provider>)
            }),
            "cluster-1".to_owned(),
            group.clock.clone(),
        );
        let power = Arc::<ScriptedPower>::default();
        let providers = providers.with_power(Arc::<ScriptedPower>::clone(&power));
        let heartbeats = Arc::new(Heartbeats::new(Arc::clone(&liveness)));
        let metrics = Sources::new(group.clock.clone()).with(Arc::<Pushed>::default());
        let workloads = Arc::new(ScriptedWorkloads::new(group.clock.clone()));
        let world = Self {
            group,
            liveness,
            metrics: Arc::new(metrics.with(heartbeats)),
            clouds,
            providers: Arc::new(providers.with_chance(SharedRng::seeded(1))),
            notifiers: Arc::new(workloads.notifiers()),
            power,
            workloads,
            store,
            session,
        };
        let apply = ApplyFleetSpec { spec: Some(spec), ..ApplyFleetSpec::default() };
        world.accept(Kind::ApplyFleetSpec(apply));
        world
    }

    /// Simulates a leader change by opening a new session on the same replica.
    pub(crate) fn new_session(&mut self) {
        (self.store, self.session) = self.group.leading(1);
        self.liveness.open_session(self.store.log_time_ms());
    }

    pub(crate) fn schedulers(&self) -> Schedulers {
        Schedulers::new(Arc::clone(&self.liveness))
    }

    pub(crate) fn drainer(&self) -> Drainer {
        Drainer::new(Arc::clone(&self.notifiers), Arc::clone(&self.liveness), BusyKeys::default())
    }

    /// Returns the controller that advances operations.
    pub(crate) fn operations(&self) -> Operations {
        Operations {
            providers: Arc::clone(&self.providers),
            liveness: Arc::clone(&self.liveness),
            missing_instances: MissingInstances::default(),
            schedulers: Schedulers::default(),
        }
    }

    pub(crate) fn cloud(&self) -> &ScriptedCloud {
        &self.clouds["cloud"]
    }

    pub(crate) fn fleet(&self) -> Arc<FleetState> {
        self.store.view().fleet
    }

    pub(crate) fn now_ms(&self) -> u64 {
        self.store.log_time_ms()
    }

    pub(crate) fn leader(&self, controller: &'static str) -> LeaderSession {
        LeaderSession::new(self.session, self.store.clone(), Duration::from_millis(300))
            .of(controller)
    }

    /// Runs a controller once. The fake clock does not advance, so the controller must not sleep.
    pub(crate) fn reconcile(&self, controller: &mut dyn Controller) -> Report {
        let leader = self.leader(controller.name());
        controller.reconcile(&leader).now_or_never().expect("the pass did not complete immediately")
    }

    pub(crate) async fn advance(&self, seconds: u64) {
        self.group.advance(seconds).await;
    }

    pub(crate) fn accept(&self, kind: Kind) -> Accepted {
        propose(&self.store, kind, &Author::caller("operator")).unwrap().accepted
    }

    pub(crate) fn reject(&self, kind: Kind) -> RejectionCode {
        let refused = propose(&self.store, kind, &Author::caller("operator")).unwrap_err();
        refused.rejection_code().unwrap()
    }

    /// Adds a launch request that the provider has not confirmed.
    pub(crate) fn order(&self, id: &str, pool: &str) {
        self.order_in_place_of(id, pool, "");
    }

    fn order_in_place_of(&self, id: &str, pool: &str, replaces: &str) {
        self.accept(Kind::RequestInstance(RequestInstance {
            instance_id: id.to_owned(),
            pool: pool.to_owned(),
            provider: "cloud".to_owned(),
            region: "eu".to_owned(),
            instance_type: "h100-8x".to_owned(),
            request_body: Bytes::from_static(b"{}"),
            replaces: replaces.to_owned(),
            ..RequestInstance::default()
        }));
    }

    /// Adds a launched instance with the provider reference `m-<id>`, whose agent has not
    /// registered.
    pub(crate) fn launched(&self, id: &str, pool: &str) {
        self.order(id, pool);
        self.answer(id);
    }

    fn answer(&self, id: &str) {
        self.accept(Kind::RecordPurchase(RecordPurchase {
            instance_id: id.to_owned(),
            provider_ref: format!("m-{id}"),
            price_per_hour: 2.0,
            ..RecordPurchase::default()
        }));
    }

    /// Adds a running instance whose node `m-<id>` has registered.
    pub(crate) fn running(&self, id: &str, pool: &str) {
        self.launched(id, pool);
        self.register(&format!("m-{id}"), "z1", None);
    }

    /// Adds a running instance as the replacement for instance `replaces`, which keeps running.
    pub(crate) fn running_in_place_of(&self, id: &str, pool: &str, replaces: &str) {
        self.order_in_place_of(id, pool, replaces);
        self.answer(id);
        self.register(&format!("m-{id}"), "z1", None);
    }

    pub(crate) fn register(&self, node_id: &str, zone: &str, pool: Option<&str>) {
        let labels = pool.map(|pool| ("pool".to_owned(), pool.to_owned())).into_iter().collect();
        let request = RegisterNodeRequest {
            node_id: node_id.to_owned(),
            provider: "cloud".to_owned(),
            zone: zone.to_owned(),
            metadata: Some(NodeMetadata { labels, ..NodeMetadata::default() }),
            ..RegisterNodeRequest::default()
        };
        let request = Some(request);
        self.accept(Kind::RegisterNode(RegisterNode { request, ..RegisterNode::default() }));
    }

    /// Records a heartbeat with the given GPU utilization.
    pub(crate) fn heartbeat(&self, node_id: &str, utilization: f64) {
        let gpu = GpuMetrics { utilization_percent: utilization, ..GpuMetrics::default() };
        let metrics = NodeMetrics { gpu_metrics: vec![gpu], ..NodeMetrics::default() };
        self.liveness.record_heartbeat(self.number(node_id), self.now_ms(), Some(&metrics), 10_000);
    }

    /// Records a health verdict from the given check status and event status.
    pub(crate) fn report(&self, node_id: &str, checks: HealthStatus, events: HealthStatus) {
        let fleet = self.fleet();
        self.accept(Kind::RecordVerdict(RecordVerdict {
            node_id: node_id.to_owned(),
            verdict: checks.max(events).into(),
            checks: checks.into(),
            events: events.into(),
            policy_revision: fleet.policy_revision(),
            node_incarnation: self.node(node_id).incarnation,
            ..RecordVerdict::default()
        }));
    }

    pub(crate) fn node(&self, id: &str) -> Arc<Node> {
        Arc::clone(self.fleet().node(id).unwrap())
    }

    pub(crate) fn number(&self, node_id: &str) -> NodeNumber {
        self.node(node_id).number
    }

    pub(crate) fn instance(&self, id: &str) -> Arc<Instance> {
        Arc::clone(self.fleet().instance(id).unwrap())
    }

    /// Returns the ID and state of each instance in a pool, sorted by ID.
    pub(crate) fn states(&self, pool: &str) -> Vec<(String, String)> {
        let fleet = self.fleet();
        let all = fleet.instances_in_pool(pool);
        all.map(|one| (one.id.to_string(), one.state.to_string())).collect()
    }

    /// Returns the kinds of all events whose kind starts with `prefix`, oldest first.
    pub(crate) fn events(&self, prefix: &str) -> Vec<String> {
        let fleet = self.fleet();
        let all = fleet.events_since(0, usize::MAX).map(|event| event.kind.clone());
        all.filter(|kind| kind.starts_with(prefix)).collect()
    }
}

/// Formats steps as short strings for assertions, such as `drain m-i1` or `terminate i1`.
pub(crate) fn words(steps: &[Kind]) -> Vec<String> {
    steps.iter().map(word).collect()
}

fn word(step: &Kind) -> String {
    match step {
        Kind::DrainNode(step) => format!("drain {}", step.node_id),
        Kind::CreateOperation(step) => format!("{} {}", step.cause, step.node_id),
        Kind::RefuseDrain(step) => format!("refuse-drain {}", step.node_id),
        Kind::FinishDrain(step) => format!("finish-drain {}", step.node_id),
        Kind::UncordonNode(step) => format!("uncordon {}", step.node_id),
        Kind::TerminateInstance(step) => format!("terminate {}", step.instance_id),
        Kind::FailInstance(step) => {
            format!("fail {} {}", step.instance_id, step.kind().as_str_name())
        }
        Kind::RequestInstance(step) if !step.replaces.is_empty() => {
            format!("order for {}", step.replaces)
        }
        Kind::RequestInstance(step) => format!("order {} {}", step.provider, step.region),
        Kind::KeepInstance(step) => format!("keep {}", step.instance_id),
        Kind::HoldReplacement(step) => format!("hold-replacement {} {:?}", step.pool, step.reason),
        Kind::HoldPool(step) => format!("hold {} {:?}", step.pool, step.reason),
        Kind::SetPoolTarget(step) => format!("target {} {}", step.pool, step.target),
        Kind::ExpireCommands(_) => "expire-commands".to_owned(),
        Kind::DropExpired(_) => "drop-expired".to_owned(),
        other => format!("{other:?}"),
    }
}
