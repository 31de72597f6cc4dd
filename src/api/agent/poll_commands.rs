use std::{sync::Arc, time::Duration};

use navarch_agent_protocol::{STOP_REASON, permit::Permit};
use navarch_analysis::{CommandPermit, command_permit};
use navarch_fleet::{CommandState, FleetState, LogTime, NodeCommand};
use navarch_proto::api::{self, PollCommandsRequest, PollCommandsResponse};
use tonic::Status;

use crate::call::{Answer, Call, Consistency, require_node_id, unknown_node};

/// A command poll with a shorter timeout than this always does a linearizable read, because agents
/// use short polls to learn that a repair was canceled. Longer polls may get an empty response from
/// local state.
const SHORTEST_LOCAL_POLL: Duration = Duration::from_secs(10);

/// Returns the node's unacknowledged commands. If there are none, waits for one until shortly
/// before the caller's deadline. Waiting needs no quorum.
pub(crate) async fn poll_commands(
    call: Call,
    request: PollCommandsRequest,
) -> Result<Answer<PollCommandsResponse>, Status> {
    let (node_id, api) = (request.node_id.as_str(), &call.api);
    require_node_id(node_id)?;
    let timeout = call.context.deadline.since(api.clock().now());
    let until = call.context.deadline - margin(timeout);
    let secrets = secrets_of(&api.store.view().fleet, node_id);
    let waiter = api.dispatch.waiters.enter(node_id);
    let mut needs_quorum = timeout < SHORTEST_LOCAL_POLL || api.replica().is_cut_off();
    let is_asked =
        |fleet: &FleetState| fleet.node(node_id).is_some_and(|one| fleet.asks_agent(one));
    let was_asked = is_asked(&api.store.view().fleet);
    loop {
        // Subscribe to notifications of new commands before reading the queue, so that no command
        // is missed.
        let mut woken = std::pin::pin!(waiter.woken());
        woken.as_mut().enable();
        let view = api.store.view();
        let mut index = view.index;
        needs_quorum |= view.fleet.node(node_id).is_none()
            || deliverable(&view.fleet, node_id).next().is_some();
        // The agent's next heartbeat may be far away, and a drain waits for its GPU processes.
        if !was_asked && !needs_quorum && is_asked(&view.fleet) {
            let message = PollCommandsResponse { commands: Vec::new(), wants_heartbeat: true };
            return Ok(Answer { message, index });
        }
        // Drop the state snapshot before waiting, or it would keep an old copy of the fleet in
        // memory for minutes.
        drop(view);
        if std::mem::take(&mut needs_quorum) {
            let answer = Box::pin(confirmed_commands(&call, node_id, &secrets)).await?;
            if !answer.message.commands.is_empty() {
                return Ok(answer);
            }
            index = answer.index;
        }
        let empty = Answer { message: PollCommandsResponse::default(), index };
        tokio::select! {
            () = woken => {}
            () = api.clock().sleep_until(until) => return Ok(empty),
            () = api.closing.cancelled() => return Ok(empty),
        }
        if api.replica().is_cut_off() && call.context.consistency != Consistency::Stale {
            return Err(Status::unavailable(
                "this replica has no contact with a leader, so it may miss commands; poll another \
                 replica",
            ));
        }
    }
}

/// Returns the open commands that the node's agent may get. Of Navarch's own commands, an outdated
/// agent gets only a rollout's program and its wait for idle GPUs, with which it is upgraded, and
/// those that it already has, so that it learns when to stop. The others expire as not run.
pub(super) fn deliverable<'a>(
    fleet: &'a FleetState,
    node_id: &'a str,
) -> impl Iterator<Item = &'a Arc<NodeCommand>> {
    fleet.commands_for_agent(node_id).filter(move |command| {
        command.state != CommandState::Queued
            || !command.actor.starts_with("controller:")
            || command.parameters.get("for").is_some_and(|purpose| purpose == "rollout")
            || fleet.node(node_id).is_none_or(|node| !node.has_outdated_agent())
    })
}

/// Returns how long before the caller's deadline an empty response is sent.
fn margin(timeout: Duration) -> Duration {
    Duration::from_millis(500).clamp(timeout / 60, timeout / 10)
}

fn secrets_of(fleet: &FleetState, node_id: &str) -> Vec<[u8; 32]> {
    fleet.node(node_id).into_iter().flat_map(|node| node.secrets().copied()).collect()
}

/// Catches up with the group and returns the node's commands. A replica that lags could otherwise
/// reject a new node or deliver a canceled command. `secrets` holds the node's secret hashes from
/// the start of the poll.
async fn confirmed_commands(
    call: &Call,
    node_id: &str,
    secrets: &[[u8; 32]],
) -> Result<Answer<PollCommandsResponse>, Status> {
    call.view().await?;
    let (view, principal) = (call.api.store.view(), &call.context.principal);
    if view.fleet.node(node_id).is_none() {
        return Err(unknown_node(node_id));
    }
    principal.revalidate(&view.fleet, call.now())?;
    if principal.role().is_none() && secrets_of(&view.fleet, node_id) != secrets {
        return Err(Status::aborted("the node's secret changed during the poll; poll again"));
    }
    let open = || deliverable(&view.fleet, node_id);
    let commands: Vec<_> =
        open().map(|command| to_message(&view.fleet, command, call.now())).collect();
    if !commands.is_empty() {
        let queued = open().filter(|command| command.state == CommandState::Queued);
        call.api.dispatch.deliveries.note(node_id, queued.map(|command| &command.id));
    }
    Ok(Answer {
        message: PollCommandsResponse { commands, wants_heartbeat: false },
        index: view.index,
    })
}

/// Converts a command to its API message. If it can end jobs, the parameters say what is permitted
/// now. Even a refused command is delivered, because the agent may have run it and still has to
/// report the result.
pub(crate) fn to_message(
    fleet: &FleetState,
    command: &NodeCommand,
    now: LogTime,
) -> api::NodeCommand {
    let mut message = command.to_message();
    let parameters = &mut message.parameters;
    let (permit, ends_wait) = match command_permit(fleet, command, now) {
        None => return message,
        Some(CommandPermit::Refused(reason)) => {
            // An agent that already waits for processes must not count a deadline of its own.
            Permit::IfIdle { may_be_blind: false }.write_as_wait(false, parameters);
            parameters.insert(STOP_REASON.to_owned(), reason);
            return message;
        }
        Some(CommandPermit::IfIdle { may_be_blind, ends_wait }) => {
            (Permit::IfIdle { may_be_blind }, ends_wait)
        }
        Some(CommandPermit::EndsWork) => (Permit::EndsWork, false),
    };
    permit.write_as_wait(ends_wait, parameters);
    // The leader can wait only for processes that the agent reports.
    if fleet.node(command.node_id.as_str()).is_some_and(|node| node.reports_gpu_processes()) {
        permit.write(parameters);
    }
    message
}
