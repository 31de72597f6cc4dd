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
        denied_calls::Refusals, failed_logins::Strangers, principal::Principal, warnings::Doors,
    },
    deliveries::DeliveryRecorder,
    errors,
    metrics::{
        call_series::CallSeries, exposition::Exposition, gpu_metrics::GpuFigures,
        health_series::HealthSeries, pool_history::Day,
    },
    registration_limiter::RegisterPace,
    waiters::Waiters,
    watchers::Watchers,
};

/// Answers the last reports of the leader's controllers.
pub type ControllerReports = Arc<dyn Fn() -> Vec<ControllerReport> + Send + Sync>;

/// What all handlers share.
pub struct Api {
    pub(super) store: FleetStore,
    replica: Replica,
    pub(super) liveness: Arc<Liveness>,
    pub(super) health_evaluator: navarch_health::HealthEvaluator,
    pub(super) waiters: Arc<Waiters>,
    pub(super) deliveries: DeliveryRecorder,
    pub(super) register_pace: RegisterPace,
    pub(super) watchers: Arc<Watchers>,
    /// Cancelled when this replica closes its port: waits end early.
    pub(super) closing: CancellationToken,
    pub(super) reports: ControllerReports,
    pub(super) calls: CallSeries,
    pub(super) health: HealthSeries,
    pub(super) backups: Arc<Outcomes>,
    pub(super) connections: Arc<ListenerCounts>,
    pub(super) exposition: Exposition,
    pub(super) autoscalers: Autoscalers,
    pub(super) spawner: Arc<dyn Spawner>,
    pub(super) doors: OnceLock<Doors>,
    pub(super) providers: OnceLock<ProviderSource>,
    pub(super) refusals: Refusals,
    pub(super) strangers: Strangers,
    pub(super) gpu_figures: GpuFigures,
    pub(super) provider_calls: Arc<CallCounts>,
    pub(super) day: Day,
}

/// What an [`Api`] is made of.
pub struct ApiParts {
    /// The log and the state; the name is that of the first release.
    pub ledger: FleetStore,
    /// The replica underneath: relaying, membership, status.
    pub replica: Replica,
    /// Who was heard from when.
    pub liveness: Arc<Liveness>,
    /// The last reports of the leader's controllers.
    pub reports: ControllerReports,
    /// Cancelled when this replica closes its port.
    pub closing: CancellationToken,
    /// The public port's connections.
    pub connections: Arc<ListenerCounts>,
    /// Which autoscaler each pool goes by, to make its last decision again.
    pub autoscalers: Autoscalers,
    /// Starts threads for what goes through the whole fleet.
    pub spawner: Arc<dyn Spawner>,
}

impl Api {
    /// Handlers over `parts`.
    pub fn new(parts: ApiParts) -> Arc<Self> {
        let ApiParts { ledger: store, replica, liveness, reports, closing, .. } = parts;
        Arc::new(Self {
            store,
            replica,
            liveness,
            health_evaluator: navarch_health::HealthEvaluator::default(),
            waiters: Arc::default(),
            deliveries: DeliveryRecorder::default(),
            register_pace: RegisterPace::default(),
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
            doors: OnceLock::new(),
            providers: OnceLock::new(),
            refusals: Refusals::default(),
            strangers: Strangers::default(),
            gpu_figures: GpuFigures::default(),
            provider_calls: Arc::default(),
            day: Day::default(),
        })
    }

    /// Says how well the replica's doors are closed, for the status; the first word holds.
    pub fn set_doors(&self, doors: Doors) {
        let _ = self.doors.set(doors);
    }

    /// Whether whoever reaches this replica is an admin.
    pub(super) fn is_open(&self) -> bool {
        self.doors.get().is_some_and(|doors| doors.open)
    }

    /// Where calls to providers are counted.
    #[doc(hidden)]
    pub fn provider_calls(&self) -> Arc<CallCounts> {
        Arc::clone(&self.provider_calls)
    }

    /// Says how providers are called, for questions of people; the first word holds.
    #[doc(hidden)]
    pub fn set_providers(&self, providers: ProviderSource) {
        let _ = self.providers.set(providers);
    }

    /// Wakes waiting polls as commands are queued and has deliveries noted, until `stop`.
    pub async fn run(self: Arc<Self>, stop: CancellationToken) {
        let waiters = Arc::clone(&self.waiters).run(self.store.clone(), stop.clone());
        let deliveries = self.deliveries.run(&self.store, &self.replica);
        let deliveries = stop.run_until_cancelled(deliveries);
        let refusals = stop.run_until_cancelled(self.refusals.run(&self));
        let day = stop.run_until_cancelled(self.day.run(&self));
        let vitals = stop.run_until_cancelled(super::metrics::disk::tell_others(&self));
        tokio::join!(waiters, deliveries, refusals, day, vitals);
    }

    /// What came of this replica's backups: the control loop that saves them fills it in.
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

    /// A fresh id that sorts by time (UUID v7).
    pub(super) fn new_id(&self) -> String {
        let random: [u8; 10] = rand::random();
        Builder::from_unix_timestamp_millis(self.clock().wall_ms(), &random).into_uuid().to_string()
    }

    /// A node as the wire shows it, with the last heartbeat that this replica knows of.
    pub(super) fn node_info(&self, view: &View, node: &Node) -> NodeInfo {
        node.to_info(self.liveness.last_seen(&view.fleet, node.number))
    }
}

/// How fresh a read must be.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Consistency {
    /// Holds everything acknowledged before the call, anywhere.
    Linearizable,
    /// Whatever this replica has applied.
    Stale,
}

/// What the gate learned of a call; travels in the request's extensions.
#[derive(Clone, Debug)]
pub(super) struct CallContext {
    pub principal: Principal,
    /// From where; none: not known.
    pub origin: Option<IpAddr>,
    pub request_id: Arc<str>,
    pub deadline: Instant,
    pub consistency: Consistency,
    /// An earlier attempt under this request id may have taken effect.
    pub may_be_retry: bool,
    /// The caller could call no other replica.
    pub knows_one_replica: bool,
}

/// One call, as a handler gets it.
pub(super) struct Call {
    pub api: Arc<Api>,
    pub context: CallContext,
}

impl Call {
    /// Refuses to speak for the group while this replica belongs to none: its empty state would look like a fleet
    /// without nodes. Whoever accepts a stale answer gets it.
    pub(super) fn require_member(&self) -> Result<(), Status> {
        let is_member = self.api.replica().status().local.is_some();
        if is_member || self.context.consistency == Consistency::Stale {
            return Ok(());
        }
        Err(Status::unavailable(
            "this replica belongs to no group yet: ask another replica, which can admit it with `navarch replica add`",
        ))
    }
}

/// A handler's answer, and the log index that it reflects.
pub(super) struct Answer<T> {
    pub message: T,
    pub index: u64,
}

impl Call {
    /// Proposes in the caller's name.
    pub(super) async fn propose(&self, kind: Kind, author: &Author) -> Result<Committed, Status> {
        let caller =
            Caller { token_id: self.context.principal.token_id(), origin: self.context.origin };
        let proposed =
            self.api.store.propose_for(caller, kind, author, self.context.deadline).await;
        proposed.map_err(|error| errors::from_propose(&error))
    }

    /// A state as fresh as the caller asked for, without the pools that the caller does not have.
    pub(super) async fn view(&self) -> Result<View, Status> {
        match self.context.consistency {
            Consistency::Stale => Ok(self.known_view()),
            Consistency::Linearizable => {
                let view = self.api.store.linearizable_view(self.context.deadline).await;
                view.map(|view| self.within(view)).map_err(|error| errors::from_read(&error))
            }
        }
    }

    /// The same, as far as this replica knows.
    pub(super) fn known_view(&self) -> View {
        self.within(self.api.store.view())
    }

    fn within(&self, view: View) -> View {
        match self.context.principal.scope() {
            scope if scope.is_all() => view,
            scope => View { fleet: Arc::new(view.fleet.within(&scope)), ..view },
        }
    }

    /// An operator's authorship, under the call's request id: a retry is answered, not carried out again.
    pub(super) fn operator_once(&self, method: &str, message: &impl Message) -> Author {
        let author = Author::caller(self.context.principal.name());
        author.under(self.request_key(method, message))
    }

    /// Under what a call's outcome is remembered.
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

/// Refuses a node id that no node can have, before it is echoed, looked up or logged.
pub(super) fn require_node_id(node_id: &str) -> Result<(), Status> {
    match NodeId::new(node_id) {
        Ok(_) => Ok(()),
        Err(error) => Err(Status::invalid_argument(format!("node_id: {error}"))),
    }
}

/// The error for a node that is not in the records and should register, after this time: agents that know
/// `google.rpc.RetryInfo` keep to it.
pub(super) fn register_after(node_id: &str, wait: Duration) -> Status {
    let message = unknown_node(node_id).message().to_owned();
    let details = ErrorDetails::with_retry_info(Some(wait));
    Status::with_error_details(Code::NotFound, message, details)
}

/// The error for a node that is not in the records.
pub(super) fn unknown_node(node_id: &str) -> Status {
    Status::not_found(format!("node not found: {node_id} is not registered; register it first"))
}
