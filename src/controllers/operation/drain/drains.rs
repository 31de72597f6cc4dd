//! Builds the proposals that follow a drain's progress, for every kind of workload system.

use navarch_fleet::{FleetState, Node, Observed, Occupancy, SchedulingState, Step};
use navarch_proto::fleet::{AcceptDrain, FinishDrain, ReopenDrain, proposal::Kind};

/// Returns the proposal that brings a node's drain in line with an observation. `why_free` is the
/// reason for finishing the drain of a free node.
pub(crate) fn conclude(
    fleet: &FleetState,
    node: &Node,
    seen: &Observed,
    why_free: &str,
) -> Option<Kind> {
    let SchedulingState::Draining(drain) = node.scheduling_state else { return None };
    match (&seen.occupancy, drain.drained) {
        (Occupancy::Free, false) => Some(finish(node, why_free)),
        // Navarch's own checks use the GPUs.
        (Occupancy::Busy(_), true) => {
            let is_checked = node.operation().is_some_and(|one| {
                one.command.is_some() && matches!(one.step(), Some(Step::Check | Step::Preflight))
            });
            let is_open = !is_checked && fleet.can_reopen_drain(node);
            let (node_id, node_revision) = (node.id.to_string(), node.revision.0);
            let reopen = ReopenDrain { node_id, node_revision, work: seen.occupancy.work() };
            is_open.then_some(Kind::ReopenDrain(reopen))
        }
        _ => None,
    }
}

/// Says why a drain has stopped waiting for its node's work.
pub(crate) fn gave_up(occupancy: &Occupancy) -> String {
    match occupancy {
        Occupancy::Unknown(why) => {
            format!("the drain's deadline passed; the work is unknown: {why}")
        }
        _ => format!("the drain's deadline passed; still running: {}", occupancy.work()),
    }
}

pub(crate) fn finish(node: &Node, why: &str) -> Kind {
    // The original reason for the drain is kept as a prefix.
    let reason = match &*node.scheduling_reason {
        "" => why.to_owned(),
        cause => format!("{cause}; {why}"),
    };
    Kind::FinishDrain(FinishDrain {
        node_id: node.id.to_string(),
        reason,
        node_revision: node.revision.0,
    })
}

pub(crate) fn accept(node: &Node) -> Kind {
    Kind::AcceptDrain(AcceptDrain { node_id: node.id.to_string(), node_revision: node.revision.0 })
}
