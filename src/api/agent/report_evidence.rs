use navarch_proto::{
    api::{ReportEvidenceRequest, ReportEvidenceResponse},
    fleet::proposal::Kind,
};
use prost::Message as _;
use tonic::Status;

use crate::{
    auth::principal::agent_author,
    call::{Answer, Call, require_node_id},
};

/// The maximum size of a report, which keeps archives out of the Raft log.
const MAX_BYTES: usize = 16 << 10;

/// Adds an agent's evidence to an incident of its node. Idempotent.
pub(crate) async fn report_evidence(
    call: Call,
    request: ReportEvidenceRequest,
) -> Result<Answer<ReportEvidenceResponse>, Status> {
    require_node_id(&request.node_id)?;
    if request.encoded_len() > MAX_BYTES {
        return Err(Status::invalid_argument(format!(
            "the evidence has {} bytes, but the limit is {MAX_BYTES}; send only a summary",
            request.encoded_len()
        )));
    }
    let author = agent_author(&request.node_id);
    let committed = call.propose(Kind::RecordEvidence(request), &author).await?;
    Ok(Answer { message: ReportEvidenceResponse {}, index: committed.index })
}
