//! Read-only queries. Only queries that return the whole fleet scan it.

use std::sync::Arc;

use navarch_proto::{
    api::FleetEvent,
    fleet::{FleetSpec, RequestKey, Settings},
};

use crate::{
    idempotency_table::{Lookup, RequestId},
    ids::{NodeId, NodeNumber},
    limits::RETAIN_RULE_REMARKS_MS,
    model::{
        Adoption, GpuRecord, Instance, InstanceState, LastSeen, Node, NodeCommand, NodeHistory,
        Pool, PoolCounts, PoolMetrics, QuarantinedGpu, RuleNotice, RuleNoticeKey,
    },
    state::{FleetState, Session},
    time::LogTime,
    wording::wording,
};

/// Queries for the replicated clock, the leader session and the configuration.
impl FleetState {
    /// Returns the replicated clock's time, as of the last applied log entry.
    pub fn log_time(&self) -> LogTime {
        self.log_time
    }

    /// Returns the replicated clock's time, in milliseconds since the Unix epoch.
    pub fn log_time_ms(&self) -> u64 {
        self.log_time.as_ms()
    }

    /// Returns the current leader session.
    pub fn session(&self) -> &Session {
        &self.session
    }

    /// Returns the cluster id that labels every machine. It is the group id, unless the fleet was
    /// restored from another group's snapshot.
    pub fn cluster_id<'a>(&'a self, group_id: &'a str) -> &'a str {
        if self.machine_tag.is_empty() { group_id } else { &self.machine_tag }
    }

    /// Returns the details of the restore while a restored fleet awaits review (adopt mode).
    pub fn adoption(&self) -> Option<Adoption> {
        self.adoption
    }

    /// Returns the time of the last snapshot restore in Unix milliseconds, or 0 if there was none.
    pub fn restored_ms(&self) -> u64 {
        self.restored_ms
    }

    /// Returns an explanation if another group has taken over the machines. A superseded group
    /// launches and terminates nothing.
    pub fn superseded(&self) -> Option<String> {
        (self.superseded_ms > 0).then(|| {
            wording!(self.level(), superseded(LogTime::from_ms(self.superseded_ms).to_timestamp()))
        })
    }

    /// Returns the applied configuration, if any, with providers and pools sorted by name.
    pub fn spec(&self) -> Option<&Arc<FleetSpec>> {
        self.spec.as_ref()
    }

    /// Returns the effective settings, including defaults.
    pub fn settings(&self) -> &Arc<Settings> {
        &self.settings
    }

    /// Returns the configuration's revision, or 0 if none was ever applied.
    pub fn spec_revision(&self) -> u64 {
        self.spec_revision
    }

    /// Returns the health policy's revision, which every verdict carries.
    pub fn policy_revision(&self) -> u64 {
        self.policy_revision
    }
}

/// Queries for nodes.
impl FleetState {
    /// Returns the node with this id.
    pub fn node(&self, id: &str) -> Option<&Arc<Node>> {
        self.nodes.get(id)
    }

    /// Returns the ID of the node with this number, which identifies it in heartbeat batches.
    pub fn node_by_number(&self, number: NodeNumber) -> Option<&NodeId> {
        self.nodes.by_number(number)
    }

    /// The node that runs on an instance.
    pub fn node_of_instance(&self, instance_id: &str) -> Option<&Arc<Node>> {
        let instance = self.instances.get(instance_id)?;
        let node = self.nodes.get(instance.node_id.as_ref()?.as_str())?;
        (node.instance_id.as_ref() == Some(&instance.id)).then_some(node)
    }

    /// The instance that a node runs on.
    pub fn instance_of(&self, node: &Node) -> Option<&Arc<Instance>> {
        self.instances.get(node.instance_id.as_ref()?.as_str())
    }

    /// All nodes, by id.
    pub fn nodes(&self) -> impl Iterator<Item = &Arc<Node>> {
        self.nodes.iter()
    }

    /// Returns the nodes after `id`, sorted by id, for pagination.
    pub fn nodes_after<'a>(&'a self, id: &'a str) -> impl Iterator<Item = &'a Arc<Node>> {
        self.nodes.after(id)
    }

    /// How many nodes there are.
    pub fn node_count(&self) -> usize {
        self.nodes.len()
    }

    /// The nodes that count towards a pool, by id.
    pub fn nodes_in_pool<'a>(
        &'a self,
        pool: &str,
    ) -> impl Iterator<Item = &'a Arc<Node>> + use<'a> {
        self.nodes.in_pool(pool)
    }

    /// How many nodes count towards a pool.
    pub fn node_count_in_pool(&self, pool: &str) -> usize {
        self.nodes.count_in_pool(pool)
    }

    /// Returns the nodes whose status is not active, sorted by id.
    pub fn inactive_nodes(&self) -> impl Iterator<Item = &Arc<Node>> {
        self.nodes.inactive()
    }

    /// The old name of [`Self::inactive_nodes`].
    #[deprecated(since = "0.3.0", note = "renamed to `inactive_nodes`")]
    pub fn nodes_wanting_attention(&self) -> impl Iterator<Item = &Arc<Node>> {
        self.inactive_nodes()
    }

    /// Returns the non-terminated nodes with an active unhealthy verdict that involves `rule`. An
    /// empty `pool` means all pools.
    pub fn standing_verdicts<'a>(
        &'a self,
        rule: &'a str,
        pool: &'a str,
    ) -> impl Iterator<Item = &'a Arc<Node>> {
        self.nodes.inactive().filter(move |node| {
            let of_pool = node.pool.as_ref().is_some_and(|name| name.as_str() == pool);
            node.has_unhealthy_verdict()
                && node.health.is_found_by(rule)
                && (pool.is_empty() || of_pool)
        })
    }

    /// Returns the time of the node's last heartbeat that was written to the Raft log.
    pub fn last_seen(&self, number: NodeNumber) -> Option<LastSeen> {
        self.nodes.last_seen(number)
    }

    /// Returns the last heartbeat times of all nodes, by number. A new leader starts from these.
    pub fn all_last_seen(&self) -> impl Iterator<Item = (NodeNumber, LastSeen)> {
        self.nodes.all_last_seen()
    }
}

/// Queries for node health.
impl FleetState {
    /// Returns a node's recent health events, if it reported any.
    pub fn history(&self, node: &str) -> Option<&Arc<NodeHistory>> {
        self.histories.get(node)
    }

    /// Returns the number of retained health events across all nodes.
    pub fn remembered_events(&self) -> usize {
        self.histories.events()
    }

    /// Returns the number of health events dropped or evicted for lack of space.
    pub fn displaced_events(&self) -> u64 {
        self.histories.displaced()
    }

    /// Returns whether this health rule error or dry-run match was already logged recently.
    pub fn has_rule_remark(&self, key: &RuleNoticeKey, now: LogTime) -> bool {
        let made = self.rule_remarks.get(key);
        made.is_some_and(|remark| remark.at.plus_ms(RETAIN_RULE_REMARKS_MS) > now)
    }

    /// Returns the errors and dry-run matches of health rules from roughly the last hour.
    pub fn rule_remarks(&self) -> impl Iterator<Item = (&RuleNoticeKey, &RuleNotice)> {
        self.rule_remarks.iter()
    }
}

/// Queries for instances.
impl FleetState {
    /// Returns the instance with this id.
    pub fn instance(&self, id: &str) -> Option<&Arc<Instance>> {
        self.instances.get(id)
    }

    /// The instance of a provider's machine.
    pub fn instance_by_ref(&self, provider: &str, provider_ref: &str) -> Option<&Arc<Instance>> {
        self.instances.by_ref(provider, provider_ref)
    }

    /// Finds an instance by its Navarch id or its provider's machine id.
    pub fn find_instance(&self, either_id: &str) -> Option<&Arc<Instance>> {
        self.instances.get(either_id).or_else(|| self.instances.by_any_ref(either_id))
    }

    /// All instances, by id.
    pub fn instances(&self) -> impl Iterator<Item = &Arc<Instance>> {
        self.instances.iter()
    }

    /// Returns the instances after `id`, sorted by id, for pagination.
    pub fn instances_after<'a>(&'a self, id: &'a str) -> impl Iterator<Item = &'a Arc<Instance>> {
        self.instances.after(id)
    }

    /// How many instances there are.
    pub fn instance_count(&self) -> usize {
        self.instances.len()
    }

    /// A pool's instances, by id.
    pub fn instances_in_pool<'a>(
        &'a self,
        pool: &str,
    ) -> impl DoubleEndedIterator<Item = &'a Arc<Instance>> + use<'a> {
        self.instances.in_pool(pool)
    }

    /// The instances in a state, by id.
    pub fn instances_in_state(&self, state: InstanceState) -> impl Iterator<Item = &Arc<Instance>> {
        self.instances.in_state(state)
    }

    /// How many instances are in a state.
    pub fn instance_count_in_state(&self, state: InstanceState) -> usize {
        self.instances.count_in_state(state)
    }

    /// Counts a provider's machines that are not confirmed terminated.
    pub fn machines_at(&self, provider: &str) -> u32 {
        self.instances.occupying(provider)
    }

    /// Returns the currently quarantined GPUs, sorted by UUID.
    pub fn given_up_gpus(&self) -> impl Iterator<Item = (&str, &QuarantinedGpu)> {
        let known = self.given_up_gpus.iter().map(|(uuid, known)| (&**uuid, &known.gpu));
        known.filter(|(_, gpu)| gpu.until > self.log_time)
    }

    /// Returns a GPU's quarantine record, if the quarantine is active.
    pub fn given_up_gpu(&self, uuid: &str) -> Option<&QuarantinedGpu> {
        let known = self.given_up_gpus.get(uuid).map(|known| &known.gpu);
        known.filter(|gpu| gpu.until > self.log_time)
    }

    /// Returns a GPU's incident history by UUID. Incidents that name no GPU are stored under the
    /// node id.
    pub fn gpu_record(&self, gpu: &str) -> Option<&Arc<GpuRecord>> {
        self.gpu_records.get(gpu)
    }
}

/// Queries for pools.
impl FleetState {
    /// Returns the pool with this name.
    pub fn pool(&self, name: &str) -> Option<&Arc<Pool>> {
        self.pools.get(name)
    }

    /// All pools, by name.
    pub fn pools(&self) -> impl Iterator<Item = &Arc<Pool>> {
        self.pools.values()
    }

    /// Returns the metrics pushed for a pool. Some values may have expired.
    pub fn pool_metrics(&self, name: &str) -> PoolMetrics {
        self.pool_metrics.get(name).copied().unwrap_or_default()
    }

    /// Returns a pool's instance counts.
    pub fn pool_counts(&self, name: &str) -> PoolCounts {
        self.instances.counts(name)
    }
}

/// Queries for node commands.
impl FleetState {
    /// Returns the command with this id.
    pub fn command(&self, id: &str) -> Option<&Arc<NodeCommand>> {
        self.commands.get(id)
    }

    /// A node's commands, in the order they were issued in; at most 200.
    pub fn commands_of(&self, node: &str) -> Vec<Arc<NodeCommand>> {
        let mut commands: Vec<Arc<NodeCommand>> =
            self.commands.open(node).chain(self.commands.finished(node)).cloned().collect();
        commands.sort_by_key(|command| command.sequence);
        commands
    }

    /// A node's commands that are not acknowledged, in the order they were issued in; at most 100.
    pub fn open_commands_of<'a>(
        &'a self,
        node: &str,
    ) -> impl Iterator<Item = &'a Arc<NodeCommand>> + use<'a> {
        self.commands.open(node)
    }
}

/// Queries for the event log.
impl FleetState {
    /// The fleet events after an index, oldest first, at most `limit`.
    pub fn events_since(&self, index: u64, limit: usize) -> impl Iterator<Item = &Arc<FleetEvent>> {
        self.journal.since(index, limit)
    }

    /// Returns the audit events after `index`, oldest first. They are retained longer than other
    /// events.
    pub fn audited_since(&self, index: u64) -> impl Iterator<Item = &Arc<FleetEvent>> {
        self.audit.since(index)
    }

    /// Returns the index of the newest event, or 0 if there is none.
    pub fn last_event_index(&self) -> u64 {
        self.journal.next_index().saturating_sub(1)
    }

    /// Returns the index of the oldest retained event, or the next index if none is retained.
    pub fn first_event_index(&self) -> u64 {
        self.journal.first_index()
    }

    /// Returns the index of the last event delivered to all observers, or 0 if there never was an
    /// observer.
    pub fn observed_event_index(&self) -> u64 {
        self.observed_event_index
    }
}

/// Queries for the stored outcomes of API requests.
impl FleetState {
    /// Returns whether an outcome is stored under this request id, even for a different payload.
    pub fn remembers(&self, key: &RequestKey) -> bool {
        let id = RequestId {
            request_id: Arc::from(key.request_id.as_str()),
            method: Arc::from(key.method.as_str()),
            principal: Arc::from(key.principal.as_str()),
        };
        !matches!(self.requests.lookup(&id, &key.payload_hash, self.log_time), Lookup::New)
    }

    /// Returns the number of request outcomes that are stored for idempotent retries.
    pub fn remembered_requests(&self) -> usize {
        self.requests.len()
    }
}
