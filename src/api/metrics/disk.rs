//! The disk that a replica keeps its data on, and what the other replicas are told of it.

use std::time::Duration;

use navarch_cluster::Vitals;
use rustix::fs::statvfs;

use crate::call::Api;

#[derive(Clone, Copy, Debug)]
pub(crate) struct Space {
    pub(crate) free_bytes: u64,
    pub(crate) size_bytes: u64,
}

/// The space there; none: this replica was not told where its data lies, or the disk does not answer.
pub(crate) fn space(api: &Api) -> Option<Space> {
    let disk = statvfs(api.doors.get()?.data_dir.as_path()).ok()?;
    Some(Space {
        free_bytes: disk.f_bavail.saturating_mul(disk.f_frsize),
        size_bytes: disk.f_blocks.saturating_mul(disk.f_frsize),
    })
}

/// Has the other replicas know this one's disk and certificates, for ever.
pub(crate) async fn tell_others(api: &Api) {
    /// As often as replicas ask each other.
    const EVERY: Duration = Duration::from_secs(5);
    loop {
        let disk = space(api);
        api.replica().tell_vitals(Vitals {
            disk_free_bytes: disk.map_or(0, |disk| disk.free_bytes),
            disk_size_bytes: disk.map_or(0, |disk| disk.size_bytes),
            certificate_ends: api.certificate_ends().iter().map(|(_, end)| *end).min().unwrap_or(0),
        });
        api.clock().sleep(EVERY).await;
    }
}
