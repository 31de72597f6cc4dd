//! Lets the leader try transitions before it proposes them.

use navarch_proto::fleet::change_operations::Entry;

use super::{
    apply::lifecycle::{Note, follow_rules},
    transition::Transition,
};
use crate::{event::Context, node::model::Node, state::FleetState, time::LogTime};

/// A copy of the state, on which transitions have the effect that they will have once they are
/// committed.
pub struct Draft(FleetState);

impl Draft {
    /// Copies `state`, and advances the copy's clock to `now`.
    pub fn new(state: &FleetState, now: LogTime) -> Self {
        Self(FleetState { log_time: now, ..state.clone() })
    }

    /// Performs the transitions that `next` returns for the node, until it returns none. Returns
    /// them as an entry of `ChangeOperations`, which applies only to this revision of the node.
    pub fn plan(
        &mut self,
        node: &Node,
        next: impl Fn(&FleetState, &Node, LogTime) -> Option<Transition>,
    ) -> Entry {
        let mut context = Context::new(0, self.0.log_time, "", "");
        let id = node.id.as_str();
        let transitions = follow_rules(&mut self.0, &mut context, id, &mut Note::default(), next);
        Entry {
            node_id: id.to_owned(),
            node_revision: node.revision.0,
            transitions: transitions.into_iter().map(Transition::into_record).collect(),
        }
    }
}
