//! Lists, reads, cancels and retries node operations, such as repairs and replacements.

use std::cmp::Reverse;

use navarch_analysis::operation_info;
use navarch_fleet::{FleetState, Operation, OperationId, PoolName};
use navarch_proto::{
    api::{
        CancelOperationRequest, CancelOperationResponse, GetOperationRequest, GetOperationResponse,
        ListOperationsRequest, ListOperationsResponse, OperationInfo, RetryOperationRequest,
        RetryOperationResponse,
    },
    fleet::{CancelOperation, RetryOperation, proposal::Kind},
};
use navarch_store::View;
use tonic::Status;

use crate::{
    call::{Answer, Call},
    errors::with_clear_faults,
    paging::page,
};

/// Lists operations, newest first.
pub(crate) async fn list_operations(
    call: Call,
    request: ListOperationsRequest,
) -> Result<Answer<ListOperationsResponse>, Status> {
    let before = match request.page_token.as_str() {
        "" => OperationId(u64::MAX),
        token => token.parse().map_err(|_| {
            Status::invalid_argument(format!(
                "page_token {token:?} is invalid; send the next_page_token of the previous response"
            ))
        })?,
    };
    let view = call.view().await?;
    let fleet = &view.fleet;
    let equal = |wanted: &str, value: &str| wanted.is_empty() || wanted == value;
    let matches = |pool: Option<&PoolName>, one: &Operation| {
        one.id < before
            && equal(&request.pool, pool.map_or("", PoolName::as_str))
            && equal(&request.node_id, one.node_id.as_str())
    };
    let current = fleet.operations().filter(|(node, one)| matches(node.pool.as_ref(), one));
    let finished = fleet.finished_operations().map(|one| &**one);
    let finished = finished.filter(|one| request.all && matches(one.pool.as_ref(), one));
    let mut all: Vec<_> = current.map(|(_, one)| one).chain(finished).collect();
    if all.is_empty() {
        require_known(fleet, &request)?;
    }
    all.sort_by_key(|one| Reverse(one.id));
    let mut gate = call.api.gate(&view);
    let (operations, next_page_token) = page(
        all.into_iter(),
        request.page_size,
        |one| one.id.to_string(),
        |one| operation_info(fleet, one, &mut gate),
    )?;
    Ok(Answer {
        message: ListOperationsResponse { operations, next_page_token },
        index: view.index,
    })
}

/// Rejects a misspelled pool or node, which would otherwise seem to have no operations.
fn require_known(fleet: &FleetState, request: &ListOperationsRequest) -> Result<(), Status> {
    let ListOperationsRequest { pool, node_id, .. } = request;
    if !pool.is_empty() && fleet.nodes_in_pool(pool).next().is_none() {
        crate::operator::pool::get_pool::find_pool(fleet, pool)?;
    }
    match node_id.is_empty() || fleet.node(node_id).is_some() {
        true => Ok(()),
        false => Err(Status::not_found(format!(
            "there is no node {node_id:?}; `navarch list` shows all nodes"
        ))),
    }
}

/// Returns one current or finished operation.
pub(crate) async fn get_operation(
    call: Call,
    request: GetOperationRequest,
) -> Result<Answer<GetOperationResponse>, Status> {
    let id = parse(&request.operation_id)?;
    let view = call.view().await?;
    let operation = info(&call, &view, id).ok_or_else(|| {
        Status::not_found(format!("there is no operation {id}; see `navarch operation list --all`"))
    })?;
    Ok(Answer { message: GetOperationResponse { operation: Some(operation) }, index: view.index })
}

/// Cancels an operation on an operator's behalf.
pub(crate) async fn cancel_operation(
    call: Call,
    request: CancelOperationRequest,
) -> Result<Answer<CancelOperationResponse>, Status> {
    let id = parse(&request.operation_id)?;
    let author = call.operator_once("CancelOperation", &request);
    let cancel = CancelOperation { operation_id: id.0, reason: request.reason, by_operator: true };
    let before = info(&call, &call.local_view(), id);
    let committed = call.propose(Kind::CancelOperation(cancel), &author).await;
    let committed = committed.map_err(with_clear_faults)?;
    // Canceling a hardware test (active check) deletes its operation record, so the response is
    // built from the record as it was before the cancellation.
    let operation = info(&call, &call.local_view(), id).or_else(|| {
        let (state, message) =
            ("canceled".to_owned(), "the node's hardware check ended without a result".to_owned());
        Some(OperationInfo { state, message, step: String::new(), steps: Vec::new(), ..before? })
    });
    Ok(Answer { message: CancelOperationResponse { operation }, index: committed.index })
}

/// Retries a node operation's step that could not run, or starts a failed operation again.
pub(crate) async fn retry_operation(
    call: Call,
    request: RetryOperationRequest,
) -> Result<Answer<RetryOperationResponse>, Status> {
    let retry = RetryOperation { operation_id: parse(&request.operation_id)?.0 };
    let author = call.operator_once("RetryOperation", &request);
    let committed = call.propose(Kind::RetryOperation(retry), &author).await?;
    let operation = info(&call, &call.local_view(), OperationId(committed.accepted.operation_id));
    Ok(Answer { message: RetryOperationResponse { operation }, index: committed.index })
}

fn parse(id: &str) -> Result<OperationId, Status> {
    id.parse().map_err(Status::invalid_argument)
}

/// Returns an operation's API message, or `None` if the view has no such operation.
pub(crate) fn info(call: &Call, view: &View, id: OperationId) -> Option<OperationInfo> {
    Some(operation_info(&view.fleet, view.fleet.operation(id)?, &mut call.api.gate(view)))
}
