use std::{
    collections::BTreeMap,
    fs, io,
    path::Path,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};

use rand::{RngExt as _, SeedableRng as _, rngs::SmallRng};

use super::{record, storage::LogStorage as _, test_support::*, *};
use crate::{
    error::StoreError,
    types::{Entry, LogEntryPayload, Membership, ReplicaInfo},
};

fn open(directory: &Path, options: SledOptions) -> SledLog {
    SledLog::open(directory, "store", options, None).unwrap().0
}

fn read_all(log: &SledLog) -> Vec<Entry> {
    let state = log.state();
    let (from, to) = (state.first_index(), state.next_index());
    log.reader().read(from, to, usize::MAX).unwrap()
}

#[test]
fn log_opens_after_a_start_that_was_killed_while_sled_wrote_its_recovery_snapshot() {
    let directory = tempfile::tempdir().unwrap();
    let mut log = open(directory.path(), small_sled());
    for (round, written) in [(0, &[][..]), (1, &[7; 100][..])] {
        log.append(&entries(2, round * 10..round * 10 + 10, 100)).unwrap();
        log.sync().unwrap();
        let before = read_all(&log);
        drop(log);
        fs::write(directory.path().join("log/snap.7FFFFFFFFFFFFFFF.generating"), written).unwrap();
        log = open(directory.path(), small_sled());
        assert_eq!(read_all(&log), before);
    }
}

#[test]
fn reopened_log_matches_synced_state() {
    let directory = tempfile::tempdir().unwrap();
    let mut log = open(directory.path(), small_sled());
    log.save_vote(vote(2)).unwrap();
    log.append(&entries(2, 0..40, 100)).unwrap();
    log.sync().unwrap();
    log.truncate_after(Some(log_id(2, 24))).unwrap();
    log.save_vote(vote(3)).unwrap();
    log.append(&entries(3, 25..33, 3_000)).unwrap();
    log.purge(log_id(2, 7)).unwrap();
    log.record_committed(Some(log_id(2, 20)));
    log.sync().unwrap();
    let state = log.state();
    assert_eq!(state.last, Some(log_id(3, 32)));
    for clean_close in [false, true] {
        let before = read_all(&log);
        if clean_close {
            log.close().unwrap();
        }
        drop(log);
        log = open(directory.path(), small_sled());
        assert_eq!(log.state(), state);
        assert_eq!(read_all(&log), before);
        assert_eq!(before.first().unwrap().log_id, log_id(2, 8));
        assert_eq!(before.last().unwrap().log_id, log_id(3, 32));
    }
}

/// If the commit index were kept, a replica that stops during a leader change could apply
/// uncommitted entries or fail to restart.
#[test]
fn commit_index_beyond_end_of_log_is_ignored() {
    let directory = tempfile::tempdir().unwrap();
    let mut log = open(directory.path(), small_sled());
    log.append(&entries(5, 0..10, 10)).unwrap();
    log.record_committed(Some(log_id(5, 7)));
    for beyond in [log_id(3, 12), log_id(5, 12), log_id(6, 8)] {
        log.record_committed(Some(beyond));
        assert_eq!(log.state().committed, Some(log_id(5, 7)), "{beyond}");
    }
    log.sync().unwrap();
}

/// A large membership must not push a multi-entry group past one record, which would prevent
/// truncation.
#[test]
fn log_truncated_before_or_after_a_large_membership_entry_is_unchanged_by_reopening() {
    let directory = tempfile::tempdir().unwrap();
    let options = small_sled();
    let room = options.record_bytes_max();
    let mut log = open(directory.path(), options);
    let member = |id: u64| {
        let name = "m".repeat(200);
        (id, ReplicaInfo { name, ..ReplicaInfo::default() })
    };
    let members: BTreeMap<_, _> = (0..20).map(member).collect();
    let members = Membership::new(vec![members.keys().copied().collect()], members).unwrap();
    let membership = Entry { log_id: log_id(1, 4), payload: LogEntryPayload::Membership(members) };
    log.append(&noise(1, 0..4, room / 4 - size_of::<Entry>())).unwrap();
    log.append(std::slice::from_ref(&membership)).unwrap();
    log.append(&entries(1, 5..7, 10)).unwrap();
    log.sync().unwrap();
    for (term, keep) in [(2, log_id(1, 5)), (3, log_id(1, 4)), (4, log_id(1, 2))] {
        log.truncate_after(Some(keep)).unwrap();
        log.append(&entries(term, keep.index + 1..keep.index + 2, 10)).unwrap();
        log.sync().unwrap();
        let shown = read_all(&log);
        drop(log);
        log = open(directory.path(), small_sled());
        assert_eq!(read_all(&log), shown);
    }
}

#[test]
fn log_can_be_truncated_anywhere_in_an_entry_batch_and_then_appended_to() {
    let directory = tempfile::tempdir().unwrap();
    let mut log = open(directory.path(), small_sled());
    log.append(&entries(1, 0..20, 10)).unwrap();
    log.sync().unwrap();
    for (term, keep) in [(2, 19), (3, 12), (4, 5), (5, 0)] {
        let last = read_all(&log)[usize::try_from(keep).unwrap()].log_id;
        log.truncate_after(Some(last)).unwrap();
        log.append(&entries(term, keep + 1..keep + 4, 10)).unwrap();
        log.sync().unwrap();
        let shown = read_all(&log);
        drop(log);
        log = open(directory.path(), small_sled());
        assert_eq!(read_all(&log), shown);
        assert_eq!(log.state().last, Some(log_id(term, keep + 3)));
    }
    log.truncate_after(None).unwrap();
    log.sync().unwrap();
    assert_eq!(log.state().last, None);
    assert!(read_all(&log).is_empty());
}

#[test]
fn uncompressed_legacy_log_supports_read_truncate_and_append() {
    let directory = tempfile::tempdir().unwrap();
    let uncompressed = SledOptions { compress_from_bytes: usize::MAX, ..small_sled() };
    let mut log = open(directory.path(), uncompressed);
    log.append(&entries(1, 0..40, 40)).unwrap();
    log.append(&entries(1, 40..42, 3_000)).unwrap();
    log.close().unwrap();
    assert!(log.records.iter().values().all(|value| !is_compressed(&value.unwrap())));
    drop(log);
    let mut log = open(directory.path(), small_sled());
    assert_eq!(read_all(&log)[..40], entries(1, 0..40, 40));
    assert_eq!(read_all(&log)[40..], entries(1, 40..42, 3_000));
    let cut =
        log.groups.iter().find(|span| span.last > span.first && span.first > 10).unwrap().first;
    log.truncate_after(Some(log_id(1, cut))).unwrap();
    log.append(&entries(2, cut + 1..60, 40)).unwrap();
    log.sync().unwrap();
    drop(log);
    let log = open(directory.path(), small_sled());
    let kept = usize::try_from(cut).unwrap() + 1;
    assert_eq!(read_all(&log)[..kept], entries(1, 0..cut + 1, 40));
    assert_eq!(read_all(&log)[kept..], entries(2, cut + 1..60, 40));
    let forms = log.records.iter().values().map(|value| is_compressed(&value.unwrap()));
    let forms: Vec<bool> = forms.collect();
    assert!(forms.contains(&true) && forms.contains(&false));
}

/// sled keeps the whole log in memory, so compression bounds a replica's memory use.
#[test]
fn log_of_similar_entries_compresses_to_under_a_quarter() {
    let directory = tempfile::tempdir().unwrap();
    let mut log = open(directory.path(), SledOptions::default());
    for index in (0..2_000).step_by(20) {
        log.append(&entries(1, index..index + 20, 250)).unwrap();
        log.sync().unwrap();
    }
    let stored: usize = log.records.iter().values().map(|value| value.unwrap().len()).sum();
    assert!(stored < 2_000 * 250 / 4, "{stored}");
    assert_eq!(read_all(&log), entries(1, 0..2_000, 250));
}

#[test]
fn damaged_record_error_includes_its_log_index() {
    let directory = tempfile::tempdir().unwrap();
    let mut log = open(directory.path(), small_sled());
    for first in [0, 3, 6] {
        log.append(&entries(1, first..first + 3, 60)).unwrap();
        log.sync().unwrap();
    }
    let key = record::key(3, 0);
    let mut value = log.records.get(key).unwrap().unwrap().to_vec();
    assert!(is_compressed(&value));
    *value.last_mut().unwrap() ^= 1;
    log.records.insert(key, value).unwrap();
    let error = log.reader().read(0, 9, usize::MAX).unwrap_err().to_string();
    assert!(error.contains("at entry 3: a log record's checksum does not match"), "{error}");
    let error = log.truncate_after(Some(log_id(1, 4))).unwrap_err().to_string();
    assert!(error.contains("at entry 3: a log record's checksum does not match"), "{error}");
    drop(log);
    let error = SledLog::open(directory.path(), "store", small_sled(), None).err().unwrap();
    assert!(matches!(error, StoreError::Damaged { .. }), "{error}");
    assert!(error.to_string().contains("at entry 3"), "{error}");
}

/// sled never syncs its blob files, so a power loss could lose acknowledged entries stored there.
#[test]
fn large_entries_never_create_sled_blob_files() {
    let directory = tempfile::tempdir().unwrap();
    let options = SledOptions::default();
    let mut log = open(directory.path(), options);
    let mut random = SmallRng::seed_from_u64(7);
    let limit = options.record_bytes_max();
    let mut index = 0;
    let largest = [ENTRY_BYTES_MAX, limit, limit - 1, limit + 1];
    let sizes = largest.into_iter().chain((0..120).map(|_| random.random_range(0..limit)));
    let sizes: Vec<usize> = sizes.collect();
    for bytes in sizes {
        // Random payloads do not compress, so the records reach their full size.
        log.append(&noise(1, index..index + 1, bytes)).unwrap();
        log.sync().unwrap();
        index += 1;
        if index.is_multiple_of(20) {
            log.purge(log_id(1, index - 15)).unwrap();
            while log.clean_up(256).unwrap() {}
        }
    }
    let blobs = directory.path().join("log/blobs");
    assert_eq!(fs::read_dir(blobs).unwrap().count(), 0);
    let shown = read_all(&log);
    drop(log);
    assert_eq!(read_all(&open(directory.path(), options)), shown);
}

#[test]
fn log_entry_above_size_limit_is_rejected() {
    let directory = tempfile::tempdir().unwrap();
    let mut log = open(directory.path(), SledOptions::default());
    let error = log.append(&entries(1, 0..1, ENTRY_BYTES_MAX + 1)).unwrap_err();
    assert!(matches!(error, StoreError::EntryTooLarge { index: 0, .. }));
}

#[test]
fn append_with_index_gap_is_rejected() {
    let directory = tempfile::tempdir().unwrap();
    let mut log = open(directory.path(), small_sled());
    log.append(&entries(1, 0..3, 10)).unwrap();
    let error = log.append(&entries(1, 4..5, 10)).unwrap_err();
    assert!(matches!(error, StoreError::Gap { found: 4, expected: 3 }));
}

#[test]
fn purged_log_records_are_deleted_from_disk_in_bounded_batches() {
    let directory = tempfile::tempdir().unwrap();
    let mut log = open(directory.path(), small_sled());
    for index in 0..600 {
        // Syncing after each entry creates one record per entry.
        log.append(&entries(1, index..index + 1, 10)).unwrap();
        log.sync().unwrap();
    }
    log.purge(log_id(1, 549)).unwrap();
    log.sync().unwrap();
    assert_eq!(log.records.len(), 600);
    assert_eq!(read_all(&log).len(), 50);
    assert!(log.clean_up(256).unwrap());
    assert_eq!(log.records.len(), 600 - 256);
    drop(log);
    let mut log = open(directory.path(), small_sled());
    assert_eq!(read_all(&log).len(), 50);
    assert!(log.clean_up(256).unwrap());
    assert!(!log.clean_up(256).unwrap());
    assert_eq!(log.records.len(), 50);
    assert_eq!(log.state().purged, Some(log_id(1, 549)));
}

/// A purge past the end of the log happens when a replica installs a snapshot that is ahead of its
/// log.
#[test]
fn purge_beyond_last_entry_empties_the_log_and_appends_resume_after_the_purged_index() {
    let directory = tempfile::tempdir().unwrap();
    let mut log = open(directory.path(), small_sled());
    log.append(&entries(1, 0..5, 10)).unwrap();
    log.purge(log_id(4, 90)).unwrap();
    log.append(&entries(5, 91..93, 10)).unwrap();
    log.sync().unwrap();
    drop(log);
    let log = open(directory.path(), small_sled());
    assert_eq!(log.state().purged, Some(log_id(4, 90)));
    assert_eq!(read_all(&log), entries(5, 91..93, 10));
}

#[test]
fn missing_log_directory_is_reported_as_damage() {
    let directory = tempfile::tempdir().unwrap();
    let mut log = open(directory.path(), small_sled());
    log.save_vote(vote(3)).unwrap();
    log.sync().unwrap();
    log.close().unwrap();
    drop(log);
    fs::remove_dir_all(directory.path().join("log")).unwrap();
    let error = SledLog::open(directory.path(), "store", small_sled(), None).err().unwrap();
    assert!(error.to_string().contains("joins as a new replica"), "{error}");
}

#[test]
fn failed_sync_leaves_checkpoint_file_unchanged() {
    let directory = tempfile::tempdir().unwrap();
    let broken = Arc::new(AtomicBool::new(false));
    let breaks = Arc::clone(&broken);
    let sync: super::storage::SyncCall = Box::new(move || match breaks.load(Ordering::SeqCst) {
        true => Err(io::Error::other("the disk is gone")),
        false => Ok(()),
    });
    let opened = SledLog::open(directory.path(), "store", small_sled(), Some(sync));
    let mut log = opened.unwrap().0;
    log.append(&entries(1, 0..3, 10)).unwrap();
    log.sync().unwrap();
    let mark = fs::read(directory.path().join("mark")).unwrap();
    broken.store(true, Ordering::SeqCst);
    log.append(&entries(1, 3..6, 10)).unwrap();
    let error = log.sync().unwrap_err();
    assert!(matches!(error, StoreError::Io { action: "sync", .. }));
    assert_eq!(fs::read(directory.path().join("mark")).unwrap(), mark);
}
