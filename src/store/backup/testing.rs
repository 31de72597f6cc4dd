//! Test helpers that create fleet snapshots without a running group.

use std::{fs, io, path::Path};

use bytes::Bytes;
use futures::{StreamExt as _, stream};
use navarch_cluster::{ReplicaConfig, StateSnapshot, restore};
use navarch_fleet::FleetState;

use super::Chunks;

struct State(FleetState);

impl StateSnapshot for State {
    fn write_to(&self, writer: &mut dyn io::Write) -> io::Result<()> {
        self.0.write_snapshot(writer)
    }
}

/// Returns the snapshot file that a replica would export for state `fleet` at log index `index`.
pub(super) fn snapshot_of(fleet: &FleetState, index: u64) -> Bytes {
    let directory = tempfile::tempdir().unwrap();
    let data_dir = directory.path().join("data");
    let config = ReplicaConfig::new("r1", &data_dir, "127.0.0.1:1");
    restore(&config, index, &State(fleet.clone())).unwrap();
    let [file] = &files(&data_dir.join("snapshots"))[..] else {
        panic!("expected exactly one snapshot")
    };
    fs::read(data_dir.join("snapshots").join(file)).unwrap().into()
}

/// Splits `bytes` into a stream of small chunks.
pub(super) fn chunks_of(bytes: &Bytes) -> Chunks {
    let pieces: Vec<_> = bytes.chunks(100).map(|piece| Ok(Bytes::copy_from_slice(piece))).collect();
    stream::iter(pieces).boxed()
}

/// Returns the sorted names of the files in `directory`.
pub(super) fn files(directory: &Path) -> Vec<String> {
    let entries = fs::read_dir(directory).unwrap();
    let name = |entry: io::Result<fs::DirEntry>| entry.unwrap().file_name().into_string().unwrap();
    let mut names: Vec<_> = entries.map(name).collect();
    names.sort_unstable();
    names
}
