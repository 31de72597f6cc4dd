use std::{
    fs, io,
    path::{Path, PathBuf},
};

use navarch_host::Mutex;
use navarch_proto::peer::LevelHold;
use prost::Message as _;

use crate::{directory::replace_file, error::StoreError};

/// Stores whether an operator has pinned the feature level. The setting is kept out of the Raft
/// log, because builds that predate feature levels must be able to read the log.
pub(super) struct HoldFile {
    path: PathBuf,
    hold: Mutex<LevelHold>,
}

impl HoldFile {
    /// Reads from `directory` whether the feature level is pinned. If the file is unreadable, the
    /// level counts as pinned.
    pub(super) fn open(directory: &Path) -> Self {
        let path = directory.join("level-hold");
        let hold = match fs::read(&path) {
            Ok(bytes) => decode(&bytes),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(LevelHold::default()),
            Err(error) => Err(error.to_string()),
        };
        let hold = hold.unwrap_or_else(|error| {
            tracing::error!(
                path = %path.display(),
                error,
                "cannot read whether the feature level is pinned; treating it as pinned"
            );
            let reason = format!("{} cannot be read: {error}", path.display());
            LevelHold { held: true, reason, ..LevelHold::default() }
        });
        Self { path, hold: Mutex::new(hold) }
    }

    pub(super) fn get(&self) -> LevelHold {
        self.hold.lock().clone()
    }

    /// Stores the `reported` setting if its revision is newer than the stored one. On a tie, the
    /// setting that pins the feature level wins.
    pub(super) fn learn(&self, reported: &LevelHold) -> Result<(), StoreError> {
        let mut hold = self.hold.lock();
        if (reported.revision, reported.held) <= (hold.revision, hold.held) {
            return Ok(());
        }
        hold.clone_from(reported);
        replace_file(&self.path, &encode(reported))
    }
}

fn encode(hold: &LevelHold) -> Vec<u8> {
    let mut bytes = hold.encode_to_vec();
    let crc = crc32fast::hash(&bytes);
    bytes.extend(crc.to_le_bytes());
    bytes
}

fn decode(bytes: &[u8]) -> Result<LevelHold, String> {
    let (content, crc) =
        bytes.split_last_chunk::<4>().ok_or("the file that pins the feature level is truncated")?;
    if crc32fast::hash(content) != u32::from_le_bytes(*crc) {
        return Err("the file that pins the feature level has an invalid checksum".to_owned());
    }
    LevelHold::decode(content)
        .map_err(|error| format!("the file that pins the feature level cannot be decoded: {error}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn hold(revision: u64, held: bool) -> LevelHold {
        LevelHold { revision, held, ..LevelHold::default() }
    }

    #[test]
    fn setting_that_pins_the_feature_level_is_persisted_and_ignores_older_revisions() {
        let directory = tempfile::tempdir().unwrap();
        let file = HoldFile::open(directory.path());
        assert_eq!(file.get(), hold(0, false));
        for (reported, expected) in [
            (hold(2, true), hold(2, true)),
            (hold(1, false), hold(2, true)),
            (hold(2, false), hold(2, true)),
            (hold(3, false), hold(3, false)),
        ] {
            file.learn(&reported).unwrap();
            assert_eq!(file.get(), expected, "after {reported:?}");
            assert_eq!(
                HoldFile::open(directory.path()).get(),
                expected,
                "after reopening the file"
            );
        }
    }

    #[test]
    fn feature_level_counts_as_pinned_if_the_file_that_stores_the_pin_is_damaged() {
        let directory = tempfile::tempdir().unwrap();
        HoldFile::open(directory.path()).learn(&hold(1, false)).unwrap();
        let path = directory.path().join("level-hold");
        let mut bytes = fs::read(&path).unwrap();
        bytes[0] ^= 1;
        fs::write(&path, bytes).unwrap();
        let read = HoldFile::open(directory.path());
        assert!(read.get().held);
        read.learn(&hold(1, false)).unwrap();
        assert!(!read.get().held, "an operator must be able to release the hold");
    }
}
