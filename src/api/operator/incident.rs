//! Lists, reads and annotates incidents, and reports reliability.

use navarch_analysis::reliability;
use navarch_fleet::{FleetState, IncidentClass, IncidentId, LogTime};
use navarch_proto::{
    api::{
        AnnotateIncidentRequest, AnnotateIncidentResponse, GetIncidentRequest, GetIncidentResponse,
        GetReliabilityRequest, GetReliabilityResponse, Incident, ListIncidentsRequest,
        ListIncidentsResponse,
    },
    fleet::{AnnotateIncident, proposal::Kind},
    timestamp::to_unix_ms,
};
use tonic::Status;

use super::pool::get_pool::find_pool;
use crate::{
    call::{Answer, Call},
    paging::page,
};

const MAX_PAGE_SIZE: u32 = 1_000;

/// Lists incidents, newest first.
pub(crate) async fn list_incidents(
    call: Call,
    request: ListIncidentsRequest,
) -> Result<Answer<ListIncidentsResponse>, Status> {
    let view = call.view().await?;
    Ok(Answer { message: list(&view.fleet, &request, call.now())?, index: view.index })
}

pub(crate) fn list(
    fleet: &FleetState,
    request: &ListIncidentsRequest,
    now: LogTime,
) -> Result<ListIncidentsResponse, Status> {
    check(request).map_err(Status::invalid_argument)?;
    let size = Some(request.page_size).filter(|size| (1..MAX_PAGE_SIZE).contains(size));
    let size = size.unwrap_or(MAX_PAGE_SIZE);
    let ids = fleet.find_incidents(request, size as usize + 1);
    if ids.is_empty() {
        require_pool(fleet, &request.pool)?;
    }
    let read = |id: &IncidentId| fleet.incident(*id, now).unwrap_or_default();
    let (incidents, next_page_token) = page(ids.into_iter(), size, ToString::to_string, read)?;
    Ok(ListIncidentsResponse { incidents, next_page_token })
}

fn check(request: &ListIncidentsRequest) -> Result<(), String> {
    let ListIncidentsRequest { class, page_token: token, since, until, .. } = request;
    if !class.is_empty() && IncidentClass::named(class).is_none() {
        let names: Vec<_> = IncidentClass::ALL.iter().rev().map(|one| one.name()).collect();
        return Err(format!("there is no class {class:?}; use one of {}", names.join(", ")));
    }
    if !token.is_empty() && token.parse::<IncidentId>().is_err() {
        return Err(format!(
            "page_token {token:?} is invalid; send the next_page_token of the previous response"
        ));
    }
    match since.zip(*until).is_some_and(|(since, until)| to_unix_ms(&since) >= to_unix_ms(&until)) {
        true => Err("the period ends before it starts; choose an earlier start".to_owned()),
        false => Ok(()),
    }
}

/// Rejects a misspelled pool, which would otherwise seem to have no incidents.
fn require_pool(fleet: &FleetState, pool: &str) -> Result<(), Status> {
    let any = ListIncidentsRequest { pool: pool.to_owned(), ..ListIncidentsRequest::default() };
    let is_known = pool.is_empty()
        || fleet.nodes_in_pool(pool).next().is_some()
        || !fleet.find_incidents(&any, 1).is_empty();
    if is_known { Ok(()) } else { find_pool(fleet, pool).map(drop) }
}

/// Returns one incident.
pub(crate) async fn get_incident(
    call: Call,
    request: GetIncidentRequest,
) -> Result<Answer<GetIncidentResponse>, Status> {
    let view = call.view().await?;
    let incident = Some(find(&view.fleet, &request.incident_id, call.now())?);
    Ok(Answer { message: GetIncidentResponse { incident }, index: view.index })
}

pub(crate) fn find(fleet: &FleetState, id: &str, now: LogTime) -> Result<Incident, Status> {
    let id: IncidentId = id.parse().map_err(Status::invalid_argument)?;
    fleet.incident(id, now).ok_or_else(|| {
        Status::not_found(format!("there is no incident {id}; see `navarch incident list`"))
    })
}

/// Sets an incident's ticket number, or adds a note.
pub(crate) async fn annotate_incident(
    call: Call,
    request: AnnotateIncidentRequest,
) -> Result<Answer<AnnotateIncidentResponse>, Status> {
    let id: IncidentId = request.incident_id.parse().map_err(Status::invalid_argument)?;
    let author = call.operator_once("AnnotateIncident", &request);
    let change = AnnotateIncident { incident_id: id.0, ticket: request.ticket, note: request.note };
    let committed = call.propose(Kind::AnnotateIncident(change), &author).await?;
    let view = call.local_view();
    let incident = view.fleet.incident(id, call.now());
    Ok(Answer { message: AnnotateIncidentResponse { incident }, index: committed.index })
}

/// Returns availability, fault rates and repair times.
pub(crate) async fn get_reliability(
    call: Call,
    request: GetReliabilityRequest,
) -> Result<Answer<GetReliabilityResponse>, Status> {
    let view = call.view().await?;
    Ok(Answer { message: report(&view.fleet, &request, call.now())?, index: view.index })
}

pub(crate) fn report(
    fleet: &FleetState,
    request: &GetReliabilityRequest,
    now: LogTime,
) -> Result<GetReliabilityResponse, Status> {
    let report = reliability(fleet, request, now).map_err(Status::invalid_argument)?;
    if report.rows.is_empty() && report.hardware.is_empty() {
        require_pool(fleet, &request.pool)?;
    }
    Ok(report)
}
