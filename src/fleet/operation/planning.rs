//! Plans the changes of operations on the leader. From feature level 4 on, the state machine only
//! stores them, so the rules in `need`, `transition`, `step_results` and `clocks` can change without
//! a new level.

use navarch_proto::fleet::{
    ChangeOperations, RefreshNodes, change_operations::Entry, proposal::Kind, refresh_nodes,
};

use super::apply::lifecycle::{Note, follow_rules};
use crate::{
    compat::feature::Feature, event::Context, limits::MAX_REFRESHED, node::model::Node,
    state::FleetState, time::LogTime,
};

impl FleetState {
    /// Returns whether a fact about the node has changed since the leader planned its operation.
    /// Nothing may then be done on the authority of that plan.
    #[doc(hidden)]
    pub fn awaits_plan(&self, node: &Node, now: LogTime) -> bool {
        self.supports(Feature::LeaderPlans) && self.next_transition(node, now).is_some()
    }

    /// Returns the proposals that bring the operations of `nodes` in line with their facts.
    #[doc(hidden)]
    pub fn due_changes<'a>(
        &self,
        nodes: impl IntoIterator<Item = &'a str>,
        now: LogTime,
    ) -> Vec<Kind> {
        let now = now.max(self.log_time);
        let nodes = nodes.into_iter().filter_map(|id| self.node(id));
        let due = nodes.filter(|node| self.has_operations() && self.needs_refresh(node, now));
        if !self.supports(Feature::LeaderPlans) {
            let entry = |node_id| refresh_nodes::Entry { node_id, waits_for: String::new() };
            let entries: Vec<_> = due.map(|node| entry(node.id.to_string())).collect();
            let chunks = entries.chunks(MAX_REFRESHED).map(<[_]>::to_vec);
            return chunks.map(|nodes| Kind::RefreshNodes(RefreshNodes { nodes })).collect();
        }
        let mut copy = None;
        let entries: Vec<_> =
            due.map(|node| copy.get_or_insert_with(|| self.clone()).plan(node, now)).collect();
        let chunks = entries.chunks(MAX_REFRESHED).map(<[_]>::to_vec);
        chunks.map(|nodes| Kind::ChangeOperations(ChangeOperations { nodes })).collect()
    }

    /// Performs the node's transitions on this copy of the state, and returns them.
    fn plan(&mut self, node: &Node, now: LogTime) -> Entry {
        self.log_time = now;
        let (mut context, mut note) = (Context::new(0, now, "", ""), Note::default());
        let transitions = follow_rules(self, &mut context, node.id.as_str(), &mut note);
        Entry {
            node_id: node.id.to_string(),
            node_revision: node.revision.0,
            transitions: transitions.into_iter().map(|one| one.into_record()).collect(),
        }
    }
}
