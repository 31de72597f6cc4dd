use std::sync::Arc;

use navarch_proto::{
    api::{HealthStatus, NodeLocation, NodeStatus},
    fleet::{NodeInventory, TrackRecord, Unconfirmed},
};

use super::{
    inventory, liveness::Liveness, recent_request_ids::RecentRequestIds,
    scheduling_state::SchedulingState,
};
use crate::{
    breaker::model::Zone,
    health::model::Health,
    ids::{InstanceId, NodeId, NodeNumber, PoolName, Revision},
    limits::MAX_REASON_BYTES,
    operation::lifecycle::Lifecycle,
    replay::feature::Feature,
    scheduler::model::SchedulerStatus,
    text::stored,
    time::LogTime,
};

/// The label under which an agent names its pool.
pub const POOL_LABEL: &str = "pool";
/// The label under which an agent names the instance that it runs on.
pub const INSTANCE_LABEL: &str = "navarch.instance";

/// A GPU machine as its agent registered it. Scheduling state, health and liveness are tracked
/// independently.
///
/// A fleet of 200,000 nodes must fit in memory, so clones share strings and the inventory stays
/// packed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Node {
    /// The id that the agent reports.
    pub id: NodeId,
    /// A compact ID that identifies the node in heartbeat batches in the Raft log.
    pub number: NodeNumber,
    /// The provider that the agent reports. Like the region, zone and type, it may be empty.
    pub provider: Arc<str>,
    /// The provider's region.
    pub region: Arc<str>,
    /// The provider's zone.
    pub zone: Arc<str>,
    /// The provider's type of machine.
    pub instance_type: Arc<str>,
    /// The node's GPUs and metadata, in a compact encoding.
    pub inventory: Arc<[u8]>,
    /// How many GPUs the inventory holds.
    pub gpu_count: u32,
    /// The node's pool, from its instance, from a selector, or else from its `pool` label.
    pub pool: Option<PoolName>,
    /// The time at which the node entered its pool. Pool-scoped callers cannot see earlier history.
    /// Not set at level 0.
    pub pool_since: LogTime,
    /// Whether the node joined with a pool-scoped token and so cannot change its pool.
    pub keeps_pool: bool,
    /// The external pools whose selector or partition matches the node, sorted by name.
    pub(crate) selected_by: Arc<[PoolName]>,
    /// Whether several pools claim the node, or it cannot move to its new pool yet.
    pub is_disputed: bool,
    /// The node's instance, or `None` for a standalone node whose machine Navarch does not manage.
    pub instance_id: Option<InstanceId>,
    /// Incremented each time the node registers.
    pub incarnation: u64,
    /// Incremented by each change to the node record.
    pub revision: Revision,
    /// The time of the last registration.
    pub registered_at: LogTime,
    /// The request id of the last registration. A retry with the same id changes nothing.
    pub last_request_id: Arc<str>,
    /// Request ids of earlier registrations, used to ignore delayed duplicates.
    pub(crate) earlier_requests: RecentRequestIds,
    /// The request id of the last report that changed the health, so that a retry counts once.
    pub last_report_id: Arc<str>,
    /// Request ids of earlier reports, used to ignore delayed duplicates.
    pub(crate) earlier_reports: RecentRequestIds,
    /// The BLAKE3 hash of the agent's per-node secret, if it has one.
    pub secret: Option<Arc<[u8; 32]>>,
    /// The BLAKE3 hash of the agent's next secret, which is also accepted.
    pub next_secret: Option<Arc<[u8; 32]>>,
    /// The cordon and drain state.
    pub scheduling_state: SchedulingState,
    /// The reason for the cordon and drain state.
    pub scheduling_reason: Arc<str>,
    /// Whether the node is cordoned until its preflight check passes. Any operator decision clears
    /// this.
    pub awaits_preflight: bool,
    /// The versions and hardware counts that the agent reports. See [`Node::machine_facts`].
    pub(crate) machine_facts: Arc<str>,
    /// The sources that the agent can read. See [`Node::coverage`].
    pub(crate) coverage: Arc<str>,
    /// The node's labels in Kubernetes, as lines of `KEY=VALUE`. Needs feature level 5.
    pub(crate) scheduler_labels: Arc<str>,
    /// The time at which the node was cordoned as a spare. Any other scheduling change clears this.
    pub spare_since: Option<LogTime>,
    /// Whether the node was a spare when its last drain or cordon began.
    pub(crate) spare_before_drain: bool,
    /// The node's status in its scheduler, or `None` if all fields have default values.
    pub scheduler: Option<Arc<SchedulerStatus>>,
    /// Whether the node's scheduler could ever use it, or the node that it replaces.
    pub(crate) joined_scheduler: bool,
    /// The node's health according to its reports.
    pub health: Health,
    /// Whether the node is sending heartbeats.
    pub liveness: Liveness,
    /// The node's reported problems, cordons and current operation. From feature level 2 on,
    /// `scheduling_state` and `health` are derived from them.
    pub(crate) lifecycle: Option<Arc<Lifecycle>>,
    /// The node's switch path and NVLink domain. See [`Node::location`].
    pub(crate) location: Option<Arc<NodeLocation>>,
    /// The node's recent repairs, checks and jobs.
    pub(crate) track_record: Option<Arc<TrackRecord>>,
    /// Set from a restore until the node's agent has reported. Needs feature level 5.
    pub(crate) unconfirmed: Option<Arc<Unconfirmed>>,
}

impl Node {
    /// Returns the hashes of the secrets that the node's agent may authenticate with.
    pub fn secrets(&self) -> impl Iterator<Item = &[u8; 32]> {
        [&self.secret, &self.next_secret].into_iter().filter_map(|hash| hash.as_deref())
    }

    /// Returns the node's API status. The first status that applies is used, in this order:
    /// terminated, draining, unhealthy (which includes lost nodes), cordoned, active.
    pub fn status(&self) -> NodeStatus {
        match self.scheduling_state {
            SchedulingState::Terminated => NodeStatus::Terminated,
            SchedulingState::Draining(_) => NodeStatus::Draining,
            SchedulingState::Cordoned | SchedulingState::Active
                if self.health.latched || self.is_lost() =>
            {
                NodeStatus::Unhealthy
            }
            SchedulingState::Cordoned => NodeStatus::Cordoned,
            SchedulingState::Active => NodeStatus::Active,
        }
    }

    /// Returns the API health status: the last verdict, or unhealthy if the node is lost.
    pub fn health_status(&self) -> HealthStatus {
        if self.is_lost() { HealthStatus::Unhealthy } else { self.health.verdict }
    }

    /// Assigns the node to a pool and, from level 1 on, records the time of the change.
    pub(crate) fn enter_pool(&mut self, pool: Option<PoolName>, level: u32, now: LogTime) {
        if self.pool != pool && Feature::AuditLog.is_in(level) {
            self.pool_since = now;
        }
        self.pool = pool;
    }

    /// Returns whether the node's machine is terminated.
    pub fn is_gone(&self) -> bool {
        self.scheduling_state == SchedulingState::Terminated
    }

    /// Returns whether the node has an active unhealthy verdict and is not terminated.
    pub fn has_unhealthy_verdict(&self) -> bool {
        self.health.latched && !self.is_gone()
    }

    /// Returns whether the node was declared lost for missing heartbeats.
    pub fn is_lost(&self) -> bool {
        match self.liveness {
            Liveness::Lost(_) => true,
            Liveness::Beating => false,
        }
    }

    /// Returns the reason for the node's current status.
    pub fn reason(&self) -> &str {
        match (self.status(), &self.liveness) {
            (NodeStatus::Unhealthy, Liveness::Lost(loss)) if !self.health.latched => &loss.reason,
            (NodeStatus::Unhealthy, _) => &self.health.reason,
            _ => &self.scheduling_reason,
        }
    }

    /// Returns the reason to record when the node is replaced for being unhealthy.
    pub fn replacement_reason(&self) -> Arc<str> {
        let reason = format!("node {} is unhealthy: {}", self.id, self.health.reason);
        stored(&reason, MAX_REASON_BYTES)
    }

    /// Returns the node's provider, region and zone.
    pub fn zone_key(&self) -> Zone {
        let Self { provider, region, zone, .. } = self;
        Zone { provider: provider.clone(), region: region.clone(), zone: zone.clone() }
    }

    /// Returns whether the node's status is anything other than active.
    pub fn wants_attention(&self) -> bool {
        self.status() != NodeStatus::Active
    }

    /// Returns the id of the machine's current boot, or an empty string if the agent reports none.
    pub fn boot_id(&self) -> String {
        self.metadata().boot_id
    }

    /// Returns the node's region, zone and instance type.
    #[doc(hidden)]
    pub fn region_zone_and_type(&self) -> [&str; 3] {
        [&self.region, &self.zone, &self.instance_type]
    }

    /// Returns the node's labels in Kubernetes, sorted by key.
    #[doc(hidden)]
    pub fn scheduler_labels(&self) -> impl Iterator<Item = (&str, &str)> {
        self.scheduler_labels.lines().filter_map(|line| line.split_once('='))
    }

    /// Returns whether the node has all of these labels, from its agent or else from Kubernetes.
    pub fn has_labels<'a>(
        &self,
        wanted: impl IntoIterator<Item = (&'a String, &'a String)>,
    ) -> bool {
        let labels = self.metadata().labels;
        wanted.into_iter().all(|(key, value)| match labels.get(key) {
            Some(own) => own == value,
            None => self.scheduler_labels().any(|label| label == (key, value)),
        })
    }

    /// Decodes the node's metadata, which is faster than decoding its whole inventory.
    pub fn metadata(&self) -> navarch_proto::api::NodeMetadata {
        inventory::metadata(&self.inventory).unwrap_or_default()
    }

    /// Decodes the node's GPUs and metadata.
    pub fn inventory(&self) -> NodeInventory {
        // Decoding cannot fail: this crate encoded the bytes, and snapshot loading validates them.
        inventory::unpack(&self.inventory).unwrap_or_default()
    }
}

/// Returns the status's name for events and messages.
pub(crate) fn status_word(status: NodeStatus) -> &'static str {
    match status {
        NodeStatus::Unknown => "unknown",
        NodeStatus::Active => "active",
        NodeStatus::Cordoned => "cordoned",
        NodeStatus::Draining => "draining",
        NodeStatus::Unhealthy => "unhealthy",
        NodeStatus::Terminated => "terminated",
    }
}
