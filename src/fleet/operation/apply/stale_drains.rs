//! Continues a finished drain when it is requested again or its node has work again.

use navarch_proto::fleet::{Accepted, ReopenDrain};

use super::lifecycle::{Note, edit, settle_from};
use crate::{
    event::{Context, EventKind},
    node::{
        apply::scheduling,
        model::Node,
        scheduling_state::{Drain, SchedulingState},
    },
    operation::model::Step,
    outcome::Refusal,
    proposal::shared,
    replay::feature::Feature,
    state::FleetState,
    time::LogTime,
};

pub(crate) fn apply(
    proposal: &ReopenDrain,
    state: &mut FleetState,
    context: &mut Context<'_>,
) -> Result<Accepted, Refusal> {
    let node = shared::node(state, &proposal.node_id)?;
    shared::check_revision(&format!("node {}", node.id), proposal.node_revision, node.revision)?;
    reopen(state, context, &node, &format!("the node has work again: {}", proposal.work));
    Ok(shared::accepted_node(state, node.id.as_str()))
}

/// Notes a request to drain the node, so that its witnesses are asked again. Returns whether that
/// continues a finished drain.
pub(super) fn request(
    state: &mut FleetState,
    context: &mut Context<'_>,
    node: &Node,
    reason: &str,
) -> bool {
    if state.supports(Feature::Occupancy) {
        edit(state, node.id.as_str(), |one| one.drain_requested_at = Some(context.now));
    }
    // Only work that a witness has seen delays a termination.
    !state.is_leaving(node) && reopen(state, context, node, reason)
}

/// Reopens a finished drain, and returns whether it did. Level 2 does so only for a webhook. If the
/// drain was accepted or an operation is past it, it is not resent: a refusal would withdraw it.
fn reopen(state: &mut FleetState, context: &mut Context<'_>, node: &Node, reason: &str) -> bool {
    let SchedulingState::Draining(mut drain) = node.scheduling_state else { return false };
    let reopens = state.can_reopen_drain(node);
    if reopens {
        let has_witnesses = state.supports(Feature::Occupancy);
        drain.accepted |= node.operation().is_some_and(|one| one.has_done(Step::Drain));
        // An operator's termination keeps its deadline until the provider has accepted it.
        let kept = state.instance_of(node).and_then(|one| LogTime::optional(one.act().deadline_ms));
        let deadline = kept.or(drain.deadline);
        let next = SchedulingState::Draining(Drain { drained: false, deadline, ..drain });
        scheduling::set_scheduling_state(
            state,
            context,
            node,
            next,
            reason,
            EventKind::NodeDraining,
        );
        edit(state, node.id.as_str(), |lifecycle| {
            let Some(hold) = &mut lifecycle.hold else { return };
            // A refusal of the new drain must not end the maintenance.
            hold.cordons = true;
            // The deadline was meant for the jobs of the earlier drain.
            if let Some(request) = &mut hold.drain {
                request.deadline.take_if(|at| has_witnesses || *at <= context.now);
                request.deadline = kept.or(request.deadline);
            }
        });
    }
    reopens
}

impl FleetState {
    /// Returns whether the node's drain has finished, and continues if the node has work again.
    #[doc(hidden)]
    pub fn can_reopen_drain(&self, node: &Node) -> bool {
        let can_be_asked = match self.supports(Feature::Occupancy) {
            true => {
                self.has_workload_system(node)
                    || self.has_agent_witness(node)
                    || (self.supports(Feature::LeaderPlans) && node.reports_gpu_processes())
            }
            false => self.has_webhook(node),
        };
        matches!(node.scheduling_state, SchedulingState::Draining(drain) if drain.drained)
            && can_be_asked
            && (!self.is_leaving(node) || node.terminates_if_free())
    }
}

/// Ends the permission of an operator's drain, because the drain has found its node free.
pub(crate) fn drop_deadline(state: &mut FleetState, id: &str) {
    edit(state, id, |lifecycle| {
        let requests = lifecycle.hold.iter_mut().filter_map(|hold| hold.drain.as_mut());
        requests.for_each(|request| request.deadline = None);
    });
}

/// Turns the operators' drains in a restored snapshot into cordons. Their nodes may have returned
/// to service since, which a webhook cannot report.
pub(crate) fn cordon_restored(state: &mut FleetState, context: &mut Context<'_>) {
    let nodes = state.inactive_nodes().filter(|node| {
        let has_drain = node.operator_hold().is_some_and(|hold| hold.drain.is_some());
        has_drain && state.has_webhook(node) && !state.is_leaving(node)
    });
    for node in nodes.cloned().collect::<Vec<_>>() {
        edit(state, node.id.as_str(), |lifecycle| {
            lifecycle.hold.iter_mut().for_each(|hold| (hold.cordons, hold.drain) = (true, None));
        });
        let reason = "the drain is canceled: the fleet was restored from a snapshot".to_owned();
        settle_from(state, context, &node, Note { kind: Some(EventKind::NodeCordoned), reason });
    }
}
