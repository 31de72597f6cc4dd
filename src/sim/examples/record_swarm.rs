//! Records the Raft logs of swarm scenarios, so that later builds can be checked against their state
//! hashes: `cargo run --example record_swarm -- FOLDER`.
//!
//! | file in FOLDER | contents |
//! |---|---|
//! | `swarm-logs.zst` | the length-prefixed entries of each log; an empty entry ends a log |
//! | `swarm-hashes.txt` | the seed of each log, and the state hash after its last entry |
//!
//! The real controllers write these logs, so they reach the late steps of operations and rollouts,
//! which the random proposals of `record_log` rarely do.

#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    reason = "a development tool may fail by panicking"
)]

use std::{env, fs, path::PathBuf};

use navarch_fleet::{FleetState, HIGHEST_LEVEL};
use navarch_sim::swarm::{Scenario, Swarm};

const SEEDS: u64 = 150;

fn main() {
    let folder = PathBuf::from(env::args_os().nth(1).expect("usage: record_swarm FOLDER"));
    let (swarm, mut logs, mut hashes) = (Swarm::default(), Vec::new(), String::new());
    for seed in 0..SEEDS {
        let outcome = swarm.run(&Scenario::generate(seed, HIGHEST_LEVEL)).unwrap();
        let mut state = FleetState::default();
        for (index, entry) in (1..).zip(&outcome.entries) {
            state.apply(index, entry).unwrap();
            prost::encode_length_delimiter(entry.len(), &mut logs).unwrap();
            logs.extend_from_slice(entry);
        }
        logs.push(0);
        hashes += &format!("{seed} {}\n", blake3::Hash::from_bytes(state.hash()));
        println!(
            "seed {seed}: {} entries, {} events",
            outcome.entries.len(),
            state.last_event_index()
        );
    }
    fs::write(folder.join("swarm-logs.zst"), zstd::encode_all(&*logs, 15).unwrap()).unwrap();
    fs::write(folder.join("swarm-hashes.txt"), hashes).unwrap();
}
