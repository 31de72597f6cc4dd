use std::{
    net::IpAddr,
    sync::{Arc, OnceLock},
    time::Duration,
};

use navarch_cluster::Replica;
use navarch_connect::listener::ListenerCounts;
use navarch_fleet::{Node, NodeId};
use navarch_host::{Clock, Instant, Spawner};
use navarch_proto::{
    api::{ControllerReport, NodeInfo},
    fleet::{RequestKey, proposal::Kind},
};
use navarch_provider::CallCounts;
use navarch_scaling::Autoscalers;
use navarch_store::{
    Author, Caller, Committed, FleetStore, View, backup::Outcomes, liveness::Liveness,
};
use prost::Message;
use tokio_util::sync::CancellationToken;
use tonic::{Code, Status};
use tonic_types::{ErrorDetails, StatusExt as _};
use uuid::Builder;

use super::{
    ProviderSource,
    auth::{
        denied_calls::AuthFailures, failed_logins::AuthFailureDelay, principal::Principal,
        warnings::SecuritySettings,
    },
    deliveries::DeliveryRecorder,
    errors,
    metrics::{
        call_series::CallSeries, exposition::Exposition, gpu_metrics::GpuMetricsCache,
        health_series::HealthSeries, pool_history::PoolHistory,
    },
    registration_limiter::RegistrationLimiter,
    waiters::Waiters,
    watchers::Watchers,
};

/// A callback that returns the latest report of each of the leader's controllers.
pub type ControllerReports = Arc<dyn Fn() -> Vec<ControllerReport> + Send + Sync>;

/// State shared by all API handlers.
pub struct Api {
    pub(super) store: FleetStore,
    replica: Replica,
    pub(super) liveness: Arc<Liveness>,
    pub(super) health_evaluator: navarch_health::HealthEvaluator,
    pub(super) waiters: Arc<Waiters>,
    pub(super) deliveries: DeliveryRecorder,
    pub(super) register_pace: RegistrationLimiter,
    pub(super) watchers: Arc<Watchers>,
    /// Canceled when this replica closes its API port, so that long polls return early.
    pub(super) closing: CancellationToken,
    pub(super) reports: ControllerReports,
    pub(super) calls: CallSeries,
    pub(super) health: HealthSeries,
    pub(super) backups: Arc<Outcomes>,
    pub(super) connections: Arc<ListenerCounts>,
    pub(super) exposition: Exposition,
    pub(super) autoscalers: Autoscalers,
    pub(super) spawner: Arc<dyn Spawner>,
    pub(super) security: OnceLock<SecuritySettings>,
    pub(super) providers: OnceLock<ProviderSource>,
    pub(super) refusals: AuthFailures,
    pub(super) strangers: AuthFailureDelay,
    pub(super) gpu_metrics_cache: GpuMetricsCache,
    pub(super) provider_calls: Arc<CallCounts>,
    pub(super) day: PoolHistory,
}

/// The dependencies of an [`Api`].
pub struct ApiParts {
    /// The replicated log and fleet state. The field name is kept for compatibility.
    pub ledger: FleetStore,
    /// The Raft replica, used for forwarding, membership and status.
    pub replica: Replica,
    /// The time of each node's last heartbeat.
    pub liveness: Arc<Liveness>,
    /// Returns the latest reports of the leader's controllers.
    pub reports: ControllerReports,
    /// Canceled when this replica closes its API port.
    pub closing: CancellationToken,
    /// Connection counters of the API port.
    pub connections: Arc<ListenerCounts>,
    /// The autoscaler of each pool, used to recompute the pool's last scaling decision.
    pub autoscalers: Autoscalers,
    /// Starts threads for work that scans the whole fleet.
    pub spawner: Arc<dyn Spawner>,
}

impl Api {
    /// Creates the shared handler state from `parts`.
    pub fn new(parts: ApiParts) -> Arc<Self> {
        let ApiParts { ledger: store, replica, liveness, reports, closing, .. } = parts;
        Arc::new(Self {
            store,
            replica,
            liveness,
            health_evaluator: navarch_health::HealthEvaluator::default(),
            waiters: Arc::default(),
            deliveries: DeliveryRecorder::default(),
            register_pace: RegistrationLimiter::default(),
            watchers: Arc::default(),
            closing,
            reports,
            calls: CallSeries::default(),
            health: HealthSeries::default(),
            backups: Arc::default(),
            connections: parts.connections,
            exposition: Exposition::default(),
            autoscalers: parts.autoscalers,
            spawner: parts.spawner,
            security: OnceLock::new(),
            providers: OnceLock::new(),
            refusals: AuthFailures::default(),
            strangers: AuthFailureDelay::default(),
            gpu_metrics_cache: GpuMetricsCache::default(),
            provider_calls: Arc::default(),
            day: PoolHistory::default(),
        })
    }

    /// Sets the replica's security settings, from which the status derives warnings. Only the first
    /// call has an effect.
    pub fn set_security_settings(&self, security: SecuritySettings) {
        let _ = self.security.set(security);
    }

    /// Returns whether authentication is disabled, which makes every caller an admin.
    pub(super) fn is_open(&self) -> bool {
        self.security.get().is_some_and(|security| security.open)
    }

    /// Returns the counters of provider calls.
    #[doc(hidden)]
    pub fn provider_calls(&self) -> Arc<CallCounts> {
        Arc::clone(&self.provider_calls)
    }

    /// Sets the source of provider clients for operator queries. Only the first call has an effect.
    #[doc(hidden)]
    pub fn set_providers(&self, providers: ProviderSource) {
        let _ = self.providers.set(providers);
    }

    /// Runs the API's background tasks until `stop` is canceled: waking command polls, recording
    /// deliveries and failed authentication, sampling pools, and publishing disk usage.
    pub async fn run(self: Arc<Self>, stop: CancellationToken) {
        let waiters = Arc::clone(&self.waiters).run(self.store.clone(), stop.clone());
        let deliveries = self.deliveries.run(&self.store, &self.replica);
        let deliveries = stop.run_until_cancelled(deliveries);
        let refusals = stop.run_until_cancelled(self.refusals.run(&self));
        let day = stop.run_until_cancelled(self.day.run(&self));
        let vitals = stop.run_until_cancelled(super::metrics::disk::publish_vitals(&self));
        tokio::join!(waiters, deliveries, refusals, day, vitals);
    }

    /// Returns this replica's backup results, which the backup controller updates.
    #[doc(hidden)]
    pub fn backups(&self) -> Arc<Outcomes> {
        Arc::clone(&self.backups)
    }

    pub(super) fn clock(&self) -> &Clock {
        self.store.clock()
    }

    pub(super) fn replica(&self) -> &Replica {
        &self.replica
    }

    /// Returns a new id that sorts by time (UUID v7).
    pub(super) fn new_id(&self) -> String {
        let random: [u8; 10] = rand::random();
        Builder::from_unix_timestamp_millis(self.clock().wall_ms(), &random).into_uuid().to_string()
    }

    /// Converts a node to its API message, with the last heartbeat known to this replica.
    pub(super) fn node_info(&self, view: &View, node: &Node) -> NodeInfo {
        node.to_info(self.liveness.last_seen(&view.fleet, node.number))
    }
}

/// The consistency level of a read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Consistency {
    /// The read reflects every write that any replica acknowledged before the call.
    Linearizable,
    /// The read reflects only the entries that this replica has applied.
    Stale,
}

/// The caller's identity and the call's options. Stored in the request's extensions after
/// authentication.
#[derive(Clone, Debug)]
pub(super) struct CallContext {
    pub principal: Principal,
    /// The caller's IP address, if known.
    pub origin: Option<IpAddr>,
    pub request_id: Arc<str>,
    pub deadline: Instant,
    pub consistency: Consistency,
    /// An earlier attempt under this request id may have taken effect.
    pub may_be_retry: bool,
    /// The caller has no other replica to fail over to.
    pub knows_one_replica: bool,
}

/// The shared state and per-call context that a handler receives.
pub(super) struct Call {
    pub api: Arc<Api>,
    pub context: CallContext,
}

impl Call {
    /// Fails if this replica has not joined a group, because its empty state would look like a
    /// fleet without nodes. Stale reads are still allowed.
    pub(super) fn require_member(&self) -> Result<(), Status> {
        let is_member = self.api.replica().status().local.is_some();
        if is_member || self.context.consistency == Consistency::Stale {
            return Ok(());
        }
        Err(Status::unavailable(
            "this replica belongs to no group yet: use another replica, which can add this one \
             with `navarch replica add`",
        ))
    }
}

/// A handler's response and the log index that the response reflects.
pub(super) struct Answer<T> {
    pub message: T,
    pub index: u64,
}

impl Call {
    /// Proposes a log entry on behalf of the caller.
    pub(super) async fn propose(&self, kind: Kind, author: &Author) -> Result<Committed, Status> {
        let caller =
            Caller { token_id: self.context.principal.token_id(), origin: self.context.origin };
        let proposed =
            self.api.store.propose_for(caller, kind, author, self.context.deadline).await;
        proposed.map_err(|error| errors::from_propose(&error))
    }

    /// Returns the fleet state at the requested consistency level, limited to the pools in the
    /// caller's scope.
    pub(super) async fn view(&self) -> Result<View, Status> {
        match self.context.consistency {
            Consistency::Stale => Ok(self.local_view()),
            Consistency::Linearizable => {
                let view = self.api.store.linearizable_view(self.context.deadline).await;
                view.map(|view| self.within(view)).map_err(|error| errors::from_read(&error))
            }
        }
    }

    /// Returns this replica's possibly stale fleet state, limited to the pools in the caller's
    /// scope.
    pub(super) fn local_view(&self) -> View {
        self.within(self.api.store.view())
    }

    fn within(&self, view: View) -> View {
        match self.context.principal.scope() {
            scope if scope.is_all() => view,
            scope => View { fleet: Arc::new(view.fleet.within(&scope)), ..view },
        }
    }

    /// Returns the operator as an author keyed by the request id, so that a retry returns the
    /// stored outcome instead of running again.
    pub(super) fn operator_once(&self, method: &str, message: &impl Message) -> Author {
        let author = Author::caller(self.context.principal.name());
        author.under(self.request_key(method, message))
    }

    /// Returns the idempotency key under which the call's outcome is stored.
    pub(super) fn request_key(&self, method: &str, message: &impl Message) -> RequestKey {
        let payload_hash = blake3::hash(&message.encode_to_vec()).as_bytes().to_vec().into();
        RequestKey {
            principal: self.context.principal.name().to_owned(),
            method: method.to_owned(),
            request_id: self.context.request_id.to_string(),
            payload_hash,
        }
    }
}

/// Rejects a malformed node id before it is echoed, looked up or logged.
pub(super) fn require_node_id(node_id: &str) -> Result<(), Status> {
    match NodeId::new(node_id) {
        Ok(_) => Ok(()),
        Err(error) => Err(Status::invalid_argument(format!("node_id: {error}"))),
    }
}

/// Returns the error for an unregistered node that should register after `wait`. Agents that
/// support `google.rpc.RetryInfo` honor the delay.
pub(super) fn register_after(node_id: &str, wait: Duration) -> Status {
    let message = unknown_node(node_id).message().to_owned();
    let details = ErrorDetails::with_retry_info(Some(wait));
    Status::with_error_details(Code::NotFound, message, details)
}

/// Returns the error for an unregistered node.
pub(super) fn unknown_node(node_id: &str) -> Status {
    Status::not_found(format!("node not found: {node_id} is not registered; register it first"))
}
