use std::{
    cell::LazyCell,
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use navarch_fleet::{FleetState, Mode, Node, SchedulingState};
use navarch_proto::fleet::NotifierSpec;
use navarch_scheduler::{SchedulerNode, Snapshot};

use super::{neighbors::is_asleep, view::SchedulerView};

/// The result of matching a scheduler node to the fleet.
enum Match<'a> {
    Node(&'a Node),
    /// The node's machine belonged to the fleet and has been terminated.
    Gone,
    Unknown,
}

/// Matches the nodes in a scheduler snapshot to fleet nodes, first by machine ID and then by
/// unambiguous host name or address.
///
/// A machine that reuses an address can take over the earlier machine's Kubernetes Node, which keeps
/// the earlier ID. Source: aws/karpenter-provider-aws#2734.
pub(super) fn view(
    fleet: &FleetState,
    spec: &NotifierSpec,
    name: &'static str,
    mut snapshot: Snapshot,
) -> SchedulerView {
    let mut view = SchedulerView { name, ..SchedulerView::default() };
    let (mut matches, mut unknown) = (Vec::new(), Vec::new());
    for (index, seen) in snapshot.nodes.iter().enumerate().filter(|(_, seen)| seen.is_there) {
        match by_id(fleet, spec, seen) {
            Match::Node(node) => matches.push((node.id.as_str().to_owned(), index)),
            Match::Gone => view.gone.push(index),
            Match::Unknown => unknown.push(index),
        }
    }
    keep_best(matches, &mut view.indexes, &snapshot.nodes);
    let open = fleet.nodes().filter(|node| {
        is_live(node)
            && !view.indexes.contains_key(node.id.as_str())
            && fleet.notifier_of(node.pool.as_ref()) == Some(spec)
    });
    let hosts = hosts(fleet, open);
    let by_host = |seen: &SchedulerNode| {
        let mut names = seen.hosts.iter().chain([&seen.name]);
        names.find_map(|name| hosts.get(&host_name(name))?.as_deref())
    };
    unknown.extend(view.gone.iter().filter(|index| snapshot.nodes[**index].is_responding));
    let named = |index: usize| Some((by_host(&snapshot.nodes[index])?.to_owned(), index));
    let matches = unknown.into_iter().filter_map(named).collect();
    keep_best(matches, &mut view.indexes, &snapshot.nodes);
    // A sleeping node is also the placeholder for a machine that Navarch launches, so it matches only
    // other machines.
    let asleep =
        snapshot.nodes.iter().enumerate().filter(|(_, seen)| !seen.is_there && is_asleep(seen));
    for (index, id) in asleep.filter_map(|(index, seen)| Some((index, by_host(seen)?))) {
        if fleet.node(id).is_some_and(|node| node.instance_id.is_none()) {
            view.indexes.entry(id.to_owned()).or_insert(index);
        }
    }
    let known: BTreeSet<usize> = view.indexes.values().copied().collect();
    view.gone
        .retain(|index| !known.contains(index) && !is_observed(fleet, &snapshot.nodes[*index]));
    let nodes = snapshot.nodes.iter_mut().enumerate();
    for (index, seen) in nodes.filter(|(_, seen)| seen.is_there && !seen.work.is_empty()) {
        // If a new machine has reused this scheduler node's address, the jobs may be on either
        // machine until the old one is known to be gone.
        let rival =
            by_host(seen).filter(|id| seen.is_responding && !view.indexes.contains_key(*id));
        view.contested.extend(rival.map(|id| (id.to_owned(), index)));
        let is_contested = rival.is_some();
        if is_contested || !known.contains(&index) {
            seen.joined_ms.take_if(|_| is_contested);
            view.unmatched_busy.push(index);
        }
    }
    note_unknown_pools(fleet, spec, &mut view);
    view.snapshot = snapshot;
    keep_manual_cordons(fleet, &mut view);
    view
}

/// Restores overwritten cordons from the nodes' records, which outlast a change of leader.
fn keep_manual_cordons(fleet: &FleetState, view: &mut SchedulerView) {
    for (id, index) in &view.indexes {
        let record = fleet.node(id).and_then(|node| node.scheduler.as_ref());
        if let Some(record) = record.filter(|one| !one.is_automatic) {
            view.snapshot.nodes[*index].keep_manual_cordon(&record.cordoned_by_others);
        }
    }
}

/// Detects that all joined nodes (at least two) of a pool or the fleet are missing from the
/// scheduler. That suggests a wrong cluster or lost scheduler state, so the nodes may still be
/// running jobs.
fn note_unknown_pools(fleet: &FleetState, spec: &NotifierSpec, view: &mut SchedulerView) {
    let has_joined = |node: &&Arc<Node>| {
        fleet.instance_of(node).is_some_and(|instance| instance.is_live())
            && fleet.join_timeout_ms(node).is_some()
            && fleet.not_ready(node).is_none_or(|one| !one.is_joining)
    };
    // A scheduler may drop dead machines from its node list, so unlisted nodes suggest wrong
    // `notifier` settings only if at least one of them is alive.
    let is_suspicious =
        |missing: &[&Arc<Node>]| missing.len() > 1 && missing.iter().any(|node| !node.is_lost());
    let mut all_missing = Vec::new();
    for pool in fleet.pools().filter(|pool| fleet.notifier_of(Some(&pool.name)) == Some(spec)) {
        let nodes = || fleet.nodes_in_pool(pool.name.as_str());
        if !nodes().any(|node| view.indexes.contains_key(node.id.as_str())) {
            let missing: Vec<_> = nodes().filter(has_joined).collect();
            view.unknown_pools.extend(is_suspicious(&missing).then(|| pool.name.to_string()));
            all_missing.extend(missing);
        }
    }
    view.knows_no_node = view.indexes.is_empty() && is_suspicious(&all_missing);
}

/// Picks one scheduler node per fleet node, preferring responding and then busy nodes. A renamed
/// machine leaves a stale scheduler node behind, which would make the machine look idle and broken.
fn keep_best(
    matches: Vec<(String, usize)>,
    indexes: &mut BTreeMap<String, usize>,
    nodes: &[SchedulerNode],
) {
    let rank = |seen: &SchedulerNode| (seen.is_responding, !seen.work.is_empty());
    for (id, other) in matches {
        let best = indexes.entry(id).or_insert(other);
        if rank(&nodes[other]) > rank(&nodes[*best]) {
            *best = other;
        }
    }
}

fn by_id<'a>(fleet: &'a FleetState, spec: &NotifierSpec, seen: &SchedulerNode) -> Match<'a> {
    let mut is_gone = false;
    for id in seen.machine_ids.iter().filter(|id| !id.is_empty()) {
        let instance = fleet.find_instance(id);
        let on_it = instance.and_then(|one| fleet.node_of_instance(one.id.as_str()));
        if let Some(node) = on_it.or_else(|| fleet.node(id)).filter(|node| is_live(node)) {
            if fleet.notifier_of(node.pool.as_ref()) == Some(spec) {
                return Match::Node(node);
            }
        } else if let Some(instance) = instance.filter(|one| one.is_finished()) {
            // An abandoned launch request may still produce a machine, so a node that responds to
            // the scheduler is not treated as gone if its launch was never confirmed.
            is_gone |= instance.provider_ref.is_some() || !seen.is_responding;
        }
    }
    if is_gone { Match::Gone } else { Match::Unknown }
}

/// Returns whether a scheduler node's machine was in a pool that is in observe mode.
fn is_observed(fleet: &FleetState, seen: &SchedulerNode) -> bool {
    let instances = seen.machine_ids.iter().filter_map(|id| fleet.find_instance(id));
    let mut specs = instances.filter_map(|one| fleet.pool_spec(one.pool.as_str()));
    specs.any(|spec| Mode::of(spec) == Mode::Observe)
}

fn is_live(node: &Node) -> bool {
    node.scheduling_state != SchedulingState::Terminated
}

/// Maps the host names and addresses of unmatched fleet nodes to their node IDs. A name that
/// several nodes share maps to `None`.
///
/// The address of a machine that Navarch did not launch is left out if another agent reports it too,
/// as on overlapping networks. Once its owner removed the machine, it would match a different one.
pub(super) fn hosts<'a>(
    fleet: &FleetState,
    open: impl Iterator<Item = &'a Arc<Node>>,
) -> BTreeMap<String, Option<String>> {
    let mut hosts: BTreeMap<String, Option<String>> = BTreeMap::new();
    let reporters = LazyCell::new(|| by_address(fleet));
    for node in open {
        let mut metadata = node.inventory().metadata.unwrap_or_default();
        let is_rival = |other: &&Node| {
            other.id != node.id
                && fleet.notifier_of(other.pool.as_ref()) == fleet.notifier_of(node.pool.as_ref())
        };
        if node.instance_id.is_none()
            && reporters.get(&metadata.internal_ip).is_some_and(|all| all.iter().any(is_rival))
        {
            metadata.internal_ip.clear();
        }
        // The ID of a machine that Navarch did not launch may be its name in Slurm.
        let id = if node.instance_id.is_none() { node.id.as_str() } else { "" };
        let names = BTreeSet::from([
            host_name(&metadata.hostname),
            host_name(&metadata.internal_ip),
            id.to_ascii_lowercase(),
        ]);
        for name in names.into_iter().filter(|name| !name.is_empty()) {
            let one = Some(node.id.as_str().to_owned());
            hosts.entry(name).and_modify(|known| *known = None).or_insert(one);
        }
    }
    hosts
}

/// Groups the nodes that are not lost or terminated by their internal address.
fn by_address(fleet: &FleetState) -> BTreeMap<String, Vec<&Node>> {
    let mut all: BTreeMap<String, Vec<&Node>> = BTreeMap::new();
    for node in fleet.nodes().filter(|node| is_live(node) && !node.is_lost()) {
        let address = node.inventory().metadata.unwrap_or_default().internal_ip;
        all.entry(address).or_default().push(node);
    }
    all
}

/// Normalizes a host name by removing its domain, because host names are not always reported with a
/// domain. An IP address is kept whole.
pub(super) fn host_name(name: &str) -> String {
    let is_address = name.parse::<std::net::IpAddr>().is_ok();
    let short = if is_address { name } else { name.split('.').next().unwrap_or(name) };
    short.to_ascii_lowercase()
}
