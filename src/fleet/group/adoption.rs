use crate::time::LogTime;

/// Adopt mode of a fleet that was restored from a snapshot into a new group. The snapshot may lack
/// newer machines, so nothing is launched, terminated, declared lost, replaced or autoscaled until
/// an operator ends the mode.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Adoption {
    /// The last log index that the snapshot holds.
    pub snapshot_index: u64,
    /// When the snapshot was taken.
    pub snapshot_at: LogTime,
    /// The time of the restore by the restoring host's clock, in Unix milliseconds.
    pub restored_ms: u64,
    /// The number of machines adopted since the restore.
    pub adopted: u32,
}
