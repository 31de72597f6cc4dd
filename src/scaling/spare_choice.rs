//! Chooses spare nodes by their location in the network topology.

use std::{collections::BTreeMap, sync::Arc};

use navarch_fleet::{FleetState, Instance, Node, Pool};

/// Sorts the candidates for new spares so that network domains with the fewest spares come first.
/// Spreading the spares keeps one outage from affecting them all.
pub fn spread_spares(fleet: &FleetState, pool: &str, machines: &mut [&Arc<Instance>]) {
    let mut spares = BTreeMap::<_, usize>::new();
    for domain in fleet.ready_spares(pool).filter_map(|node| node.nearest_domain()) {
        *spares.entry(domain).or_default() += 1;
    }
    if !spares.is_empty() {
        machines.sort_by_cached_key(|one| {
            let node = fleet.node_of_instance(one.id.as_str());
            node.and_then(|node| spares.get(&node.nearest_domain()?)).copied()
        });
    }
}

/// Returns the ready spares of the pool `owner` that are best located to replace a missing node in
/// `pool`. Spares with an overdue heartbeat come last, because they may have failed with a nearby
/// node.
pub fn nearest_spares<'a>(
    fleet: &'a FleetState,
    owner: &'a Pool,
    pool: &Pool,
    is_overdue: impl Fn(&Node) -> bool,
) -> Vec<&'a Arc<Node>> {
    let is_failed = |node: &&Arc<Node>| node.spare_since.is_none();
    let failed: Vec<_> = fleet.out_of_service(pool.name.as_str()).filter(is_failed).collect();
    let mut spares: Vec<_> = fleet.ready_spares(owner.name.as_str()).collect();
    let spec = fleet.pool_spec(owner.name.as_str());
    if let Some(spec) = spec.filter(|spec| spec.spares_per_nvlink_domain && owner.name == pool.name)
    {
        // For each NVLink domain, count its failed nodes minus the spares that it has activated.
        let mut gaps = BTreeMap::new();
        for node in failed.iter().filter(|node| !fleet.is_in_outage(node)).chain(&spares) {
            *gaps.entry(node.nvlink_domain()).or_insert(-i64::from(spec.spares)) += 1;
        }
        gaps.retain(|domain, gap| domain.is_some() && *gap > 0);
        let fills_gap = |node: &&Arc<Node>| gaps.contains_key(&node.nvlink_domain());
        // A spare in another NVLink domain cannot substitute for a single failed machine.
        if spares.iter().any(fills_gap) || i64::from(fleet.vacancies(pool)) <= gaps.values().sum() {
            spares.retain(fills_gap);
        }
    }
    let distance = |spare: &Node| failed.iter().map(|node| spare.distance(node)).min();
    let rank = |spare: &Node| (is_overdue(spare), distance(spare));
    let best = spares.iter().map(|spare| rank(spare)).min();
    spares.retain(|spare| Some(rank(spare)) == best);
    spares
}
