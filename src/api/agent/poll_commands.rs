use std::time::Duration;

use navarch_fleet::CommandState;
use navarch_proto::api::{PollCommandsRequest, PollCommandsResponse};
use navarch_store::View;
use tonic::Status;

use crate::call::{Answer, Call, require_node_id, unknown_node};

/// The maximum duration of a long poll.
const LONGEST_WAIT: Duration = Duration::from_secs(30);
/// An empty response is sent this long before the caller's deadline. Capped at a tenth of the
/// remaining time.
const MARGIN: Duration = Duration::from_millis(500);

/// Returns the node's unacknowledged commands. If there are none, waits for one until shortly
/// before the caller's deadline.
pub(crate) async fn poll_commands(
    call: Call,
    request: PollCommandsRequest,
) -> Result<Answer<PollCommandsResponse>, Status> {
    require_node_id(&request.node_id)?;
    let clock = call.api.clock().clone();
    let timeout = call.context.deadline.since(clock.now());
    let timeout = timeout.saturating_sub(MARGIN.min(timeout / 10)).min(LONGEST_WAIT);
    let until = clock.now() + timeout;
    // This replica may lag, so it catches up first. Otherwise it could miss a node or command that
    // another replica has confirmed.
    call.view().await?;
    let waiter = call.api.dispatch.waiters.enter(&request.node_id);
    loop {
        // The wakeup is enabled before checking for commands, so that no command is missed.
        let mut woken = std::pin::pin!(waiter.woken());
        woken.as_mut().enable();
        let view = call.api.store.view();
        let answer = answer(&view, &request.node_id)?;
        if !answer.message.commands.is_empty() {
            let queued = view.fleet.commands_for_agent(&request.node_id);
            let queued = queued.filter(|command| command.state == CommandState::Queued);
            call.api.dispatch.deliveries.note(&request.node_id, queued.map(|command| &command.id));
            return Ok(answer);
        }
        tokio::select! {
            () = woken => {}
            () = clock.sleep_until(until) => return Ok(answer),
            () = call.api.closing.cancelled() => return Ok(answer),
        }
    }
}

fn answer(view: &View, node_id: &str) -> Result<Answer<PollCommandsResponse>, Status> {
    if view.fleet.node(node_id).is_none() {
        return Err(unknown_node(node_id));
    }
    let commands =
        view.fleet.commands_for_agent(node_id).map(|command| command.to_message()).collect();
    Ok(Answer { message: PollCommandsResponse { commands }, index: view.index })
}
