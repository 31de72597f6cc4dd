//! What an agent may do with a command that can end jobs. Each poll gets a new answer, so the agent
//! counts no deadline of its own.

use navarch_fleet::{
    AT_DEADLINE, FleetState, JobRule, LogTime, Node, NodeCommand, Operation, Step,
};
use navarch_proto::fleet::Witness;

use super::changes::awaits_plan;

/// How long an older agent may wait for processes that the leader also sees: ten seconds.
const OLDER_WAIT_MS: u64 = 10_000;

/// The answer to an agent that is about to reset the GPUs, reboot, or run a rollout's program.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CommandPermit {
    /// The program must not start, for this reason.
    Refused(String),
    /// The program may start if no process uses the GPUs.
    IfIdle {
        /// Whether it may also start if the processes cannot be listed.
        may_be_blind: bool,
        /// Whether an agent that waits for processes has to return the command. Agents of 0.3.0 and
        /// 0.4 count a deadline from the first poll, which is then no longer the leader's.
        ends_wait: bool,
    },
    /// The program may start, and end the node's work.
    EndsWork,
}

/// Returns the permit for a command, or `None` if the command is an operator's, or ends no work.
pub fn command_permit(
    fleet: &FleetState,
    command: &NodeCommand,
    now: LogTime,
) -> Option<CommandPermit> {
    let node = fleet.node(command.node_id.as_str()).filter(|_| JobRule::Permit.is_enforced())?;
    let operation = node.operation().filter(|one| one.command.as_ref() == Some(&command.id));
    let Some(operation) = operation else {
        // An earlier release can have left the command of a lost node queued.
        let is_left = is_repair_of_navarch(command);
        return is_left.then(|| CommandPermit::Refused("its operation has ended".to_owned()));
    };
    let step = operation.step().filter(|step| step.ends_work())?;
    if let Some(reason) = fleet.stop_reason(node, now) {
        return Some(CommandPermit::Refused(reason));
    }
    if !step.needs_idle_gpus() {
        return None;
    }
    if awaits_plan(fleet, node, now) {
        let reason = "the node has changed since the command was issued";
        return Some(CommandPermit::Refused(reason.to_owned()));
    }
    let is_due =
        [Witness::Busy, Witness::Dead].into_iter().any(|one| fleet.permits(node, one, now));
    if is_due && was_issued_at_deadline(node, command) {
        return Some(CommandPermit::EndsWork);
    }
    let has_waited =
        node.reports_gpu_processes() && command.issued_at.plus_ms(OLDER_WAIT_MS) <= now;
    let is_passed_on = fleet.is_past_deadline(node, now) && !node.reports_gpu_processes();
    Some(CommandPermit::IfIdle {
        may_be_blind: step != Step::Run
            && node.reports_gpu_processes()
            && (fleet.has_system_witness(node) || fleet.expects_blind_agent(node)),
        ends_wait: has_waited || is_passed_on || was_withdrawn(operation, command),
    })
}

/// Returns whether the leader meant the command to end work. Work that has started since a command
/// for a free node has had neither its eviction nor its record.
fn was_issued_at_deadline(node: &Node, command: &NodeCommand) -> bool {
    if node.reports_gpu_processes() {
        command.parameters.contains_key(AT_DEADLINE)
    } else {
        command.wait_ends_at() == Some(command.issued_at)
    }
}

fn is_repair_of_navarch(command: &NodeCommand) -> bool {
    command.actor.starts_with("controller:")
        && command.parameters.contains_key("boot_id")
        && command.wait_ends_at().is_some()
}

/// Returns whether an earlier poll may have permitted the command to end work.
fn was_withdrawn(operation: &Operation, command: &NodeCommand) -> bool {
    let suspended_at = operation.drain.and_then(|drain| drain.suspended_at);
    command.wait_ends_at() == Some(command.issued_at)
        && suspended_at.is_some_and(|at| command.issued_at <= at)
}
