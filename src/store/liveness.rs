//! Tracks each node's last heartbeat. Heartbeats are kept in the leader's memory and not written to
//! the log individually. A compact batch of them (a digest) is replicated every few seconds, so
//! that the next leader starts with recent history.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use imbl::OrdMap;
use navarch_fleet::{FleetState, LastSeen, LogTime, Node, NodeNumber};
use navarch_host::{Mutex, MutexGuard};
use navarch_proto::{
    api::{GpuMetrics, NodeMetrics},
    fleet::Settings,
};

pub use crate::heartbeat_timing::{interval_hint_ms, timeout_ms};
use crate::{
    held_orphans::HeldOrphans, refused_agents::RefusedAgents,
    refused_connections::RefusedConnections, witnesses::Witnesses,
};

/// Maximum number of heartbeats batched into one Raft log entry, which amounts to about 200 KiB.
const DIGEST_CHUNK: usize = 20_000;
/// Maximum number of unregistered or duplicate node IDs to track.
const MAX_UNKNOWN: usize = 10_000;
/// How long a duplicate node ID is reported after the last registration attempt. Agents retry every
/// minute.
const DUPLICATE_TTL_MS: u64 = 600_000;
/// How long to keep the heartbeat of a node that is missing from the fleet state, which may be
/// slightly stale.
const REMOVED_NODE_GRACE_MS: u64 = 60_000;
/// The node reported no GPU, or a GPU whose utilization is unknown.
pub const UTILIZATION_UNKNOWN: u8 = u8::MAX;

/// The leader's in-memory record of heartbeats.
#[derive(Debug, Default)]
pub struct Liveness {
    inner: Mutex<Memory>,
    held_orphans: HeldOrphans,
    refused_agents: RefusedAgents,
    refused_connections: RefusedConnections,
    witnesses: Witnesses,
}

#[derive(Debug, Default)]
struct Memory {
    session_opened_ms: u64,
    /// The last heartbeat by node number. The map is persistent so that controllers can iterate
    /// over a cheap copy without blocking heartbeats.
    heartbeats: OrdMap<u32, LastHeartbeat>,
    /// Heartbeats that await the next batched write to the Raft log.
    fresh: BTreeMap<u32, DigestLine>,
    /// IDs of unregistered nodes that sent heartbeats. Tracked only for a restored fleet.
    unknown: BTreeSet<String>,
    /// Node IDs that a second machine tried to register under, with the time of the last attempt.
    duplicates: BTreeMap<String, u64>,
}

/// The last heartbeat received from a node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LastHeartbeat {
    /// Time of the heartbeat in milliseconds on the replicated clock, or 0 if no heartbeat arrived
    /// in this leader session.
    pub seen_ms: u64,
    /// The heartbeat interval last assigned to the node in milliseconds, or 0 if none was assigned.
    pub told_interval_ms: u32,
    /// Mean GPU utilization in percent, or [`UTILIZATION_UNKNOWN`].
    pub utilization: u8,
    /// Whether the node's agent knows only one replica's address.
    knows_one_replica: bool,
}

impl LastHeartbeat {
    /// Returns whether the next heartbeat should have arrived half an interval ago.
    #[doc(hidden)]
    pub fn is_late(&self, now_ms: u64) -> bool {
        let interval_ms = u64::from(self.told_interval_ms);
        interval_ms > 0 && self.seen_ms.saturating_add(interval_ms * 3 / 2) < now_ms
    }

    fn new(seen_ms: u64, metrics: Option<&NodeMetrics>, told_interval_ms: u32) -> Self {
        Self {
            seen_ms,
            told_interval_ms,
            utilization: metrics.map_or(UTILIZATION_UNKNOWN, mean_utilization),

            knows_one_replica: false,
        }
    }
}

/// One node's entry in a digest: a batch of heartbeats that is written to the Raft log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DigestLine {
    /// The node's compact numeric ID.
    pub number: u32,
    /// Time of the last heartbeat, in milliseconds on the replicated clock.
    pub seen_ms: u64,
    /// Mean GPU utilization in percent, or [`UTILIZATION_UNKNOWN`].
    pub utilization: u8,
}

impl Liveness {
    /// Discards the heartbeats of the previous leader session. Heartbeat timeouts are measured from
    /// `opened_ms` at the earliest.
    pub fn open_session(&self, opened_ms: u64) {
        let old = {
            let mut memory = self.lock();
            memory.session_opened_ms = opened_ms;
            memory.fresh.clear();
            memory.unknown.clear();
            memory.duplicates.clear();
            std::mem::take(&mut memory.heartbeats)
        };
        drop(old);
        self.held_orphans.retain(|_| false);
        self.refused_connections.reset();
        self.witnesses.clear();
    }

    /// Returns the orphaned machines whose termination needs an operator's approval.
    #[doc(hidden)]
    pub fn held_orphans(&self) -> &HeldOrphans {
        &self.held_orphans
    }

    /// Returns the last answers of the nodes' workload systems and agents.
    #[doc(hidden)]
    pub fn witnesses(&self) -> &Witnesses {
        &self.witnesses
    }

    /// Returns the nodes whose agent this replica rejected because it lacked the node's secret.
    #[doc(hidden)]
    pub fn refused_agents(&self) -> &RefusedAgents {
        &self.refused_agents
    }

    /// Returns the record of the clients that the replicas have turned away.
    #[doc(hidden)]
    pub fn refused_connections(&self) -> &RefusedConnections {
        &self.refused_connections
    }

    /// Records a heartbeat and the interval assigned to the node in the response.
    pub fn record_heartbeat(
        &self,
        number: NodeNumber,
        now_ms: u64,
        metrics: Option<&NodeMetrics>,
        hint_ms: u32,
    ) {
        self.note(number, LastHeartbeat::new(now_ms, metrics, hint_ms));
    }

    /// Records a heartbeat like [`record_heartbeat`](Self::record_heartbeat), and also whether the
    /// agent knows only one replica.
    #[doc(hidden)]
    pub fn record_heartbeat_from(
        &self,
        number: NodeNumber,
        knows_one_replica: bool,
        now_ms: u64,
        metrics: Option<&NodeMetrics>,
        hint_ms: u32,
    ) {
        let heartbeat =
            LastHeartbeat { knows_one_replica, ..LastHeartbeat::new(now_ms, metrics, hint_ms) };
        self.note(number, heartbeat);
    }

    fn note(&self, number: NodeNumber, heartbeat: LastHeartbeat) {
        let line = DigestLine {
            number: number.0,
            seen_ms: heartbeat.seen_ms,
            utilization: heartbeat.utilization,
        };
        let mut memory = self.lock();
        memory.heartbeats.insert(number.0, heartbeat);
        memory.fresh.insert(number.0, line);
    }

    /// Drops the heartbeats of nodes that are no longer in the fleet. Runs only when there are more
    /// heartbeats than nodes, because removal blocks incoming heartbeats.
    #[doc(hidden)]
    pub fn forget_gone(&self, fleet: &FleetState, now_ms: u64) {
        let heartbeats = self.by_number();
        if heartbeats.len() <= fleet.node_count() {
            return;
        }
        let old = heartbeats.iter().filter(|(_, heartbeat)| {
            heartbeat.seen_ms.saturating_add(REMOVED_NODE_GRACE_MS) <= now_ms
        });
        for (number, _) in
            old.filter(|(number, _)| fleet.node_by_number(NodeNumber(**number)).is_none())
        {
            self.lock().heartbeats.remove(number);
            self.witnesses.forget(NodeNumber(*number));
        }
    }

    /// Returns the nodes whose agents know only one replica and therefore cannot fail over.
    #[doc(hidden)]
    pub fn single_replica_nodes<'a>(&self, fleet: &'a FleetState) -> Vec<&'a Arc<Node>> {
        let heartbeats = self.by_number();
        let is_single = |node: &&Arc<Node>| {
            heartbeats.get(&node.number.0).is_some_and(|heartbeat| heartbeat.knows_one_replica)
        };
        fleet.nodes().filter(is_single).filter(|node| !node.is_gone()).collect()
    }

    /// Records a heartbeat from an unregistered node.
    pub fn record_unregistered(&self, node_id: &str) {
        let mut memory = self.lock();
        if memory.unknown.len() < MAX_UNKNOWN && !memory.unknown.contains(node_id) {
            memory.unknown.insert(node_id.to_owned());
        }
    }

    /// Records that a second machine tried to register under the ID of a live node.
    #[doc(hidden)]
    pub fn note_duplicate(&self, node_id: &str, now_ms: u64) {
        let mut memory = self.lock();
        memory.duplicates.retain(|_, at_ms| at_ms.saturating_add(DUPLICATE_TTL_MS) > now_ms);
        if memory.duplicates.len() < MAX_UNKNOWN {
            memory.duplicates.insert(node_id.to_owned(), now_ms);
        }
    }

    /// Returns the node IDs with a recent duplicate registration attempt.
    #[doc(hidden)]
    pub fn duplicates(&self, now_ms: u64) -> Vec<String> {
        let memory = self.lock();
        let lately = |at_ms: &u64| at_ms.saturating_add(DUPLICATE_TTL_MS) > now_ms;
        let known = memory.duplicates.iter().filter(|(_, at_ms)| lately(at_ms));
        known.map(|(id, _)| id.clone()).collect()
    }

    /// Returns the IDs of nodes that sent heartbeats but are still unregistered. Old agents never
    /// register again by themselves.
    pub fn unknown_agents(&self, fleet: &FleetState) -> Vec<String> {
        let memory = self.lock();
        memory.unknown.iter().filter(|id| fleet.node(id).is_none()).cloned().collect()
    }

    /// Returns the node's last heartbeat in this leader session.
    pub fn of(&self, number: NodeNumber) -> LastHeartbeat {
        self.lock().heartbeats.get(&number.0).copied().unwrap_or_default()
    }

    /// Returns whether the node sent a heartbeat to this leader and has not timed out since.
    #[doc(hidden)]
    pub fn is_live(&self, settings: &Settings, number: NodeNumber, now_ms: u64) -> bool {
        let heartbeat = self.of(number);
        let silent_after_ms = timeout_ms(settings, heartbeat.told_interval_ms);
        heartbeat.seen_ms != 0 && heartbeat.seen_ms.saturating_add(silent_after_ms) > now_ms
    }

    /// Returns the last heartbeat of every node in this leader session, keyed by node number.
    #[doc(hidden)]
    pub fn by_number(&self) -> OrdMap<u32, LastHeartbeat> {
        self.lock().heartbeats.clone()
    }

    /// Counts the nodes whose last heartbeat is within 1.5 times their assigned interval.
    /// `usual_interval_ms` applies to nodes without an assigned interval.
    pub fn count_recently_seen(&self, now_ms: u64, usual_interval_ms: u32) -> usize {
        let is_recent = |heartbeat: &&LastHeartbeat| {
            let interval_ms = match heartbeat.told_interval_ms {
                0 => usual_interval_ms,
                assigned_ms => assigned_ms,
            };
            let silence_ms = u64::from(interval_ms).saturating_mul(3) / 2;
            heartbeat.seen_ms != 0 && now_ms.saturating_sub(heartbeat.seen_ms) < silence_ms
        };
        self.by_number().values().filter(is_recent).count()
    }

    /// Returns a node's last heartbeat, from the log or from memory, whichever is newer.
    pub fn last_seen(&self, fleet: &FleetState, number: NodeNumber) -> Option<LastSeen> {
        let heartbeat = self.of(number);
        let in_memory = (heartbeat.seen_ms != 0).then(|| LastSeen {
            at: LogTime::from_ms(heartbeat.seen_ms),
            utilization: (heartbeat.utilization != UTILIZATION_UNKNOWN)
                .then_some(heartbeat.utilization),
        });
        let logged = fleet.last_seen(number);
        // If the timestamps are equal, the in-memory heartbeat is preferred. Below feature level 2,
        // the Raft log may store that timestamp with an older utilization value.
        logged.into_iter().chain(in_memory).max_by_key(|seen| seen.at)
    }

    /// Returns the time of a node's last heartbeat in milliseconds on the replicated clock, or 0 if
    /// there was none.
    pub fn last_seen_ms(&self, fleet: &FleetState, number: NodeNumber) -> u64 {
        self.last_seen(fleet, number).map_or(0, |seen| seen.at.as_ms())
    }

    /// Returns when the leader session opened, in milliseconds on the replicated clock.
    pub fn session_opened_ms(&self) -> u64 {
        self.lock().session_opened_ms
    }

    /// Takes the heartbeats received since the last call, sorted by node number and split into
    /// chunks.
    pub fn take_digest(&self) -> Vec<Vec<DigestLine>> {
        let fresh = std::mem::take(&mut self.lock().fresh);
        let lines: Vec<_> = fresh.into_values().collect();
        lines.chunks(DIGEST_CHUNK).map(<[DigestLine]>::to_vec).collect()
    }

    /// Requeues heartbeats for the next Raft log write, except those superseded by newer
    /// heartbeats.
    pub fn put_back(&self, lines: &[DigestLine]) {
        let mut memory = self.lock();
        for line in lines {
            if memory
                .heartbeats
                .get(&line.number)
                .is_some_and(|heartbeat| heartbeat.seen_ms == line.seen_ms)
            {
                memory.fresh.insert(line.number, *line);
            }
        }
    }

    fn lock(&self) -> MutexGuard<'_, Memory> {
        self.inner.lock()
    }
}

/// If one GPU's utilization is unknown, the node's utilization is unknown too, because that GPU may
/// be busy.
fn mean_utilization(metrics: &NodeMetrics) -> u8 {
    let gpus = &metrics.gpu_metrics;
    match gpus.iter().map(GpuMetrics::known_utilization).sum::<Option<f64>>() {
        Some(sum) if !gpus.is_empty() => to_percent((sum / gpus.len() as f64).round()),
        _ => UTILIZATION_UNKNOWN,
    }
}

#[allow(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "the value was clamped to 0..=100"
)]
fn to_percent(mean: f64) -> u8 {
    mean.clamp(0.0, 100.0) as u8
}

#[cfg(test)]
#[path = "liveness_test.rs"]
mod tests;
