use std::sync::Arc;

use navarch_fleet::{FleetState, LogTime};
use navarch_proto::api::BackupStatus;

use crate::call::Api;

/// Returns the status of scheduled backups, or `None` if no backup has been attempted.
pub(crate) fn backup_status(api: &Api, fleet: &FleetState) -> Option<BackupStatus> {
    let last = api.metrics.backups.newest(fleet);
    let leads = api.store.leadership_state().session().is_some();
    let failing = api.metrics.backups.failing().filter(|_| leads);
    if last.is_none() && failing.is_none() {
        return None;
    }
    let time = |ms| Some(LogTime::from_ms(ms).to_timestamp());
    let mut status = BackupStatus::default();
    if let Some(last) = last.map(Arc::unwrap_or_clone) {
        status.taken_at = time(last.taken_ms);
        (status.replica, status.path) = (last.replica, last.path);
        (status.bytes, status.log_index) = (last.bytes, last.log_index);
    }
    if let Some(failing) = failing {
        status.failing_since = time(failing.since_ms);
        status.next_attempt_at = time(failing.next_ms);
        (status.failed_attempts, status.last_error) = (failing.attempts, failing.error);
    }
    Some(status)
}
