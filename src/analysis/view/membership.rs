//! Describes where the nodes of an external pool come from, and why a node's pool is in doubt.

use navarch_fleet::{FleetState, Node, Pool, PoolName};
use navarch_proto::fleet::{ExternalPool, SelectionGaps};
use navarch_util::plural;

/// Describes why a node's pool is in doubt, and the remedy.
pub fn dispute(fleet: &FleetState, node: &Node) -> Option<(String, String)> {
    let claims = node.is_disputed.then(|| fleet.claims(node, node.selected_by()))?;
    // The view of a pool-scoped caller must not name other pools.
    let name = |pool: &PoolName| match fleet.pool_spec(pool.as_str()) {
        None if node.pool.as_ref() != Some(pool) => "another pool".to_owned(),
        _ => format!("pool {pool}"),
    };
    let names = claims.iter().map(name).collect::<Vec<_>>().join(" and ");
    if claims.len() > 1 {
        let change = match claims.len() > node.selected_by().len() {
            // Another token alone does not move a registered node.
            true if node.keeps_pool => format!(
                "the selector or partition, or run `navarch node forget {}` and register the \
                 node with a join token for the other pool",
                node.id
            ),
            true => "the pools' `external` blocks or the agent's --pool".to_owned(),
            false => "the pools' `external` blocks or the node's labels or partitions".to_owned(),
        };
        return Some((
            format!("belongs to {names}, so it is not repaired"),
            format!("change {change}, so that one pool remains"),
        ));
    }
    let end = match node.operation().filter(|one| fleet.has_begun(node, one)) {
        Some(operation) => format!("navarch operation cancel {}", operation.id),
        None if node.operator_hold().is_some() && !node.health.latched => {
            format!("navarch uncordon {}", node.id)
        }
        None => format!("navarch uncordon {} --clear-faults", node.id),
    };
    let names = if names.is_empty() { "no pool" } else { &names };
    Some((
        format!("now matches {names}, but is out of service, so it is not moved or repaired"),
        format!("restore its labels or partition, or run `{end}` to let it move"),
    ))
}

/// Describes what a pool's selector or partition misses, and the remedy.
pub fn selection_gap(fleet: &FleetState, pool: &Pool) -> Option<(String, String)> {
    let spec = fleet.pool_spec(pool.name.as_str()).filter(|spec| spec.selects_nodes())?;
    let external = spec.external.as_ref()?;
    let SelectionGaps { matches_nothing, without_agent, examples } = pool.selection_gaps();
    if matches_nothing {
        let (key, command) = match external.partition.is_empty() {
            true => ("node_selector", "kubectl get nodes --show-labels"),
            false => ("partition", "sinfo"),
        };
        return Some((
            format!("{} matches no node", selector(external)),
            format!("compare `pools.{}.external.{key}` with `{command}`", pool.name),
        ));
    }
    let nodes = plural(without_agent, "node that has", "nodes that have");
    let more = if without_agent as usize > examples.len() { " and others" } else { "" };
    let (selector, examples) = (selector(external), examples.join(", "));
    (without_agent > 0).then(|| {
        (
            format!("{selector} matches {without_agent} {nodes} no agent: {examples}{more}"),
            "start the agent there, with the scheduler's node name as --node-id".to_owned(),
        )
    })
}

/// Describes where the members of an external pool come from.
pub fn member_source(fleet: &FleetState, pool: &str) -> Option<String> {
    let (spec, external) = fleet.pool_spec(pool).zip(fleet.external_pool(pool))?;
    Some(match spec.selects_nodes() {
        true => format!("the nodes that match {}", selector(external)),
        false => format!("the nodes whose agents run with --pool {pool}"),
    })
}

fn selector(external: &ExternalPool) -> String {
    let labels = external.node_selector.iter().map(|(key, value)| format!("{key}={value}"));
    match external.partition.as_str() {
        "" => format!("the selector {}", labels.collect::<Vec<_>>().join(",")),
        partition => format!("the partition {partition}"),
    }
}
