//! Compatibility tests against each release's log and event kinds, which
//! the examples `record_log` and `record_swarm` recorded in `tests/released`.

#![allow(clippy::disallowed_methods, reason = "a test reads the files of releases")]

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

/// Splits length-prefixed entries.
fn entries(mut rest: &[u8]) -> Vec<&[u8]> {
    let mut all = Vec::new();
    while !rest.is_empty() {
        let length = prost::decode_length_delimiter(&mut rest).unwrap();
        all.push(rest.split_off(..length).unwrap());
    }
    all
}

#[test]
fn logs_that_the_controllers_of_earlier_releases_wrote_replay_to_the_same_state() {
    for (folder, logs) in files("swarm-logs.zst") {
        let hashes = lines(fs::read(folder.join("swarm-hashes.txt")).unwrap());
        let logs = zstd::decode_all(&*logs).unwrap();
        let entries = entries(&logs);
        let logs: Vec<_> =
            entries.split(|entry| entry.is_empty()).filter(|log| !log.is_empty()).collect();
        assert_eq!(logs.len(), hashes.len(), "{}: logs are missing", folder.display());
        for (log, line) in logs.into_iter().zip(hashes) {
            let (seed, hash) = line.split_once(' ').unwrap();
            let mut state = FleetState::default();
            for (index, entry) in (1..).zip(log) {
                state.apply(index, entry).unwrap();
            }
            assert!(
                blake3::Hash::from_bytes(state.hash()).to_string() == hash,
                "{}: the log of seed {seed} leads to another state than in that release, so \
                 replicas would diverge. Changed rules need a new feature level",
                folder.display()
            );
        }
    }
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
        let (mut state, mut index) = (FleetState::default(), 0);
        for entry in entries(&log) {
            index += 1;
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
