//! Feature levels, which let replicas of different releases run in one group.
//!
//! The state machine's feature level selects the rules for applying entries. Each build supports a
//! range of levels and reports it to its peers. The leader queries all replicas before it raises
//! the level.
//!
//! | module | purpose |
//! |---|---|
//! | `mod` | [`Levels`]: this replica's build, its peers' builds, and the group's level |
//! | `build` | [`Build`]: a replica's version and supported levels |
//! | `first_build` | whether a replica has been upgraded |
//! | `hold` | [`LevelHold`]: whether an operator has pinned the group's level |
//! | `query` | queries all replicas for their builds and propagates the hold |
//! | `hold_file` | [`HoldFile`]: persists the hold in the data directory |

mod build;
mod first_build;
mod hold;
mod hold_file;
mod query;

use std::{
    collections::BTreeMap,
    path::Path,
    sync::{
        Arc,
        atomic::{AtomicU32, Ordering},
    },
};

use navarch_host::Mutex;
use navarch_proto::peer;

use self::hold_file::HoldFile;
use crate::error::StoreError;

pub use build::{Build, ReplicaBuild};
pub(crate) use build::{decode_build, encode_build};
pub(crate) use first_build::is_first_build;
pub use hold::LevelHold;
pub(crate) use query::{hold_level, query_builds};

/// A replica's view of the group's feature level and of each replica's build.
pub(crate) struct Levels {
    own: Build,
    /// The feature level of the state that this replica has applied.
    group: Arc<AtomicU32>,
    hold: HoldFile,
    /// The latest build reported by each peer.
    others: Mutex<BTreeMap<u64, Build>>,
}

impl Levels {
    /// Loads from the data directory whether an operator has pinned the feature level.
    pub(crate) fn open(directory: &Path, own: Build) -> Self {
        Self {
            own,
            group: Arc::default(),
            hold: HoldFile::open(directory),
            others: Mutex::default(),
        }
    }

    /// Returns this replica's build.
    pub(crate) fn own(&self) -> &Build {
        &self.own
    }

    /// Returns the group's feature level as a shared atomic, which is updated as log entries are
    /// applied.
    pub(crate) fn group(&self) -> Arc<AtomicU32> {
        Arc::clone(&self.group)
    }

    /// Returns the latest build that replica `id` reported.
    pub(crate) fn of(&self, id: u64) -> Option<Build> {
        self.others.lock().get(&id).cloned()
    }

    /// Records the build that a peer reported. It is kept while the peer is unreachable.
    pub(crate) fn remember(&self, id: u64, build: Build) {
        self.others.lock().insert(id, build);
    }

    /// Returns this replica's copy of the operator's setting that pins the feature level.
    pub(crate) fn hold(&self) -> peer::LevelHold {
        self.hold.get()
    }

    /// Adopts a peer's copy of the setting that pins the feature level, if it is newer than the
    /// local copy. The setting applies even if it cannot be saved to disk.
    pub(crate) fn learn_hold(&self, reported: Option<&peer::LevelHold>) {
        if let Some(Err(error)) = reported.map(|reported| self.hold.learn(reported)) {
            tracing::warn!(%error, "could not save to disk whether the feature level is pinned");
        }
    }

    /// Pins or unpins the feature level, and syncs the setting to disk under a new revision for all
    /// replicas to adopt.
    fn set_hold(&self, hold: LevelHold) -> Result<(), StoreError> {
        let LevelHold { held, reason, changed_ms } = hold;
        let revision = self.hold.get().revision + 1;
        self.hold.learn(&peer::LevelHold { revision, held, reason, changed_ms })
    }

    /// Returns why `build` is incompatible with the group's feature level, or `None` if it is
    /// compatible.
    pub(crate) fn refusal(&self, build: &Build) -> Option<String> {
        let level = self.group.load(Ordering::Relaxed);
        let known = build.lowest_level..=build.highest_level;
        (!known.contains(&level)).then(|| {
            format!(
                "the replica runs {build}, which supports feature levels {} to {}, but the group \
                 is at level {level}; start it with the build that the other replicas run",
                build.lowest_level, build.highest_level
            )
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn binary_that_does_not_support_the_feature_level_of_the_raft_group_is_rejected() {
        let directory = tempfile::tempdir().unwrap();
        let levels = Levels::open(directory.path(), Build::default());
        let silent = decode_build(None);
        assert_eq!(levels.refusal(&silent), None);
        levels.group().store(1, Ordering::Relaxed);
        let refusal = levels.refusal(&silent).unwrap();
        assert!(refusal.contains("build 0.1.0") && refusal.contains("level 1"), "{refusal}");
        assert_eq!(levels.refusal(&Build { highest_level: 1, ..silent }), None);
    }
}
