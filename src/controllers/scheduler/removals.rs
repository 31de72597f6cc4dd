//! Finds the nodes whose machines their owner has removed. That takes two witnesses: the scheduler
//! no longer lists the node, and its agent is silent.

use std::collections::{BTreeMap, BTreeSet};

use navarch_fleet::{FleetState, HoldOwner, Node, NodeNumber, limits::MAX_REFRESHED};
use navarch_proto::fleet::{
    MachineActivity, NotifierSpec, RemoveNodes, proposal::Kind, remove_nodes::Entry,
};
use navarch_scheduler::SchedulerNode;
use navarch_store::liveness::Liveness;

use super::{matching::host_name, view::SchedulerView};

/// How much later than an agent's last heartbeat a scheduler node must have been created for a new
/// leader to take it for another machine: one minute, which covers the lag of logged heartbeats.
const CREATED_AFTER_MS: u64 = 60_000;

/// The scheduler node that a fleet node last had.
struct Identity {
    uid: String,
    provider_id: String,
    listed_ms: u64,
}

/// The identities that this leader has seen for the nodes without an instance.
#[derive(Default)]
pub(super) struct Removals(BTreeMap<NodeNumber, Identity>);

impl Removals {
    /// Notes the nodes that the scheduler no longer lists, and returns the proposals that remove
    /// those that are gone. A new machine with such a node's name is not matched to it.
    pub(super) fn assess(
        &mut self,
        fleet: &FleetState,
        spec: &NotifierSpec,
        liveness: &Liveness,
        view: &mut SchedulerView,
    ) -> Vec<Kind> {
        self.0.retain(|number, _| fleet.node_by_number(*number).is_some());
        let nodes = fleet.nodes().filter(|node| {
            node.instance_id.is_none()
                && !node.is_orphan_being_removed()
                && fleet.notifier_of(node.pool.as_ref()) == Some(spec)
        });
        let is_known_cluster = !view.indexes.is_empty();
        let (mut names, mut gone, mut has_live_node) = (None, Vec::new(), false);
        for node in nodes {
            let id = node.id.as_str();
            let mut has_new_agent = node.has_booted_since_hand_over();
            // An operator who has cordoned a node may have deleted it only for the maintenance.
            let mut may_return = node.hand_over().is_none()
                && node.operator_hold().is_some_and(|hold| hold.owner == HoldOwner::Operator);
            match view.node(id) {
                Some(seen) if self.is_other_machine(node, seen) => {
                    may_return = false;
                    has_new_agent |= self
                        .0
                        .get(&node.number)
                        .is_some_and(|one| one.listed_ms < node.registered_at.as_ms());
                }
                Some(seen) if self.is_successor(fleet, liveness, node, seen) => {}
                Some(seen) => {
                    self.remember(node, seen, view.at_ms);
                    continue;
                }
                None if !self.was_removed(node, view) => continue,
                None if has_name(node, names.get_or_insert_with(|| unmatched_names(view))) => {
                    continue;
                }
                None => {}
            }
            view.superseded.extend(view.indexes.remove_entry(id).map(|(id, _)| id));
            view.unlisted.insert(id.to_owned());
            match has_new_agent || is_silent(fleet, liveness, node, view.at_ms) {
                true if may_return => {}
                true => gone.push(node),
                false => has_live_node = true,
            }
        }
        // If the scheduler lists none of the fleet's live nodes, it may be another cluster.
        gone.retain(|node| is_known_cluster || !has_live_node || node.hand_over().is_some());
        let reason = format!("the machine's owner removed it from {}", view.name);
        let entries: Vec<_> = gone.iter().map(|node| removal(node, &reason)).collect();
        let remove = |nodes: &[Entry]| Kind::RemoveNodes(RemoveNodes { nodes: nodes.to_vec() });
        entries.chunks(MAX_REFRESHED).map(remove).collect()
    }

    fn remember(&mut self, node: &Node, seen: &SchedulerNode, listed_ms: u64) {
        let (uid, provider_id) = (seen.ownership.uid.clone(), seen.ownership.provider_id.clone());
        self.0.insert(node.number, Identity { uid, provider_id, listed_ms });
    }

    /// Returns the UID and the provider ID that the node had.
    fn identity<'a>(&'a self, node: &'a Node) -> Option<(&'a str, &'a str)> {
        let logged = node.hand_over().filter(|one| !one.name.is_empty());
        let remembered = self.0.get(&node.number).map(|one| (&*one.uid, &*one.provider_id));
        logged.map(|one| (&*one.uid, &*one.provider_id)).or(remembered)
    }

    fn is_other_machine(&self, node: &Node, seen: &SchedulerNode) -> bool {
        let new = seen.ownership.provider_id.as_str();
        self.identity(node).is_some_and(|(_, old)| !old.is_empty() && !new.is_empty() && old != new)
    }

    /// Returns whether `seen` is a new scheduler node, and nothing shows that the old machine has
    /// only joined again.
    fn is_successor(
        &self,
        fleet: &FleetState,
        liveness: &Liveness,
        node: &Node,
        seen: &SchedulerNode,
    ) -> bool {
        let uid = seen.ownership.uid.as_str();
        // The creation time is rounded down to a second.
        let created_ms = seen.joined_ms.map_or(0, |at| at.saturating_add(1_000));
        let is_newer =
            |by_ms: u64| last_seen_ms(fleet, liveness, node).saturating_add(by_ms) < created_ms;
        match self.identity(node) {
            Some((old, _)) if old == uid => false,
            Some(_) if node.has_booted_since_hand_over() => true,
            Some(_) => is_newer(0),
            None => !uid.is_empty() && node.has_joined_scheduler() && is_newer(CREATED_AFTER_MS),
        }
    }

    /// Returns whether the node's absence from the listing is a removal. An empty listing proves
    /// nothing, unless the removal was requested or announced.
    fn was_removed(&self, node: &Node, view: &SchedulerView) -> bool {
        let is_expected = node.hand_over().is_some_and(|one| !one.name.is_empty())
            || matches!(node.activity(), MachineActivity::Removing | MachineActivity::Unlisted);
        let was_listed = node.has_joined_scheduler() || self.0.contains_key(&node.number);
        is_expected || (was_listed && !view.snapshot.nodes.is_empty())
    }
}

/// Returns the names of the scheduler nodes that match no fleet node, such as powered-down ones.
fn unmatched_names(view: &SchedulerView) -> BTreeSet<String> {
    let matched: BTreeSet<_> = view.indexes.values().collect();
    let others = view.snapshot.nodes.iter().enumerate().filter(|(at, _)| !matched.contains(at));
    let names = others.flat_map(|(_, seen)| seen.hosts.iter().chain([&seen.name]));
    names.filter(|name| !name.is_empty()).map(|name| host_name(name)).collect()
}

/// Returns whether the node may be listed under one of `names`, although it was not matched.
fn has_name(node: &Node, names: &BTreeSet<String>) -> bool {
    let host = node.inventory().metadata.unwrap_or_default().hostname;
    node.activity() != MachineActivity::Unlisted
        && [node.id.as_str(), host.as_str()]
            .into_iter()
            .any(|name| names.contains(&host_name(name)))
}

fn last_seen_ms(fleet: &FleetState, liveness: &Liveness, node: &Node) -> u64 {
    liveness.last_seen_ms(fleet, node.number).max(node.registered_at.as_ms())
}

/// Returns whether the node's heartbeats have stopped although the replicas accept connections.
pub(crate) fn is_silent(fleet: &FleetState, liveness: &Liveness, node: &Node, now_ms: u64) -> bool {
    liveness.has_timed_out(fleet, node, now_ms)
        && !liveness.refused_connections().any_recent(fleet, now_ms)
}

pub(crate) fn removal(node: &Node, reason: &str) -> Entry {
    let registered_ms = node.registered_at.as_ms();
    Entry { node_id: node.id.to_string(), registered_ms, reason: reason.to_owned() }
}
