use navarch_fleet::{FleetState, LogTime, Node};
use navarch_proto::{
    api::{PausePoolRequest, PausePoolResponse},
    fleet::{PausePool, proposal::Kind},
};
use tonic::Status;

use super::get_pool::pool_info;
use crate::{
    call::{Answer, Call},
    durations::relative,
};

/// Pauses or resumes a pool.
pub(crate) async fn pause_pool(
    call: Call,
    request: PausePoolRequest,
) -> Result<Answer<PausePoolResponse>, Status> {
    let author = call.operator_once("PausePool", &request);
    let until_ms = match request.duration_ms {
        0 => 0,
        duration => call.api.store.log_time().plus_ms(duration).as_ms(),
    };
    let pause = PausePool {
        pool: request.name.clone(),
        paused: request.paused,
        reason: request.reason,
        until_ms,
        pool_revision: 0,
    };
    let committed = call.propose(Kind::PausePool(pause), &author).await?;
    let fleet = call.api.store.view().fleet;
    let pool = Some(pool_info(&call, &fleet, &request.name)?);
    let warnings = match fleet.is_paused(&request.name) {
        true => Vec::new(),
        false => {
            let mut warnings = overdue_drains(&fleet, &request.name, call.now());
            warnings.extend(manual_target(&fleet, &request.name, call.now()));
            warnings
        }
    };
    Ok(Answer { message: PausePoolResponse { pool, warnings }, index: committed.index })
}

/// Returns a warning if `pool scale` still suspends the pool's strategy.
fn manual_target(fleet: &FleetState, name: &str, now: LogTime) -> Option<String> {
    let pool = fleet.pool(name).filter(|pool| pool.hold_until.is_some_and(|until| now < until))?;
    fleet.pool_spec(name)?.autoscaling.as_ref()?;
    Some(format!(
        "the target of pool {name} was set manually, and is still held; `navarch pool scale {name} \
         --nodes {} --hold 0s` ends that",
        pool.target
    ))
}

/// Returns a warning for each drain in the pool whose deadline has passed. This reads
/// the operation's deadline, because the node's is only restored by a later log entry.
pub(crate) fn overdue_drains(fleet: &FleetState, pool: &str, now: LogTime) -> Vec<String> {
    fleet.nodes_in_pool(pool).filter_map(|node| overdue_drain(fleet, node, now)).collect()
}

pub(crate) fn overdue_drain(fleet: &FleetState, node: &Node, now: LogTime) -> Option<String> {
    let operation = node.operation().filter(|operation| !operation.has_acted())?;
    let deadline = fleet.drain_deadline(node, operation, now).filter(|at| *at <= now)?;
    // A drained node is included, because jobs can outlast a drain or start after it.
    let (id, when) = (&node.id, relative(deadline, now));
    Some(format!("the drain deadline of node {id} was {when}, so any jobs on it may be ended now"))
}
