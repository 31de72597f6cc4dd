use std::fs;

use navarch_fuzz::Target;
use prost::Message as _;

use super::header::{Header, MAGIC, PREFIX_BYTES};
use crate::saved_snapshot::SavedSnapshot;

/// Returns a valid prefix (magic bytes, length and hash) for `header`.
fn prefix(header: &[u8]) -> Vec<u8> {
    let length = u32::try_from(header.len()).unwrap().to_le_bytes();
    [&MAGIC[..], &length, blake3::hash(header).as_bytes()].concat()
}

fn meta() -> navarch_proto::peer::SnapshotHeader {
    use navarch_proto::peer;
    let log_id = Some(peer::LogId { term: 2, leader_id: 1, index: 12 });
    let info = peer::ReplicaInfo { name: "r1".to_owned(), ..Default::default() };
    let membership = peer::Membership {
        voter_sets: vec![peer::VoterSet { replica_ids: vec![1] }],
        members: vec![peer::Member { replica_id: 1, info: Some(info) }],
    };
    let stored = peer::StoredMembership { log_id, membership: Some(membership) };
    peer::SnapshotHeader {
        format_version: 1,
        minimum_reader_version: 1,
        feature_level: 1,
        cluster_id: "cluster".to_owned(),
        meta: Some(peer::SnapshotMeta { last_log_id: log_id, last_membership: Some(stored) }),
        body_bytes: 4,
        body_blake3: blake3::hash(b"body").as_bytes().to_vec().into(),
    }
}

#[test]
fn fuzz_decoded_snapshot_headers_round_trip() {
    Target::message("snapshot-header").seed(meta().encode_to_vec()).check(|encoded| {
        let prefix: [u8; PREFIX_BYTES] = prefix(encoded).try_into().unwrap();
        let _ = Header::length(&prefix);
        if let Ok(header) = Header::decode(&prefix, encoded) {
            let again = header.encode();
            let (prefix, encoded) = again.split_first_chunk().unwrap();
            assert_eq!(Header::decode(prefix, encoded).unwrap(), header);
        }
    });
}

#[test]
fn fuzz_opened_snapshot_files_report_their_true_size() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("saved");
    Target::message("saved-snapshot").cases(400).seed(meta().encode_to_vec()).check(|encoded| {
        let file = [prefix(encoded).as_slice(), encoded, b"body"].concat();
        fs::write(&path, file).unwrap();
        if let Ok(saved) = SavedSnapshot::open(&path) {
            assert_eq!(saved.info().bytes, fs::metadata(&path).unwrap().len());
            // The body is not valid zstd, so reading it must fail.
            let read =
                saved.image().and_then(|mut image| std::io::copy(&mut image, &mut std::io::sink()));
            assert!(read.is_err());
        }
    });
}
