//! Records the progress of acts on machines, so that the next leader neither repeats nor loses one.

use std::sync::Arc;

use navarch_proto::fleet::{Accepted, Act, RecordAct, act::State};
use navarch_util::truncated;

use crate::{
    event::Context,
    instance::{model::Instance, state::InstanceState},
    limits::{MAX_ID_BYTES, MAX_REASON_BYTES},
    node::command::{CommandState, NodeCommand},
    operation::{apply::step_commands::time_limit_ms, model::Step},
    outcome::Refusal,
    proposal::shared,
    scheduler::apply::jobs,
    state::FleetState,
};

/// How long after its cancellation a command may have begun on a permit from before, in milliseconds.
const CROSSES_MS: u64 = 60_000;

impl Instance {
    /// Returns the termination of a terminating instance, or the claim of a provisioning one.
    #[doc(hidden)]
    pub fn act(&self) -> Act {
        self.logged_act().cloned().unwrap_or_default()
    }

    /// Returns the act, if the log has a record of it.
    #[doc(hidden)]
    pub fn logged_act(&self) -> Option<&Act> {
        self.act.as_deref()
    }
}

impl NodeCommand {
    /// Returns the progress of the command's repair.
    #[doc(hidden)]
    pub fn act(&self) -> Act {
        self.act.as_deref().cloned().unwrap_or_default()
    }

    /// Returns whether the command's repair has begun, and has no result yet.
    #[doc(hidden)]
    pub fn is_under_way(&self) -> bool {
        self.state.is_open() && self.act.as_ref().is_some_and(|one| one.state() == State::Accepted)
    }
}

pub(crate) fn record(
    proposal: &RecordAct,
    state: &mut FleetState,
    context: &mut Context<'_>,
) -> Result<Accepted, Refusal> {
    match proposal.command_id.is_empty() {
        true => of_instance(proposal, state, context)?,
        false => of_command(proposal, state, context)?,
    }
    Ok(Accepted::default())
}

fn of_instance(
    proposal: &RecordAct,
    state: &mut FleetState,
    context: &mut Context<'_>,
) -> Result<(), Refusal> {
    let instance = shared::instance(state, &proposal.instance_id)?;
    let id = instance.id.as_str();
    if !matches!(instance.state, InstanceState::Provisioning | InstanceState::Terminating) {
        return Err(Refusal::stale(format!("instance {id} is {}", instance.state)));
    }
    let mut act =
        Act { host: truncated(&proposal.host, MAX_ID_BYTES).to_owned(), ..instance.act() };
    let answer = truncated(&proposal.answer, MAX_REASON_BYTES);
    act.advance(proposal.state(), answer, context.now.as_ms());
    if proposal.is_request && act.state() == State::Sent {
        act.since_ms = context.now.as_ms();
    }
    state.instances.update(id, |record| record.act = Some(Arc::new(act)));
    let node = state.node_of_instance(id).filter(|_| !proposal.jobs.is_empty()).cloned();
    if let Some(node) = node {
        jobs::put_at_stake(state, context, &node, &proposal.jobs, &instance.status_message);
    }
    Ok(())
}

fn of_command(
    proposal: &RecordAct,
    state: &mut FleetState,
    context: &Context<'_>,
) -> Result<(), Refusal> {
    let id = truncated(&proposal.command_id, MAX_ID_BYTES);
    let has_crossed = |one: &NodeCommand| {
        (one.state, proposal.state(), &one.act) == (CommandState::Expired, State::Accepted, &None)
            && one.finished_at.is_some_and(|at| context.now <= at.plus_ms(CROSSES_MS))
    };
    let command = state.commands.get(id).filter(|one| one.state.is_open() || has_crossed(one));
    let command = command.filter(|one| one.repair().is_some()).cloned();
    let command = command.ok_or_else(|| Refusal::stale(format!("no repair {id:?} is open")))?;
    if proposal.state() == State::Accepted {
        accept(state, &command);
        return Ok(());
    }
    let boot_id = shared::node(state, command.node_id.as_str())?.boot_id();
    let mut act = command.act();
    let is_first = !act.may_have_effect();
    act.may_boot_anyway |= proposal.may_boot_anyway;
    act.advance(proposal.state(), "", context.now.as_ms());
    state.commands.update(id, |record| {
        // Only a boot after the request can be its result.
        if is_first {
            record.parameters.insert("boot_id".to_owned(), boot_id);
        }
        record.act = Some(Arc::new(act));
    });
    Ok(())
}

/// Records that a command's repair has begun, which starts its time limit. The command now outlives
/// its operation.
pub(crate) fn accept(state: &mut FleetState, command: &NodeCommand) {
    let (now, mut act) = (state.log_time, command.act());
    if !state.records_machines() || act.state() == State::Accepted {
        return;
    }
    act.advance(State::Accepted, "", now.as_ms());
    let deadline = time_limit_ms(command).map_or(command.deadline.max(now), |ms| now.plus_ms(ms));
    state.commands.update(command.id.as_str(), |record| {
        (record.state, record.finished_at) = (CommandState::Delivered, None);
        (record.deadline, record.error) = (deadline, Arc::default());
        record.act = Some(Arc::new(act));
    });
}

/// Gives acts to what is under way when the feature level rises.
pub(crate) fn begin(state: &mut FleetState) {
    doubt_terminations(state);
    let begun = state.operations().filter_map(|(_, operation)| {
        let command = state.command(operation.command.as_ref()?.as_str())?;
        let has_begun = match operation.step()? {
            Step::Restart => operation.is_confirmed,
            Step::RepairHost => command.state == CommandState::Delivered,
            _ => false,
        };
        (has_begun && command.state.is_open()).then(|| command.id.clone())
    });
    let act = Arc::new(Act { state: State::Accepted.into(), ..Act::default() });
    for id in begun.collect::<Vec<_>>() {
        state.commands.update(id.as_str(), |record| record.act = Some(Arc::clone(&act)));
    }
}

/// Marks every termination as sent, because a leader may have sent it without a record in this log.
pub(crate) fn doubt_terminations(state: &mut FleetState) {
    let pending = state.instances.in_state(InstanceState::Terminating).cloned();
    for instance in pending.collect::<Vec<_>>() {
        let mut act = instance.act();
        act.advance(State::Sent, "", state.log_time.as_ms());
        if act.state() == State::Sent {
            act.since_ms = state.log_time.as_ms();
        }
        state.instances.update(instance.id.as_str(), |record| record.act = Some(Arc::new(act)));
    }
}
