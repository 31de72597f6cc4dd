//! The documented library of the latest release, 0.5.1, which must keep compiling. Nothing here runs.
//!
//! A struct that programs build is written with all its fields, so that a new field fails too. A
//! struct that they only read may grow.

#![allow(dead_code, unused_imports, reason = "the code only has to compile")]

use std::{
    collections::BTreeMap, error::Error, net::SocketAddr, path::PathBuf, sync::Arc, time::Duration,
};

use async_trait::async_trait;
use navarch::{
    client::{
        Answer, Balance, CallError, CallOptions, Client, ClientError, ClientOptions, Failure, Rpc,
        rpc,
    },
    config::{
        self, BackupConfig, CertificateFiles, Config, ConfigError, InitialReplica, Problem,
        Problems, ReplicaConfig, Timings, TlsFiles,
    },
    fleet::{FleetState, InstanceId, Node, NodeId, Pool, PoolCounts, PoolName},
    host::{Clock, Elapsed, FakeClock, Instant, Network, Spawner, SystemSpawner},
    metrics_source::{
        AutoscalerPass, MetricValue, MetricsQuery, MetricsSource, PoolMetricValues, TimedValue,
        in_service,
    },
    notify::{
        DrainStatus, HealthTransition, InstanceFailure, InstanceObserver, NodeHealthObserver,
        Notice, Notifier, NotifyError,
    },
    proto::{
        api::{GetPoolRequest, GetPoolResponse, HealthStatus, NodeStatus},
        fleet::{Autoscaling, FleetSpec, NodeInventory, PoolSpec, ProviderSpec, Settings},
    },
    provider::{
        CallRate, HostFault, InstanceType, Machine, MachineEnd, MachineState, Order, OrderCheck,
        OrderSpec, Provider, ProviderError, Reservation, Restart, RetryAdvice, Termination, labels,
    },
    scaling::{
        self, Autoscaler, Cause, CustomNameError, Decision, Limits, Needs, Origins, PoolView,
        Sample,
    },
    server::{Host, Options, PluginError, Plugins, Server, ServerError},
};
use secrecy::SecretString;
use tokio_util::sync::CancellationToken;

/// Stands for any value.
fn any<T>() -> T {
    unreachable!("this file is only compiled")
}

/// Checks the fields that a program reads. Without `..`, the struct must have no other field.
macro_rules! fields {
    ($name:ident { $($field:ident: $type:ty,)+ .. }) => {
        const _: fn($name) = |value| { $(let _: &$type = &value.$field;)+ };
    };
    ($name:ident { $($field:ident: $type:ty),+ $(,)? }) => {
        const _: fn() -> $name = || $name { $($field: any::<$type>()),+ };
    };
}

/// Checks the variants that a program builds or matches.
macro_rules! variants {
    ($name:ty: $($value:expr),+) => {
        const _: fn() = || { $(let _: $name = $value;)+ };
    };
}

// The server and its configuration.

fields!(Options {
    config: Config,
    data_dir: Option<PathBuf>,
    bootstrap: bool,
    plugins: Plugins,
    host: Option<Host>,
});
fields!(Config {
    replica: ReplicaConfig,
    fleet: FleetSpec,
    health_policy: Option<PathBuf>,
    warnings: Vec<String>,
});
fields!(ReplicaConfig {
    name: String,
    address: String,
    peer_address: String,
    data_dir: PathBuf,
    ..
});
fields!(FleetSpec { settings: Option<Settings>, providers: Vec<ProviderSpec>, pools: Vec<PoolSpec>, .. });

async fn server(stop: CancellationToken) -> Result<(), Box<dyn Error + Send + Sync>> {
    let _: Result<Config, ConfigError> = config::load("r1.yaml");
    let _: Result<Config, ConfigError> = config::parse("", "r1.yaml");
    let _: Options = Options::new(any::<Config>());
    let mut options: Options = Options::load("r1.yaml")?;
    options.plugins = Plugins::default()
        .autoscaler("training", any::<Arc<dyn Autoscaler>>())
        .metrics_source(any::<Arc<dyn MetricsSource>>())
        .provider("racks", any::<Arc<dyn Provider>>())
        .provider_built_by("racks", |_: &ProviderSpec| any::<Result<Arc<dyn Provider>, String>>())
        .notifier(any::<Arc<dyn Notifier>>())
        .health_observer(any::<Arc<dyn NodeHealthObserver>>())
        .instance_observer(any::<Arc<dyn InstanceObserver>>())
        .backup(any::<BackupConfig>())
        .clock(any::<Clock>());
    let started: Result<Server, ServerError> = Server::start(options).await;
    let server = started?;
    let _: SocketAddr = server.address();
    let _: bool = server.leadership().borrow().local;
    let served: Result<(), ServerError> = tokio::spawn(server.serve(stop)).await?;
    Ok(served?)
}

async fn clocks() {
    let time: Arc<FakeClock> = FakeClock::new(0_u64);
    let _: [Clock; 2] = [Clock::system(), Clock::fake(Arc::clone(&time))];
    time.advance(Duration::ZERO).await;
}

// The client.

fields!(ClientOptions { token: Option<SecretString>, ca_file: Option<PathBuf>, .. });
fields!(CallOptions { timeout: Duration, request_id: Option<String>, stale: bool, .. });

async fn client<R: Rpc>(request: R::Request) -> Result<R::Response, Box<dyn Error>> {
    let options = ClientOptions::new(Clock::system(), SystemSpawner::current());
    let client: Result<Client, ClientError> = Client::new(any::<&[String]>(), options);
    let client = client?;
    let options: [CallOptions; 2] = [CallOptions::default(), CallOptions::within(Duration::ZERO)];
    let _: Result<Answer<GetPoolResponse>, CallError> =
        client.call::<rpc::GetPool>(any::<GetPoolRequest>(), &options[0]).await;
    let _: Failure = any::<CallError>().failure();
    Ok(client.call::<R>(request, &options[1]).await?.message)
}

// Strategies.

fields!(Needs { utilization: bool, history: bool, pending_jobs: bool, queue_depth: bool });
fields!(Decision { target: u32, limits: Limits, cause: Cause, reason: String });
fields!(Limits { min: u32, max: u32 });
fields!(Sample { at_ms: u64, utilization: f64 });
fields!(Origins { utilization: String, pending_jobs: String, queue_depth: String, .. });
fields!(PoolView {
    target: u32,
    size: u32,
    healthy: u32,
    booting: u32,
    replacing: u32,
    limits: Limits,
    utilization: Option<f64>,
    history: Vec<Sample>,
    pending_jobs: Option<u32>,
    queue_depth: Option<u32>,
    origins: Origins,
    provisioning_delay_ms: u64,
    now_ms: u64,
    ..
});
variants!(Cause: Cause::NoData, Cause::Steady, Cause::Limits, Cause::Repair, Cause::Demand);
variants!(Cause: Cause::AtLimit, Cause::Cooldown, Cause::ByHand);

const _: fn(&Autoscaling, &PoolView) -> Decision = scaling::decide;
const _: fn(&PoolView) -> Decision = Decision::within_limits;
const _: fn(&PoolView, &str) -> Decision = Decision::no_data;
const _: fn(&PoolView, u32, &str) -> Decision = Decision::demand;
const _: fn(Option<&Autoscaling>) -> Needs = Needs::of;
const _: fn(Limits, u32) -> u32 = Limits::clamp;
const _: fn() -> (Needs, PoolView) = Default::default;

// Metrics sources, and what they can read of the fleet.

fields!(PoolMetricValues {
    utilization: MetricValue<f64>,
    history: Vec<Sample>,
    pending_jobs: MetricValue<u32>,
    queue_depth: MetricValue<u32>,
});
fields!(MetricsQuery { fleet: &FleetState, pool: &PoolSpec, needs: Needs, now_ms: u64, .. });
fields!(AutoscalerPass { fleet: &FleetState, pools: &[&PoolSpec], now_ms: u64, .. });
variants!(MetricValue<u32>: MetricValue::NotTold, MetricValue::Missing(String::new()));
variants!(MetricValue<u32>: MetricValue::Known(TimedValue { value: 1, at_ms: 0_u64 }));
variants!(MetricValue<u32>: MetricValue::known(1, 0_u64), MetricValue::missing("why"));
fields!(Node {
    id: NodeId,
    provider: Arc<str>,
    region: Arc<str>,
    zone: Arc<str>,
    instance_type: Arc<str>,
    gpu_count: u32,
    pool: Option<PoolName>,
    instance_id: Option<InstanceId>,
    ..
});
fields!(Pool { name: PoolName, target: u32, .. });
fields!(PoolCounts {
    provisioning: u32,
    pending_registration: u32,
    running: u32,
    terminating: u32,
    ..
});

fn reads(fleet: &FleetState, node: &Node) {
    let _: Option<&Arc<Node>> = fleet.node("node");
    let _: Vec<&Arc<Node>> = fleet.nodes().chain(fleet.nodes_in_pool("pool")).collect();
    let _: [usize; 2] = [fleet.node_count(), fleet.node_count_in_pool("pool")];
    let _: [Option<&Arc<Pool>>; 2] = [fleet.pool("pool"), fleet.pools().next()];
    let _: Option<&PoolSpec> = fleet.pool_spec("pool");
    let _: PoolCounts = fleet.pool_counts("pool");
    let _: &Arc<Settings> = fleet.settings();
    let _: (NodeStatus, HealthStatus) = (node.status(), node.health_status());
    let _: [bool; 2] = [node.is_lost(), in_service(node)];
    let _: NodeInventory = node.inventory();
    let _: [&str; 3] =
        [node.id.as_str(), any::<&PoolName>().as_str(), any::<&InstanceId>().as_str()];
}

// Providers.

fields!(Order { instance_id: String, .. });
fields!(OrderSpec {
    name: String,
    instance_type: String,
    region: String,
    zone: String,
    ssh_keys: Vec<String>,
    labels: BTreeMap<String, String>,
    user_data: String,
    ..
});
fields!(Machine {
    id: String,
    name: String,
    idempotency_key: String,
    instance_type: String,
    region: String,
    zone: String,
    state: MachineState,
    ip: Option<String>,
    ssh_port: Option<u16>,
    gpu_count: u32,
    gpu_type: String,
    price_per_hour: f64,
    labels: BTreeMap<String, String>,
    created_at_ms: Option<u64>,
    terminated_at_ms: Option<u64>,
});
fields!(InstanceType {
    name: String,
    gpu_count: u32,
    gpu_type: String,
    memory_gb: u32,
    vcpus: u32,
    price_per_hour: f64,
    regions: Vec<String>,
    available: bool,
});
fields!(CallRate { at_once: u32, interval: Duration });
fields!(HostFault { id: String, description: String, gpu_uuid: Option<String>, xid: Option<u32>, .. });
fields!(OrderCheck { shown: String, warnings: Vec<String>, .. });
fields!(MachineEnd { machine: String, at_ms: Option<u64>, cause: String, .. });
fields!(Reservation {
    zone: String,
    instance_type: String,
    free: Option<u32>,
    closed_state: Option<String>,
    starts_at_ms: Option<u64>,
    ends_at_ms: Option<u64>,
    reclaimed_at_ms: Option<u64>,
    ..
});
variants!(MachineState: MachineState::Provisioning, MachineState::Running);
variants!(MachineState: MachineState::Terminating, MachineState::Terminated);
variants!(Termination: Termination::Accepted, Termination::Gone, Termination::NeverExisted);
variants!(Restart: Restart::Begun, Restart::NotOffered, Restart::NeverExisted);
variants!(ProviderError: ProviderError::RateLimited { message: String::new(), retry_after: Duration::ZERO });

const _: [fn(String) -> ProviderError; 7] = [
    ProviderError::Capacity,
    ProviderError::Quota,
    ProviderError::Invalid,
    ProviderError::Unauthorized,
    ProviderError::Unreachable,
    ProviderError::Unanswered,
    ProviderError::Ambiguous,
];
const _: fn(&ProviderError) -> RetryAdvice = ProviderError::conclusion;
const _: fn(&Order) -> Result<OrderSpec, ProviderError> = Order::spec;
const _: fn(MachineState) -> bool = MachineState::is_live;
const _: [&str; 5] =
    [labels::CLUSTER, labels::INSTANCE, labels::POOL, labels::PROVIDER, labels::RESTORED];

// Schedulers and observers.

fields!(Notice { node_id: String, reason: String, at_ms: u64, .. });
fields!(DrainStatus { drained: bool, message: String });
fields!(HealthTransition {
    event_index: u64,
    node_id: String,
    from: String,
    to: String,
    rule: String,
    reason: String,
    at_ms: u64,
    ..
});
fields!(InstanceFailure {
    event_index: u64,
    instance_id: String,
    pool: String,
    provider_ref: String,
    failure: String,
    reason: String,
    at_ms: u64,
    ..
});

const _: [fn(String) -> NotifyError; 2] = [NotifyError::Refused, NotifyError::Failed];

/// Implements a trait with methods of these signatures.
macro_rules! implement {
    ($trait:ident { $($($word:ident)+ ($($argument:ty),*) -> $result:ty;)+ }) => {
        const _: () = {
            struct Plugin;

            #[async_trait]
            impl $trait for Plugin {
                $($($word)+ (&self, $(_: $argument),*) -> $result { any() })+
            }
        };
    };
}

// The examples implement only the required methods, so a new required method fails there.
implement!(Autoscaler {
    fn name() -> &str;
    fn needs() -> Needs;
    fn decide(&PoolView) -> Decision;
});
implement!(MetricsSource {
    fn name() -> &str;
    fn prepare(AutoscalerPass<'_>) -> ();
    async fn figures(MetricsQuery<'_>) -> PoolMetricValues;
    fn utilization_ceiling(MetricsQuery<'_>) -> Option<f64>;
});
implement!(Provider {
    async fn order(&Order, u64) -> Result<Machine, ProviderError>;
    async fn get(&str) -> Result<Option<Machine>, ProviderError>;
    async fn list((&str, &str)) -> Result<Vec<Machine>, ProviderError>;
    async fn terminate(&str, u64) -> Result<Termination, ProviderError>;
    async fn instance_types() -> Result<Vec<InstanceType>, ProviderError>;
    fn remembers_orders() -> bool;
    fn listing_lag() -> Duration;
    fn call_rate() -> Option<CallRate>;
    fn order_rate() -> Option<CallRate>;
    fn zones(&str, &str) -> Vec<String>;
    fn may_restart() -> bool;
    async fn restart(&str, u64) -> Result<Restart, ProviderError>;
    async fn repair_host(&str, &HostFault, u64) -> Result<Restart, ProviderError>;
    async fn may_order() -> Option<Result<(), ProviderError>>;
    async fn check_order(&Order) -> Option<Result<OrderCheck, ProviderError>>;
    async fn identity() -> Option<Result<String, ProviderError>>;
    async fn reservations(&str) -> Result<Vec<Reservation>, ProviderError>;
    async fn machine_ends((&str, &str)) -> Result<Vec<MachineEnd>, ProviderError>;
    fn has_topology() -> bool;
    async fn end_reason(&str) -> Option<ProviderError>;
    async fn set_labels(&str, &BTreeMap<String, String>) -> Result<(), ProviderError>;
});
implement!(Notifier {
    async fn cordon(&Notice) -> Result<(), NotifyError>;
    async fn uncordon(&Notice) -> Result<(), NotifyError>;
    async fn drain(&Notice) -> Result<(), NotifyError>;
    async fn drain_status(&str) -> Result<DrainStatus, NotifyError>;
});
implement!(NodeHealthObserver {
    async fn on_health_transition(&HealthTransition) -> Result<(), NotifyError>;
});
implement!(InstanceObserver {
    async fn on_stale_instance(&InstanceFailure) -> Result<(), NotifyError>;
    async fn on_failed_instance(&InstanceFailure) -> Result<(), NotifyError>;
});
