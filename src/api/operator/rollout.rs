//! Starts, lists, reads, pauses, resumes and cancels rollouts.

use navarch_fleet::{FleetState, Node, Now, Rollout, RolloutId};
use navarch_proto::{
    api::{
        CancelRolloutRequest, CancelRolloutResponse, GetRolloutRequest, GetRolloutResponse,
        ListRolloutsRequest, ListRolloutsResponse, PauseRolloutRequest, PauseRolloutResponse,
        ResumeRolloutRequest, ResumeRolloutResponse, RolloutInfo, StartRolloutRequest,
        StartRolloutResponse,
    },
    fleet::{ChangeRollout, StartRollout, change_rollout::Change, proposal::Kind},
};
use navarch_rollout::{Prepared, RequestError, info, nodes_info};
use navarch_store::Author;
use tonic::Status;

use super::pool::pause_pool::overdue_drain;
use crate::call::{Answer, Call};

/// Starts a rollout, or only returns its plan. Nodes outside the caller's scope are not selected.
pub(crate) async fn start_rollout(
    call: Call,
    request: StartRolloutRequest,
) -> Result<Answer<StartRolloutResponse>, Status> {
    let (view, now) = (call.view().await?, call.api.store.now());
    let key = call.request_key("StartRollout", &request);
    let is_busy = |node: &Node| call.api.liveness.is_busy(&view.fleet, node, now.fleet.as_ms());
    // A retried request would conflict with the rollout that its first attempt started, so a
    // placeholder is proposed instead of a new rollout. Any proposal with the same idempotency key
    // returns the first attempt's outcome.
    let (proposal, plan) = match call.api.store.view().fleet.remembers(&key) {
        true => (StartRollout::default(), None),
        false => {
            let observe =
                |node: &Node| Some(call.api.liveness.observe(&view.fleet, node, now.fleet));
            let prepared = navarch_rollout::prepare(&view.fleet, &request, now, &is_busy, &observe);
            let Prepared { proposal, plan } = prepared.map_err(status)?;
            if request.dry_run || proposal.node_ids.is_empty() {
                let message = StartRolloutResponse { rollout: None, plan: Some(plan) };
                return Ok(Answer { message, index: view.index });
            }
            (proposal, Some(plan))
        }
    };
    let author = call.operator_once("StartRollout", &request);
    let committed = call.propose(Kind::StartRollout(proposal), &author).await?;
    let rollout = summary(&call, RolloutId(committed.accepted.rollout_id));
    Ok(Answer { message: StartRolloutResponse { rollout, plan }, index: committed.index })
}

/// Lists rollouts, newest first.
pub(crate) async fn list_rollouts(
    call: Call,
    request: ListRolloutsRequest,
) -> Result<Answer<ListRolloutsResponse>, Status> {
    let (view, ListRolloutsRequest { pool, all }) = (call.view().await?, request);
    let fleet = &view.fleet;
    let matching = fleet.rollouts().rev().filter(|one| pool.is_empty() || one.has_pool(&pool));
    let matching: Vec<_> = matching.collect();
    if matching.is_empty() && !pool.is_empty() && fleet.node_count_in_pool(&pool) == 0 {
        super::pool::get_pool::find_pool(fleet, &pool)?;
    }
    let listed = matching.into_iter().filter(|one| all || one.is_at_work());
    let rollouts = listed.map(|one| info(fleet, one, call.api.store.now())).collect();
    Ok(Answer { message: ListRolloutsResponse { rollouts }, index: view.index })
}

/// Returns one rollout with its nodes.
pub(crate) async fn get_rollout(
    call: Call,
    request: GetRolloutRequest,
) -> Result<Answer<GetRolloutResponse>, Status> {
    let (view, now) = (call.view().await?, call.api.store.now());
    let rollout = find(&view.fleet, &request.rollout_id)?;
    let nodes = nodes_info(&view.fleet, rollout, now.fleet);
    let rollout = Some(RolloutInfo { nodes, ..info(&view.fleet, rollout, now) });
    Ok(Answer { message: GetRolloutResponse { rollout }, index: view.index })
}

/// Pauses a rollout.
pub(crate) async fn pause_rollout(
    call: Call,
    request: PauseRolloutRequest,
) -> Result<Answer<PauseRolloutResponse>, Status> {
    let author = call.operator_once("PauseRollout", &request);
    let rollout_id = find(&call.view().await?.fleet, &request.rollout_id)?.id.0;
    let pause = ChangeRollout { rollout_id, reason: request.reason, ..ChangeRollout::default() };
    let (rollout, index) = change(&call, Change::Pause, pause, &author).await?;
    Ok(Answer { message: PauseRolloutResponse { rollout }, index })
}

/// Resumes a rollout, and changes its `max_unavailable` if the request sets that field.
pub(crate) async fn resume_rollout(
    call: Call,
    request: ResumeRolloutRequest,
) -> Result<Answer<ResumeRolloutResponse>, Status> {
    let author = call.operator_once("ResumeRollout", &request);
    let fleet = call.view().await?.fleet;
    let rollout = find(&fleet, &request.rollout_id)?;
    let max_unavailable = match request.max_unavailable.as_str() {
        "" => 0,
        text => navarch_rollout::max_unavailable(&fleet, rollout, text).map_err(status)?,
    };
    let resume = ChangeRollout {
        rollout_id: rollout.id.0,
        reason: request.reason,
        max_unavailable,
        skip_failed: request.skip_failed,
        ..ChangeRollout::default()
    };
    let id = rollout.id;
    let (rollout, index) = change(&call, Change::Resume, resume, &author).await?;
    let fleet = call.local_view().fleet;
    let warnings = fleet
        .operations()
        .filter(|(_, operation)| fleet.rollout_of(operation).is_some_and(|one| one.id == id))
        .filter_map(|(node, _)| overdue_drain(&fleet, node, call.now()))
        .collect();
    Ok(Answer { message: ResumeRolloutResponse { rollout, warnings }, index })
}

/// Cancels a rollout.
pub(crate) async fn cancel_rollout(
    call: Call,
    request: CancelRolloutRequest,
) -> Result<Answer<CancelRolloutResponse>, Status> {
    let author = call.operator_once("CancelRollout", &request);
    let rollout_id = find(&call.view().await?.fleet, &request.rollout_id)?.id.0;
    let cancel = ChangeRollout { rollout_id, reason: request.reason, ..ChangeRollout::default() };
    let (rollout, index) = change(&call, Change::Cancel, cancel, &author).await?;
    Ok(Answer { message: CancelRolloutResponse { rollout }, index })
}

async fn change(
    call: &Call,
    change: Change,
    proposal: ChangeRollout,
    author: &Author,
) -> Result<(Option<RolloutInfo>, u64), Status> {
    let id = RolloutId(proposal.rollout_id);
    let proposal = ChangeRollout { change: change.into(), ..proposal };
    let committed = call.propose(Kind::ChangeRollout(proposal), author).await?;
    Ok((summary(call, id), committed.index))
}

/// Finds a rollout by id. `fleet` omits rollouts outside the caller's scope, so those are not
/// found.
fn find<'a>(fleet: &'a FleetState, id: &str) -> Result<&'a Rollout, Status> {
    let id = id.parse().map_err(Status::invalid_argument)?;
    fleet.rollout(id).map(|rollout| &**rollout).ok_or_else(|| {
        Status::not_found(format!("there is no rollout {id}; see `navarch rollout list --all`"))
    })
}

fn summary(call: &Call, id: RolloutId) -> Option<RolloutInfo> {
    let fleet = call.local_view().fleet;
    Some(info(&fleet, fleet.rollout(id)?, call.api.store.now()))
}

/// Returns the rollouts that have nodes in progress or still to come, newest first.
pub(crate) fn current_rollouts(fleet: &FleetState, now: Now) -> Vec<RolloutInfo> {
    fleet.rollouts().rev().filter(|one| one.is_at_work()).map(|one| info(fleet, one, now)).collect()
}

fn status(error: RequestError) -> Status {
    match error {
        RequestError::Invalid(message) => Status::invalid_argument(message),
        RequestError::NotFound(message) => Status::not_found(message),
        RequestError::Impossible(message) => Status::failed_precondition(message),
    }
}
