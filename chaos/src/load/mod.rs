//! Client workloads that run during faults, and checks of their results.
//!
//! | item | purpose |
//! |---|---|
//! | [`Workload`] (`workload`) | starts and stops all clients of a run |
//! | `writer` | registers nodes, increments registers, and issues diagnostic commands with retries under the same request ID |
//! | `reader` | reads previously acknowledged writes from one replica |
//! | [`registers`] | registers that several clients read and write concurrently |
//! | [`History`] (`history`) | attempted and acknowledged calls |
//! | [`ClientRecorder`] (`client_recorder`) | records one client's calls |
//! | [`check`](fn@check) (`check`, `scan`) | compares every replica's final state with the history |
//! | [`conclude`](fn@conclude) (`conclude`) | runs that check after the event watcher has caught up |
//! | [`EventWatcher`] (`event_watcher`) | an event log watch that reconnects automatically |
//! | [`Stream`] (`stream`) | closed-loop writers, for measuring downtime |
//! | [`Curve`] (`curve`) | throughput and latency over time |
//! | [`Updates`] (`updates`) | clients that update existing objects, for measuring latency at a fixed fleet size |
//! | [`journal`](fn@journal) (`journal`) | reads all events after a given index |
//! | [`Snapshots`] (`snapshots`) | detects when replicas write snapshots |

mod check;
mod client_recorder;
mod conclude;
mod curve;
mod event_watcher;
mod history;
mod journal;
mod reader;
pub mod registers;
mod scan;
mod snapshots;
mod stream;
mod updates;
mod workload;
mod writer;

pub use check::{Checked, check};
pub use client_recorder::ClientRecorder;
pub use conclude::conclude;
pub use curve::{Curve, Dip};
pub use event_watcher::EventWatcher;
pub use history::{Counts, History};
pub use journal::journal;
pub use snapshots::{Snapshots, Span};
pub use stream::{Acknowledged, Stream, Write, Written};
pub use updates::{Update, Updates};
pub use workload::{Workload, WorkloadOptions};
