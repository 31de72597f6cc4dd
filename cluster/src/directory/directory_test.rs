use std::fs;

use navarch_proto::peer;
use prost::Message as _;

use super::{identity::FORMAT_VERSION, *};
use crate::error::StoreError;

#[test]
fn data_directory_id_is_generated_once_and_survives_reopen() {
    let directory = tempfile::tempdir().unwrap();
    let first = IdentityFile::open(directory.path(), &Expected::default()).unwrap();
    let generated = first.get();
    assert_eq!(generated.cluster_id, None);
    first.claim("cluster-a", 2).unwrap();
    first.claim("cluster-a", 2).unwrap();
    let again = IdentityFile::open(directory.path(), &Expected::default()).unwrap().get();
    assert_eq!(again.store_id, generated.store_id);
    assert_eq!(again.cluster_id.as_deref(), Some("cluster-a"));
    assert_eq!(again.replica_id, Some(2));
}

#[test]
fn opening_the_data_directory_of_another_replica_or_cluster_fails_and_reports_both_ids() {
    let directory = tempfile::tempdir().unwrap();
    let identity = IdentityFile::open(directory.path(), &Expected::default()).unwrap();
    identity.claim("cluster-a", 2).unwrap();
    let other = |cluster: &str, replica| Expected {
        cluster_id: Some(cluster.to_owned()),
        replica_id: Some(replica),
    };
    let error = IdentityFile::open(directory.path(), &other("cluster-b", 2)).unwrap_err();
    let text = error.to_string();
    assert!(text.contains("cluster-a") && text.contains("cluster-b"), "{text}");
    let error = IdentityFile::open(directory.path(), &other("cluster-a", 3)).unwrap_err();
    assert!(matches!(error, StoreError::OtherReplica { found: 2, expected: 3, .. }));
    assert!(identity.claim("cluster-a", 3).is_err());
    assert!(identity.claim("cluster-b", 2).is_err());
    IdentityFile::open(directory.path(), &other("cluster-a", 2)).unwrap();
}

#[test]
fn damaged_or_missing_identity_file_is_rejected() {
    let directory = tempfile::tempdir().unwrap();
    IdentityFile::open(directory.path(), &Expected::default()).unwrap();
    let path = directory.path().join("identity");
    let whole = fs::read(&path).unwrap();
    for position in 0..whole.len() {
        let mut flipped = whole.clone();
        flipped[position] ^= 0x10;
        fs::write(&path, &flipped).unwrap();
        let error = IdentityFile::open(directory.path(), &Expected::default()).unwrap_err();
        assert!(matches!(error, StoreError::Damaged { .. }), "{position}: {error}");
    }
    fs::remove_file(&path).unwrap();
    fs::create_dir(directory.path().join("log")).unwrap();
    let error = IdentityFile::open(directory.path(), &Expected::default()).unwrap_err();
    assert!(error.to_string().contains("joins as a new replica"));
}

/// Returns the identity file of replica 2 in format `format_version`.
fn identity_file(format_version: u32) -> Vec<u8> {
    let message = peer::StoreIdentity {
        format_version,
        store_id: "store".to_owned(),
        replica_id: 2,
        ..Default::default()
    };
    let mut bytes = b"NAVSTORE".to_vec();
    bytes.extend(message.encode_to_vec());
    bytes.extend(crc32fast::hash(&bytes).to_le_bytes());
    bytes
}

#[test]
fn newer_directory_format_is_rejected() {
    let directory = tempfile::tempdir().unwrap();
    fs::write(directory.path().join("identity"), identity_file(FORMAT_VERSION + 1)).unwrap();
    let error = IdentityFile::open(directory.path(), &Expected::default()).unwrap_err();
    let (found, supported) = match error {
        StoreError::NewerFormat { found, supported, .. } => (found, supported),
        other => panic!("{other}"),
    };
    assert_eq!((found, supported), (FORMAT_VERSION + 1, FORMAT_VERSION));
}

/// Opening must raise the directory's format version, because an older binary would mistake newer
/// records for damage.
#[test]
fn older_directory_format_is_upgraded_and_keeps_its_identity() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("identity");
    let older = identity_file(FORMAT_VERSION - 1);
    fs::write(&path, &older).unwrap();
    let other = Expected { replica_id: Some(3), ..Expected::default() };
    IdentityFile::open(directory.path(), &other).unwrap_err();
    assert_eq!(fs::read(&path).unwrap(), older, "a failed open must not modify the identity file");
    let found = IdentityFile::open(directory.path(), &Expected::default()).unwrap().get();
    assert_eq!((found.store_id.as_str(), found.replica_id), ("store", Some(2)));
    assert_eq!(fs::read(&path).unwrap(), identity_file(FORMAT_VERSION));
    assert_eq!(IdentityFile::open(directory.path(), &Expected::default()).unwrap().get(), found);
}

#[test]
fn directory_lock_is_exclusive_until_dropped() {
    let directory = tempfile::tempdir().unwrap();
    let lock = DirectoryLock::acquire(directory.path()).unwrap();
    let error = DirectoryLock::acquire(directory.path()).unwrap_err();
    assert!(error.to_string().contains("in use by another process"));
    drop(lock);
    DirectoryLock::acquire(directory.path()).unwrap();
}
