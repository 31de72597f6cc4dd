use std::sync::Arc;

use navarch_proto::fleet::{Accepted, RecordBackup};

use crate::{ids::check_text, limits::MAX_PATH_BYTES, outcome::Refusal, state::FleetState};

/// Records the newest successful backup and ignores older ones. No event is emitted, because
/// backups would flood the event log.
pub(crate) fn apply(proposal: RecordBackup, state: &mut FleetState) -> Result<Accepted, Refusal> {
    check_text("replica of the backup", &proposal.replica).map_err(Refusal::from)?;
    if proposal.path.is_empty() || proposal.path.len() > MAX_PATH_BYTES {
        return Err(Refusal::invalid(format!(
            "the backup's path is {} bytes long; it must be 1 to {MAX_PATH_BYTES}",
            proposal.path.len()
        )));
    }
    if state.last_backup().is_none_or(|last| last.taken_ms < proposal.taken_ms) {
        state.last_backup = Some(Arc::new(proposal));
    }
    Ok(Accepted::default())
}

impl FleetState {
    /// Returns the newest successful scheduled backup. Always `None` at level 0.
    pub fn last_backup(&self) -> Option<&Arc<RecordBackup>> {
        self.last_backup.as_ref()
    }
}
