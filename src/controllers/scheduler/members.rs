//! Finds the members of external pools in the schedulers' latest polls.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use async_trait::async_trait;
use navarch_fleet::{EventKind, FleetState, Node, Pool, PoolName, limits::MAX_REFRESHED};
use navarch_proto::fleet::{
    ExternalPool, NodeSelection, RecordMembers, SelectionGaps, proposal::Kind,
};
use navarch_scheduler::SchedulerNode;
use navarch_store::leader::{Controller, LeaderSession, Report};

use super::{
    matching::{host_name, hosts},
    schedulers::{SchedulerAnswer, Schedulers},
    view::SchedulerView,
};
use crate::periods::IDLE_PERIOD;

/// The interval between passes while a pool has a selector, which is half that of the polls.
const PERIOD: Duration = Duration::from_secs(2);
/// How many nodes without an agent are named for a pool.
const MAX_EXAMPLES: usize = 3;

/// The controller that records which external pools select each node, and what their members cost.
/// A node keeps its pool while its scheduler is unreachable or does not list it.
pub(crate) struct Members(pub(crate) Schedulers);

/// A scheduler's poll, with the position in it of each fleet node that the scheduler lists.
struct Listing {
    view: Arc<SchedulerView>,
    positions: BTreeMap<String, usize>,
    has_agent: Vec<bool>,
}

/// A pool that selects nodes, with its scheduler's listing if that is recent.
struct Selector<'a> {
    pool: &'a Pool,
    external: &'a ExternalPool,
    listing: Option<Arc<Listing>>,
}

/// Returns whether a pool's selector or partition matches a scheduler node.
pub(super) fn selects(external: &ExternalPool, seen: &SchedulerNode) -> bool {
    let ExternalPool { node_selector, partition, .. } = external;
    match node_selector.is_empty() {
        true => !partition.is_empty() && seen.partitions.contains(partition),
        false => node_selector.iter().all(|(key, value)| seen.labels.get(key) == Some(value)),
    }
}

impl Selector<'_> {
    fn matches(&self, node: &Node) -> bool {
        let seen = self.listing.as_ref().and_then(|listing| {
            listing.view.snapshot.nodes.get(*listing.positions.get(node.id.as_str())?)
        });
        match seen {
            Some(seen) => selects(self.external, seen),
            None => node.selected_by().contains(&self.pool.name),
        }
    }

    fn gaps(&self) -> SelectionGaps {
        let Some(listing) = &self.listing else { return self.pool.selection_gaps() };
        let mut gaps = SelectionGaps { matches_nothing: true, ..SelectionGaps::default() };
        let nodes = listing.view.snapshot.nodes.iter().zip(&listing.has_agent);
        for (seen, has_agent) in nodes.filter(|(seen, _)| selects(self.external, seen)) {
            gaps.matches_nothing = false;
            if seen.is_there && !has_agent {
                gaps.without_agent += 1;
                gaps.examples.push(seen.name.clone());
            }
        }
        gaps.examples.sort_unstable();
        gaps.examples.truncate(MAX_EXAMPLES);
        gaps
    }
}

impl Members {
    fn selectors<'a>(&self, fleet: &'a FleetState, now_ms: u64) -> Vec<Selector<'a>> {
        let mut all: Vec<Selector<'a>> = Vec::new();
        for spec in fleet.selecting_pools() {
            let Some((pool, external)) = fleet.pool(&spec.name).zip(spec.external.as_ref()) else {
                continue;
            };
            let listing = if let SchedulerAnswer::Fresh(view) = self.0.of(fleet, &pool.name, now_ms)
            {
                let mut known = all.iter().filter_map(|one| one.listing.clone());
                let shared = known.find(|one| Arc::ptr_eq(&one.view, &view));
                shared.or_else(|| Some(Arc::new(self.listing(fleet, view, now_ms))))
            } else {
                None
            };
            all.push(Selector { pool, external, listing });
        }
        all
    }

    /// Adds the nodes that a poll has not matched, because they registered later or have no pool
    /// with this scheduler yet. A node that its own scheduler may list is left out, because two
    /// clusters can use the same names.
    fn listing(&self, fleet: &FleetState, view: Arc<SchedulerView>, now_ms: u64) -> Listing {
        let mut positions = view.indexes.clone();
        let mut has_agent = vec![false; view.snapshot.nodes.len()];
        positions.values().for_each(|position| has_agent[*position] = true);
        let is_unplaced = |node: &&Arc<Node>| {
            node.instance_id.is_none()
                && !view.indexes.contains_key(node.id.as_str())
                && match self.0.of_any(fleet, node.pool.as_ref(), now_ms) {
                    SchedulerAnswer::NoScheduler => true,
                    SchedulerAnswer::Fresh(own) => own.node(node.id.as_str()).is_none(),
                    SchedulerAnswer::NotYet | SchedulerAnswer::Silent(_) => false,
                }
        };
        let hosts = hosts(fleet, fleet.nodes().filter(is_unplaced));
        for (position, seen) in view.snapshot.nodes.iter().enumerate() {
            if has_agent[position] || !seen.is_there {
                continue;
            }
            let by_id = seen.machine_ids.iter().filter_map(|id| fleet.node(id)).find(is_unplaced);
            let mut names = seen.hosts.iter().chain([&seen.name]);
            let by_host = || names.find_map(|name| hosts.get(&host_name(name))?.clone());
            if let Some(id) = by_id.map(|node| node.id.to_string()).or_else(by_host) {
                positions.entry(id).or_insert(position);
                has_agent[position] = true;
            }
        }
        Listing { view, positions, has_agent }
    }

    fn plan(&self, fleet: &FleetState, now_ms: u64) -> Vec<Kind> {
        let selectors = self.selectors(fleet, now_ms);
        let mut nodes = Vec::new();
        for node in fleet.nodes().filter(|node| node.instance_id.is_none()) {
            let matching = selectors.iter().filter(|one| one.matches(node));
            let matches: Vec<PoolName> = matching.map(|one| one.pool.name.clone()).collect();
            if fleet.is_changed_by_selection(node, &matches) {
                let pools = matches.iter().map(ToString::to_string).collect();
                nodes.push(NodeSelection { node_id: node.id.to_string(), pools });
            }
        }
        let mut pools = BTreeMap::new();
        for pool in fleet.pools().filter(|pool| pool.external.is_some()) {
            let selector = selectors.iter().find(|one| one.pool.name == pool.name);
            let gaps = selector.map(Selector::gaps).unwrap_or_default();
            if gaps != pool.selection_gaps() || fleet.has_outdated_rate(pool) {
                pools.insert(pool.name.to_string(), gaps);
            }
        }
        let spec_revision = fleet.spec_revision();
        let record =
            |nodes, pools| Kind::RecordMembers(RecordMembers { spec_revision, nodes, pools });
        let of_pools = (!pools.is_empty()).then(|| record(Vec::new(), pools));
        let of_nodes = nodes.chunks(MAX_REFRESHED).map(|all| record(all.to_vec(), BTreeMap::new()));
        of_nodes.chain(of_pools).collect()
    }
}

#[async_trait]
impl Controller for Members {
    fn name(&self) -> &'static str {
        "pool-members"
    }

    fn period(&self, fleet: &FleetState, _: u64) -> Duration {
        if fleet.selecting_pools().next().is_some() { PERIOD } else { IDLE_PERIOD }
    }

    fn trigger_events(&self) -> &'static [EventKind] {
        &[EventKind::FleetSpecApplied]
    }

    async fn reconcile(&mut self, leader: &LeaderSession) -> Report {
        let mut report = Report::default();
        let steps = self.plan(&leader.view().fleet, leader.now_ms());
        let _ = leader.apply_steps(steps, &mut report).await;
        report
    }
}
