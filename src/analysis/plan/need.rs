//! Decides which operation, such as a repair or a replacement, a node's problems require.

use navarch_agent_protocol::command_failure::is_gpu_in_use;
use navarch_fleet::{
    Cause, Condition, ConditionSource, FleetState, GPU_PARAMETER, Liveness, LogTime, Need, Node,
    Operation, RepairAction, Step, preflight_reason,
};
use navarch_proto::fleet::not_ready::Verdict;

/// Returns the most urgent operation that the node's conditions call for.
pub(crate) fn need(fleet: &FleetState, node: &Node, now: LogTime) -> Option<Need> {
    let mut causes =
        [Cause::Interruption, Cause::Unreachable, Cause::NotJoined, Cause::Fault, Cause::Preflight];
    causes.sort_by_key(|cause| fleet.rank(node, *cause, now));
    causes.into_iter().find_map(|cause| need_of(fleet, node, cause, now))
}

/// Returns the operation that the node's conditions require for `cause`, if any.
pub(crate) fn need_of(fleet: &FleetState, node: &Node, cause: Cause, now: LogTime) -> Option<Need> {
    match cause {
        Cause::Interruption => interruption_need(fleet, node, now),
        _ if node.is_being_removed() => None,
        Cause::Unreachable => unreachable_need(fleet, node, now),
        Cause::Fault => fault_need(fleet, node, now),
        Cause::NotJoined => {
            let not_ready = fleet.not_ready(node).filter(|_| fleet.managed_spec(node).is_some())?;
            (not_ready.verdict() == Verdict::FailedLaunch)
                .then(|| Need::new(cause, Step::Terminate, not_ready.reason.clone()))
        }
        Cause::Preflight => {
            let is_due = node.awaits_preflight && fleet.is_member(node);
            let name = &fleet.health_spec(node).filter(|_| is_due)?.preflight;
            let reason = preflight_reason(name);
            Some(Need::new(cause, Step::Preflight, reason))
        }
        Cause::Operator | Cause::ScaleDown | Cause::Orphan | Cause::Planned | Cause::Check => None,
    }
}

fn interruption_need(fleet: &FleetState, node: &Node, now: LogTime) -> Option<Need> {
    let notice = node.interruption(fleet.settings(), now)?;
    let is_replaced = !notice.is_reboot && fleet.offers(node, Step::Terminate);
    let goal = if is_replaced { Step::Terminate } else { Step::AwaitCloud };
    let need = Need::new(Cause::Interruption, goal, notice.message.to_string());
    Some(Need { conditions: vec![notice.description()], ..need })
}

fn unreachable_need(fleet: &FleetState, node: &Node, now: LogTime) -> Option<Need> {
    let Liveness::Lost(loss) = &node.liveness else { return None };
    let lifecycle = node.lifecycle();
    let is_left = |step: &Step| match step {
        Step::Restart if node.was_just_restarted(now) => false,
        // The machine of another owner may be switched off on purpose, such as for its repair.
        Step::Restart if node.instance_id.is_none() => {
            node.is_dead(now)
                && node.faults().all(|fault| fault.least_repair() <= RepairAction::Restart)
                && fleet.acknowledged_nodes(now).all(|id| id != node.id.as_str())
        }
        Step::RepairHost => lifecycle.host_reported_at.is_none_or(|at| at < loss.at),
        Step::HandOver => node.is_dead(now),
        _ => true,
    };
    let steps = [Step::Restart, Step::RepairHost, Step::Terminate, Step::HandOver];
    let goal = steps.into_iter().filter(is_left).find(|step| fleet.offers(node, *step))?;
    let need = Need::new(Cause::Unreachable, goal, format!("node {} is lost", node.id));
    Some(Need { conditions: vec![loss.reason.to_string()], ..need })
}

fn fault_need(fleet: &FleetState, node: &Node, now: LogTime) -> Option<Need> {
    let is_confirmed = |fault: &Condition| fleet.is_confirmed(node, fault, now);
    // A health event starts a repair at once, because the faulty GPUs sit idle until then.
    // Replacing the machine requires the fault to be confirmed first.
    let is_known = |one: &&Condition| one.source == ConditionSource::Event || is_confirmed(one);
    let mut faults: Vec<&Condition> = node.faults().filter(is_known).collect();
    // Another fault may be the reason why the scheduler cannot use the node, so its repair
    // comes first.
    let is_repairable = |fault: &&Condition| {
        let mut in_place = [RepairAction::ResetGpu, RepairAction::Reboot].into_iter();
        in_place.any(|one| one >= fault.least_repair() && fleet.offers(node, Step::of_repair(one)))
    };
    if faults.iter().any(is_repairable) {
        faults.retain(|one| one.source != ConditionSource::Scheduler);
    }
    let next = faults.iter().map(|fault| Some((fleet.next_repair(node, fault)?, fault)));
    let next = next.collect::<Option<Vec<_>>>()?.into_iter();
    let (goal, worst) = next.rev().max_by_key(|(step, fault)| (*step, fault.least_repair()))?;
    let has_begun = node.operation().is_some_and(|one| one.cause == Cause::Fault);
    if goal.replaces() && !has_begun && !faults.iter().any(|one| is_confirmed(one)) {
        return None;
    }
    let reason = format!("node {} is unhealthy: {}", node.id, worst.message);
    let conditions = faults.iter().map(|fault| fault.description()).collect();
    Some(Need { conditions, ..Need::new(Cause::Fault, goal, reason) })
}

/// Returns whether the driver has refused the node's last reset because a process has the GPUs open.
pub fn is_reset_refused(fleet: &FleetState, node: &Node) -> bool {
    let commands = fleet.commands_of(node.id.as_str());
    let last = commands.iter().rfind(|one| one.repair().is_some());
    // The reset of all GPUs follows that of one.
    let last = last.filter(|one| !one.parameters.contains_key(GPU_PARAMETER));
    last.is_some_and(|one| is_gpu_in_use(&one.error, &one.output))
}

/// Returns whether the next repair can take the place of an automatic GPU reset that could not
/// run.
pub fn may_replace_reset(fleet: &FleetState, node: &Node) -> bool {
    let was_tried = |one: &Operation| {
        (one.cause, one.step()) == (Cause::Fault, Some(Step::ResetGpu)) && one.attempts > 0
    };
    let later = [Step::Reboot, Step::RepairHost, fleet.goal_for(node, Step::Terminate)];
    node.operation().is_some_and(was_tried) && later.into_iter().any(|one| fleet.offers(node, one))
}
