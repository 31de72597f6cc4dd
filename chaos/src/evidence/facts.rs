use std::collections::{BTreeMap, BTreeSet};

use navarch_fake_cloud::audit_log::AuditLogEntry;
use navarch_proto::api;

use super::{CutOff, HeartbeatWindow, Receipt, Watch, Window};
use crate::{checkers::states::AppliedState, history::Event};

/// The data that a run collects for invariant checks. An invariant whose data is empty or absent is
/// reported as inconclusive, never as passed. Times are milliseconds since the Unix epoch, by the
/// recording process's clock.
#[derive(Clone, Debug, Default)]
pub struct Evidence {
    /// Client requests and responses, including the reads of each replica at the end of the run.
    pub history: Vec<Event>,
    /// Each replica's event log, read at the end of the run.
    pub journals: BTreeMap<String, Vec<api::FleetEvent>>,
    /// The events that each event log watch received.
    pub watches: Vec<Watch>,
    /// The applied index and state hash of each replica.
    pub states: Vec<AppliedState>,
    /// The fake cloud's complete audit log.
    pub ledger: Option<Vec<AuditLogEntry>>,
    /// The cloud IDs of the instances that exist at the end of the run, after recovery from faults.
    pub machines: Option<BTreeSet<String>>,
    /// The cloud IDs of instances that Navarch does not manage.
    pub strangers: BTreeSet<String>,
    /// The idempotency keys of launch requests that the test sent directly to the cloud.
    pub outside_orders: BTreeSet<String>,
    /// Navarch's instance records at the end of the run, after recovery from faults.
    pub instances: Option<Vec<api::InstanceInfo>>,
    /// All pools at the end of the run, after recovery from faults.
    pub pools: Option<Vec<api::PoolInfo>>,
    /// The largest `max_nodes` that each pool had during the run.
    pub maxima: BTreeMap<String, u32>,
    /// The periods in which nodes sent heartbeats without interruption.
    pub heartbeats: Vec<HeartbeatWindow>,
    /// The periods in which no node that sends heartbeats may be terminated or declared lost. A
    /// period should cover a leader failover plus the failure detection time, and may span the
    /// whole run.
    pub failovers: Vec<Window>,
    /// The Navarch or cloud IDs of instances whose termination the test requested.
    pub terminated: BTreeSet<String>,
    /// The network partitions that disconnected some of a pool's agents.
    pub cut_offs: Vec<CutOff>,
    /// The final state of every command that the API acknowledged.
    pub commands: Vec<api::CommandInfo>,
    /// The agents' records of the commands that they received.
    pub receipts: Option<Vec<Receipt>>,
}

impl Evidence {
    /// Returns the replica event log with the highest last index.
    pub fn journal(&self) -> &[api::FleetEvent] {
        let last = |events: &&Vec<api::FleetEvent>| events.last().map_or(0, |event| event.index);
        self.journals.values().max_by_key(last).map_or(&[], Vec::as_slice)
    }

    /// Returns whether the most up-to-date event log still contains the group's first event.
    pub fn has_complete_event_log(&self) -> bool {
        self.journal().first().is_some_and(|event| event.index == 1)
    }
}
