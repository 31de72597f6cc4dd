use std::{
    fs::{self, File, OpenOptions},
    io,
    os::unix::fs::FileExt as _,
    path::{Path, PathBuf},
};

/// Number of 8-byte slots in the file through which the harness and the fault injection library
/// share settings and counters.
const SLOTS: usize = 32;

/// A setting of the preloaded fault injection library. The discriminants are the slot numbers in
/// `shim.c`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u64)]
pub enum FaultSwitch {
    /// The `errno` with which every sync fails, or 0 to disable.
    SyncError = 1,
    /// The `errno` with which every write and file creation fails, or 0 to disable.
    WriteError = 2,
    /// The extra latency of every sync, in microseconds.
    SyncDelayUs = 3,
    /// The extra latency of every write, in microseconds.
    WriteDelayUs = 4,
    /// The offset added to the wall clock, in milliseconds.
    ClockOffsetMs = 5,
    /// The period in milliseconds at which the clock offset toggles, or 0 for a fixed offset.
    StrobeMs = 6,
    /// If 1, syncs make nothing durable. This simulates a faulty disk, to prove that the checks can
    /// fail.
    ForgetSyncs = 7,
    /// The `errno` with which every write to standard error fails, or 0 to disable.
    LogError = 8,
    /// The extra latency of every write to standard error, in microseconds.
    LogDelayUs = 9,
}

/// A counter that the preloaded fault injection library maintains.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u64)]
pub enum Counter {
    /// The ID of the process that last loaded the fault injection library, or 0 if there is none.
    Attached = 0,
    /// The number of successful syncs.
    Syncs = 16,
    /// The number of injected sync failures.
    FailedSyncs = 17,
    /// The number of injected write and file creation failures.
    FailedWrites = 18,
    /// The number of disk writes and syncs that were delayed.
    Delayed = 19,
    /// The number of wall clock readings that were shifted.
    Shifted = 20,
    /// The number of records in the log of file operations that is used to simulate power loss.
    Noted = 21,
    /// The number of file operations that could not be recorded. If nonzero, a simulated power loss
    /// would be invalid.
    Unrecorded = 22,
    /// The number of writes to standard error that failed or were delayed.
    LogHits = 23,
}

/// The fault injection library's files for one replica: its settings, counters, log of file
/// operations, and copies of deleted files.
#[derive(Debug)]
pub struct FaultControls {
    folder: PathBuf,
    data_dir: PathBuf,
    library: PathBuf,
    file: File,
}

impl FaultControls {
    /// Creates the fault injection library's files in `folder`. Also creates the replica's data
    /// directory, so that a simulated power loss cannot undo its creation.
    pub(super) fn prepare(folder: &Path, data_dir: &Path, library: &Path) -> io::Result<Self> {
        fs::create_dir_all(folder)?;
        let file = OpenOptions::new()
            .create(true)
            .truncate(true)
            .read(true)
            .write(true)
            .open(folder.join("board"))?;
        file.set_len(u64::try_from(SLOTS * size_of::<u64>()).unwrap_or(u64::MAX))?;
        let (folder, data_dir, library) =
            (folder.to_owned(), data_dir.to_owned(), library.to_owned());
        let controls = Self { folder, data_dir, library, file };
        controls.forget()?;
        Ok(controls)
    }

    /// Returns the environment variables that preload and configure the fault injection library.
    pub fn environment(&self) -> [(String, String); 5] {
        let variable = |name: &str, path: &Path| (name.to_owned(), path.display().to_string());
        [
            variable("LD_PRELOAD", &self.library),
            variable("NAVARCH_SHIM_BOARD", &self.folder.join("board")),
            variable("NAVARCH_SHIM_JOURNAL", &self.journal()),
            variable("NAVARCH_SHIM_DATA", &self.data_dir),
            variable("NAVARCH_SHIM_KEPT", &self.kept()),
        ]
    }

    /// Changes a disk or clock fault setting, effective from the replica's next disk or clock call.
    ///
    /// # Errors
    ///
    /// Fails if the control file cannot be written.
    pub fn set(&self, switch: FaultSwitch, value: i64) -> io::Result<()> {
        self.file.write_all_at(&value.to_le_bytes(), switch as u64 * 8)
    }

    /// Returns the counter's total since the control file was created.
    ///
    /// # Errors
    ///
    /// Fails if the control file cannot be read.
    pub fn count(&self, counter: Counter) -> io::Result<u64> {
        let mut bytes = [0; 8];
        self.file.read_exact_at(&mut bytes, counter as u64 * 8)?;
        Ok(u64::from_le_bytes(bytes))
    }

    /// Discards the recorded file operations, so that everything now on disk survives a simulated
    /// power loss. Creates the data directory if it is missing. The replica must be stopped.
    ///
    /// # Errors
    ///
    /// Fails if a file cannot be written.
    pub fn forget(&self) -> io::Result<()> {
        if self.kept().exists() {
            fs::remove_dir_all(self.kept())?;
        }
        fs::create_dir_all(self.kept())?;
        fs::create_dir_all(&self.data_dir)?;
        fs::write(self.journal(), "")
    }

    /// Returns the replica's data directory.
    pub fn data_dir(&self) -> &Path {
        &self.data_dir
    }

    pub(super) fn journal(&self) -> PathBuf {
        self.folder.join("journal")
    }

    /// Returns the directory that preserves files that were deleted or replaced by a rename, so
    /// that a simulated power loss can restore them.
    pub(super) fn kept(&self) -> PathBuf {
        self.folder.join("kept")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fault_injection_flag_offsets_match_between_rust_and_the_c_shim_library() {
        let directory = tempfile::tempdir().unwrap();
        let (folder, data) = (directory.path().join("r1.shim"), directory.path().join("r1"));
        let controls = FaultControls::prepare(&folder, &data, Path::new("/none.so")).unwrap();
        controls.set(FaultSwitch::ClockOffsetMs, -3_600_000).unwrap();
        let bytes = fs::read(folder.join("board")).unwrap();
        assert_eq!(bytes.len(), SLOTS * 8);
        assert_eq!(&bytes[40..48], (-3_600_000_i64).to_le_bytes());
        assert!(data.is_dir() && controls.kept().is_dir());
        assert_eq!(controls.count(Counter::Unrecorded).unwrap(), 0);
        let source = include_str!("../../shim/shim.c");
        let positions = ["SYNC_ERROR,", "WRITE_ERROR,", "SYNC_DELAY_US,", "WRITE_DELAY_US,"];
        let found: Vec<_> = positions.iter().map(|name| source.find(name).unwrap()).collect();
        assert!(found.is_sorted());
    }
}
