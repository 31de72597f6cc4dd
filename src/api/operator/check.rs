//! Handlers for sweeps (runs of a hardware test on a pool's idle nodes), nodes that fail
//! repeatedly, and topology imports.

use navarch_fleet::{FleetState, LocationSource, check_path, sweep_name};
use navarch_proto::{
    api::{
        CancelSweepRequest, CancelSweepResponse, GetSweepRequest, GetSweepResponse,
        ImportTopologyRequest, ImportTopologyResponse, ListSuspectsRequest, ListSuspectsResponse,
        ListSweepsRequest, ListSweepsResponse, StartSweepRequest, StartSweepResponse, Sweep,
        SweepState, SweepTrigger,
    },
    fleet::{AdvanceSweep, RecordLocations, StartSweep, proposal::Kind, record_locations::Entry},
};
use tonic::Status;

use super::pool::get_pool::find_pool;
use crate::call::{Answer, Call};

/// Finds a sweep (a hardware test of a pool's nodes) by id. `fleet` omits sweeps outside the
/// caller's scope, so those are not found.
fn find(fleet: &FleetState, id: u64) -> Result<Sweep, Status> {
    fleet.sweep(id).map(|sweep| Sweep::clone(sweep)).ok_or_else(|| {
        Status::not_found(format!("there is no {}; see `navarch check list`", sweep_name(id)))
    })
}

/// Fails if a request filters by an unknown pool. An empty name means no filter.
fn check_filter(fleet: &FleetState, pool: &str) -> Result<(), Status> {
    if pool.is_empty() || fleet.node_count_in_pool(pool) > 0 {
        Ok(())
    } else {
        find_pool(fleet, pool).map(drop)
    }
}

/// Starts a sweep, which runs a hardware test (active check) on a pool's idle nodes.
pub(crate) async fn start_sweep(
    call: Call,
    request: StartSweepRequest,
) -> Result<Answer<StartSweepResponse>, Status> {
    let (author, fleet) = (call.operator_once("StartSweep", &request), call.view().await?.fleet);
    let StartSweepRequest { pool, check, mut node_ids, duration_ms } = request;
    find_pool(&fleet, &pool)?;
    let includes_cordoned = !node_ids.is_empty() && fleet.tracks_parts();
    if node_ids.is_empty() {
        let nodes = fleet.nodes_in_pool(&pool).filter(|node| !node.is_gone());
        node_ids = nodes.map(|node| node.id.to_string()).collect();
    }
    let trigger = SweepTrigger::Operator.into();
    let proposal = StartSweep { pool, check, trigger, node_ids, duration_ms, includes_cordoned };
    let committed = call.propose(Kind::StartSweep(proposal), &author).await?;
    let sweep = find(&call.local_view().fleet, committed.accepted.sweep_id).ok();
    Ok(Answer { message: StartSweepResponse { sweep }, index: committed.index })
}

/// Lists sweeps (hardware tests of a pool's nodes), newest first, without their individual check
/// runs.
pub(crate) async fn list_sweeps(
    call: Call,
    request: ListSweepsRequest,
) -> Result<Answer<ListSweepsResponse>, Status> {
    let (view, pool) = (call.view().await?, request.pool);
    check_filter(&view.fleet, &pool)?;
    let sweeps = view.fleet.sweeps().rev().filter(|one| pool.is_empty() || one.pool == pool);
    let sweeps = sweeps.map(|one| Sweep { runs: Vec::new(), ..Sweep::clone(one) }).collect();
    Ok(Answer { message: ListSweepsResponse { sweeps }, index: view.index })
}

/// Returns one sweep (a hardware test of a pool's nodes), with its individual check runs.
pub(crate) async fn get_sweep(
    call: Call,
    request: GetSweepRequest,
) -> Result<Answer<GetSweepResponse>, Status> {
    let view = call.view().await?;
    let sweep = Some(find(&view.fleet, request.sweep_id)?);
    Ok(Answer { message: GetSweepResponse { sweep }, index: view.index })
}

/// Cancels a sweep (a hardware test of a pool's nodes).
pub(crate) async fn cancel_sweep(
    call: Call,
    request: CancelSweepRequest,
) -> Result<Answer<CancelSweepResponse>, Status> {
    let author = call.operator_once("CancelSweep", &request);
    let sweep_id = find(&call.view().await?.fleet, request.sweep_id)?.id;
    let (end, message) = (SweepState::Canceled.into(), "an operator canceled the check".to_owned());
    let cancel = AdvanceSweep { sweep_id, end, message, ..AdvanceSweep::default() };
    let committed = call.propose(Kind::AdvanceSweep(cancel), &author).await?;
    let sweep = find(&call.local_view().fleet, sweep_id).ok();
    Ok(Answer { message: CancelSweepResponse { sweep }, index: committed.index })
}

/// Lists the nodes that fail repeatedly. Each is compared with the nodes of its own pool.
pub(crate) async fn list_suspects(
    call: Call,
    request: ListSuspectsRequest,
) -> Result<Answer<ListSuspectsResponse>, Status> {
    let view = call.view().await?;
    check_filter(&view.fleet, &request.pool)?;
    let suspects = navarch_analysis::ranked_suspects(&view.fleet, &request.pool, call.now());
    Ok(Answer { message: ListSuspectsResponse { suspects }, index: view.index })
}

/// Records the chain of network switches above each node. Nothing is recorded if any entry is
/// invalid.
pub(crate) async fn import_topology(
    call: Call,
    request: ImportTopologyRequest,
) -> Result<Answer<ImportTopologyResponse>, Status> {
    let (author, fleet) =
        (call.operator_once("ImportTopology", &request), call.view().await?.fleet);
    let mut nodes = Vec::new();
    for entry in request.nodes {
        let (node_id, path) = (entry.node_id, entry.path);
        check_path(&path)
            .map_err(|error| Status::invalid_argument(format!("node {node_id}: {error}")))?;
        if fleet.node(&node_id).is_none() {
            return Err(Status::not_found(format!(
                "there is no node {node_id:?}; see `navarch node list`"
            )));
        }
        nodes.push(Entry { node_id, path, nvlink_domain: String::new() });
    }
    let proposal = RecordLocations { source: LocationSource::Import.to_string(), nodes };
    let committed = call.propose(Kind::RecordLocations(proposal), &author).await?;
    let changed = u32::try_from(committed.accepted.count).unwrap_or(u32::MAX);
    Ok(Answer { message: ImportTopologyResponse { changed }, index: committed.index })
}
