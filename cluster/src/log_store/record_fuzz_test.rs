//! Fuzz tests for decoding log records and checkpoints.

use bytes::Bytes;
use navarch_fuzz::Target;
use navarch_proto::peer;
use prost::Message as _;

use super::{
    checkpoint::SyncCheckpoint,
    compressor::RecordCompressor,
    decompressor::RecordDecompressor,
    record::{GroupBuilder, Origin, decode_group, open, split},
    storage::StoredState,
    test_support::{entries, entry, log_id, noise, vote},
};
use crate::types::Entry;

/// Prepends a valid checksum to `rest`.
fn with_checksum(rest: &[u8]) -> Vec<u8> {
    [&crc32fast::hash(rest).to_le_bytes(), rest].concat()
}

fn group(written: &[Entry]) -> Vec<u8> {
    let origin = Origin { previous: Some(log_id(2, 0).leader_id), mark_sequence: 12 };
    let mut builder = GroupBuilder::default();
    written.iter().for_each(|entry| builder.push(entry, origin));
    builder.take().unwrap().2
}

#[test]
fn fuzz_log_record_decoding_never_panics() {
    let mut target = Target::bytes("log-record");
    for written in [entries(3, 5..9, 30), entries(3, 5..9, 300), noise(1, 5..7, 200)] {
        for from_bytes in [64, usize::MAX] {
            let mut compressor = RecordCompressor::new(from_bytes).unwrap();
            for value in split(&group(&written), 10_000, &mut compressor).unwrap() {
                target = target.seed(&value[4..]);
            }
        }
    }
    target.check(|rest| {
        let mut decompressor = RecordDecompressor::default();
        let _ = open(0, rest, &mut decompressor);
        let value = with_checksum(rest);
        let Ok(part) = open(0, &value, &mut decompressor) else { return };
        let _ = decode_group(5, Bytes::copy_from_slice(&part.body));
    });
}

#[test]
fn fuzz_decoded_log_entry_batches_have_consecutive_indexes() {
    // The highest possible index exercises overflow handling.
    let last = Entry { log_id: log_id(3, u64::MAX), ..entry(3, 5, 30) };
    let target = Target::message("log-group").seed(group(&entries(3, 5..8, 30)));
    target.seed(group(&[last])).check(|encoded| {
        let Ok(message) = peer::EntryGroup::decode(encoded) else { return };
        // A record's first index comes from its key, which may also be corrupt.
        let first = message.entries.first().map_or(7, |entry| entry.index);
        let Ok(group) = decode_group(first, Bytes::copy_from_slice(encoded)) else { return };
        for (position, entry) in (0..).zip(&group.entries) {
            assert_eq!(entry.log_id.index, first + position);
        }
    });
}

#[test]
fn fuzz_decoded_checkpoints_round_trip() {
    let state = StoredState {
        last: Some(log_id(3, 9)),
        purged: Some(log_id(1, 2)),
        vote: Some(vote(3)),
        committed: Some(log_id(3, 8)),
    };
    let mark = SyncCheckpoint { sequence: 7, state, durable: Some(log_id(3, 9)), closed: true };
    Target::message("log-mark").seed(&mark.encode()[4..]).check(|rest| {
        let _ = SyncCheckpoint::decode(rest);
        if let Some(mark) = SyncCheckpoint::decode(&with_checksum(rest)) {
            assert_eq!(SyncCheckpoint::decode(&mark.encode()), Some(mark));
        }
    });
}
