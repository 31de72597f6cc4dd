//! Permissions to evict jobs that would otherwise run to their end.

use navarch_fleet::{Cause, FleetState, Gate, LogTime, Node, RepairScope, shell_command, some_of};

use super::changes::awaits_plan;

/// Shows that jobs on a node may be evicted once a deadline has passed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Permission {
    deadline: LogTime,
    is_interruption: bool,
    reason: String,
    scope: RepairScope,
}

impl Permission {
    fn new(deadline: LogTime, reason: String) -> Self {
        Self { deadline, is_interruption: false, reason, scope: RepairScope::Node }
    }

    /// Returns when the jobs may be evicted.
    pub fn deadline(&self) -> LogTime {
        self.deadline
    }

    /// Returns whether the cloud ends the jobs at the deadline, so that they must leave before it.
    pub fn is_interruption(&self) -> bool {
        self.is_interruption
    }

    /// Returns the part of the node whose jobs may be evicted.
    pub fn scope(&self) -> &RepairScope {
        &self.scope
    }

    /// Returns why the node's jobs have to leave.
    pub fn reason(&self) -> &str {
        &self.reason
    }
}

/// Returns the permissions to evict a node's working jobs: that of an operator's unfinished
/// drain, and that of the node's operation.
pub fn permissions(
    fleet: &FleetState,
    node: &Node,
    now: LogTime,
) -> impl Iterator<Item = Permission> {
    let of_hold = node.operator_hold().zip(node.operator_deadline()).map(|(hold, deadline)| {
        let reason = format!("{} drained the node: {}", hold.actor, hold.reason);
        Permission::new(deadline, reason.trim_end_matches([':', ' ']).to_owned())
    });
    let operation = node.operation().filter(|_| !awaits_plan(fleet, node, now));
    let of_operation = operation.and_then(|operation| {
        let deadline = fleet.operation_deadline(node, operation, now)?;
        let is_interruption = operation.cause == Cause::Interruption;
        let (reason, scope) = (operation.reason.to_string(), fleet.scope(node));
        Some(Permission { deadline, is_interruption, reason, scope })
    });
    of_hold.into_iter().chain(of_operation)
}

/// Returns the permission to evict the jobs that a fault of the node has stopped. A used-up
/// disruption budget does not withhold it, because the node is out of service already.
pub fn dead_work_permission(gate: &mut Gate<'_>, node: &Node) -> Option<Permission> {
    let deadline = gate.fleet().dead_work_deadline(node, gate.now())?;
    let faults = gate.fleet().stopping_faults(node).map(|fault| &*fault.message);
    let reason = match faults.collect::<Vec<_>>()[..] {
        [only] => format!("a fault has stopped its GPU: {only}"),
        ref all => format!("one of these faults has stopped its GPU: {}", some_of(all, 3)),
    };
    (!gate.is_part_of_mass_fault(node)).then(|| Permission::new(deadline, reason))
}

/// Names the key or flag that sets a deadline for a drain that has none, if there is one.
pub fn deadline_advice(fleet: &FleetState, node: &Node) -> Option<String> {
    let command = |verb, id| format!("`{} --deadline DURATION`", shell_command(verb, id));
    let terminate = || Some(command("instance terminate", fleet.instance_of(node)?.id.as_str()));
    let drain = node.operation().and_then(|one| Some((one.cause, one.drain?.deadline)));
    let setting = match drain {
        _ if node.operator_deadline().is_some() => return None,
        None if fleet.has_scheduler(node) => command("drain", node.id.as_str()),
        None | Some((Cause::ScaleDown | Cause::Unreachable, None)) => terminate()?,
        Some((Cause::Operator, None)) => "`scheduler.drain_deadline`".to_owned(),
        Some((Cause::Planned, None)) => "a rollout's `--deadline`".to_owned(),
        Some(_) => return None,
    };
    Some(format!("{setting} sets a deadline"))
}
