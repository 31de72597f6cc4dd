//! Keeps an outdated drain from ending jobs. A scheduler is asked for a node's jobs before each
//! disruptive step, but a webhook reports them only while a drain is unfinished.

use super::{Note, edit, settle_from};
use crate::{
    event::{Context, EventKind},
    lifecycle::Step,
    model::{Drain, Node, SchedulingState},
    proposal::shared,
    state::FleetState,
};

/// Reopens a finished drain, to poll the webhook again, and returns whether it did. If the
/// drain was accepted or an operation is past it, it is not resent: a refusal would withdraw it.
pub(super) fn reopen(
    state: &mut FleetState,
    context: &mut Context<'_>,
    node: &Node,
    reason: &str,
) -> bool {
    let SchedulingState::Draining(mut drain) = node.administrative else { return false };
    let reopens = drain.drained && state.has_webhook(node) && !state.is_leaving(node);
    if reopens {
        drain.accepted |= node.operation().is_some_and(|one| one.has_done(Step::Drain));
        let next = SchedulingState::Draining(Drain { drained: false, ..drain });
        shared::set_administrative(state, context, node, next, reason, EventKind::NodeDraining);
        edit(state, node.id.as_str(), |lifecycle| {
            let Some(hold) = &mut lifecycle.hold else { return };
            // A refusal of the new drain must not end the maintenance.
            hold.cordons = true;
            // A deadline that has passed was meant for the jobs of the earlier drain.
            if let Some(request) = &mut hold.drain {
                request.deadline.take_if(|at| *at <= context.now);
            }
        });
    }
    reopens
}

/// Turns the operators' drains in a restored snapshot into cordons. Their nodes may have returned
/// to service since, which a webhook cannot report.
pub(in crate::proposal) fn cordon_restored(state: &mut FleetState, context: &mut Context<'_>) {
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
