//! Queries for the replicated clock, the leader session and the last restore.

use super::adoption::Adoption;
use crate::{
    state::{FleetState, Session},
    time::LogTime,
    wording::wording,
};

impl FleetState {
    /// Returns the replicated clock's time, as of the last applied log entry.
    pub fn log_time(&self) -> LogTime {
        self.log_time
    }

    /// Returns the replicated clock's time, in milliseconds since the Unix epoch.
    pub fn log_time_ms(&self) -> u64 {
        self.log_time.as_ms()
    }

    /// Returns the current leader session.
    pub fn session(&self) -> &Session {
        &self.session
    }

    /// Returns the cluster id that labels every machine. It is the group id, unless the fleet was
    /// restored from another group's snapshot.
    pub fn cluster_id<'a>(&'a self, group_id: &'a str) -> &'a str {
        if self.machine_tag.is_empty() { group_id } else { &self.machine_tag }
    }

    /// Returns the details of the restore while a restored fleet awaits review (adopt mode).
    pub fn adoption(&self) -> Option<Adoption> {
        self.adoption
    }

    /// Returns the time of the last snapshot restore in Unix milliseconds, or 0 if there was none.
    pub fn restored_ms(&self) -> u64 {
        self.restored_ms
    }

    /// Returns an explanation if another group has taken over the machines. A superseded group
    /// launches and terminates nothing.
    pub fn superseded(&self) -> Option<String> {
        (self.superseded_ms > 0).then(|| {
            wording!(self.level(), superseded(LogTime::from_ms(self.superseded_ms).to_timestamp()))
        })
    }
}
