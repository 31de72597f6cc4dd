use std::{
    net::IpAddr,
    sync::{Arc, OnceLock},
    time::Duration,
};

use navarch_analysis::{basic_node_info, conditions_info, holds_info, operation_info};
use navarch_cluster::{Replica, ReplicaId};
use navarch_connect::listener::ListenerCounts;
use navarch_fleet::{Gate, LogTime, Node, NodeId};
use navarch_host::{Clock, Instant, SharedRng, Spawner};
use navarch_proto::{
    api::{ControllerReport, NodeInfo},
    fleet::{ProviderSpec, RequestKey, proposal::Kind},
};
use navarch_provider::launch::AgentDelivery;
use navarch_provider::{CallCounts, Provider};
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
    agent::{
        clock_skew::ClockSkews, majorities::Majorities, pending_reports::PendingReports,
        rebalancer::Rebalancer,
    },
    auth::{
        principal::Principal,
        state::AuthState,
        warnings::{SecuritySettings, peer_warnings, warnings},
    },
    dispatch::state::DispatchState,
    errors,
    metrics::{
        pool_history::{Sample, mean_utilization},
        state::MetricsState,
    },
};

/// A callback that returns the latest report of each of the leader's controllers.
pub type ControllerReports = Arc<dyn Fn() -> Vec<ControllerReport> + Send + Sync>;

/// A callback that builds the client for a configured provider, or returns the reason it cannot be
/// used.
pub type ProviderSource =
    Arc<dyn Fn(&ProviderSpec) -> Result<Arc<dyn Provider>, String> + Send + Sync>;

/// State shared by all API handlers.
pub struct Api {
    pub(super) store: FleetStore,
    /// `None` in a [`crate::LocalApi`], whose handlers need no replica.
    pub(super) replica: Option<Replica>,
    rng: SharedRng,
    pub(super) liveness: Arc<Liveness>,
    pub(super) health_evaluator: navarch_health::HealthEvaluator,
    pub(super) majorities: Majorities,
    pub(super) clock_skews: ClockSkews,
    pub(super) pending_reports: PendingReports,
    pub(super) rebalancer: Rebalancer,
    pub(super) reports: ControllerReports,
    pub(super) autoscalers: Autoscalers,
    pub(super) providers: OnceLock<ProviderSource>,
    pub(super) delivery: OnceLock<AgentDelivery>,
    pub(super) spawner: Arc<dyn Spawner>,
    /// Canceled when this replica closes its API port, so that long polls return early.
    pub(super) closing: CancellationToken,
    pub(super) auth: AuthState,
    pub(super) dispatch: DispatchState,
    pub(super) metrics: MetricsState,
}

/// The dependencies of an [`Api`].
pub struct ApiParts {
    /// The replicated log and fleet state.
    pub store: FleetStore,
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
        let connections = Arc::clone(&parts.connections);
        parts.liveness.refused_connections().count_with(move || connections.refused());
        Arc::new(Self {
            replica: Some(parts.replica),
            reports: parts.reports,
            autoscalers: parts.autoscalers,
            closing: parts.closing,
            metrics: MetricsState::new(parts.connections),
            ..Self::without_replica(parts.store, parts.liveness, parts.spawner, SharedRng::system())
        })
    }

    pub(super) fn without_replica(
        store: FleetStore,
        liveness: Arc<Liveness>,
        spawner: Arc<dyn Spawner>,
        rng: SharedRng,
    ) -> Self {
        Self {
            store,
            replica: None,
            rng,
            liveness,
            health_evaluator: navarch_health::HealthEvaluator::default(),
            majorities: Majorities::default(),
            clock_skews: ClockSkews::default(),
            pending_reports: PendingReports::default(),
            rebalancer: Rebalancer::default(),
            reports: Arc::new(Vec::new),
            autoscalers: Autoscalers::default(),
            providers: OnceLock::new(),
            delivery: OnceLock::new(),
            spawner,
            closing: CancellationToken::new(),
            auth: AuthState::default(),
            dispatch: DispatchState::default(),
            metrics: MetricsState::new(Arc::default()),
        }
    }

    /// Sets the replica's security settings, from which the warnings in `navarch status` are
    /// derived. Only the first call has an effect.
    pub fn set_security_settings(&self, security: SecuritySettings) {
        let _ = self.auth.settings.set(security);
    }

    /// Returns one warning for each insecure setting and each token or certificate that expires
    /// soon.
    pub(super) fn security_warnings(&self) -> Vec<String> {
        let mut settings = self.auth.settings.get().cloned().unwrap_or_default();
        // A group's only replica accepts no call from a peer.
        settings.peers_in_the_clear &= self.replica().status().replicas.len() > 1;
        let now = self.store.log_time();
        let wall = Duration::from_millis(self.clock().wall_ms());
        let own = warnings(&settings, &self.store.view().fleet, now, wall);
        [own, peer_warnings(self.replica(), wall)].concat()
    }

    /// Returns samples of a pool's size, target and GPU utilization for the last day, ending with a
    /// current sample.
    pub(super) fn pool_history(&self, pool: &str) -> Vec<Option<Sample>> {
        self.metrics.pool_history.of(&self.store, &self.liveness, pool)
    }

    /// Returns the current mean GPU utilization of a pool, in percent.
    pub(super) fn pool_utilization(&self, pool: &str) -> Option<u8> {
        let now = self.store.log_time();
        mean_utilization(&self.store.view().fleet, &self.liveness, pool, now)
    }

    /// Returns the counters of provider calls.
    #[doc(hidden)]
    pub fn provider_calls(&self) -> Arc<CallCounts> {
        Arc::clone(&self.metrics.provider_calls)
    }

    /// Sets the source of provider clients for operator queries. Only the first call has an effect.
    #[doc(hidden)]
    pub fn set_providers(&self, providers: ProviderSource) {
        let _ = self.providers.set(providers);
    }

    /// Sets the clients for single sign-on. Only the first call has an effect.
    #[doc(hidden)]
    pub fn set_identity_providers(&self, providers: navarch_identity::IdentityProviders) {
        let _ = self.auth.identity.set(providers);
    }

    /// Sets the group address and credentials that are passed to the agents of new machines. Only
    /// the first call has an effect.
    #[doc(hidden)]
    pub fn set_delivery(&self, delivery: AgentDelivery) {
        let _ = self.delivery.set(delivery);
    }

    /// Returns this replica's backup results, which the backup controller updates.
    #[doc(hidden)]
    pub fn backups(&self) -> Arc<Outcomes> {
        Arc::clone(&self.metrics.backups)
    }

    pub(super) fn clock(&self) -> &Clock {
        self.store.clock()
    }

    #[expect(clippy::expect_used, reason = "`LocalApi` exposes no handler that calls this")]
    pub(super) fn replica(&self) -> &Replica {
        self.replica.as_ref().expect("the API of a server has a replica")
    }

    /// Returns a new id that sorts by time (UUID v7).
    pub(super) fn new_id(&self) -> String {
        let random: [u8; 10] = self.rng.bytes();
        Builder::from_unix_timestamp_millis(self.clock().wall_ms(), &random).into_uuid().to_string()
    }

    /// Returns the evaluator that decides whether node operations (such as repairs) may proceed,
    /// for `view` at the current time. Reuse the evaluator for a whole response, because it caches
    /// its scan of each pool.
    pub(super) fn gate<'a>(&self, view: &'a View) -> Gate<'a> {
        view.fleet.gate(self.store.log_time())
    }

    /// Returns the time up to which heartbeats were received. Without a leader none are, which does
    /// not make the nodes silent.
    pub(super) fn watched_until(&self, fleet: &navarch_fleet::FleetState) -> LogTime {
        let has_leader = |replica: &Replica| replica.leadership().borrow().leader.is_some();
        if self.replica.as_ref().is_none_or(has_leader) {
            self.store.log_time()
        } else {
            fleet.log_time()
        }
    }

    /// Converts a node to its API message, with the last heartbeat known to this replica.
    pub(super) fn node_info(&self, view: &View, node: &Node, gate: &mut Gate<'_>) -> NodeInfo {
        let (fleet, now) = (&view.fleet, self.store.log_time());
        let seen = self.liveness.last_seen(fleet, node.number);
        let placement = crate::placement::Placement::of(fleet, node);
        NodeInfo {
            provider: placement.provider.to_owned(),
            region: placement.region.to_owned(),
            zone: placement.zone.to_owned(),
            instance_type: placement.instance_type.to_owned(),
            silent: !node.is_gone() && self.liveness.is_silent(fleet, node, now),
            state: self
                .liveness
                .node_state(fleet, node, self.watched_until(fleet))
                .name()
                .to_owned(),
            conditions: conditions_info(fleet, node, now),
            holds: holds_info(fleet, node, now),
            operation: node.operation().map(|operation| operation_info(fleet, operation, gate)),
            ..basic_node_info(node, seen)
        }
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
    /// Whether an earlier attempt with this request id may have taken effect.
    pub may_be_retry: bool,
    /// Whether the caller knows only this replica and therefore cannot fail over.
    pub knows_one_replica: bool,
    /// The number of replica addresses that the caller is configured with. It is 0 for third-party
    /// clients, which do not report the number.
    pub address_count: u32,
    /// The replica that forwarded the call to this one, if any.
    pub forwarded_by: Option<ReplicaId>,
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
            "this replica belongs to no group yet (its log says why): a new group forms once all of its \
             cluster.initial_replicas run and reach each other, or with --bootstrap if it has none; \
             to join an existing group, run `navarch replica add` there",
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
        let token_id = self.context.principal.token_id();
        let caller = Caller { token_id, origin: self.context.origin };
        let proposed =
            self.api.store.propose_for(caller, kind, author, self.context.deadline).await;
        proposed.map_err(|error| errors::from_propose(&error))
    }

    /// Saves a backup and raises the group's feature level on behalf of the caller.
    pub(super) async fn raise_level(&self, level: u32, author: &Author) -> Result<(), Status> {
        let caller =
            Caller { token_id: self.context.principal.token_id(), origin: self.context.origin };
        let raised = self.api.store.raise_level(level, caller, author).await;
        raised.map_err(|error| errors::from_propose(&error))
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

    /// Returns the current time on the clock that the replicas share through the Raft log.
    pub(super) fn now(&self) -> LogTime {
        self.api.store.log_time()
    }

    fn within(&self, view: View) -> View {
        match self.context.principal.scope() {
            scope if scope.is_all() => view,
            scope => View { fleet: Arc::new(view.fleet.within(&scope)), ..view },
        }
    }

    /// Returns the operator as the author of a log entry, together with the call's idempotency key.
    /// A retry then returns the stored outcome instead of running again.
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
    Status::not_found(format!(
        "node not found: {node_id} is not registered; check the name with `navarch list`, or \
         start its agent"
    ))
}
