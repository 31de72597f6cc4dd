//! Form handlers. They call the same API methods as the CLI, with the same authorization and event
//! logging.

use std::{collections::BTreeMap, sync::Arc};

use axum::{
    Form,
    extract::{Query, State},
    http::{HeaderMap, StatusCode, Uri, header},
    response::{IntoResponse as _, Redirect, Response},
};
use maud::Html;
use navarch_fleet::RepairAction;
use navarch_proto::api::{
    self, CancelOperationRequest, CancelOperationResponse, IssueCommandRequest,
    IssueCommandResponse, NodeCommandType, PausePoolRequest, PausePoolResponse, RepairNodeRequest,
    RepairNodeResponse, RetryOperationRequest, RetryOperationResponse, ScalePoolRequest,
    ScalePoolResponse,
};
use prost::Message;
use serde::Deserialize;
use tonic::Status;

use super::{
    error_page::failed,
    faults::{Faults, confirmation},
    form::Named,
    format,
    page::{CALL_TIMEOUT, PageContext},
    state::Ui,
};
use crate::{
    auth::principal::Principal,
    call::{CallContext, Consistency},
    dispatch::routes,
    errors::from_read,
};

pub(super) const ISSUE_COMMAND: &str = "/navarch.ControlPlaneService/IssueCommand";
pub(super) const OPERATOR: &str = "/navarch.OperatorService";

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct ActionForm {
    #[serde(rename = "do")]
    what: String,
    reason: String,
    /// The request id, generated with the form so that a repeated submission is idempotent.
    request: String,
    sure: String,
    /// The ids of the faults that the operator has agreed to clear.
    confirmed: String,
    nodes: Option<u32>,
    /// The duration of an acknowledgment or of a pause of the fleet. A pause of 0 has no end.
    hours: u32,
    /// The id of the operation to cancel or retry.
    operation: String,
    /// An incident's new ticket number. Empty keeps the current one.
    ticket: String,
    /// The index of the GPU that is reported as faulty, and the repair that it needs.
    gpu: String,
    needs: String,
}

pub(super) async fn of_node(
    State(ui): State<Arc<Ui>>,
    Query(named): Query<Named>,
    uri: Uri,
    headers: HeaderMap,
    Form(form): Form<ActionForm>,
) -> Response {
    let done = async {
        let principal = admit(&ui, &headers, &uri, &form)?;
        let mut parameters = BTreeMap::from([("reason".to_owned(), form.reason.clone())]);
        let command = match form.what.as_str() {
            "cordon" => NodeCommandType::Cordon,
            "uncordon" => {
                parameters.extend([keep_faults()]);
                NodeCommandType::Uncordon
            }
            "clear-faults" => {
                if let Some(page) = unconfirmed(&ui, &principal, &named.id, &form).await? {
                    return Ok(Some(page));
                }
                parameters.insert("clear_faults".to_owned(), "true".to_owned());
                NodeCommandType::Uncordon
            }
            "drain" => NodeCommandType::Drain,
            what if let Some(check) = what.strip_prefix("check:") => {
                return run_check(&ui, &principal, &named.id, check, &form.request)
                    .await
                    .map(|()| None);
            }
            "report" if form.sure == "yes" => {
                return report_fault(&ui, &principal, &named.id, &form).await.map(|()| None);
            }
            "cancel" | "retry" => return of_operation(&ui, &principal, &form).await.map(|()| None),
            action if RepairAction::named(action).is_some() && form.sure == "yes" => {
                let request = RepairNodeRequest {
                    node_id: named.id.clone(),
                    action: action.to_owned(),
                    dry_run: false,
                    reason: form.reason.clone(),
                };
                let path = format!("{OPERATOR}/RepairNode");
                let done: Result<RepairNodeResponse, _> =
                    call(&ui, &principal, &path, &form.request, &request).await;
                return done.map(|_| None);
            }
            _ => return Err(invalid_action(&form)),
        };
        let request = IssueCommandRequest {
            node_id: named.id.clone(),
            command_type: command.into(),
            parameters,
        };
        let done: Result<IssueCommandResponse, _> =
            call(&ui, &principal, ISSUE_COMMAND, &form.request, &request).await;
        done.map(|_| None)
    };
    match done.await {
        Ok(Some(confirmation)) => (StatusCode::CONFLICT, confirmation).into_response(),
        done => answer(&ui, done.map(drop), &format::node_url(&named.id)).await,
    }
}

async fn report_fault(
    ui: &Ui,
    principal: &Principal,
    id: &str,
    form: &ActionForm,
) -> Result<(), Status> {
    let gpu_index = (!form.gpu.is_empty()).then(|| form.gpu.parse()).transpose();
    let request = api::ReportFaultRequest {
        node_id: id.to_owned(),
        reason: form.reason.clone(),
        gpu_index: gpu_index.map_err(|_| invalid_action(form))?,
        needs: form.needs.clone(),
    };
    let path = format!("{OPERATOR}/ReportFault");
    let done: Result<api::ReportFaultResponse, _> =
        call(ui, principal, &path, &form.request, &request).await;
    done.map(drop)
}

pub(super) async fn of_incident(
    State(ui): State<Arc<Ui>>,
    Query(named): Query<Named>,
    uri: Uri,
    headers: HeaderMap,
    Form(form): Form<ActionForm>,
) -> Response {
    let done = async {
        let principal = admit(&ui, &headers, &uri, &form)?;
        let request = api::AnnotateIncidentRequest {
            incident_id: named.id.clone(),
            ticket: Some(form.ticket.clone()).filter(|ticket| !ticket.is_empty()),
            note: form.reason.clone(),
        };
        call(&ui, &principal, &format!("{OPERATOR}/AnnotateIncident"), &form.request, &request)
            .await
            .map(drop::<api::AnnotateIncidentResponse>)
    };
    answer(&ui, done.await, &format::incident_url(&named.id)).await
}

pub(super) async fn of_problem(
    State(ui): State<Arc<Ui>>,
    Query(named): Query<Named>,
    uri: Uri,
    headers: HeaderMap,
    Form(form): Form<ActionForm>,
) -> Response {
    let done = async {
        let principal = admit(&ui, &headers, &uri, &form)?;
        let undo = match form.what.as_str() {
            "acknowledge" => false,
            "undo" => true,
            _ => return Err(invalid_action(&form)),
        };
        let request = api::AcknowledgeProblemRequest {
            problem: named.id.clone(),
            reason: form.reason.clone(),
            duration_ms: u64::from(form.hours) * 3_600_000,
            undo,
        };
        let path = format!("{OPERATOR}/AcknowledgeProblem");
        let done = call(&ui, &principal, &path, &form.request, &request).await;
        done.map(drop::<api::AcknowledgeProblemResponse>)
    };
    answer(&ui, done.await, "/ui/").await
}

async fn run_check(
    ui: &Ui,
    principal: &Principal,
    node_id: &str,
    check: &str,
    request_id: &str,
) -> Result<(), Status> {
    let fleet = PageContext::new(&ui.api, principal.clone()).fleet;
    let pool = fleet
        .node(node_id)
        .and_then(|node| node.pool.as_ref())
        .map(ToString::to_string)
        .unwrap_or_default();
    let request = api::StartSweepRequest {
        pool,
        check: check.to_owned(),
        node_ids: vec![node_id.to_owned()],
        duration_ms: 0,
    };
    call(ui, principal, &format!("{OPERATOR}/StartSweep"), request_id, &request)
        .await
        .map(drop::<api::StartSweepResponse>)
}

/// Cancels or retries the operation that the page showed.
async fn of_operation(ui: &Ui, principal: &Principal, form: &ActionForm) -> Result<(), Status> {
    let operation_id = form.operation.clone();
    if form.what == "retry" {
        let request = RetryOperationRequest { operation_id };
        let path = format!("{OPERATOR}/RetryOperation");
        let done: Result<RetryOperationResponse, _> =
            call(ui, principal, &path, &form.request, &request).await;
        return done.map(drop);
    }
    let request = CancelOperationRequest { operation_id, reason: form.reason.clone() };
    let path = format!("{OPERATOR}/CancelOperation");
    let done: Result<CancelOperationResponse, _> =
        call(ui, principal, &path, &form.request, &request).await;
    done.map(drop)
}

/// Returns the parameter without which a leader of an earlier release clears faults at an uncordon.
pub(super) fn keep_faults() -> (String, String) {
    ("keep_verdict".to_owned(), "true".to_owned())
}

/// Returns a page that asks for confirmation, unless the operator has agreed to clear each fault
/// that the node has now. The read is linearizable, because the fault may be newer than the page and
/// than this replica's state.
async fn unconfirmed(
    ui: &Ui,
    principal: &Principal,
    node_id: &str,
    form: &ActionForm,
) -> Result<Option<Html>, Status> {
    check_role(principal, ISSUE_COMMAND)?;
    let view = ui.api.store.linearizable_view(ui.api.clock().now() + CALL_TIMEOUT).await;
    view.map_err(|error| from_read(&error))?;
    let ctx = PageContext::new(&ui.api, principal.clone());
    // An unknown or terminated node needs no confirmation, because the uncordon fails anyway.
    let node = ctx.fleet.node(node_id).filter(|node| !node.is_gone());
    let node = node.filter(|node| {
        form.confirmed.is_empty() || !Faults::of(node).are_confirmed_by(&form.confirmed)
    });
    Ok(node.map(|node| confirmation(&ctx, node, &form.reason)))
}

pub(super) async fn of_pool(
    State(ui): State<Arc<Ui>>,
    Query(named): Query<Named>,
    uri: Uri,
    headers: HeaderMap,
    Form(form): Form<ActionForm>,
) -> Response {
    let done = async {
        let principal = admit(&ui, &headers, &uri, &form)?;
        let (name, reason) = (named.name.clone(), form.reason.clone());
        match (form.what.as_str(), form.nodes) {
            ("scale", Some(nodes)) if form.sure == "yes" => {
                let request =
                    ScalePoolRequest { name, nodes, reason, ..ScalePoolRequest::default() };
                let path = format!("{OPERATOR}/ScalePool");
                let done: Result<ScalePoolResponse, _> =
                    call(&ui, &principal, &path, &form.request, &request).await;
                done.map(drop)
            }
            (what @ ("pause" | "resume"), _) => {
                let paused = what == "pause";
                let request =
                    PausePoolRequest { name, paused, reason, ..PausePoolRequest::default() };
                let path = format!("{OPERATOR}/PausePool");
                let done: Result<PausePoolResponse, _> =
                    call(&ui, &principal, &path, &form.request, &request).await;
                done.map(drop)
            }
            _ => Err(invalid_action(&form)),
        }
    };
    answer(&ui, done.await, &format::pool_url(&named.name)).await
}

pub(super) async fn of_fleet(
    State(ui): State<Arc<Ui>>,
    uri: Uri,
    headers: HeaderMap,
    Form(form): Form<ActionForm>,
) -> Response {
    let done = async {
        let principal = admit(&ui, &headers, &uri, &form)?;
        let paused = match form.what.as_str() {
            "pause" => true,
            "resume" => false,
            _ => return Err(invalid_action(&form)),
        };
        let duration_ms = u64::from(form.hours) * 3_600_000;
        let request = api::PauseFleetRequest { paused, reason: form.reason.clone(), duration_ms };
        let path = format!("{OPERATOR}/PauseFleet");
        let done = call(&ui, &principal, &path, &form.request, &request).await;
        done.map(drop::<api::PauseFleetResponse>)
    };
    answer(&ui, done.await, "/ui/").await
}

pub(super) async fn of_rollout(
    State(ui): State<Arc<Ui>>,
    Query(named): Query<Named>,
    uri: Uri,
    headers: HeaderMap,
    Form(form): Form<ActionForm>,
) -> Response {
    let done = async {
        let principal = admit(&ui, &headers, &uri, &form)?;
        let (rollout_id, reason, id) = (named.id.clone(), form.reason.clone(), &form.request);
        let path = |verb: &str| format!("{OPERATOR}/{verb}Rollout");
        match form.what.as_str() {
            "pause" => {
                let request = api::PauseRolloutRequest { rollout_id, reason };
                let done = call(&ui, &principal, &path("Pause"), id, &request).await;
                done.map(drop::<api::PauseRolloutResponse>)
            }
            "resume" => {
                let request =
                    api::ResumeRolloutRequest { rollout_id, reason, ..Default::default() };
                let done = call(&ui, &principal, &path("Resume"), id, &request).await;
                done.map(drop::<api::ResumeRolloutResponse>)
            }
            "cancel" => {
                let request = api::CancelRolloutRequest { rollout_id, reason };
                let done = call(&ui, &principal, &path("Cancel"), id, &request).await;
                done.map(drop::<api::CancelRolloutResponse>)
            }
            _ => Err(invalid_action(&form)),
        }
    };
    answer(&ui, done.await, "/ui/").await
}

fn invalid_action(form: &ActionForm) -> Status {
    Status::invalid_argument(match form.what.as_str() {
        "" => "nothing was changed, because the form names no action; use one of its buttons"
            .to_owned(),
        what => {
            format!("nothing was changed, because the action {what:?} is unknown or not confirmed")
        }
    })
}

pub(super) async fn answer(ui: &Ui, done: Result<(), Status>, page: &str) -> Response {
    if let Err(status) = done {
        return failed(&status);
    }
    // Wait for this replica to apply the change, because the next page must show it. A failed wait
    // is ignored, because the change is already committed.
    let _ = ui.api.store.linearizable_view(ui.api.clock().now() + CALL_TIMEOUT).await;
    Redirect::to(page).into_response()
}

fn admit(ui: &Ui, headers: &HeaderMap, uri: &Uri, form: &ActionForm) -> Result<Principal, Status> {
    check_origin(headers, uri)?;
    // The operator must enter a reason for every action except retrying an operation and starting a
    // hardware check.
    if form.reason.trim().is_empty() && form.what != "retry" && !form.what.starts_with("check:") {
        return Err(Status::invalid_argument("enter a reason; it is recorded in the event log"));
    }
    super::session::admit(&ui.gate, headers)
}

/// Checks that a form was submitted from a page of this host, to prevent cross-site request
/// forgery. Returns the origin.
pub(super) fn check_origin(headers: &HeaderMap, uri: &Uri) -> Result<String, Status> {
    let text = |name| headers.get(name).and_then(|value| value.to_str().ok());
    let origin = text(header::ORIGIN).unwrap_or_default();
    let from = origin.parse::<Uri>().ok().and_then(|origin| origin.into_parts().authority);
    let here = uri.authority().map(|one| one.as_str()).or_else(|| text(header::HOST));
    match (from, here) {
        (Some(from), Some(here)) if from.as_str().eq_ignore_ascii_case(here) => {
            Ok(origin.to_owned())
        }
        _ => {
            Err(Status::permission_denied("the form was not submitted from a page of this replica"))
        }
    }
}

pub(super) fn check_role(principal: &Principal, path: &str) -> Result<(), Status> {
    if routes::find(path).is_some_and(|route| route.admits(principal)) {
        return Ok(());
    }
    Err(Status::permission_denied(format!(
        "{} is not allowed to perform this action; ask an admin for a different role",
        principal.name()
    )))
}

/// Calls an API method as `principal`, forwarding to the leader if needed.
pub(super) async fn call<Q: Message, R: Message + Default>(
    ui: &Ui,
    principal: &Principal,
    path: &str,
    request_id: &str,
    message: &Q,
) -> Result<R, Status> {
    check_role(principal, path)?;
    let id = if request_id.is_empty() || request_id.len() > 64 {
        ui.api.new_id()
    } else {
        request_id.to_owned()
    };
    let context = CallContext {
        principal: principal.clone(),
        origin: None,
        request_id: id.into(),
        // Anonymous calls are sign-ins. They get a longer timeout, because they also wait for the
        // identity provider.
        deadline: ui.api.clock().now()
            + CALL_TIMEOUT * if *principal == Principal::Anonymous { 4 } else { 1 },
        consistency: Consistency::Linearizable,
        may_be_retry: !request_id.is_empty(),
        knows_one_replica: false,
        address_count: 0,
        forwarded_by: None,
    };
    ui.dispatcher.call_in_process(context, path, message).await
}
