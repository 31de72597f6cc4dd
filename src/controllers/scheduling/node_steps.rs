use navarch_fleet::{Drain, FleetState, LogTime, Node, SchedulingState};
use navarch_proto::fleet::{SchedulerNodeRecord, UncordonNode, proposal::Kind};
use navarch_scheduler::{Eviction, SchedulerNode};

use super::{lost_nodes::is_acted_on, occupation::describe_work};
use crate::notify::drainer::{accept, finish};

/// So long after its deadline a drain waits for work that was told to end, in milliseconds.
const ENDING_MS: u64 = 60_000;

/// What the scheduler is asked to do with a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Call {
    Hold(String),
    /// The same for a node that we hold already.
    UpdateReason(String),
    Release,
    Evict(Eviction),
}

/// What follows from what a scheduler says of a node.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct NodePlan {
    pub(super) call: Option<Call>,
    /// Proposed if the call succeeds, or there is none.
    pub(super) step: Option<Kind>,
    /// What is to be on record.
    pub(super) word: SchedulerNodeRecord,
}

/// Compares a node with what its scheduler says. What somebody else holds there is told, and never changed.
pub(super) fn plan(
    fleet: &FleetState,
    node: &Node,
    seen: &SchedulerNode,
    (scheduler, now_ms): (&str, u64),
) -> NodePlan {
    let (ours, others) = (seen.cordoned_by_us.is_some(), seen.cordoned_by_others.as_deref());
    let is_held = ours || others.is_some();
    let is_out = match node.administrative {
        SchedulingState::Cordoned | SchedulingState::Draining(_) => true,
        // Its drain may wait for a replacement or a budget. Meanwhile every new job would fail there.
        SchedulingState::Active => node.health.latched,
        SchedulingState::Terminated => false,
    };
    let drain = under_way(node);
    let waits_for = match drain.is_some() || node.is_lost() {
        true => describe_work(&seen.work),
        false => String::new(),
    };
    let word = SchedulerNodeRecord {
        node_id: node.id.as_str().to_owned(),
        cordoned_by_us: ours && is_out,
        cordoned_by_others: others.unwrap_or_default().to_owned(),
        waits_for,
    };
    let was_cordoned = node.scheduler.as_ref().is_some_and(|word| word.cordoned_by_us);
    let has_old_reason =
        seen.cordoned_by_us.as_deref().is_some_and(|reason| reason != node.reason());
    let (call, step) = match (is_out, is_held) {
        (true, false) if was_cordoned && node.spare_since.is_none() => {
            (None, Some(resumed(node, scheduler)))
        }
        (true, false) => (Some(Call::Hold(node.reason().to_owned())), None),
        // A lost node is restarted or replaced once it is idle, so no job may start there. There is no cordon in the fleet that a
        // resume in the scheduler could lift.
        (false, _) if is_acted_on(fleet, node) => {
            ((!is_held).then(|| Call::Hold(node.reason().to_owned())), None)
        }
        (false, _) if ours => (Some(Call::Release), None),
        (false, _) => (None, None),
        (true, true) if has_old_reason && drain.is_none_or(|drain| !drain.accepted) => {
            (Some(Call::UpdateReason(node.reason().to_owned())), drain.map(|_| accept(node)))
        }
        (true, true) => drain.map_or((None, None), |drain| drained(node, seen, (drain, now_ms))),
    };
    NodePlan { call, step, word }
}

fn under_way(node: &Node) -> Option<Drain> {
    match node.administrative {
        SchedulingState::Draining(drain) => (!drain.drained).then_some(drain),
        SchedulingState::Active | SchedulingState::Cordoned | SchedulingState::Terminated => None,
    }
}

/// How the drain of a node goes on that takes no new work: what began there earlier is in the same snapshot.
fn drained(
    node: &Node,
    seen: &SchedulerNode,
    (drain, now_ms): (Drain, u64),
) -> (Option<Call>, Option<Kind>) {
    let deadline_ms = drain.deadline.map(LogTime::as_ms);
    let passed = |by_ms: u64| deadline_ms.is_some_and(|at| at.saturating_add(by_ms) <= now_ms);
    let eviction = if passed(0) { Eviction::Everything } else { Eviction::Graceful };
    let step = if seen.work.is_empty() {
        Some(finish(node, "no work is left on it"))
    } else if passed(ENDING_MS) {
        Some(finish(
            node,
            &format!("the drain's deadline passed; left: {}", describe_work(&seen.work)),
        ))
    } else {
        (!drain.accepted).then(|| accept(node))
    };
    (Some(Call::Evict(eviction)), step)
}

/// A person resumed a node that we cordoned. That counts as `navarch uncordon`: it ends the drain and the verdict.
fn resumed(node: &Node, scheduler: &str) -> Kind {
    Kind::UncordonNode(UncordonNode {
        node_id: node.id.as_str().to_owned(),
        reason: format!("resumed in {scheduler}"),
        ..UncordonNode::default()
    })
}
