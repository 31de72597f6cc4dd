//! The time that a node's jobs have left. A clock belongs to one reason. It runs while that reason
//! holds and nothing stops it, and no other reason inherits its time.

use navarch_fleet::{
    Cause, Clocks, Countdowns, DrainRequest, FleetState, JobRule, LogTime, Mode, Node, Operation,
    Step,
};

/// Returns the countdowns that the node should have now.
pub(super) fn counted(fleet: &FleetState, node: &Node, now: LogTime) -> Countdowns {
    let dead_work = fleet.counted_dead_work(node, now);
    let (drain, clocks) = match node.operation() {
        Some(operation) => counted_by_reason(fleet, node, operation, now),
        None => {
            (None, Clocks { fault: fault_clock(fleet, node).counted(None, now), ..Clocks::NONE })
        }
    };
    Countdowns { drain, dead_work, clocks }
}

fn counted_by_reason(
    fleet: &FleetState,
    node: &Node,
    operation: &Operation,
    now: LogTime,
) -> (Option<DrainRequest>, Clocks) {
    let mut clocks = Clocks { fault: fault_clock(fleet, node), ..node.lifecycle().clocks };
    let Some(drain) = operation.drain.filter(|_| operation.cause != Cause::Interruption) else {
        let fault = clocks.fault.counted(None, now);
        return (operation.drain, Clocks { fault, ..Clocks::NONE });
    };
    let own_ms = fleet.own_limit_ms(node, operation, now);
    let is_for_fault = is_ended_by_fault(fleet, node, operation, now);
    if node.lifecycle().clocks == Clocks::NONE {
        // A drain from before feature level 4 has only its deadline.
        match operation.cause == Cause::Fault || (is_for_fault && own_ms.is_none()) {
            true => clocks.fault = drain,
            false => clocks.own = drain,
        }
    }
    let count = |clock: DrainRequest, limit_ms: Option<u64>| {
        let has_begun = clock.deadline.is_some() || !operation.awaits_drain();
        clock.counted(limit_ms.filter(|_| has_begun), now)
    };
    let has_outgrown = fleet.has_outgrown_scope(node) && JobRule::Ownership.is_enforced();
    if has_outgrown {
        clocks.fault = DrainRequest::until(None);
    }
    let may_repair = is_for_fault && !has_outgrown && fleet.may_repair_now(node, now);
    let may_run = fleet.is_turn_running(operation) && fleet.stop_reason(node, now).is_none();
    let own = match own_ms {
        Some(limit_ms) => count(clocks.own, may_run.then_some(limit_ms)),
        None => DrainRequest::until(None),
    };
    let fault = count(clocks.fault, may_repair.then(|| fleet.repair_wait_ms(node)));
    let is_shown = is_for_fault || operation.cause == Cause::Fault;
    let applying = [Some(own), is_shown.then_some(fault)].into_iter().flatten();
    // A running clock goes before a suspended one, and that before one that has not started.
    let drain = applying.min_by_key(|one| (one.deadline.is_none(), one.suspended_at, one.deadline));
    (drain, Clocks { own, fault })
}

/// Returns whether a fault of the node is a reason for the operation to end its jobs.
fn is_ended_by_fault(fleet: &FleetState, node: &Node, operation: &Operation, now: LogTime) -> bool {
    match operation.cause {
        Cause::Fault => node.faults().any(|fault| !fault.is_earlier()),
        Cause::Unreachable | Cause::Operator => fleet.has_confirmed_fault(node, now),
        Cause::ScaleDown => {
            fleet.has_confirmed_fault(node, now) && fleet.offers(node, Step::Terminate)
        }
        _ => false,
    }
}

/// Returns the stored clock of the node's faults. It starts anew once they and their repair are
/// over, observe mode has let new jobs onto the node, or the repair disturbs further jobs.
fn fault_clock(fleet: &FleetState, node: &Node) -> DrainRequest {
    let is_released = || {
        node.operation().is_none_or(|one| one.drain.is_none())
            && fleet.restriction(node).is_some_and(|one| one.mode() == Mode::Observe)
    };
    let lasts = node.conditions().iter().any(|one| one.may_be_fault())
        || node.operation().is_some_and(|one| one.cause == Cause::Fault);
    let lasts = lasts && !fleet.has_outgrown_scope(node);
    match (lasts && !is_released()) || !JobRule::Ownership.is_enforced() {
        true => node.lifecycle().clocks.fault,
        false => DrainRequest::until(None),
    }
}
