//! The in-process control plane that fast mode and the swarm test share.

use std::{sync::Arc, time::Duration};

use navarch_api::LocalApi;
use navarch_cluster::{ReplicaId, StateMachine};
use navarch_controllers::{ControllerParts, Notifiers, Providers};
use navarch_host::{Clock, SharedRng, Spawner};
use navarch_notify::Observers;
use navarch_proto::fleet::proposal::Kind;
use navarch_scaling::{
    Autoscalers,
    metrics_source::{Heartbeats, Sources},
};
use navarch_store::{
    Author, Committed, FleetStore, LocalGroup, ProposeError, View, liveness::Liveness,
};
use tokio::sync::watch;

const ID: ReplicaId = ReplicaId(1);
/// Timeout for proposals. Proposals never block in a simulation.
const PROPOSE_TIMEOUT: Duration = Duration::from_secs(10);

/// The only replica of an in-memory group, with the real API handlers. Its owner runs the
/// controllers.
pub(super) struct Replica {
    group: LocalGroup,
    pub(super) store: FleetStore,
    pub(super) liveness: Arc<Liveness>,
    pub(super) api: LocalApi,
}

impl Replica {
    /// Creates a replica that is not yet elected. `ids` determines the IDs of requests and commands.
    pub(super) fn new(
        machine: Box<dyn StateMachine>,
        views: watch::Receiver<View>,
        clock: Clock,
        spawner: Arc<dyn Spawner>,
        ids: SharedRng,
    ) -> Self {
        let group = LocalGroup::new(machine, 1, clock.clone());
        let store = FleetStore::new(group.replica(ID), views, clock);
        let liveness = Arc::<Liveness>::default();
        let api = LocalApi::new(store.clone(), Arc::clone(&liveness), spawner, ids);
        Self { group, store, liveness, api }
    }

    pub(super) fn elect(&self) {
        self.group.elect(Some(ID));
    }

    /// Assembles the controllers' dependencies. Heartbeats become the last source of `metrics`.
    pub(super) fn controller_parts(
        &self,
        providers: Providers,
        notifiers: Notifiers,
        metrics: Sources,
    ) -> ControllerParts {
        let heartbeats = Arc::new(Heartbeats::new(Arc::clone(&self.liveness)));
        ControllerParts {
            liveness: Arc::clone(&self.liveness),
            providers: Arc::new(providers),
            metrics: Arc::new(metrics.with(heartbeats)),
            autoscalers: Autoscalers::default(),
            notifiers: Arc::new(notifiers),
            observers: Observers::default(),
        }
    }

    pub(super) async fn propose(
        &self,
        kind: Kind,
        author: &Author,
    ) -> Result<Committed, ProposeError> {
        let deadline = self.store.clock().now() + PROPOSE_TIMEOUT;
        self.store.propose(kind, author, deadline).await
    }
}
