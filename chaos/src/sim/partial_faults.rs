//! Faults with which a simulated replica half works.

use std::time::Duration;

use super::{
    fault::FaultKind,
    judge::Judge,
    replica::{Replica, SYNC_TIME},
};
use crate::{
    error::ChaosError,
    record::InvariantRecord,
    trial::{Trial, WRITE_LIMIT},
};

const HUNG_SYNC: Duration = Duration::from_secs(3_600);
/// Longer than the longest election timeout.
const SLOW_SYNC: Duration = Duration::from_millis(500);
const LARGEST_PACKET_BYTES: usize = 1_400;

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

/// Runs `trial` with one random partial fault.
pub(super) async fn try_one(
    judge: &Judge,
    mut trial: Trial,
) -> Result<[InvariantRecord; 2], ChaosError> {
    let Judge { hosts, rng, trace, .. } = judge;
    trial.expect_recovery("all faults").await;
    let kind = FaultKind::PARTIAL_FAULTS[rng.below(FaultKind::PARTIAL_FAULTS.len())];
    let leader = hosts.iter().position(Replica::leads).unwrap_or(0);
    // Half of the victims are leaders.
    let victim = (leader + rng.below(2)) % hosts.len();
    let fault =
        format!("{kind} on {:?} while {} leads", start(kind, hosts, victim), hosts[leader].name);
    trace.log(format_args!("trial of {fault}"));
    let crash = async {
        let healthy = hosts.iter().filter(|other| other.index != victim);
        healthy.max_by_key(|other| other.leads()).inspect(|other| other.request_crash(WRITE_LIMIT));
        Ok(())
    };
    trial.check(&fault, crash).await?;
    end(hosts);
    trial.expect_recovery(&fault).await;
    Ok(trial.records())
}
