//! Counts nodes by their state.

use std::{collections::BTreeMap, fmt, sync::Arc};

use navarch_fleet::{FleetState, LogTime, Node, NodeState};
use navarch_store::liveness::Liveness;

/// The number of nodes in each state. It is displayed as `5 of 8 in service (1 spare, 2 lost)`.
#[derive(Clone, Debug, Default)]
pub struct NodeCounts(BTreeMap<NodeState, u32>);

impl NodeCounts {
    pub(crate) fn of<'a>(
        fleet: &FleetState,
        liveness: &Liveness,
        nodes: impl Iterator<Item = &'a Arc<Node>>,
        now: LogTime,
    ) -> Self {
        nodes.map(|node| (liveness.node_state(fleet, node, now), 1)).collect()
    }

    /// Returns the number of nodes whose state is `wanted`.
    pub fn count(&self, wanted: impl Fn(NodeState) -> bool) -> u32 {
        self.0.iter().filter(|(state, _)| wanted(**state)).map(|(_, count)| count).sum()
    }

    /// Returns the number of nodes that are not terminated.
    pub fn total(&self) -> u32 {
        self.count(|state| state != NodeState::Terminated)
    }

    /// Returns the name and the count of every state.
    pub fn by_name(&self) -> impl Iterator<Item = (String, u32)> {
        NodeState::ALL.iter().map(|state| (state.to_string(), self.count(|one| one == *state)))
    }

    /// Lists the nodes that are not in service, such as ` (1 spare, 2 lost)`, if there are any.
    pub fn others(&self) -> String {
        let others = self.0.iter().rev().filter(|(state, count)| {
            **count > 0 && !state.is_in_service() && **state != NodeState::Terminated
        });
        let parts: Vec<_> = others.map(|(state, count)| format!("{count} {state}")).collect();
        if parts.is_empty() { String::new() } else { format!(" ({})", parts.join(", ")) }
    }
}

impl FromIterator<(NodeState, u32)> for NodeCounts {
    fn from_iter<I: IntoIterator<Item = (NodeState, u32)>>(counts: I) -> Self {
        let mut all = Self::default();
        for (state, count) in counts {
            *all.0.entry(state).or_default() += count;
        }
        all
    }
}

impl fmt::Display for NodeCounts {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let in_service = self.count(NodeState::is_in_service);
        write!(formatter, "{in_service} of {} in service{}", self.total(), self.others())
    }
}
