use openraft::alias::SnapshotOf;

use crate::{snapshot_store::SnapshotFile, state_machine::Applier, types::TypeConfig};

/// The openraft handle of this replica.
pub(crate) type Group = openraft::Raft<TypeConfig, Applier>;
/// openraft's snapshot type.
pub(crate) type Snapshot = SnapshotOf<TypeConfig, SnapshotFile>;
