//! Refuses the agent of a machine that was terminated while it booted, and is still shutting down.
//!
//! Apply recognizes such a machine only if its agent names the provider or the instance. Any other
//! would become a standalone node, which would then be lost, and would stay in its scheduler.

use navarch_fleet::{FleetState, INSTANCE_LABEL};
use navarch_proto::api::RegisterNodeRequest;

/// How long a machine may keep running after its provider has accepted the termination.
const SHUTDOWN_MS: u64 = 300_000;

/// Returns the reason to reject a registration, if the node would be that of such a machine.
pub(super) fn refusal(
    fleet: &FleetState,
    request: &RegisterNodeRequest,
    now_ms: u64,
) -> Option<String> {
    let (id, providers) = (&request.node_id, &fleet.spec()?.providers);
    let machines = || providers.iter().filter_map(|one| fleet.instance_by_ref(&one.name, id));
    let is_identified = fleet.node(id).is_some()
        || providers.iter().any(|one| one.name == request.provider)
        || request.metadata.as_ref().is_some_and(|one| one.labels.contains_key(INSTANCE_LABEL));
    if is_identified || machines().any(|one| one.may_have_machine()) {
        return None;
    }
    let ended = machines().find(|one| {
        one.node_id.is_none() && now_ms < one.state_since.plus_ms(SHUTDOWN_MS).as_ms()
    })?;
    Some(format!(
        "node {id} runs on instance {}, which has just been terminated; on another machine, use \
         another --node-id or wait {} minutes",
        ended.id,
        SHUTDOWN_MS / 60_000
    ))
}
