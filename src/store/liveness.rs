//! Who was heard from when. Heartbeats cost no log entry: they stop here, in the leader's memory, and a
//! compact digest of them enters the log every few seconds, so that a successor starts with history.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use imbl::OrdMap;
use navarch_fleet::{FleetState, LastSeen, LogTime, Node, NodeNumber};
use navarch_proto::{
    api::{GpuMetrics, NodeMetrics},
    fleet::Settings,
};

/// Nodes in one digest entry at most: about 200 KiB.
const DIGEST_CHUNK: usize = 20_000;
/// Node ids remembered that beat and are not registered, at most.
const MAX_UNKNOWN: usize = 10_000;
/// How long an id that two machines want is told of after the last attempt: agents try again every minute.
const DUPLICATES_FOR_MS: u64 = 600_000;
/// How long a beat is kept of a node that the fleet does not have: the fleet that is looked at may be a little old.
const STRANGERS_FOR_MS: u64 = 60_000;
/// The node reported no GPU, or a GPU whose utilization is unknown.
pub const UTILIZATION_UNKNOWN: u8 = u8::MAX;

/// The leader's memory of heartbeats.
#[derive(Debug, Default)]
pub struct Liveness {
    inner: Mutex<Memory>,
}

#[derive(Debug, Default)]
struct Memory {
    session_opened_ms: u64,
    /// By node number. A persistent map: controllers walk a copy, so that no heartbeat waits for them.
    beats: OrdMap<u32, Beat>,
    /// The heartbeats that no digest has yet.
    fresh: BTreeMap<u32, DigestLine>,
    /// Who beats without being registered; kept only while a restored fleet asks.
    unknown: BTreeSet<String>,
    /// Ids under which a second machine wanted to register, and when it last did.
    duplicates: BTreeMap<String, u64>,
}

/// What is remembered of one node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Beat {
    /// LogTime of the last heartbeat, milliseconds; 0: none in this session.
    pub seen_ms: u64,
    /// The interval that the node was last told, milliseconds; 0: none.
    pub told_interval_ms: u32,
    /// Mean GPU utilisation, percent, or [`UTILIZATION_UNKNOWN`].
    pub utilization: u8,
    /// Its agent could call no other replica.
    knows_one_replica: bool,
}

impl Beat {
    fn new(seen_ms: u64, metrics: Option<&NodeMetrics>, told_interval_ms: u32) -> Self {
        Self {
            seen_ms,
            told_interval_ms,
            utilization: metrics.map_or(UTILIZATION_UNKNOWN, mean_utilization),

            knows_one_replica: false,
        }
    }
}

/// One node's line in a digest.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DigestLine {
    /// Node number.
    pub number: u32,
    /// LogTime of the last heartbeat, milliseconds.
    pub seen_ms: u64,
    /// Mean GPU utilisation, percent, or [`UTILIZATION_UNKNOWN`].
    pub utilization: u8,
}

impl Liveness {
    /// Forgets an earlier session's beats; from now on nobody is silent since before `opened_ms`.
    pub fn open_session(&self, opened_ms: u64) {
        let old = {
            let mut memory = self.lock();
            memory.session_opened_ms = opened_ms;
            memory.fresh.clear();
            memory.unknown.clear();
            memory.duplicates.clear();
            std::mem::take(&mut memory.beats)
        };
        drop(old);
    }

    /// Records a heartbeat, and the interval that the node is told to use next.
    pub fn beat(
        &self,
        number: NodeNumber,
        now_ms: u64,
        metrics: Option<&NodeMetrics>,
        hint_ms: u32,
    ) {
        self.note(number, Beat::new(now_ms, metrics, hint_ms));
    }

    /// Records a heartbeat as [`beat`](Self::beat) does, and whether its sender could call no other replica.
    #[doc(hidden)]
    pub fn beat_from(
        &self,
        (number, knows_one_replica): (NodeNumber, bool),
        now_ms: u64,
        metrics: Option<&NodeMetrics>,
        hint_ms: u32,
    ) {
        let beat = Beat { knows_one_replica, ..Beat::new(now_ms, metrics, hint_ms) };
        self.note(number, beat);
    }

    fn note(&self, number: NodeNumber, beat: Beat) {
        let line =
            DigestLine { number: number.0, seen_ms: beat.seen_ms, utilization: beat.utilization };
        let mut memory = self.lock();
        memory.beats.insert(number.0, beat);
        memory.fresh.insert(number.0, line);
    }

    /// Drops the beats of nodes whose records are gone, once there are more beats than nodes: heartbeats wait meanwhile.
    #[doc(hidden)]
    pub fn forget_gone(&self, fleet: &FleetState, now_ms: u64) {
        let beats = self.by_number();
        if beats.len() <= fleet.node_count() {
            return;
        }
        let old = beats
            .iter()
            .filter(|(_, beat)| beat.seen_ms.saturating_add(STRANGERS_FOR_MS) <= now_ms);
        for (number, _) in
            old.filter(|(number, _)| fleet.node_by_number(NodeNumber(**number)).is_none())
        {
            self.lock().beats.remove(number);
        }
    }

    /// The nodes whose agents could call no other replica than the one that they called last.
    #[doc(hidden)]
    pub fn single_replica_nodes<'a>(&self, fleet: &'a FleetState) -> Vec<&'a Arc<Node>> {
        let beats = self.by_number();
        let is_single = |node: &&Arc<Node>| {
            beats.get(&node.number.0).is_some_and(|beat| beat.knows_one_replica)
        };
        fleet.nodes().filter(is_single).filter(|node| !node.is_gone()).collect()
    }

    /// Notes a heartbeat of a node that is not registered, in an answer to which its agent is told so.
    pub fn beat_unknown(&self, node_id: &str) {
        let mut memory = self.lock();
        if memory.unknown.len() < MAX_UNKNOWN && !memory.unknown.contains(node_id) {
            memory.unknown.insert(node_id.to_owned());
        }
    }

    /// Notes that another machine wanted to register under the id of a node that is heard from.
    #[doc(hidden)]
    pub fn note_duplicate(&self, node_id: &str, now_ms: u64) {
        let mut memory = self.lock();
        memory.duplicates.retain(|_, at_ms| at_ms.saturating_add(DUPLICATES_FOR_MS) > now_ms);
        if memory.duplicates.len() < MAX_UNKNOWN {
            memory.duplicates.insert(node_id.to_owned(), now_ms);
        }
    }

    /// Ids of which that was so lately.
    #[doc(hidden)]
    pub fn duplicates(&self, now_ms: u64) -> Vec<String> {
        let memory = self.lock();
        let lately = |at_ms: &u64| at_ms.saturating_add(DUPLICATES_FOR_MS) > now_ms;
        let known = memory.duplicates.iter().filter(|(_, at_ms)| lately(at_ms));
        known.map(|(id, _)| id.clone()).collect()
    }

    /// Those of them that have not registered since: old agents never do.
    pub fn unknown_agents(&self, fleet: &FleetState) -> Vec<String> {
        let memory = self.lock();
        memory.unknown.iter().filter(|id| fleet.node(id).is_none()).cloned().collect()
    }

    /// What this session knows of a node.
    pub fn of(&self, number: NodeNumber) -> Beat {
        self.lock().beats.get(&number.0).copied().unwrap_or_default()
    }

    /// Whether a node sent a heartbeat in this session, and is not silent for too long since.
    #[doc(hidden)]
    pub fn is_heard(&self, settings: &Settings, number: NodeNumber, now_ms: u64) -> bool {
        let beat = self.of(number);
        let silent_after_ms = timeout_ms(settings, beat.told_interval_ms);
        beat.seen_ms != 0 && beat.seen_ms.saturating_add(silent_after_ms) > now_ms
    }

    /// What this session knows of all nodes, by node number.
    #[doc(hidden)]
    pub fn by_number(&self) -> OrdMap<u32, Beat> {
        self.lock().beats.clone()
    }

    /// The same, with an empty place for each number that no node has any more.
    #[deprecated(note = "it grows with every node that ever was: ask for one node with `of`")]
    pub fn beats(&self) -> Vec<Beat> {
        let beats = self.by_number();
        let numbers = beats.keys().next_back().map_or(0..0, |last| 0..last.saturating_add(1));
        numbers.map(|number| beats.get(&number).copied().unwrap_or_default()).collect()
    }

    /// How many nodes beat within one and a half of the intervals that they were told, or of the usual one.
    pub fn heard_lately(&self, now_ms: u64, usual_interval_ms: u32) -> usize {
        let is_heard = |beat: &&Beat| {
            let interval_ms = match beat.told_interval_ms {
                0 => usual_interval_ms,
                told_ms => told_ms,
            };
            let silence_ms = u64::from(interval_ms).saturating_mul(3) / 2;
            beat.seen_ms != 0 && now_ms.saturating_sub(beat.seen_ms) < silence_ms
        };
        self.by_number().values().filter(is_heard).count()
    }

    /// A node's last heartbeat, as far as log and memory know.
    pub fn last_seen(&self, fleet: &FleetState, number: NodeNumber) -> Option<LastSeen> {
        let beat = self.of(number);
        let heard = (beat.seen_ms != 0).then(|| LastSeen {
            at: LogTime::from_ms(beat.seen_ms),
            utilization: (beat.utilization != UTILIZATION_UNKNOWN).then_some(beat.utilization),
        });
        let logged = fleet.last_seen(number);
        // Of two equals the last wins. Below level 2 the log may pair that time with an older utilization.
        logged.into_iter().chain(heard).max_by_key(|seen| seen.at)
    }

    /// LogTime of that heartbeat in milliseconds; 0: never.
    pub fn last_seen_ms(&self, fleet: &FleetState, number: NodeNumber) -> u64 {
        self.last_seen(fleet, number).map_or(0, |seen| seen.at.as_ms())
    }

    /// LogTime at which the session opened, in milliseconds.
    pub fn session_opened_ms(&self) -> u64 {
        self.lock().session_opened_ms
    }

    /// Takes the beats since the last call, in chunks that are ascending by number.
    pub fn take_digest(&self) -> Vec<Vec<DigestLine>> {
        let fresh = std::mem::take(&mut self.lock().fresh);
        let lines: Vec<_> = fresh.into_values().collect();
        lines.chunks(DIGEST_CHUNK).map(<[DigestLine]>::to_vec).collect()
    }

    /// Has the next digest hold these beats again, unless newer ones have come.
    pub fn put_back(&self, lines: &[DigestLine]) {
        let mut memory = self.lock();
        for line in lines {
            if memory.beats.get(&line.number).is_some_and(|beat| beat.seen_ms == line.seen_ms) {
                memory.fresh.insert(line.number, *line);
            }
        }
    }

    fn lock(&self) -> MutexGuard<'_, Memory> {
        self.inner.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The heartbeat interval for a fleet of `nodes`: the configured one, stretched until the whole fleet's rate
/// stays under the configured bound.
pub fn interval_hint_ms(settings: &Settings, nodes: usize) -> u32 {
    let rate = u64::from(settings.max_heartbeats_per_second.max(1));
    let stretched = (nodes as u64).saturating_mul(1_000).div_ceil(rate);
    u32::try_from(settings.heartbeat_interval_ms.max(stretched)).unwrap_or(u32::MAX)
}

/// How long a node may be silent: the larger of the configured time-out and three times the interval that
/// it was last told.
pub fn timeout_ms(settings: &Settings, told_interval_ms: u32) -> u64 {
    settings.heartbeat_timeout_ms.max(u64::from(told_interval_ms).saturating_mul(3))
}

/// One unknown GPU makes the node's utilization unknown, because that GPU may be the busy one.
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
mod tests {
    use super::*;

    fn settings() -> Settings {
        Settings {
            heartbeat_interval_ms: 10_000,
            heartbeat_timeout_ms: 30_000,
            max_heartbeats_per_second: 20_000,
            ..Settings::default()
        }
    }

    /// Without it a growing fleet would drown the leader in heartbeats.
    #[test]
    fn the_hint_bounds_the_rate() {
        for (nodes, hint) in [(0, 10_000), (130_000, 10_000), (200_000, 10_000), (400_000, 20_000)]
        {
            assert_eq!(interval_hint_ms(&settings(), nodes), hint, "{nodes} nodes");
        }
    }

    /// Without it a node that was told to beat slowly would be lost for obeying.
    #[test]
    fn the_timeout_follows_the_told_interval() {
        assert_eq!(timeout_ms(&settings(), 0), 30_000);
        assert_eq!(timeout_ms(&settings(), 20_000), 60_000);
    }

    /// Without it a digest would repeat old beats, or lose one that came between two digests.
    #[test]
    fn a_digest_takes_each_beat_once() {
        let liveness = Liveness::default();
        liveness.open_session(1_000);
        let metrics = NodeMetrics {
            gpu_metrics: [50.0, 100.0]
                .map(|percent| GpuMetrics { utilization_percent: percent, ..GpuMetrics::default() })
                .to_vec(),
            ..NodeMetrics::default()
        };
        liveness.beat(NodeNumber(7), 2_000, Some(&metrics), 10_000);
        liveness.beat(NodeNumber(2), 2_500, None, 10_000);
        let expected = vec![
            DigestLine { number: 2, seen_ms: 2_500, utilization: UTILIZATION_UNKNOWN },
            DigestLine { number: 7, seen_ms: 2_000, utilization: 75 },
        ];
        assert_eq!(liveness.take_digest(), [expected]);
        assert!(liveness.take_digest().is_empty());
    }

    /// Without it the beats of a digest that never reached the log would be missing from a successor's history.
    #[test]
    fn a_digest_that_failed_is_taken_again() {
        let liveness = Liveness::default();
        liveness.beat(NodeNumber(1), 1_000, None, 10_000);
        liveness.beat(NodeNumber(2), 1_000, None, 10_000);
        let taken = liveness.take_digest();
        liveness.beat(NodeNumber(2), 3_000, None, 10_000);
        liveness.put_back(&taken[0]);
        let seen: Vec<(u32, u64)> =
            liveness.take_digest()[0].iter().map(|line| (line.number, line.seen_ms)).collect();
        assert_eq!(seen, [(1, 1_000), (2, 3_000)]);
        assert!(liveness.take_digest().is_empty());
    }

    /// Without it agents that never register again would go unnoticed after a restore.
    #[test]
    fn who_beats_without_being_registered_is_remembered_for_a_session() {
        let liveness = Liveness::default();
        for id in ["n-2", "n-1", "n-2"] {
            liveness.beat_unknown(id);
        }
        assert_eq!(liveness.unknown_agents(&FleetState::default()), ["n-1", "n-2"]);
        liveness.open_session(1);
        assert!(liveness.unknown_agents(&FleetState::default()).is_empty());
    }

    /// Without it the leader's memory would grow with every node that ever was.
    #[test]
    fn beats_of_forgotten_nodes_are_dropped() {
        let liveness = Liveness::default();
        liveness.beat(NodeNumber(1), 1_000, None, 10_000);
        liveness.beat(NodeNumber(900_000), 70_000, None, 10_000);
        liveness.forget_gone(&FleetState::default(), 70_000);
        let left: Vec<u32> = liveness.by_number().keys().copied().collect();
        assert_eq!(left, [900_000], "it may have registered a moment ago");
    }

    /// Without it a new leader would take beats of its earlier tenure for beats of this one.
    #[test]
    fn a_session_starts_afresh_but_remembers_the_log() {
        let liveness = Liveness::default();
        liveness.beat(NodeNumber(1), 1_000, None, 10_000);
        liveness.open_session(5_000);
        assert_eq!(liveness.of(NodeNumber(1)), Beat::default());
        assert_eq!(liveness.session_opened_ms(), 5_000);
        assert_eq!(liveness.last_seen(&FleetState::default(), NodeNumber(1)), None);
    }
}
