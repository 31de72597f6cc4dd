//! Completes the registrations that early releases stored without a boot ID, a node secret or the
//! identities of the GPUs. The leader answers one heartbeat of such a node with `not_found`, on
//! which the agent registers again.

use std::{collections::HashMap, time::Duration};

use navarch_fleet::{AGENT_LABEL, Cause, FleetState, InstanceState, Node, NodeNumber, Step};
use navarch_host::{Mutex, MutexGuard};
use navarch_proto::api::NodeMetrics;

use crate::turns::Turns;

/// How often a node is asked to register. It is asked again only if it did not register, because
/// the response may have been lost.
const MAX_REQUESTS: u8 = 3;
/// The time between two requests to one node.
const REPEAT_AFTER_MS: u64 = 300_000;
/// The longest delay that a node is given. A node whose turn is later is asked at a later
/// heartbeat, so that its state cannot change much between the request and its registration.
const MAX_DELAY: Duration = Duration::from_secs(1);

/// The leader's record of which nodes must register again.
#[derive(Debug, Default)]
pub(crate) struct IncompleteRegistrations(Mutex<Records>);

#[derive(Debug, Default)]
struct Records {
    /// The nodes without a secret. A node that has one is complete.
    nodes: HashMap<u32, Record>,
    /// The times are durations since the Unix epoch.
    turns: Turns<Duration>,
}

#[derive(Clone, Copy, Debug)]
struct Record {
    /// The registration that the record describes. Another leader may have accepted a later one.
    incarnation: u64,
    requests_left: u8,
    next_request_ms: u64,
}

impl IncompleteRegistrations {
    /// Records that `node` has just registered, so that it is not asked again.
    pub(crate) fn record(&self, fleet: &FleetState, node: &Node) {
        if node.secret.is_none() {
            self.lock().insert(fleet, node, false);
        }
    }

    /// Handles a heartbeat with `metrics`. Returns a delay if the node must register again after it.
    pub(crate) fn request(
        &self,
        fleet: &FleetState,
        node: &Node,
        metrics: Option<&NodeMetrics>,
        now_ms: u64,
    ) -> Option<Duration> {
        if node.secret.is_some() {
            return None;
        }
        let mut records = self.lock();
        let known = records.nodes.get(&node.number.0).copied();
        let record = match known.filter(|one| one.incarnation == node.incarnation) {
            Some(record) => record,
            None => records.insert(fleet, node, lacks_boot_id(node)),
        };
        let is_due = record.requests_left > 0 && record.next_request_ms <= now_ms;
        if !is_due || !can_register_safely(fleet, node, metrics) {
            return None;
        }
        let delay = records.take_turn(now_ms, fleet.settings().max_registrations_per_second)?;
        let requests_left = record.requests_left - 1;
        let next_request_ms = now_ms.saturating_add(REPEAT_AFTER_MS);
        records.nodes.insert(node.number.0, Record { requests_left, next_request_ms, ..record });
        Some(delay)
    }

    /// Like [`Self::request`], for an agent that reports a GPU identity that was not stored.
    pub(crate) fn request_gpu_identity(
        &self,
        fleet: &FleetState,
        node: &Node,
        metrics: Option<&NodeMetrics>,
        now_ms: u64,
    ) -> Option<Duration> {
        // An operation may depend on the heartbeat's response, which the request would replace.
        let is_due = node.operation().is_none() && can_register_safely(fleet, node, metrics);
        let rate = fleet.settings().max_registrations_per_second;
        is_due.then(|| self.lock().take_turn(now_ms, rate))?
    }

    /// Like [`Self::request`], for a node that could not be rebooted, and has not registered since a
    /// restore. The snapshot may have an earlier boot ID.
    pub(crate) fn request_boot_id(
        &self,
        fleet: &FleetState,
        node: &Node,
        now_ms: u64,
    ) -> Option<Duration> {
        let operation =
            node.operation().filter(|_| node.registered_at.as_ms() < fleet.restored_ms())?;
        let is_due = operation.step() == Some(Step::Reboot)
            && operation.attempts > 0
            && operation.command.is_none()
            && !node.is_lost();
        is_due
            .then(|| self.lock().take_turn(now_ms, fleet.settings().max_registrations_per_second))?
    }

    fn lock(&self) -> MutexGuard<'_, Records> {
        self.0.lock()
    }
}

impl Records {
    fn insert(&mut self, fleet: &FleetState, node: &Node, is_incomplete: bool) -> Record {
        if self.nodes.len() > fleet.node_count().saturating_mul(2) {
            self.nodes.retain(|number, _| fleet.node_by_number(NodeNumber(*number)).is_some());
        }
        let requests_left = if is_incomplete { MAX_REQUESTS } else { 0 };
        let record = Record { incarnation: node.incarnation, requests_left, next_request_ms: 0 };
        self.nodes.insert(node.number.0, record);
        record
    }

    /// Returns the delay until the next free registration time, unless that is too far away.
    fn take_turn(&mut self, now_ms: u64, per_second: u32) -> Option<Duration> {
        let spacing = Duration::from_secs(1) / per_second.max(1);
        let now = Duration::from_millis(now_ms);
        Some(self.turns.take(now, spacing, MAX_DELAY)? - now)
    }
}

/// Returns whether a node that another leader registered has no boot ID, although its agent should
/// have one. Simulated nodes and load generators have no boot ID, and report no Linux release
/// either.
fn lacks_boot_id(node: &Node) -> bool {
    if !node.boot_id().is_empty() {
        return false;
    }
    let metadata = node.inventory().metadata.unwrap_or_default();
    match metadata.kernel_version.chars().next() {
        Some(first) => first.is_ascii_digit(),
        None => metadata.labels.contains_key(AGENT_LABEL),
    }
}

/// Returns whether a registration would be accepted now, and would not be mistaken for something
/// else.
fn can_register_safely(fleet: &FleetState, node: &Node, metrics: Option<&NodeMetrics>) -> bool {
    let is_running = !node.is_gone()
        && !node.is_lost()
        && fleet.instance_of(node).is_none_or(|one| one.state == InstanceState::Running);
    // During a repair or a cloud's interruption, a registration is evidence of a reboot.
    let awaits_reboot = node.operation().is_some_and(|one| one.cause == Cause::Interruption)
        || fleet
            .open_commands_of(node.id.as_str())
            .any(|one| one.parameters.contains_key("boot_id"));
    // The agent lists its GPUs again, and would then no longer report one as missing.
    let has_all_gpus = metrics.is_none_or(|one| one.gpu_metrics.len() >= node.gpu_count as usize);
    is_running && !awaits_reboot && has_all_gpus
}

#[cfg(test)]
#[path = "incomplete_registrations_test.rs"]
mod tests;
