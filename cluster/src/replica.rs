use std::{io, ops::RangeInclusive, sync::Arc, time::Duration};

use bytes::Bytes;
use futures::Stream;
use navarch_host::Instant;
use navarch_proto::peer;
use tokio::sync::{broadcast, watch};

use crate::{
    config::ReplicaConfig,
    context::{Context, StopReason},
    error::StoreError,
    export::Exporter,
    health::{own_problem, unreached_by},
    leader_watch::quorum_acknowledged_within,
    leadership::Leadership,
    levels::{LevelHold, ReplicaBuild, hold_level, query_builds},
    membership::Membership,
    proposer::{Applied, Proposer},
    read_index::ReadIndexer,
    rejoin::RejoinChange,
    relay::{RelayClient, Urgency},
    replica_error::{
        ExportError, MembershipError, ProposeError, ReadError, RelayError, StartError,
    },
    replica_id::ReplicaId,
    replica_parts::ReplicaParts,
    start::{self, Started},
    status::{GroupStatus, status},
    tls::TlsError,
    vitals::{PeerReport, Vitals},
    wall_clock::{majority_wall_clock, median_wall_clock},
};

/// A shared handle to one replica. Dropping the last clone does not stop the replica; call
/// [`Replica::shutdown`].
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
    /// Opens the data directory, listens for peers, and joins or forms a group. Returns once peers
    /// can reach this replica, which may still be searching for its group in the background. With
    /// `bootstrap`, returns once the group is formed.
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

    /// Replicates and applies `payload`, and returns its log index and the state machine's
    /// response. Only the leader accepts proposals.
    pub async fn propose(
        &self,
        payload: Bytes,
        deadline: Instant,
    ) -> Result<Applied, ProposeError> {
        let deadline = self.inner.context.local_deadline(deadline);
        self.inner.proposer.propose(payload, deadline).await
    }

    /// Waits until this replica has applied every entry committed before the call, and returns the
    /// read index. This works on any replica, and concurrent calls share one quorum round trip.
    pub async fn read_index(&self, deadline: Instant) -> Result<u64, ReadError> {
        let deadline = self.inner.context.local_deadline(deadline);
        self.inner.reads.read(deadline).await
    }

    /// Streams a snapshot of the applied state for backup, as the chunks of a file. The replica
    /// keeps no copy. Only one export can run at a time.
    pub async fn export_snapshot(
        &self,
        deadline: Instant,
    ) -> Result<impl Stream<Item = io::Result<Bytes>> + Send + use<>, ExportError> {
        let deadline = self.inner.context.local_deadline(deadline);
        self.inner.exporter.export(deadline).await
    }

    /// Forwards `body` to the leader's relay handler and returns the response.
    pub async fn relay(&self, body: Bytes, deadline: Instant) -> Result<Bytes, RelayError> {
        let deadline = self.inner.context.local_deadline(deadline);
        self.inner.relay.relay(body, deadline, Urgency::Immediate).await
    }

    /// Like [`Replica::relay`], but the call may wait up to 80 ms to be batched with other calls.
    pub async fn relay_batched(&self, body: Bytes, deadline: Instant) -> Result<Bytes, RelayError> {
        let deadline = self.inner.context.local_deadline(deadline);
        self.inner.relay.relay(body, deadline, Urgency::Batched).await
    }

    /// Subscribes to the membership changes that this replica makes without an operator.
    #[doc(hidden)]
    pub fn rejoin_changes(&self) -> broadcast::Receiver<RejoinChange> {
        self.inner.membership.rejoins.subscribe()
    }

    /// Returns a peer's clock offset and certificate load errors, or `None` if the peer is not
    /// responding.
    pub fn peer_report(&self, id: ReplicaId) -> Option<PeerReport> {
        self.inner.context.vitals.reports().get(&id.0).cloned().flatten()
    }

    /// Sets the certificate load errors that this replica reports to its peers.
    pub fn set_certificate_problems(&self, problems: Vec<String>) {
        *self.inner.context.vitals.certificate_problems() = problems;
    }

    /// Sets the backup files that this replica reports to its peers.
    pub fn set_backups(&self, paths: Vec<String>) {
        *self.inner.context.vitals.backups.lock() = paths;
    }

    /// Returns what [`Replica::set_backups`] has set.
    pub fn backups(&self) -> Vec<String> {
        self.inner.context.vitals.backups.lock().clone()
    }

    /// Sets or clears a problem that makes this replica unhealthy. As the leader, it then transfers
    /// leadership.
    pub fn set_problem(&self, problem: Option<String>) {
        *self.inner.context.health.outer_problem.lock() = problem;
    }

    /// Returns the live followers that follower `id` cannot reach. Only the leader knows them.
    pub fn unreached_by(&self, id: ReplicaId) -> Vec<ReplicaId> {
        unreached_by(&self.inner.context, id)
    }

    /// Returns the recent round-trip time to another replica, if it responds.
    pub fn round_trip(&self, id: ReplicaId) -> Option<Duration> {
        self.inner.context.vitals.round_trip(id.0)
    }

    /// Returns the interval between the leader's heartbeats.
    pub fn heartbeat_interval(&self) -> Duration {
        self.inner.context.config.timings.heartbeat
    }

    /// Subscribes to leadership changes. `local` also becomes false when the leader's lease
    /// expires.
    pub fn leadership(&self) -> watch::Receiver<Leadership> {
        self.inner.context.leadership.subscribe()
    }

    /// Returns whether this replica is the leader and a quorum acknowledged a message sent within
    /// `age`.
    pub fn quorum_acknowledged_within(&self, age: Duration) -> bool {
        let running = self.inner.context.running();
        running.is_some_and(|running| quorum_acknowledged_within(running, age))
    }

    /// Returns the leader's lease: how long after a quorum acknowledgment no other replica can
    /// become leader.
    pub fn lease(&self) -> Duration {
        self.inner.context.lease()
    }

    /// Returns how long a replica may fail to respond to the leader before it counts as
    /// unreachable.
    pub fn contact_limit(&self) -> Duration {
        crate::status::contact_limit(&self.inner.context)
    }

    /// Returns how long callers wait for a leader to be elected before they get an error.
    pub fn leader_wait_limit(&self) -> Duration {
        self.inner.context.leader_wait_limit()
    }

    /// Returns whether this replica has had no leader since startup or for several election
    /// timeouts. Its state may then be stale.
    pub fn is_cut_off(&self) -> bool {
        let context = &self.inner.context;
        let known = *context.leader_known.borrow();
        known.is_none_or(|known| context.clock.now().since(known) > context.leader_wait_limit())
    }

    /// Queries the build of every replica, including learners. Each query times out after
    /// `timings.peer_call`.
    pub async fn ask_builds(&self) -> Vec<ReplicaBuild> {
        query_builds(&self.inner.context).await
    }

    /// Sets the disk and certificate health that this replica reports to its peers.
    pub fn set_vitals(&self, vitals: Vitals) {
        self.inner.context.vitals.set_own(vitals);
    }

    /// Pins or unpins the group's feature level and notifies every replica. Returns the names of
    /// unreachable replicas, which get the change when they reconnect.
    pub async fn hold_level(&self, hold: LevelHold) -> Result<Vec<String>, StoreError> {
        hold_level(&self.inner.context, hold).await
    }

    /// Returns this replica's view of whether an operator has pinned the group's feature level.
    pub fn level_hold(&self) -> LevelHold {
        self.inner.context.levels.hold().into()
    }

    /// Reloads the peer certificates if their files changed, and returns whether they did. New
    /// connections use the new certificates. On error, the previous certificates stay in use.
    pub fn reload_tls(&self) -> Result<bool, TlsError> {
        self.inner.context.channels.reload_tls()
    }

    /// Returns why this replica is unhealthy, if it is.
    pub fn problem(&self) -> Option<String> {
        let status = self.status();
        let own = status.replicas.into_iter().find(|replica| Some(replica.id) == status.local);
        let assessed = own.map(|own| own.problem).filter(|problem| !problem.is_empty());
        assessed.or_else(|| own_problem(&self.inner.context))
    }

    /// Sets the number of refused clients that this replica reports to its peers, and returns the
    /// sum of what they last reported.
    pub fn exchange_refusals(&self, own: u64) -> u64 {
        self.inner.context.health.exchange_refusals(own)
    }

    /// Returns why this replica neither votes, nor acknowledges writes, nor leads, if so.
    pub fn withdrawal(&self) -> Option<&str> {
        self.inner.context.withdrawal()
    }

    /// Returns whether this replica's state has differed from that of a majority.
    pub fn has_diverged(&self) -> bool {
        self.inner.context.health.diverged.get().is_some()
    }

    /// Returns how this replica learned that a restored group has replaced its group, if it did.
    pub fn superseded(&self) -> Option<&str> {
        self.inner.context.health.superseded.get()
    }

    /// Identifies the data of this group, so that a later restore of that data is recognized.
    pub fn set_lineage(&self, lineage: peer::Lineage) {
        self.inner.context.health.set_lineage(lineage);
    }

    /// Returns what [`Replica::set_lineage`] has set.
    pub fn lineage(&self) -> Option<peer::Lineage> {
        self.inner.context.health.lineage()
    }

    /// Returns the median of the voters' wall clocks from the last health checks, in milliseconds
    /// since the Unix epoch. It is a range if their number is even, and `None` without a majority.
    pub fn median_wall_clock(&self) -> Option<RangeInclusive<u64>> {
        median_wall_clock(&self.inner.context)
    }

    /// Returns this replica's view of the group.
    pub fn status(&self) -> GroupStatus {
        status(&self.inner.context)
    }

    /// Returns a receiver that becomes true once this replica belongs to a group.
    pub fn formed(&self) -> watch::Receiver<bool> {
        self.inner.context.formed()
    }

    /// Returns a receiver that holds the stop reason once this replica has stopped.
    pub fn stopped(&self) -> watch::Receiver<Option<StopReason>> {
        self.inner.context.stopped.subscribe()
    }

    /// Returns the lower median of the wall clocks of a majority of voters, in milliseconds since
    /// the Unix epoch.
    pub async fn majority_wall_clock(&self, deadline: Instant) -> Result<u64, ReadError> {
        let deadline = self.inner.context.local_deadline(deadline);
        majority_wall_clock(&self.inner.context, deadline).await
    }

    /// Adds the waiting replica `name` at `address` as a learner. The call is idempotent and works
    /// only on the leader.
    pub async fn add_learner(
        &self,
        name: &str,
        address: &str,
        deadline: Instant,
    ) -> Result<ReplicaId, MembershipError> {
        let deadline = self.inner.context.local_deadline(deadline);
        self.inner.membership.add_learner(name, address, deadline).await
    }

    /// Promotes a learner to voter once it has caught up. The call is idempotent and works only on
    /// the leader.
    pub async fn promote(&self, id: ReplicaId, deadline: Instant) -> Result<(), MembershipError> {
        let deadline = self.inner.context.local_deadline(deadline);
        self.inner.membership.promote(id, deadline).await
    }

    /// Removes a replica from the group. The call works only on the leader. To remove itself, the
    /// leader transfers leadership and returns [`MembershipError::NotLeader`]; retry on the new
    /// leader.
    pub async fn remove(&self, id: ReplicaId, deadline: Instant) -> Result<(), MembershipError> {
        let deadline = self.inner.context.local_deadline(deadline);
        self.inner.membership.remove(id, deadline).await
    }

    /// Transfers leadership to `to`, or to the most up-to-date voter, and returns the new leader.
    /// The call works only on the leader.
    pub async fn transfer_leader(
        &self,
        to: Option<ReplicaId>,
        deadline: Instant,
    ) -> Result<ReplicaId, MembershipError> {
        let deadline = self.inner.context.local_deadline(deadline);
        self.inner.membership.transfer_leader(to, deadline).await
    }

    /// Transfers leadership if this replica is the leader, then stops all tasks and closes the data
    /// directory.
    pub async fn shutdown(self) {
        let Inner { context, membership, started, .. } = self.inner.as_ref();
        let deadline = context.clock.now() + context.config.timings.hand_over;
        match membership.transfer_leader(None, deadline).await {
            Ok(leader) => tracing::info!(%leader, "transferred leadership"),
            Err(MembershipError::NotLeader { .. } | MembershipError::Stopping) => {}
            Err(error) => {
                tracing::info!(%error, "stopping this replica without a leadership transfer")
            }
        }
        context.stop_with(StopReason::Shutdown);
        started.finish(context).await;
    }
}
