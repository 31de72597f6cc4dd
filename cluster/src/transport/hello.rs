use navarch_proto::peer;
use tonic::Status;

use super::channels::Lane;
use crate::{
    context::{Context, index_of},
    health::own_report,
    levels::encode_build,
};

/// Requests the identity and state of the replica at `address`.
pub(crate) async fn send_hello(
    context: &Context,
    address: &str,
) -> Result<peer::HelloResponse, String> {
    send_hello_request(context, address, hello_request(context))
        .await
        .map_err(|status| crate::tls::describe(&status))
}

/// Returns a request that identifies this replica.
pub(crate) fn hello_request(context: &Context) -> peer::HelloRequest {
    peer::HelloRequest {
        from: Some(context.identity()),
        name: context.config.name.clone(),
        level_hold: Some(context.levels.hold()),
        ..peer::HelloRequest::default()
    }
}

pub(crate) async fn send_hello_request(
    context: &Context,
    address: &str,
    request: peer::HelloRequest,
) -> Result<peer::HelloResponse, Status> {
    let call = async {
        let mut client = context.channels.client(address, Lane::Control)?;
        client.hello(request).await
    };
    match context.clock.timeout(context.config.timings.peer_call, call).await {
        Ok(response) => response.map(tonic::Response::into_inner),
        Err(_) => Err(Status::deadline_exceeded("the request timed out")),
    }
}

/// Responds to a hello request with this replica's identity and the caller's membership status.
pub(crate) fn answer_hello(
    context: &Context,
    request: &peer::HelloRequest,
) -> Result<peer::HelloResponse, Status> {
    let caller = request.from.clone().unwrap_or_default();
    let identity = context.identity();
    if !caller.cluster_id.is_empty()
        && !identity.cluster_id.is_empty()
        && caller.cluster_id != identity.cluster_id
    {
        return Err(Status::failed_precondition(format!(
            "this replica is in group {}, but the caller is in group {}",
            identity.cluster_id, caller.cluster_id
        )));
    }
    if !caller.cluster_id.is_empty() && caller.cluster_id == identity.cluster_id {
        context.levels.learn_hold(request.level_hold.as_ref());
    }
    let config = &context.config;
    // A guard in the message below would still be held while `own_report` takes a second one, and a
    // change of leader between the two would block both.
    let leader_id = context.leadership.borrow().leader.map_or(0, |leader| leader.0);
    let mut response = peer::HelloResponse {
        formed: context.running().is_some(),
        identity: Some(identity),
        name: config.name.clone(),
        address: config.advertised.clone(),
        public_address: config.public_address.clone(),
        wall_clock_ms: context.callers_clock.wall_ms(),
        leader_id,
        bootstrap: config.bootstrap,
        initial_replicas: config
            .initial_replicas
            .iter()
            .map(|replica| replica.name.clone())
            .collect(),
        build: Some(encode_build(context.levels.own())),
        level_hold: Some(context.levels.hold()),
        vitals: context.vitals.own().map(Into::into),
        certificate_problems: context.vitals.certificate_problems().clone(),
        backups: context.vitals.backups.lock().clone(),
        health: context.running().map(|_| own_report(context)),
        lineage: context.health.lineage(),
        restored_at: context.health.restored_at.get().cloned().unwrap_or_default(),
        wants_rejoin: config.auto_rejoin && context.running().is_none(),
        ..peer::HelloResponse::default()
    };
    if let Some(stored) = context.committed_membership() {
        response.membership_index = index_of(&stored);
        for (&id, info) in stored.nodes() {
            if info.store_id == caller.store_id {
                response.asker_replica_id = id;
            } else if info.name == request.name {
                response.asker_name_taken_by = id;
            }
        }
    }
    Ok(response)
}
