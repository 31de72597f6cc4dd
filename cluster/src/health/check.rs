use std::sync::Arc;

use bytes::Bytes;
use futures::future::join_all;
use navarch_host::Instant;
use navarch_proto::peer;
use openraft::{Instant as _, async_runtime::watch::WatchReceiver as _};
use tonic::{Code, Status};

use super::{Failures, Newcomer, own_report, restores, store_id};
use crate::{
    context::Context,
    levels::decode_build,
    replica_id::ReplicaId,
    state_check,
    transport::{hello_request, send_hello_request},
    types::ReplicaInfo,
    vitals::PeerReport,
};

/// Makes a check larger than an Ethernet frame. Raft's heartbeats are small, so they get through a
/// path that drops the large packets of writes.
const PADDING: [u8; 4_096] = [0; 4_096];

/// A member of the group, and its response to a check.
pub(crate) type CheckResult = (u64, ReplicaInfo, Result<peer::HelloResponse, String>);

/// Checks every other member of the group, and records the results.
pub(crate) async fn check_all(context: &Context) -> Vec<CheckResult> {
    let others = context.others();
    context.health.peers().retain(|id, _| others.contains_key(id));
    let request = peer::HelloRequest {
        health: Some(own_report(context)),
        hash_index: context.state_check.requested(),
        padding: Bytes::from_static(&PADDING),
        ..hello_request(context)
    };
    let checks = others.into_iter().map(|(id, info)| {
        let request = request.clone();
        async move {
            let sent = context.clock.now();
            let answer = send_hello_request(context, &info.address, request).await;
            record_vitals(context, id, answer.as_ref().ok(), sent);
            record_health(context, id, &info, answer.as_ref().ok(), sent);
            if answer.as_ref().is_err_and(is_from_other_group) {
                restores::look_for_successor(context, &info.address).await;
            }
            (id, info, answer.map_err(|status| crate::tls::describe(&status)))
        }
    });
    join_all(checks).await
}

/// Records what another member's check contains. Reports travel in both directions, so that they
/// arrive even if only one of the two replicas can call the other.
pub(crate) fn receive_check(context: &Arc<Context>, request: &peer::HelloRequest) {
    if !request.restored_at.is_empty() {
        context.health.restored_at.get_or_init(|| request.restored_at.clone());
    }
    restores::learn(context, request.restored.as_ref(), &request.restored_at);
    let (Some(from), Some(report)) = (&request.from, &request.health) else { return };
    let is_member = context.running().is_some_and(|own| own.identity.cluster_id == from.cluster_id)
        && context.member(from.replica_id).is_some_and(|info| info.store_id == from.store_id);
    if !is_member || context.expects_no_peers() {
        return;
    }
    record_report(context, from.replica_id, report);
    if context.leadership.borrow().leader == Some(ReplicaId(from.replica_id)) {
        state_check::request(context, request.hash_index);
    }
}

fn record_vitals(context: &Context, id: u64, hello: Option<&peer::HelloResponse>, sent: Instant) {
    let took = context.clock.now().since(sent);
    context.vitals.record_round_trip(id, hello.map(|_| took));
    let now_ms = context.callers_clock.wall_ms();
    context.vitals.reports().insert(id, hello.map(|hello| PeerReport::new(hello, now_ms, took)));
    if let Some(hello) = hello {
        context.levels.learn_hold(hello.level_hold.as_ref());
        context.levels.remember(id, decode_build(hello.build.clone()));
        context.vitals.remember(id, hello.vitals.as_ref());
    }
}

fn record_health(
    context: &Context,
    id: u64,
    info: &ReplicaInfo,
    hello: Option<&peer::HelloResponse>,
    sent: Instant,
) {
    let now = context.clock.now();
    let member = hello.filter(|hello| store_id(hello) == info.store_id);
    if let Some(report) = member.and_then(|hello| hello.health.as_ref()) {
        record_report(context, id, report);
    }
    let is_one_way = hello.is_none() && has_raft_contact(context, id);
    let mut peers = context.health.peers();
    let record = peers.entry(id).or_default();
    record.has_answered = member.is_some();
    record.one_way = is_one_way.then(|| Failures {
        first_sent: record.one_way.map_or(sent, |earlier| earlier.first_sent),
        last_ended: now,
        count: record.one_way.map_or(1, |earlier| earlier.count.saturating_add(1)),
    });
    let earlier = record.newcomer.take();
    let waiting = hello.filter(|hello| hello.wants_rejoin && hello.name == info.name);
    record.newcomer = waiting.map(|hello| {
        let same = earlier.filter(|earlier| earlier.store_id() == store_id(hello));
        Newcomer { hello: hello.clone(), since: same.map_or(now, |same| same.since) }
    });
}

fn record_report(context: &Context, id: u64, report: &peer::HealthReport) {
    if !report.superseded.is_empty() {
        context.health.superseded.set(&report.superseded, &*context.raft_tasks);
    }
    let received = Some((report.clone(), context.clock.now()));
    context.health.peers().entry(id).or_default().report = received;
}

/// Returns whether this replica and replica `id` have just exchanged a Raft heartbeat.
fn has_raft_contact(context: &Context, id: u64) -> bool {
    if context.leadership.borrow().leader == Some(ReplicaId(id)) {
        return true;
    }
    context.running().is_some_and(|running| {
        let metrics = running.raft.metrics();
        let metrics = metrics.borrow_watched();
        let answered = metrics.heartbeat.as_ref().and_then(|all| all.get(&id).copied().flatten());
        answered.is_some_and(|at| at.elapsed() <= context.lease())
    })
}

fn is_from_other_group(status: &Status) -> bool {
    status.code() == Code::FailedPrecondition
}
