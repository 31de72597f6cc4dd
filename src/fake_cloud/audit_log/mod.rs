//! The fake cloud's append-only audit log (`--ledger`), with one JSON line per request or delayed
//! effect.
//!
//! | item | purpose |
//! |---|---|
//! | [`AuditLogEntry`], [`Effect`] (`entry.rs`) | the entries returned by `GET /v1/ledger` |
//! | [`Change`], [`Line`] (`line.rs`) | additional data in the file, used to rebuild the machines |
//! | [`AuditLogFile`] (`file.rs`) | opens, locks and replays the file, and truncates a torn last line |
//! | [`AuditLogWriter`] (`writer.rs`) | the thread that appends and syncs lines in batches |

mod entry;
mod file;
mod line;
mod writer;

pub use entry::{AuditLogEntry, Effect};
pub use file::{AuditLogFile, Replay};
pub use line::{Change, Line};
pub use writer::{AuditLogClosed, AuditLogWriter, Slot, Written};
