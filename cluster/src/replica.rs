use std::{io, sync::Arc, time::Duration};

use bytes::Bytes;
use futures::Stream;
use navarch_host::Instant;
use tokio::sync::watch;

use crate::{
    config::ReplicaConfig,
    context::{Context, StopReason},
    error::StoreError,
    export::Exporter,
    leader_watch::quorum_acknowledged_within,
    leadership::Leadership,
    levels::{LevelHold, ReplicaBuild, ask_builds, hold_level},
    membership::Membership,
    proposer::{Applied, Proposer},
    read_index::ReadIndexer,
    relay::RelayClient,
    replica_error::{
        ExportError, MembershipError, ProposeError, ReadError, RelayError, StartError,
    },
    replica_id::ReplicaId,
    replica_parts::ReplicaParts,
    start::{self, Started},
    status::{GroupStatus, status},
    tls::TlsError,
    vitals::Vitals,
    wall_clock::majority_wall_clock,
};

/// One replica of a group; clones share it. Dropping the last one does not stop it: [`Replica::shutdown`] does.
#[derive(Clone)]
pub struct Replica {
    inner: Arc<Inner>,
}

struct Inner {
    context: Arc<Context>,
    proposer: Arc<Proposer>,
    reads: Arc<ReadIndexer>,
    relay: RelayClient,
    membership: Arc<Membership>,
    exporter: Exporter,
    started: Started,
}

impl Replica {
    /// Opens the data directory, listens for peers, and joins or forms a group. Returns once peers can reach
    /// this replica; it may not belong to a group yet, in which case it goes on to look for one. With
    /// `bootstrap` it returns once the group is formed.
    pub async fn start(config: ReplicaConfig, parts: ReplicaParts) -> Result<Self, StartError> {
        let (context, services, started) = start::start(config, parts).await?;
        Ok(Self {
            inner: Arc::new(Inner {
                context,
                proposer: services.proposer,
                reads: services.reads,
                relay: services.relay,
                membership: services.membership,
                exporter: services.exporter,
                started,
            }),
        })
    }

    /// Has the group agree on `payload`, on the leader only: its log index, and what apply answered here.
    pub async fn propose(
        &self,
        payload: Bytes,
        deadline: Instant,
    ) -> Result<Applied, ProposeError> {
        let deadline = self.inner.context.own_deadline(deadline);
        self.inner.proposer.propose(payload, deadline).await
    }

    /// Returns once this replica, whichever it is, has applied all that was agreed on when the call came: the
    /// index up to which. Many calls share one round to a quorum.
    pub async fn read_index(&self, deadline: Instant) -> Result<u64, ReadError> {
        let deadline = self.inner.context.own_deadline(deadline);
        self.inner.reads.read(deadline).await
    }

    /// A snapshot of what this replica has applied, as the chunks of a file, for people: the replica keeps none
    /// of it. One at a time.
    pub async fn export_snapshot(
        &self,
        deadline: Instant,
    ) -> Result<impl Stream<Item = io::Result<Bytes>> + Send + use<>, ExportError> {
        let deadline = self.inner.context.own_deadline(deadline);
        self.inner.exporter.export(deadline).await
    }

    /// Carries `body` to the leader's relay handler, one hop, and returns its answer.
    pub async fn relay(&self, body: Bytes, deadline: Instant) -> Result<Bytes, RelayError> {
        let deadline = self.inner.context.own_deadline(deadline);
        self.inner.relay.relay(body, deadline).await
    }

    /// Who leads. It turns to "not local" also when no quorum answered within the lease.
    pub fn leadership(&self) -> watch::Receiver<Leadership> {
        self.inner.context.leadership.subscribe()
    }

    /// Whether this replica leads and a quorum answered a message that it sent within `age`.
    pub fn quorum_acknowledged_within(&self, age: Duration) -> bool {
        let running = self.inner.context.running();
        running.is_some_and(|running| quorum_acknowledged_within(running, age))
    }

    /// The leader's lease: how long after its last quorum no other replica can lead.
    pub fn lease(&self) -> Duration {
        self.inner.context.lease()
    }

    /// How long a replica may leave the leader without an answer before it counts as unreachable.
    pub fn contact_limit(&self) -> Duration {
        crate::status::contact_limit(&self.inner.context)
    }

    /// For how long callers are held while nobody leads.
    pub fn patience(&self) -> Duration {
        self.inner.context.patience()
    }

    /// Whether this replica has known no leader since its start, or for several elections. Its state may then be old.
    pub fn is_cut_off(&self) -> bool {
        let context = &self.inner.context;
        let known = *context.leader_known.borrow();
        known.is_none_or(|known| context.clock.now().since(known) > context.patience())
    }

    /// Asks every replica of the group, learners included, for its build; each has the time of one short call.
    pub async fn ask_builds(&self) -> Vec<ReplicaBuild> {
        ask_builds(&self.inner.context).await
    }

    /// Takes what this replica tells the others of its machine.
    pub fn tell_vitals(&self, vitals: Vitals) {
        self.inner.context.vitals.set_own(vitals);
    }

    /// Keeps the group at its level, or releases it; every replica is told. Returns the names of those that did not
    /// answer: they learn of it when they do.
    pub async fn hold_level(&self, hold: LevelHold) -> Result<Vec<String>, StoreError> {
        hold_level(&self.inner.context, hold).await
    }

    /// Whether an operator keeps the group at its level, as far as this replica knows.
    pub fn level_hold(&self) -> LevelHold {
        self.inner.context.levels.hold().into()
    }

    /// Reads the certificates for the peer port again if their files have changed, and shows them on new connections; whether they
    /// have. After an error those before stay.
    pub fn reload_tls(&self) -> Result<bool, TlsError> {
        self.inner.context.channels.reload_tls()
    }

    /// The group as this replica sees it.
    pub fn status(&self) -> GroupStatus {
        status(&self.inner.context)
    }

    /// Turns true once this replica belongs to a group.
    pub fn formed(&self) -> watch::Receiver<bool> {
        self.inner.context.formed()
    }

    /// Why this replica has stopped by itself, once it has.
    pub fn stopped(&self) -> watch::Receiver<Option<StopReason>> {
        self.inner.context.stopped.subscribe()
    }

    /// The lower median of the wall clocks of a majority of the voters, milliseconds since the Unix epoch.
    pub async fn majority_wall_clock(&self, deadline: Instant) -> Result<u64, ReadError> {
        let deadline = self.inner.context.own_deadline(deadline);
        majority_wall_clock(&self.inner.context, deadline).await
    }

    /// Adds the replica that waits at `address` under `name` as a learner; leader only, safe to repeat.
    pub async fn add_learner(
        &self,
        name: &str,
        address: &str,
        deadline: Instant,
    ) -> Result<ReplicaId, MembershipError> {
        let deadline = self.inner.context.own_deadline(deadline);
        self.inner.membership.add_learner(name, address, deadline).await
    }

    /// Makes a learner a voter once it has caught up; leader only, safe to repeat.
    pub async fn promote(&self, id: ReplicaId, deadline: Instant) -> Result<(), MembershipError> {
        let deadline = self.inner.context.own_deadline(deadline);
        self.inner.membership.promote(id, deadline).await
    }

    /// Removes a replica from the group; leader only. A leader asked to remove itself hands over and answers
    /// [`MembershipError::NotLeader`]; ask the new one.
    pub async fn remove(&self, id: ReplicaId, deadline: Instant) -> Result<(), MembershipError> {
        let deadline = self.inner.context.own_deadline(deadline);
        self.inner.membership.remove(id, deadline).await
    }

    /// Hands leadership to `to`, or to the voter that is most up to date; leader only. The new leader.
    pub async fn transfer_leader(
        &self,
        to: Option<ReplicaId>,
        deadline: Instant,
    ) -> Result<ReplicaId, MembershipError> {
        let deadline = self.inner.context.own_deadline(deadline);
        self.inner.membership.transfer_leader(to, deadline).await
    }

    /// Hands leadership over if this replica leads, then stops everything and closes the data directory.
    pub async fn shutdown(self) {
        let Inner { context, membership, started, .. } = self.inner.as_ref();
        let deadline = context.clock.now() + context.config.timings.hand_over;
        match membership.transfer_leader(None, deadline).await {
            Ok(leader) => tracing::info!(%leader, "handed over"),
            Err(MembershipError::NotLeader { .. } | MembershipError::Stopping) => {}
            Err(error) => tracing::info!(%error, "stops without handing over"),
        }
        context.stop_with(StopReason::Shutdown);
        started.finish(context).await;
    }
}
