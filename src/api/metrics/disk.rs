//! Measures the disk of the data directory and reports its usage to the other replicas.

use std::time::Duration;

use navarch_cluster::Vitals;
use rustix::fs::statvfs;

use crate::call::Api;

#[derive(Clone, Copy, Debug)]
pub(crate) struct Space {
    pub(crate) free_bytes: u64,
    pub(crate) size_bytes: u64,
}

/// Returns the free and total space of the data disk, or `None` if no data directory is set or
/// `statvfs` fails.
pub(crate) fn space(api: &Api) -> Option<Space> {
    let disk = statvfs(api.security.get()?.data_dir.as_path()).ok()?;
    Some(Space {
        free_bytes: disk.f_bavail.saturating_mul(disk.f_frsize),
        size_bytes: disk.f_blocks.saturating_mul(disk.f_frsize),
    })
}

/// Periodically publishes this replica's disk usage and certificate expiry to the other replicas.
/// Never returns.
pub(crate) async fn publish_vitals(api: &Api) {
    /// Matches the interval at which replicas poll each other.
    const INTERVAL: Duration = Duration::from_secs(5);
    loop {
        let disk = space(api);
        api.replica().set_vitals(Vitals {
            disk_free_bytes: disk.map_or(0, |disk| disk.free_bytes),
            disk_size_bytes: disk.map_or(0, |disk| disk.size_bytes),
            certificate_ends: api.certificate_ends().iter().map(|(_, end)| *end).min().unwrap_or(0),
        });
        api.clock().sleep(INTERVAL).await;
    }
}
