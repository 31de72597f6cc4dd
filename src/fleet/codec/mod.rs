//! Versioned encoding and decoding of log entries and snapshots.
//!
//! | module | contents |
//! |---|---|
//! | `envelope` | decoding and validation of a log entry's payload |
//! | `record` | snapshot errors and record validation |
//! | `node`, `health`, `lifecycle`, `instance`, `pool`, `node_command`, `breaker` | protobuf conversions |
//! | `snapshot` | writing the state as a sequence of items, and the state hash |
//! | `item_reader`, `restore` | reading the state from a snapshot |

mod breaker;
mod envelope;
mod health;
mod instance;
mod item_reader;
mod lifecycle;
mod money;
mod node;
mod node_command;
mod pool;
mod record;
mod restore;
mod rollout;
mod snapshot;
mod token;

pub use envelope::ENVELOPE_FORMAT;
pub(crate) use envelope::{CheckedEnvelope, check_envelope};
pub use record::SnapshotError;
pub use snapshot::SNAPSHOT_FORMAT;
