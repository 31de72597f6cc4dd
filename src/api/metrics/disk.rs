//! Measures the disk of the data directory and reports its usage to the other replicas.

use std::{path::Path, sync::OnceLock, time::Duration};

use navarch_cluster::{Replica, Vitals};
use navarch_host::Clock;
use rustix::fs::statvfs;

use crate::auth::warnings::SecuritySettings;

#[derive(Clone, Copy, Debug)]
pub(crate) struct Space {
    pub(crate) free_bytes: u64,
    pub(crate) size_bytes: u64,
}

/// Returns the free and total space of the data disk, or `None` if `statvfs` fails.
pub(crate) fn space(data_dir: &Path) -> Option<Space> {
    let disk = statvfs(data_dir).ok()?;
    Some(Space {
        free_bytes: disk.f_bavail.saturating_mul(disk.f_frsize),
        size_bytes: disk.f_blocks.saturating_mul(disk.f_frsize),
    })
}

/// Periodically publishes this replica's disk usage and certificate expiry to the other replicas.
/// Never returns.
pub(crate) async fn publish_vitals(
    replica: &Replica,
    clock: &Clock,
    settings: &OnceLock<SecuritySettings>,
) {
    /// How often this replica publishes its disk usage and certificate expiry. The replicas poll
    /// each other at the same interval.
    const INTERVAL: Duration = Duration::from_secs(5);
    loop {
        let settings = settings.get();
        let disk = settings.and_then(|settings| space(&settings.data_dir));
        let expiries = settings.into_iter().flat_map(SecuritySettings::certificate_expiries);
        let certificate_ends = expiries.map(|(_, at)| at).min().unwrap_or(0);
        replica.set_vitals(Vitals {
            disk_free_bytes: disk.map_or(0, |disk| disk.free_bytes),
            disk_size_bytes: disk.map_or(0, |disk| disk.size_bytes),
            certificate_ends,
        });
        replica.set_certificate_problems(
            settings.map(|one| one.certificate_problems.all()).unwrap_or_default(),
        );
        clock.sleep(INTERVAL).await;
    }
}
