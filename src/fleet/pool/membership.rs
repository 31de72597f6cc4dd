//! Which pool a node without an instance belongs to.
//!
//! Its agent can name a pool, and external pools can select it. The leader records which selectors
//! match, and these rules decide the rest.

use navarch_proto::fleet::{ExternalPool, PoolSpec, SelectionGaps};
use navarch_util::plural;

use super::model::Pool;
use crate::{
    ids::PoolName,
    node::model::{Node, POOL_LABEL},
    operation::model::Step,
    state::FleetState,
};

/// The fields of a node that follow from the selectors that match it.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Membership {
    pub(crate) pool: Option<PoolName>,
    pub(crate) selected_by: Vec<PoolName>,
    pub(crate) is_disputed: bool,
}

impl Node {
    /// Returns the external pools whose selector or partition matches the node.
    #[doc(hidden)]
    pub fn selected_by(&self) -> &[PoolName] {
        &self.selected_by
    }

    fn membership(&self) -> Membership {
        let (pool, selected_by) = (self.pool.clone(), self.selected_by.to_vec());
        Membership { pool, selected_by, is_disputed: self.is_disputed }
    }

    /// Returns the pool that the node's agent or join token names.
    fn named_pool(&self) -> Option<PoolName> {
        match self.keeps_pool {
            true => self.pool.clone(),
            false => PoolName::new(self.metadata().labels.get(POOL_LABEL)?).ok(),
        }
    }
}

impl Pool {
    /// Returns what the pool's selector or partition was last found to miss.
    #[doc(hidden)]
    pub fn selection_gaps(&self) -> SelectionGaps {
        self.external.as_ref().and_then(|status| status.gaps.clone()).unwrap_or_default()
    }
}

impl FleetState {
    /// Returns whether the node has no configured pool, and an external pool may yet select it.
    #[doc(hidden)]
    pub fn is_selectable(&self, node: &Node) -> bool {
        self.possible_pools(node).any(PoolSpec::selects_nodes)
    }

    /// Returns the external pools that a node without a configured pool may be meant for.
    pub(crate) fn possible_pools(&self, node: &Node) -> impl Iterator<Item = &PoolSpec> + use<'_> {
        let is_unassigned = self.spec_of(node).is_none() && !node.keeps_pool;
        let pools = self.spec.iter().filter(move |_| is_unassigned).flat_map(|spec| &spec.pools);
        pools.filter(|pool| pool.external.is_some() && !pool.retiring)
    }

    /// Returns whether the node changes if exactly the pools in `matches` select it.
    #[doc(hidden)]
    pub fn is_changed_by_selection(&self, node: &Node, matches: &[PoolName]) -> bool {
        let is_concerned = !matches.is_empty() || !node.selected_by.is_empty() || node.is_disputed;
        is_concerned
            && node.instance_id.is_none()
            && !node.is_gone()
            && self.membership(node, matches) != node.membership()
    }

    pub(crate) fn membership(&self, node: &Node, matches: &[PoolName]) -> Membership {
        let selected_by = matches.to_vec();
        let pool = match self.claims(node, matches).as_slice() {
            // The node would otherwise become standalone, which may allow more than its pool does.
            [] if self.spec_of(node).is_some_and(|spec| !spec.selects_nodes()) => {
                let selected_by = Vec::from_iter(node.pool.clone());
                return Membership { pool: node.pool.clone(), selected_by, is_disputed: false };
            }
            [] if is_being_reset(node) => return node.membership(),
            [] => node.named_pool(),
            [only] => Some(only.clone()),
            _ => return Membership { pool: node.pool.clone(), selected_by, is_disputed: true },
        };
        let is_disputed = pool != node.pool && self.must_stay(node, pool.as_ref());
        let pool = if is_disputed { node.pool.clone() } else { pool };
        Membership { pool, selected_by, is_disputed }
    }

    /// Returns the pools that claim a node. A selector overrides the name of an unconfigured pool,
    /// unless a join token has set it.
    fn claims(&self, node: &Node, matches: &[PoolName]) -> Vec<PoolName> {
        let named = node.named_pool().filter(|name| {
            let is_configured = self.pool_spec(name.as_str()).is_some_and(|spec| !spec.retiring);
            (is_configured || node.keeps_pool) && !matches.contains(name)
        });
        named.into_iter().chain(matches.iter().cloned()).collect()
    }

    /// Returns whether a move would change the rules of an operation that has begun, or leave a
    /// cordon behind in the node's scheduler.
    fn must_stay(&self, node: &Node, next: Option<&PoolName>) -> bool {
        let is_marked = node.scheduler.as_ref().is_some_and(|status| status.cordoned_by_us);
        node.operation().is_some_and(|one| self.has_begun(node, one))
            || (is_marked && self.notifier_of(next) != self.notifier_of(node.pool.as_ref()))
    }

    /// Describes why a node's pool is in doubt, and the remedy.
    #[doc(hidden)]
    pub fn dispute(&self, node: &Node) -> Option<(String, String)> {
        let claims = node.is_disputed.then(|| self.claims(node, &node.selected_by))?;
        // The view of a pool-scoped caller must not name other pools.
        let name = |pool: &PoolName| match self.pool_spec(pool.as_str()) {
            None if node.pool.as_ref() != Some(pool) => "another pool".to_owned(),
            _ => format!("pool {pool}"),
        };
        let names = claims.iter().map(name).collect::<Vec<_>>().join(" and ");
        if claims.len() > 1 {
            let change = match claims.len() > node.selected_by.len() {
                // Another token alone does not move a registered node.
                true if node.keeps_pool => format!(
                    "the selector or partition, or run `navarch node forget {}` and register the \
                     node with a join token for the other pool",
                    node.id
                ),
                true => "the pools' `external` blocks or the agent's --pool".to_owned(),
                false => {
                    "the pools' `external` blocks or the node's labels or partitions".to_owned()
                }
            };
            return Some((
                format!("belongs to {names}, so it is not repaired"),
                format!("change {change}, so that one pool remains"),
            ));
        }
        let end = match node.operation().filter(|one| self.has_begun(node, one)) {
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
    #[doc(hidden)]
    pub fn selection_gap(&self, pool: &Pool) -> Option<(String, String)> {
        let spec = self.pool_spec(pool.name.as_str()).filter(|spec| spec.selects_nodes())?;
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
    #[doc(hidden)]
    pub fn member_source(&self, pool: &str) -> Option<String> {
        let (spec, external) = self.pool_spec(pool).zip(self.external_pool(pool))?;
        Some(match spec.selects_nodes() {
            true => format!("the nodes that match {}", selector(external)),
            false => format!("the nodes whose agents run with --pool {pool}"),
        })
    }
}

/// Returns whether a drained node is in a GPU reset. GPU Feature Discovery is stopped for that, so
/// the labels that it sets may be missing.
fn is_being_reset(node: &Node) -> bool {
    node.operation().is_some_and(|one| one.goal == Step::ResetGpu && one.has_done(Step::Drain))
}

fn selector(external: &ExternalPool) -> String {
    let labels = external.node_selector.iter().map(|(key, value)| format!("{key}={value}"));
    match external.partition.as_str() {
        "" => format!("the selector {}", labels.collect::<Vec<_>>().join(",")),
        partition => format!("the partition {partition}"),
    }
}
