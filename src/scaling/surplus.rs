//! Selects the machines to terminate when a pool is above its target.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use navarch_fleet::{
    Cause, Domain, FleetState, Instance, InstanceState, LastSeen, LogTime, Node, SchedulingState,
};

use crate::preference::{Preference, Preferences};

/// The sort key for scale-down. The least one is removed first.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Rank<'a> {
    /// Draining nodes go first, then unhealthy ones, needless replacements and cordoned nodes.
    condition: u8,
    is_in_use: bool,
    preference: Preference,
    utilization: u8,
    /// False for a node that fails repeatedly.
    is_trusted: bool,
    /// The network domain that is easiest to empty goes first.
    domain: Option<DomainRank<'a>>,
    created_at: LogTime,
}

/// A network domain with its number of nodes in use and its total number of nodes.
type DomainRank<'a> = ((usize, usize), Domain<'a>);

/// Returns how many of a pool's machines must be terminated to reach `target`. Unconfirmed launch
/// requests are not counted, because they may never become machines. Machines that an outage has
/// made unreachable are not counted either, because they do no work.
pub fn surplus(fleet: &FleetState, pool: &str, target: u32) -> usize {
    let counts = fleet.pool_counts(pool);
    let wanted = target + fleet.wanted_spares(pool, target);
    let unreachable = if fleet.is_retiring(pool) { 0 } else { fleet.nodes_in_outage(pool).len() };
    let surplus = counts.size().saturating_sub(wanted).saturating_sub(counts.provisioning);
    (surplus as usize).saturating_sub(unreachable)
}

/// Returns the instances that a scale-down may terminate, in order of preference. It excludes
/// unanswered launch requests, instances that are being replaced, and the pool's required spares.
pub fn removal_order<'a>(
    fleet: &'a FleetState,
    pool: &str,
    target: u32,
    last_seen: impl Fn(&Node) -> Option<LastSeen>,
) -> Vec<&'a Arc<Instance>> {
    let is_removable = |one: &&Arc<Instance>| match one.state {
        InstanceState::PendingRegistration | InstanceState::Running => !one.is_being_replaced(),
        InstanceState::Provisioning
        | InstanceState::Terminating
        | InstanceState::Terminated
        | InstanceState::Failed => false,
    };
    // A node whose utilization is unknown is ranked as the busiest.
    let utilization =
        |node: &Node| last_seen(node).and_then(|seen| seen.utilization).unwrap_or(u8::MAX);
    let suspects = navarch_analysis::suspects(fleet, fleet.nodes_in_pool(pool), fleet.log_time());
    let suspects: BTreeSet<_> = suspects.into_iter().map(|one| one.node_id).collect();
    let mut domains = BTreeMap::<_, (usize, usize)>::new();
    let staying = fleet.nodes_in_pool(pool).filter(|node| condition(node) > 0);
    for (node, domain) in staying.filter_map(|node| Some((node, node.nearest_domain()?))) {
        let (in_use, all) = domains.entry(domain).or_default();
        (*in_use, *all) = (*in_use + usize::from(utilization(node) > 0), *all + 1);
    }
    let preferences = Preferences::new(fleet, pool);
    let rank = |one: &Arc<Instance>| {
        let node = fleet.node_of_instance(one.id.as_str());
        let (condition, utilization, node) = match node {
            // A replacement that is no longer needed goes right after the faulty machines.
            Some(node) if condition(node) > 1 && fleet.is_needless_replacement(one) => {
                (1, u8::MAX, None)
            }
            Some(node) => (condition(node), utilization(node), Some(node)),
            // An unregistered machine runs no work, so it ranks like an idle unhealthy node.
            None => (1, 0, None),
        };
        // What a machine costs does not matter while it cannot serve.
        let preferences = preferences.as_ref().filter(|_| condition > 1);
        let domain = node.and_then(|node| node.nearest_domain());
        Rank {
            condition,
            is_in_use: utilization > 0,
            preference: preferences.map(|all| all.of(one)).unwrap_or_default(),
            utilization,
            is_trusted: node.is_none_or(|node| !suspects.contains(node.id.as_str())),
            domain: domain.and_then(|one| Some((*domains.get(&one)?, one))),
            created_at: one.created_at,
        }
    };
    let spares = fleet.ready_spares(pool).take(fleet.wanted_spares(pool, target) as usize);
    let spares: BTreeSet<_> = spares.filter_map(|node| node.instance_id.as_ref()).collect();
    let instances =
        fleet.instances_in_pool(pool).filter(is_removable).filter(|one| !spares.contains(&one.id));
    let mut ranked: Vec<(Rank<'_>, &Arc<Instance>)> =
        instances.map(|one| (rank(one), one)).collect();
    ranked.sort_by(|(left, one), (right, other)| left.cmp(right).then(one.id.cmp(&other.id)));
    ranked.into_iter().map(|(_, instance)| instance).collect()
}

fn condition(node: &Node) -> u8 {
    match node.scheduling_state {
        _ if node.operation().is_some_and(|operation| operation.cause == Cause::ScaleDown) => 0,
        SchedulingState::Draining(_) | SchedulingState::Terminated => 0,
        SchedulingState::Active | SchedulingState::Cordoned
            if node.health.latched || node.is_lost() =>
        {
            1
        }
        SchedulingState::Cordoned => 2,
        SchedulingState::Active => 3,
    }
}
