//! Decides whether an agent may replace a node's secret without knowing it. The shared agent token
//! is on every machine, and a join credential stays in its machine's user data, so neither shows
//! that the caller is the node.

use std::time::Duration;

use navarch_fleet::{FleetState, Node, Step};
use navarch_proto::api::RegisterNodeRequest;
use tonic::{Code, Status};
use tonic_types::{ErrorDetails, StatusExt as _};

use crate::{auth::principal::Principal, call::Call};

/// How soon a refused agent retries. It is short, so that an agent that becomes admissible returns
/// before its machine is restarted as unreachable.
const RETRY_DELAY: Duration = Duration::from_secs(5);

/// Fails if the registration would take the node from the machine that has its secret.
pub(super) fn check_replacement(
    call: &Call,
    fleet: &FleetState,
    node: &Node,
    request: &RegisterNodeRequest,
) -> Result<(), Status> {
    let principal = &call.context.principal;
    // Apply checks join tokens, and an admin may act as any node.
    if !matches!(principal, Principal::Agent | Principal::Machine(_))
        || node.secret.is_none()
        || node.secrets().any(|hash| hash.as_slice() == &*request.secret_hash)
    {
        return Ok(());
    }
    let id = node.id.as_str();
    let liveness = &call.api.liveness;
    let now_ms = call.api.store.log_time_ms();
    let message = if liveness.may_be_live(fleet, node, now_ms) {
        format!(
            "node {id} may still be sending heartbeats, and has a secret that this agent does not \
             know; if its disk was replaced, run `navarch node reset-secret {id}`"
        )
    } else if call.api.auth.allows_stateless_nodes() || is_set_up_again(fleet, node, principal) {
        return Ok(());
    } else {
        format!(
            "node {id} has a secret that this agent does not know; if its disk was replaced, run \
             `navarch node reset-secret {id}`; for machines that keep no state, set \
             NAVARCH_ALLOW_STATELESS_NODES=true on every replica"
        )
    };
    liveness.refused_agents().record(id, now_ms);
    let details = ErrorDetails::with_retry_info(Some(RETRY_DELAY));
    Err(Status::with_error_details(Code::AlreadyExists, message, details))
}

/// Returns whether Navarch expects a new installation under the node's ID: it has asked the provider
/// to repair the host or the owner to replace it, has terminated the old machine, or has launched
/// the caller's.
fn is_set_up_again(fleet: &FleetState, node: &Node, principal: &Principal) -> bool {
    if node.operation().is_some_and(|operation| {
        operation.step() == Some(Step::RepairHost) && operation.command.is_some()
    }) {
        return true;
    }
    let Some(instance_id) = principal.instance_id() else {
        return node.is_gone() || node.hand_over().is_some();
    };
    fleet.instance(instance_id).is_some_and(|instance| {
        instance.is_live() && node.instance_id.as_ref() != Some(&instance.id)
    })
}
