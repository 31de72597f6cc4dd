use navarch_health::Verdict;
use navarch_proto::{
    api::{ReportHealthRequest, ReportHealthResponse},
    fleet::{Accepted, RecordVerdict, RejectionCode, proposal::Kind},
};
use navarch_store::{Committed, ProposeError};
use tonic::Status;

use super::{
    events, gpu_driver, machine_checks, memos,
    register_node::seconds,
    unchanged_reports::{health_version, unchanged_view},
};
use crate::{
    auth::principal::agent_author,
    call::{Answer, Call, require_node_id, unknown_node},
    errors,
};

/// The maximum number of times a report is evaluated. Evaluation is repeated if the policy, node or
/// history changed before the commit, which serializes concurrent reports of one node.
const MAX_EVALUATIONS: u32 = 8;

/// Evaluates a health report against the policy, then records the node's resulting health status.
pub(crate) async fn report_health(
    call: Call,
    mut request: ReportHealthRequest,
) -> Result<Answer<ReportHealthResponse>, Status> {
    require_node_id(&request.node_id)?;
    prepare(&call, &mut request);
    machine_checks::complete(&call.api, &mut request);
    let mut last = None;
    for _ in 0..MAX_EVALUATIONS {
        let (verdict, proposal) = evaluate(&call, &request).await?;
        match record(&call, proposal).await {
            Ok(mut committed) => {
                call.api.metrics.health.record(&verdict);
                let confirmation = memos::after_report(&call.api.store.view().fleet, &request);
                if let Some(kind) = confirmation {
                    committed = call.propose(kind, &agent_author(&request.node_id)).await?;
                }
                let message = response(&call, &request.node_id, &committed);
                return Ok(Answer { message, index: committed.index });
            }
            Err(error) if stale(&error) => last = Some(error),
            Err(error) => return Err(errors::from_propose(&error)),
        }
    }
    Err(last.map_or_else(
        || Status::internal("internal error: the node's health report was not evaluated"),
        |error| errors::from_propose(&error),
    ))
}

/// Writes the result of evaluating a health report to the Raft log, unless it would change nothing.
async fn record(call: &Call, verdict: RecordVerdict) -> Result<Committed, ProposeError> {
    let (api, node_id) = (&call.api, verdict.node_id.clone());
    if let Some(view) = unchanged_view(call, &verdict)
        && let Some(node) = view.fleet.node(&node_id)
    {
        let accepted = Accepted { node_status: node.status().into(), ..Accepted::default() };
        return Ok(Committed { index: view.index, accepted });
    }
    api.metrics.logged_reports.inc();
    api.pending_reports.begin(&node_id, &call.context.request_id);
    let (kind, author) = (Kind::RecordVerdict(verdict), agent_author(&node_id));
    let proposed = api.store.propose(kind, &author, call.context.deadline).await;
    if matches!(proposed, Ok(_) | Err(ProposeError::Rejected { .. })) {
        api.pending_reports.finish(&node_id, &call.context.request_id);
    }
    proposed
}

fn response(call: &Call, node_id: &str, committed: &Committed) -> ReportHealthResponse {
    let fleet = call.api.store.view().fleet;
    let node = fleet.node(node_id).filter(|_| call.context.address_count > 0);
    ReportHealthResponse {
        acknowledged: true,
        memo: fleet.node(node_id).and_then(|node| memos::for_agent(&fleet, node)),
        node_status: committed.accepted.node_status,
        machine_checks_digest: machine_checks::digest(&call.api, node_id),
        health_version: node.map_or(0, |node| health_version(&call.api, &fleet, node)),
        health_check_interval_seconds: node
            .map_or(0, |_| seconds(fleet.settings().health_check_interval_ms)),
        wanted_evidence: node.and_then(|node| fleet.wanted_evidence(node, call.now())),
    }
}

fn prepare(call: &Call, request: &mut ReportHealthRequest) {
    let fleet = call.api.store.view().fleet;
    if let Some(node) = fleet.node(&request.node_id) {
        gpu_driver::evaluate(&fleet, node, &mut request.results);
        events::prepare(&fleet, node, &mut request.events);
    }
}

fn stale(error: &ProposeError) -> bool {
    error.rejection_code() == Some(RejectionCode::Stale)
}

async fn evaluate(
    call: &Call,
    request: &ReportHealthRequest,
) -> Result<(Verdict, RecordVerdict), Status> {
    let store = &call.api.store;
    let fleet = store.view().fleet;
    let Some(node) = fleet.node(&request.node_id) else {
        return Err(unknown_node(&request.node_id));
    };
    let (now, request_id) = (store.log_time(), &call.context.request_id);
    let evaluated = call
        .api
        .health_evaluator
        .evaluate_with_proposal(&fleet, node, request, now, request_id)
        .await;
    let (verdict, proposal) =
        evaluated.map_err(|error| Status::invalid_argument(error.to_string()))?;
    for failure in &verdict.failures {
        tracing::warn!(
            node = request.node_id,
            rule = failure.rule,
            error = failure.error,
            "a health rule could not be evaluated"
        );
    }
    Ok((verdict, proposal))
}
