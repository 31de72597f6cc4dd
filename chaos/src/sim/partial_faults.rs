//! Faults with which a replica half works, and the trial of the two invariants about them.

use std::{future::ready, time::Duration};

use navarch_api::redundancy::{Outlook, Redundancy};
use navarch_client::{CallOptions, Client, rpc::ListReplicas};
use navarch_proto::api::{ListReplicasRequest, ListReplicasResponse};

use super::{
    fault::FaultKind,
    judge::Judge,
    replica::{Replica, SYNC_TIME},
};
use crate::{checkers::Findings, load::Workload, record::InvariantRecord, wait::until};

const HUNG_SYNC: Duration = Duration::from_secs(3_600);
/// Longer than the longest election timeout.
const SLOW_SYNC: Duration = Duration::from_millis(500);
const LARGEST_PACKET_BYTES: usize = 1_400;
/// How long the group has to detect a partial fault, and to replace a leader that has one.
const DETECTION_LIMIT: Duration = Duration::from_secs(10);
/// How long a group with a healthy majority may then take for [`WRITES`] writes. It includes an
/// election on slow disks, and the clients' timeouts at a replica that has failed.
const WRITE_LIMIT: Duration = Duration::from_secs(15);
/// More writes than the workload has in flight, so that one was sent after the count began.
const WRITES: u64 = 4;
/// Timeout for all replicas to be live after the other faults.
const RECOVERY_LIMIT: Duration = Duration::from_secs(60);

/// Starts a fault of [`FaultKind::PARTIAL_FAULTS`], and returns the names of the affected replicas.
pub(super) fn start(kind: FaultKind, replicas: &[Replica], victim: usize) -> Vec<String> {
    let replica = &replicas[victim];
    match kind {
        FaultKind::HungDisk => replica.disk().set_sync_time(HUNG_SYNC),
        FaultKind::MissingDirectory => replica.disk().set_moved(true),
        FaultKind::InboundBlocked => replica.firewall().drop_above(Some(0)),
        FaultKind::LargePacketsDropped => replica.firewall().drop_above(Some(LARGEST_PACKET_BYTES)),
        _ => {
            replicas.iter().for_each(|replica| replica.disk().set_sync_time(SLOW_SYNC));
            return replicas.iter().map(|replica| replica.name.clone()).collect();
        }
    }
    vec![replica.name.clone()]
}

pub(super) fn end(replicas: &[Replica]) {
    for replica in replicas {
        replica.disk().set_sync_time(SYNC_TIME);
        replica.disk().set_moved(false);
        replica.firewall().drop_above(None);
    }
}

/// Injects one partial fault into a healthy group under load. The group must keep serving, and if it
/// reports that another replica may fail, it must survive the crash of a healthy one.
pub(super) async fn trial(
    judge: &Judge,
    client: &Client,
    workload: &Workload,
) -> [InvariantRecord; 2] {
    let (mut serves, mut is_true) = (Findings::default(), Findings::default());
    let Judge { host, hosts, rng, trace, .. } = judge;
    let recovered = until(host, "all replicas to be live", RECOVERY_LIMIT, || async {
        let group = list(client).await?;
        let redundancy = Redundancy::of(&group);
        redundancy.is_complete().then_some(()).ok_or(redundancy.to_string())
    });
    if let Err(error) = recovered.await {
        is_true.violated(format!("without any fault: {error}"));
    }
    let kind = FaultKind::PARTIAL_FAULTS[rng.below(FaultKind::PARTIAL_FAULTS.len())];
    let leader = hosts.iter().position(Replica::leads).unwrap_or(0);
    // Half of the victims are leaders.
    let victim = (leader + rng.below(2)) % hosts.len();
    let fault =
        format!("{kind} on {:?} while {} leads", start(kind, hosts, victim), hosts[leader].name);
    trace.log(format_args!("trial of {fault}"));
    host.clock.sleep(DETECTION_LIMIT).await;
    serves.expect(accepts_writes(judge, workload).await, || format!("no writes after {fault}"));

    let reported = until(host, "the leader's list of replicas", WRITE_LIMIT, || list(client)).await;
    match reported.as_ref().map(|group| Redundancy::of(group).outlook()) {
        Ok(Outlook::Tolerates(1..)) => {
            let healthy = hosts.iter().filter(|other| other.index != victim);
            healthy
                .max_by_key(|other| other.leads())
                .inspect(|other| other.request_crash(WRITE_LIMIT));
            let survives = accepts_writes(judge, workload).await;
            is_true.expect(survives, || {
                format!("one replica may fail after {fault}, but a crash stopped the writes")
            });
        }
        Ok(Outlook::Tolerates(0)) => is_true.checked(1),
        other => is_true.violated(format!(
            "a majority is healthy after {fault}, but the group reports {other:?}"
        )),
    }
    end(hosts);
    let rejoined = until(host, "all replicas to be live", RECOVERY_LIMIT, || async {
        Redundancy::of(&list(client).await?).is_complete().then_some(()).ok_or(String::new())
    });
    is_true.expect(rejoined.await.is_ok(), || {
        format!("a replica is not live after the end of {fault}")
    });
    [serves.record("majority-serves"), is_true.record("redundancy-is-true")]
}

async fn accepts_writes(judge: &Judge, workload: &Workload) -> bool {
    let history = workload.history();
    let wanted = history.counts().writes + WRITES;
    let written = until(&judge.host, "writes", WRITE_LIMIT, || {
        ready((history.counts().writes >= wanted).then_some(()).ok_or(String::new()))
    });
    written.await.is_ok()
}

/// Returns the leader's view of the replicas.
async fn list(client: &Client) -> Result<ListReplicasResponse, String> {
    let options = CallOptions::within(WRITE_LIMIT);
    let answer = client.call::<ListReplicas>(ListReplicasRequest {}, &options).await;
    let group = answer.map_err(|error| error.to_string())?.message;
    let is_from_leader = group.leader_id == group.answered_by;
    is_from_leader.then_some(group).ok_or_else(|| "a follower answered".to_owned())
}
