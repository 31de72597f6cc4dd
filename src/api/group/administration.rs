//! Records administrative actions on the replica group, such as removing a replica, in the event
//! log, because no other Raft log entry records who performed them.

use std::time::Duration;

use navarch_cluster::{RejoinChange, ReplicaId};
use navarch_proto::{
    fleet::{AdministrativeAction, RecordAdministration, proposal::Kind},
    peer::RelayedCall,
};
use navarch_store::{Author, FleetStore};
use tokio::sync::broadcast::error::RecvError;
use tonic::Status;

use crate::{
    call::{Api, Call, CallContext},
    dispatch::propose_at_leader::send_to_leader,
};

/// The internal path that followers use to report actions to the leader. It is not part of a public
/// service.
pub(crate) const PATH: &str = "/navarch.internal/RecordAdministration";
/// The timeout for reporting an action to the leader.
const RECORD_TIMEOUT: Duration = Duration::from_secs(5);

/// Returns a replica's name for the event log. Call this before removing the replica.
pub(super) fn name(call: &Call, id: ReplicaId) -> String {
    let members = call.api.replica().status().replicas;
    let known = members.into_iter().find(|member| member.id == id);
    known.map_or_else(|| id.to_string(), |member| member.name)
}

/// Records an action on `replica`, or on the whole group if the name is empty. A failure is only
/// logged, because the action has already happened.
pub(super) async fn record(call: &Call, action: AdministrativeAction, replica: String) {
    let record = RecordAdministration { action: action.into(), replica, reason: String::new() };
    let recorded = match call.api.store.leadership_state().session() {
        Some(_) => propose(call, record).await.map_err(|status| status.message().to_owned()),
        None => relay(call, &record).await,
    };
    if let Err(error) = recorded {
        let actor = call.context.principal.name();
        tracing::warn!(
            ?action,
            actor,
            error,
            "failed to record an administrative action in the event log"
        );
    }
}

async fn relay(call: &Call, record: &RecordAdministration) -> Result<(), String> {
    let CallContext { principal, origin, .. } = &call.context;
    let relayed = RelayedCall {
        path: PATH.to_owned(),
        principal: principal.relay_name().to_owned(),
        origin: origin.map(|address| address.to_string()).unwrap_or_default(),
        ..RelayedCall::default()
    };
    let deadline = call.api.clock().now() + RECORD_TIMEOUT;
    send_to_leader(call.api.replica(), relayed, record, deadline).await
}

/// Proposes the record of an administrative action. Must be called on the leader.
pub(crate) async fn propose(call: &Call, record: RecordAdministration) -> Result<(), Status> {
    let author = Author::caller(call.context.principal.name());
    call.propose(Kind::RecordAdministration(record), &author).await.map(drop)
}

/// Proposes a record on behalf of the replica that it names. Must be called on the leader.
pub(crate) async fn propose_for_replica(
    store: &FleetStore,
    record: RecordAdministration,
    timeout: Duration,
) -> Result<(), String> {
    let author = Author::caller(format!("replica:{}", record.replica));
    let deadline = store.clock().now() + timeout;
    let proposed = store.propose(Kind::RecordAdministration(record), &author, deadline).await;
    proposed.map(drop).map_err(|error| error.to_string())
}

/// Records the membership changes that this replica makes as the leader, for replicas that rejoin.
pub(crate) async fn record_rejoins(api: &Api) {
    let mut changes = api.replica().rejoin_changes();
    loop {
        let RejoinChange { replica, is_addition, reason } = match changes.recv().await {
            Ok(change) => change,
            Err(RecvError::Lagged(_)) => continue,
            Err(RecvError::Closed) => return,
        };
        let action = match is_addition {
            true => AdministrativeAction::ReplicaAdded,
            false => AdministrativeAction::ReplicaRemoved,
        };
        let record = RecordAdministration { action: action.into(), replica, reason };
        if let Err(error) = propose_for_replica(&api.store, record, RECORD_TIMEOUT).await {
            tracing::warn!(error, "failed to record a replica's rejoin in the event log");
        }
    }
}
