//! Tests of the replicated record of the newest successful backup.

use navarch_fleet::{FleetState, required_level};
use navarch_proto::fleet::{RecordBackup, RejectionCode, proposal::Kind};

use crate::harness::Fleet;

fn backup(taken_ms: u64, path: &str) -> Kind {
    Kind::RecordBackup(RecordBackup {
        replica: "r1".to_owned(),
        path: path.to_owned(),
        taken_ms,
        ..RecordBackup::default()
    })
}

#[test]
fn newest_backup_is_recorded_and_survives_a_snapshot() {
    assert_eq!(
        required_level(&backup(1, "/b/1")),
        1,
        "a level 0 replica cannot apply this proposal"
    );
    let mut fleet = Fleet::configured();
    assert_eq!(fleet.state.last_backup(), None);
    for (taken_ms, path) in [(2, "/b/2"), (1, "/b/1")] {
        fleet.accept(backup(taken_ms, path));
        assert_eq!(fleet.state.last_backup().map(|last| last.path.as_str()), Some("/b/2"));
    }
    for path in [String::new(), "x".repeat(4_097)] {
        assert_eq!(fleet.reject(backup(3, &path)), RejectionCode::Invalid);
    }
    let mut bytes = Vec::new();
    fleet.state.write_snapshot(&mut bytes).unwrap();
    let restored = FleetState::read_snapshot(&mut bytes.as_slice()).unwrap();
    assert_eq!(restored.last_backup(), fleet.state.last_backup());
}
