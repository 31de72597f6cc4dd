//! Proposals that are applied, or were planned, below feature level 2.

use navarch_proto::fleet::{Accepted, FailureKind, proposal::Kind};

use super::{cordon_node, drain_node, uncordon_node};
use crate::{event::Context, outcome::Refusal, proposal::dispatch::dispatch, state::FleetState};

/// Applies a proposal below feature level 2.
pub(crate) fn apply(
    kind: Kind,
    state: &mut FleetState,
    context: &mut Context<'_>,
) -> Result<Accepted, Refusal> {
    match kind {
        Kind::CordonNode(proposal) => cordon_node::apply(proposal, state, context),
        Kind::UncordonNode(proposal) => uncordon_node::apply(proposal, state, context),
        Kind::DrainNode(proposal) => drain_node::apply(proposal, state, context),
        kind => dispatch(kind, state, context),
    }
}

/// Rejects proposals that controllers planned below feature level 2, which may still be in flight
/// when the level is raised. They would bypass the safety rules for operations.
pub(crate) fn check_origin(kind: &Kind, context: &Context<'_>) -> Result<(), Refusal> {
    let is_superseded = match kind {
        Kind::RecordVerdict(verdict) => {
            let is_request = verdict.deciding_event.iter().any(|one| !one.requested_by.is_empty());
            is_request || context.is_by_controller()
        }
        Kind::UncordonNode(one) => {
            one.keep_cordon || (one.keep_verdict && context.is_by_controller())
        }
        Kind::DrainNode(_) | Kind::QueueCommand(_) => context.is_by_controller(),
        Kind::FailInstance(fail) => {
            let kinds = [FailureKind::NodeLost, FailureKind::NodeUnhealthy, FailureKind::Preflight];
            kinds.contains(&fail.kind()) && context.is_by_controller()
        }
        _ => false,
    };
    match is_superseded {
        true => Err(Refusal::stale(
            "the request was planned before the replica group reached feature level 2; try again",
        )),
        false => Ok(()),
    }
}
