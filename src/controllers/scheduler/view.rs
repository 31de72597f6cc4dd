//! The result of one poll of a scheduler.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Weak},
};

use navarch_fleet::{FleetState, LogTime, Node};
use navarch_proto::{
    api::GpuProcesses,
    fleet::{NotReady, PoolDemand},
};
use navarch_scheduler::{Scheduler, SchedulerNode, Snapshot};

use super::{evictions::Evicted, job_gpus::JobGpus, own_replicas::Hosted};

/// Age in milliseconds after which a scheduler poll result is stale. A result reaches this age only
/// if several later polls have failed or hung.
const MAX_AGE_MS: u64 = 30_000;

#[derive(Clone)]
pub(super) struct PollResult {
    /// When the scheduler poll ended, in milliseconds.
    pub(super) at_ms: u64,
    pub(super) what: Result<Arc<SchedulerView>, String>,
}

impl PollResult {
    pub(super) fn is_recent(&self, now_ms: u64) -> bool {
        now_ms <= self.at_ms.saturating_add(MAX_AGE_MS)
    }
}

/// Why a node's device plugin may not offer all GPUs, although the machine is not at fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum PluginState {
    /// The plugin gets time to start after a repair.
    Starting,
    /// The plugin needs a restart, which is not allowed yet.
    AwaitsRestart,
    /// The plugin needs a restart now.
    RestartDue,
    /// The plugin does not tolerate Navarch's cordon, which is therefore removed early.
    AwaitsUncordon,
    /// The plugin does not tolerate Navarch's cordon, which must stay. The node's GPUs are unknown.
    KeptOut,
}

/// A scheduler snapshot with its nodes matched to fleet nodes.
#[derive(Debug, Default)]
pub(crate) struct SchedulerView {
    /// The scheduler's display name.
    pub(super) name: &'static str,
    /// The client that has polled it.
    pub(super) client: Option<Weak<dyn Scheduler>>,
    pub(super) snapshot: Snapshot,
    /// When the poll started, in milliseconds on the replicated clock.
    pub(crate) at_ms: u64,
    /// The time for schedules and maintenance windows.
    pub(super) calendar: LogTime,
    /// The lost nodes that also do not respond to the scheduler, with the time this leader first
    /// observed that.
    pub(super) unresponsive_since_ms: BTreeMap<String, u64>,
    /// The position of each matched fleet node in the scheduler's node list, by node ID.
    pub(super) indexes: BTreeMap<String, usize>,
    /// Positions in the scheduler's node list of nodes whose machine has been terminated.
    pub(super) gone: Vec<usize>,
    /// The busy scheduler node that has the address of an unmatched fleet node, by the latter's ID.
    pub(super) contested: BTreeMap<String, usize>,
    /// The IDs of the nodes without an instance that the scheduler no longer lists.
    pub(super) unlisted: BTreeSet<String>,
    /// The unlisted nodes whose name now belongs to a new scheduler node.
    pub(super) superseded: BTreeSet<String>,
    /// Positions in the scheduler's node list of busy nodes that match no fleet node.
    pub(super) unmatched_busy: Vec<usize>,
    /// The pools whose nodes have joined the scheduler, and are all missing from it now.
    pub(super) unknown_pools: BTreeSet<String>,
    /// Whether the scheduler lists no fleet node at all, although several had joined it.
    pub(super) knows_no_node: bool,
    /// The nodes that the scheduler cannot use, by node ID.
    pub(super) not_ready: BTreeMap<String, NotReady>,
    /// The nodes that have joined the scheduler, unless the fleet state records that.
    pub(super) joined: BTreeSet<String>,
    /// The device plugins that need time or an action, by node ID.
    pub(super) plugins: BTreeMap<String, PluginState>,
    /// The repaired nodes that are uncordoned before their verification ends, so that their device
    /// plugin can start.
    pub(super) opened: BTreeSet<String>,
    /// What Navarch has asked the scheduler to evict, by node ID.
    pub(super) evicted: BTreeMap<String, Evicted>,
    /// The replicas of this group, by the ID of their node.
    pub(super) replicas: BTreeMap<String, Hosted>,
    /// The nodes whose machine is asleep or waking up.
    pub(super) asleep: BTreeSet<String>,
    /// The key of an unknown taint that keeps its pool's jobs off a node, by node ID.
    pub(super) odd_taints: BTreeMap<String, String>,
    /// The GPU processes of the nodes that are out of service, by node ID.
    pub(super) processes: BTreeMap<String, GpuProcesses>,
    /// The names of the nodes whose GPUs have work that the scheduler does not know, while jobs are waiting.
    pub(super) occupied: BTreeSet<String>,
    /// The GPUs of the largest replica that has room, and is about to be evicted.
    pub(super) largest_leaving: u32,
    /// The IDs of the draining nodes for whose replicas this poll has looked for room.
    pub(super) room_assessed: BTreeSet<String>,
    /// The pools with a machine that has been idle for twice their scale-down cooldown.
    pub(crate) long_idle: BTreeSet<String>,
    /// The job demand of each pool that autoscales on scheduler demand, by pool name.
    pub(crate) demands: BTreeMap<String, PoolDemand>,
}

impl SchedulerView {
    /// Returns an error message if the scheduler no longer lists any node of the pool or of
    /// the fleet, in which case their jobs are unknown.
    pub(super) fn doubt(&self, pool: Option<&str>) -> Option<String> {
        let of = match pool.filter(|pool| self.unknown_pools.contains(*pool)) {
            Some(pool) => format!("pool {pool}"),
            None => self.knows_no_node.then(|| "the fleet".to_owned())?,
        };
        Some(format!("{} knows no node of {of}; check the `notifier` settings", self.name))
    }

    pub(super) fn job_gpus<'a>(
        &self,
        fleet: &FleetState,
        node: &Node,
        seen: &'a SchedulerNode,
    ) -> JobGpus<'a> {
        JobGpus::new(fleet, node, seen, self.processes.get(node.id.as_str()))
    }

    /// Returns the fleet nodes that the scheduler lists, each with its scheduler node, in the order of their IDs.
    pub(super) fn matched<'a>(
        &'a self,
        fleet: &'a FleetState,
    ) -> impl Iterator<Item = (&'a Node, &'a SchedulerNode)> + Clone {
        self.indexes
            .iter()
            .filter_map(|(id, at)| Some((&**fleet.node(id)?, self.snapshot.nodes.get(*at)?)))
    }

    /// Returns the scheduler node that matches a fleet node, if there is one.
    pub(crate) fn node(&self, node_id: &str) -> Option<&SchedulerNode> {
        self.snapshot.nodes.get(*self.indexes.get(node_id)?)
    }
}
