//! Tells the journal who did something to the group itself, which no entry of the log says otherwise.

use std::time::Duration;

use navarch_cluster::ReplicaId;
use navarch_proto::{
    fleet::{AdministrativeAction, RecordAdministration, proposal::Kind},
    peer::RelayedCall,
};
use navarch_store::Author;
use tonic::Status;

use crate::{
    call::{Call, CallContext},
    dispatch::propose_at_leader::tell_leader,
};

/// The path under which the leader is told by another replica; it is no method of a public service.
pub(crate) const PATH: &str = "/navarch.internal/RecordAdministration";
/// How long it may take.
const LIMIT: Duration = Duration::from_secs(5);

/// How the journal calls a replica; one that is to be removed is asked for before.
pub(super) fn name(call: &Call, id: ReplicaId) -> String {
    let members = call.api.replica().status().replicas;
    let known = members.into_iter().find(|member| member.id == id);
    known.map_or_else(|| id.to_string(), |member| member.name)
}

/// Has it told of a replica, or of the group where the name is empty. What was done is done, whether that succeeds or not.
pub(super) async fn record(call: &Call, action: AdministrativeAction, replica: String) {
    let level = call.api.store.view().fleet.level();
    if level == 0 {
        return;
    }
    let record = RecordAdministration { action: action.into(), replica, reason: String::new() };
    let told = match call.api.store.leadership_state().session() {
        Some(_) => propose(call, record).await.map_err(|status| status.message().to_owned()),
        None => relay(call, &record, level).await,
    };
    if let Err(error) = told {
        let actor = call.context.principal.name();
        tracing::warn!(
            ?action,
            actor,
            error,
            "the journal does not have what an administrator did"
        );
    }
}

async fn relay(call: &Call, record: &RecordAdministration, level: u32) -> Result<(), String> {
    let CallContext { principal, origin, .. } = &call.context;
    let relayed = RelayedCall {
        path: PATH.to_owned(),
        principal: principal.relay_name(level).to_owned(),
        origin: origin.map(|address| address.to_string()).unwrap_or_default(),
        ..RelayedCall::default()
    };
    let deadline = call.api.clock().now() + LIMIT;
    tell_leader(call.api.replica(), relayed, record, deadline).await
}

/// Puts it into the log; on the leader only.
pub(crate) async fn propose(call: &Call, record: RecordAdministration) -> Result<(), Status> {
    let author = Author::caller(call.context.principal.name());
    call.propose(Kind::RecordAdministration(record), &author).await.map(drop)
}
