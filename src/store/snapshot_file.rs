use std::{io::BufReader, path::Path};

use navarch_cluster::{SavedSnapshot, SavedSnapshotError, StateSnapshot};
use navarch_fleet::{FleetState, SnapshotError};
use navarch_proto::fleet::{BeginAdoption, Envelope, Outcome, Proposal, outcome, proposal::Kind};
use prost::Message as _;

use super::machine::FleetImage;

/// The reason a fleet state cannot be loaded from a snapshot file.
#[derive(Debug, thiserror::Error)]
pub enum SnapshotFileError {
    /// The file is not a complete snapshot in a format that this binary supports.
    #[error(transparent)]
    File(#[from] SavedSnapshotError),
    /// The snapshot does not contain a fleet state that this binary can decode.
    #[error(transparent)]
    State(#[from] SnapshotError),
    /// The state machine rejected the log entry that pauses the restored fleet (adopt mode).
    #[error("the fleet state in the snapshot cannot be restored: {0}")]
    Refused(String),
}

/// Reads the snapshot file at `path`, verifies its checksums and decodes the fleet state. Performs
/// blocking I/O.
///
/// # Errors
///
/// Fails if the file or the state in it is unreadable or invalid.
pub fn read_saved(path: &Path) -> Result<(SavedSnapshot, FleetState), SnapshotFileError> {
    let saved = SavedSnapshot::open(path)?;
    let image = saved.image().map_err(SnapshotError::Read)?;
    let state = FleetState::read_snapshot(&mut BufReader::with_capacity(1 << 20, image))?;
    Ok((saved, state))
}

/// A fleet state restored for a new replica group. The fleet stays paused in adopt mode, importing
/// existing machines, until an operator runs `navarch snapshot end-adoption`.
pub struct RestoredFleet {
    state: FleetState,
    /// The index of the log entry that paused the restored fleet. It directly follows the snapshot.
    pub index: u64,
}

impl RestoredFleet {
    /// Puts `state` into adopt mode by applying one entry after the snapshot's last. `wall_ms` is
    /// the wall-clock time of the restore.
    ///
    /// # Errors
    ///
    /// Fails if the state machine rejects the entry.
    pub fn begin(
        mut state: FleetState,
        saved: &SavedSnapshot,
        wall_ms: u64,
    ) -> Result<Self, SnapshotFileError> {
        let info = saved.info();
        let index = info.last_index + 1;
        let begin = BeginAdoption {
            machine_tag: info.group_id,
            snapshot_index: info.last_index,
            // A clock that is behind must not make this restore look older than the last one.
            restored_ms: wall_ms.max(state.restored_ms() + 1),
        };
        let envelope = Envelope {
            format: navarch_fleet::ENVELOPE_FORMAT,
            log_time_ms: state.log_time_ms(),
            actor: "operator".to_owned(),
            proposal: Some(Proposal { kind: Some(Kind::BeginAdoption(begin)) }),
            ..Envelope::default()
        };
        let applied = state.apply(index, &envelope.encode_to_vec());
        let applied = applied.map_err(|fault| SnapshotFileError::Refused(fault.to_string()))?;
        match applied.outcome {
            Outcome { result: Some(outcome::Result::Accepted(_)) } => Ok(Self { state, index }),
            Outcome { result: Some(outcome::Result::Rejection(rejection)) } => {
                Err(SnapshotFileError::Refused(rejection.message))
            }
            Outcome { result: None } => Err(SnapshotFileError::Refused(
                "restoring the snapshot returned no result".to_owned(),
            )),
        }
    }

    /// Converts the state into a snapshot that a replica can store.
    pub fn into_image(self) -> Box<dyn StateSnapshot> {
        Box::new(FleetImage(self.state))
    }
}
