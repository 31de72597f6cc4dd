//! Compatibility tests against each release's log and event kinds, which
//! `tests/fleet/examples/record_log.rs` recorded in `tests/released`.

#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::disallowed_methods,
    reason = "a test reads files, and fails by panicking"
)]

use std::{collections::BTreeMap, fs, path::PathBuf};

use navarch_fleet::{EventKind, FleetState};

/// Returns the folder and the contents of file `name`, for each release that has it.
fn files(name: &str) -> Vec<(PathBuf, Vec<u8>)> {
    let all = navarch_testing::workspace_path("tests/released");
    let folders = fs::read_dir(all).unwrap().map(|entry| entry.unwrap().path());
    let read = |folder: PathBuf| fs::read(folder.join(name)).ok().map(|bytes| (folder, bytes));
    let found: Vec<_> = folders.filter_map(read).collect();
    assert!(!found.is_empty(), "no release has {name}");
    found
}

fn lines(bytes: Vec<u8>) -> Vec<String> {
    String::from_utf8(bytes).unwrap().lines().map(str::to_owned).collect()
}

#[test]
fn raft_logs_of_earlier_releases_replay_to_the_state_hashes_those_releases_recorded() {
    for (folder, log) in files("log.zst") {
        let hashes = lines(fs::read(folder.join("hashes.txt")).unwrap());
        let hashes: BTreeMap<u64, &str> = hashes
            .iter()
            .map(|line| line.split_once(' ').unwrap())
            .map(|(index, hash)| (index.parse().unwrap(), hash))
            .collect();
        let release = folder.file_name().unwrap().display();
        let log = zstd::decode_all(&*log).unwrap();
        let (mut state, mut rest, mut index) = (FleetState::default(), &*log, 0);
        while !rest.is_empty() {
            index += 1;
            let length = prost::decode_length_delimiter(&mut rest).unwrap();
            let (entry, after) = rest.split_at(length);
            rest = after;
            state.apply(index, entry).unwrap_or_else(|fault| panic!("{release}: {fault}"));
            if let Some(hash) = hashes.get(&index) {
                let now = blake3::Hash::from_bytes(state.hash()).to_string();
                assert!(
                    now == *hash,
                    "{release}: the state hash at entry {index} differs from that release's, so \
                     replicas would diverge. The cause is in the last 100 entries. Apply rules \
                     and stored text must not change"
                );
            }
        }
        assert_eq!(hashes.keys().last(), Some(&index), "{release}: the log is truncated");
    }
}

#[test]
fn event_kinds_of_earlier_releases_still_exist() {
    for (folder, events) in files("events.txt") {
        let known = |kind: &String| EventKind::ALL.iter().any(|known| known.as_str() == kind);
        let gone: Vec<_> = lines(events).into_iter().filter(|kind| !known(kind)).collect();
        assert!(gone.is_empty(), "{}: these event kinds were removed: {gone:?}", folder.display());
    }
}
