//! Acknowledges a problem, or removes its acknowledgment.

use navarch_analysis::{Problem, named_problems, plan_acknowledgment};
use navarch_fleet::{DAY_MS, limits::MAX_ID_BYTES};
use navarch_proto::{
    api::{AcknowledgeProblemRequest, AcknowledgeProblemResponse},
    fleet::{AcknowledgeProblem, proposal::Kind},
};
use navarch_util::truncated;
use tonic::Status;

use crate::call::{Answer, Call};

const MAX_DAYS: u64 = 90;

pub(crate) async fn acknowledge_problem(
    call: Call,
    request: AcknowledgeProblemRequest,
) -> Result<Answer<AcknowledgeProblemResponse>, Status> {
    let author = call.operator_once("AcknowledgeProblem", &request);
    let AcknowledgeProblemRequest { problem: name, reason, duration_ms, undo } = request;
    let until_ms = match duration_ms.div_ceil(DAY_MS) {
        _ if undo => 0,
        0 => call.now().plus_ms(DAY_MS).as_ms(),
        1..=MAX_DAYS => call.now().plus_ms(duration_ms).as_ms(),
        days => {
            return Err(Status::invalid_argument(format!(
                "an acknowledgment of {days} days is above the limit of {MAX_DAYS}; choose a \
                 shorter time, and renew it when it expires"
            )));
        }
    };
    let proposal = AcknowledgeProblem { reason, until_ms, ..plan(&call, &name)? };
    let committed = call.propose(Kind::AcknowledgeProblem(proposal), &author).await?;
    let problems = named_problems(&call.local_view().fleet, &name, call.now());
    let problems = problems.iter().map(Problem::to_info).collect();
    Ok(Answer { message: AcknowledgeProblemResponse { problems }, index: committed.index })
}

/// Selects the problems. A token for some pools also sees those that it shares with other pools,
/// but cannot acknowledge them.
fn plan(call: &Call, name: &str) -> Result<AcknowledgeProblem, Status> {
    let (fleet, scope) = (call.api.store.view().fleet, call.context.principal.scope());
    let is_own = |plan: &AcknowledgeProblem| {
        let mut pools = plan.parts.iter().map(|part| fleet.pool_of(&part.subject));
        scope.is_all() || pools.all(|pool| pool.is_some_and(|pool| scope.has(pool)))
    };
    if let Some(plan) = plan_acknowledgment(&fleet, name, call.now()).filter(is_own) {
        return Ok(plan);
    }
    if named_problems(&call.local_view().fleet, name, call.now()).is_empty() {
        return Err(Status::not_found(format!(
            "{:?} is neither the key of a problem nor a node that has one; `navarch status -o \
             json` lists the problems with their keys",
            truncated(name, MAX_ID_BYTES)
        )));
    }
    Err(Status::permission_denied(format!(
        "the problem {name} is not limited to the pools of {}; use a token for all pools",
        call.context.principal.name()
    )))
}
