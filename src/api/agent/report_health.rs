use navarch_fleet::LogTime;
use navarch_health::Verdict;
use navarch_proto::{
    api::{ReportHealthRequest, ReportHealthResponse},
    fleet::{RecordVerdict, RejectionCode, proposal::Kind},
};
use navarch_store::{Committed, ProposeError};
use tonic::Status;

use super::{agent_author, gpu_driver};
use crate::{
    call::{Answer, Call, require_node_id, unknown_node},
    errors,
};

/// How often a report is judged again because policy, node or history moved under it: of reports of one node at once, each
/// is judged after those that came before it.
const JUDGEMENTS: u32 = 8;

/// Judges a report before the log, and logs the verdict.
pub(crate) async fn report_health(
    call: Call,
    mut request: ReportHealthRequest,
) -> Result<Answer<ReportHealthResponse>, Status> {
    require_node_id(&request.node_id)?;
    let author = agent_author(&request.node_id);
    judge_driver(&call, &mut request);
    let mut last = None;
    for _ in 0..JUDGEMENTS {
        let (verdict, proposal) = judge(&call, &request).await?;
        let proposed =
            call.api.store.propose(Kind::RecordVerdict(proposal), &author, call.context.deadline);
        match proposed.await {
            Ok(committed) => {
                call.api.health.judged(&verdict);
                let committed = recover(&call, &request).await.unwrap_or(committed);
                let node_status = committed.accepted.node_status;
                let message = ReportHealthResponse { acknowledged: true, node_status };
                return Ok(Answer { message, index: committed.index });
            }
            Err(error) if stale(&error) => last = Some(error),
            Err(error) => return Err(errors::from_propose(&error)),
        }
    }
    Err(last.map_or_else(|| Status::internal("not judged"), |error| errors::from_propose(&error)))
}

fn judge_driver(call: &Call, request: &mut ReportHealthRequest) {
    let fleet = call.api.store.view().fleet;
    if let Some(node) = fleet.node(&request.node_id) {
        let now = LogTime::from_ms(call.api.store.log_time_ms());
        gpu_driver::judge(&fleet, node, &mut request.results, now);
    }
}

/// Returns a node to service whose GPU driver runs again. If that fails, the next report tries again.
async fn recover(call: &Call, request: &ReportHealthRequest) -> Option<Committed> {
    let store = &call.api.store;
    let uncordon = gpu_driver::recovery(&store.view().fleet, &request.node_id, &request.results)?;
    let author = agent_author(&request.node_id);
    store.propose(Kind::UncordonNode(uncordon), &author, call.context.deadline).await.ok()
}

fn stale(error: &ProposeError) -> bool {
    error.rejection_code() == Some(RejectionCode::Stale)
}

async fn judge(
    call: &Call,
    request: &ReportHealthRequest,
) -> Result<(Verdict, RecordVerdict), Status> {
    let store = &call.api.store;
    let fleet = store.view().fleet;
    let Some(node) = fleet.node(&request.node_id) else {
        return Err(unknown_node(&request.node_id));
    };
    let came = (LogTime::from_ms(store.log_time_ms()), &*call.context.request_id);
    let judged = call.api.health_evaluator.judge(&fleet, request, came).await;
    let verdict = judged.map_err(|error| Status::invalid_argument(error.to_string()))?;
    for failure in &verdict.failures {
        tracing::warn!(
            node = request.node_id,
            rule = failure.rule,
            error = failure.error,
            "a health rule could not be evaluated"
        );
    }
    let proposal = verdict.clone().proposal(&fleet, node, call.context.request_id.to_string());
    Ok((verdict, proposal))
}
