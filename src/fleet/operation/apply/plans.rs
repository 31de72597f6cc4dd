//! Stores the transitions that the leader has planned. None of them disrupts a machine: a step
//! starts only through the gate.

use navarch_proto::fleet::{Accepted, ChangeOperations, change_operations::Entry};

use super::lifecycle::{MAX_TRANSITIONS, Note, conclude_change, perform};
use crate::{
    event::Context, limits::MAX_REFRESHED, operation::transition::Transition, outcome::Refusal,
    scheduler::occupancy::removal::JobRule, state::FleetState,
};

pub(crate) fn apply(
    proposal: &ChangeOperations,
    state: &mut FleetState,
    context: &mut Context<'_>,
) -> Result<Accepted, Refusal> {
    let is_long = |entry: &Entry| entry.transitions.len() > MAX_TRANSITIONS;
    if proposal.nodes.len() > MAX_REFRESHED || proposal.nodes.iter().any(is_long) {
        return Err(Refusal::invalid(format!(
            "the plan is too large; the limits are {MAX_REFRESHED} nodes, with {MAX_TRANSITIONS} \
             changes each"
        )));
    }
    let plans = proposal.nodes.iter().map(|entry| {
        let transitions: Option<Vec<_>> =
            entry.transitions.iter().map(Transition::of_record).collect();
        transitions.map(|transitions| (entry, transitions)).ok_or_else(|| {
            let id = navarch_util::truncated(&entry.node_id, crate::limits::MAX_ID_BYTES);
            Refusal::invalid(format!("the plan for node {id:?} has an unknown name"))
        })
    });
    for (entry, transitions) in plans.collect::<Result<Vec<_>, _>>()? {
        let Some(before) = state.nodes.get(entry.node_id.as_str()).cloned() else { continue };
        if before.revision.0 != entry.node_revision && JobRule::Revision.is_enforced() {
            context.note_change(&entry.node_id);
            continue;
        }
        let mut note = Note::default();
        for transition in transitions {
            perform(state, context, &entry.node_id, transition, &mut note);
        }
        conclude_change(state, context, &before, note);
    }
    Ok(Accepted::default())
}
