//! Raft consensus on openraft and sled. Commands and responses are opaque bytes to this crate.
//!
//! | module | purpose |
//! |---|---|
//! | `replica`, `replica_parts`, `start`, `raft_start` | the public replica handle and its startup |
//! | `config`, `replica_error`, `replica_id` | replica configuration, errors and IDs |
//! | `formation` | bootstrapping a new group |
//! | `membership`, `removal`, `rejoin` | adding, promoting, removing and replacing replicas |
//! | `leadership`, `leader_watch`, `elections`, `succession`, `hand_over` | leadership state, elections and transfer |
//! | `health`, `state_check` | the health of replicas, and the comparison of their states |
//! | `proposer`, `read_index`, `relay` | writes, linearizable reads, and calls forwarded to the leader |
//! | `status`, `wall_clock` | group status and the group's wall clock |
//! | `transport`, `tls` | the peer port and its certificates |
//! | `levels` | feature levels for groups that mix releases |
//! | `vitals` | disk and certificate health that replicas exchange |
//! | `context` | state shared by all components of a replica |
//! | `state_machine` | the interface to the replicated state |
//! | `export`, `offline_export`, `saved_snapshot`, `restore`, `peer_probe` | backup to a file and restore into a new group |
//! | `storage`, `log_store`, `snapshot_store`, `directory` | the log, snapshots, and the data directory |
//! | `types`, `group`, `codec` | openraft's types and handle, and their protobuf encoding |
//! | `error`, `fatal` | storage errors and fatal fault handling |

mod codec;
mod config;
mod context;
mod directory;
mod elections;
mod error;
mod export;
mod fatal;
mod formation;
mod group;
mod hand_over;
mod health;
mod leader_watch;
mod leadership;
mod levels;
mod log_growth;
mod log_store;
mod membership;
mod moved_replica;
mod offline_export;
mod peer_probe;
mod proposer;
mod raft_start;
mod read_index;
mod rejoin;
mod relay;
mod removal;
mod replica;
mod replica_error;
mod replica_id;
mod replica_parts;
mod responder;
mod restore;
mod saved_snapshot;
mod snapshot_store;
mod start;
mod state_check;
mod state_machine;
mod status;
mod storage;
mod succession;
mod tls;
mod transport;
mod types;
mod vitals;
mod wall_clock;

pub use config::{
    InitialReplica, Limits, MAX_INITIAL_REPLICAS, ReplicaConfig, StorageKind, Timings,
};
pub use context::StopReason;
pub use error::StoreError;
pub use fatal::FatalHook;
pub use health::{ReplicaState, record_former_replicas};
pub use leadership::Leadership;
pub use levels::{Build, LevelHold, ReplicaBuild};
pub use log_store::{LogSyncs, MemoryDisk};
pub use offline_export::{OfflineExport, OfflineExportError, export_directory};
pub use peer_probe::{Answering, PeerProbe, probe_peers};
pub use proposer::Applied;
pub use rejoin::RejoinChange;
pub use relay::RelayHandler;
pub use replica::Replica;
pub use replica_error::{
    ExportError, MembershipError, ProposeError, ReadError, RelayError, StartError,
};
pub use replica_id::ReplicaId;
pub use replica_parts::ReplicaParts;
pub use restore::{RestoreError, restore};
pub use saved_snapshot::{SavedSnapshot, SavedSnapshotError, SnapshotInfo, SnapshotReplica};
pub use state_machine::{
    ApplyFault, InstallError, StateMachine, StateSnapshot, StateSnapshot as Image,
};
pub use status::{GroupStatus, ReplicaStatus, Role};
pub use tls::{TlsError, TlsFiles, TlsInitError, TlsInitReport, init_tls, init_tls_for};
pub use vitals::{PeerReport, Vitals};
