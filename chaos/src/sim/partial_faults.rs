//! Faults with which a simulated replica half works.

use std::time::Duration;

use super::{
    fault::FaultKind,
    replica::{Replica, SYNC_TIME},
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
