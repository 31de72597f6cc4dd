//! The history of client requests and responses, which is the input to the checkers.
//!
//! | file | purpose |
//! |---|---|
//! | `operation` | [`Operation`], [`Value`]: requests and response values |
//! | `event` | [`Event`], [`EventKind`]: the start of a call, or one of its three outcomes |
//! | `recorder` | [`Recorder`], [`OpenCall`]: records events from any number of clients |
//! | `past_call` | [`PastCall`], [`End`]: pairs a call's start with its outcome |
//! | `stopwatch` | [`Stopwatch`]: time since the start of a run |
//! | `file` | [`write`](fn@write), [`read`](fn@read): JSON Lines files |
//!
//! Checkers use the order of events, not their timestamps. A call is recorded before it is sent,
//! and its outcome after the response arrives. A call that ends with [`EventKind::Info`], or never
//! ends, may have taken effect or may do so at any later time.

mod event;
mod file;
mod operation;
mod past_call;
mod recorder;
mod stopwatch;

pub use event::{Event, EventKind};
pub use file::{read, write};
pub use operation::{Operation, Value};
pub use past_call::{End, PastCall};
pub use recorder::{OpenCall, Recorder};
pub use stopwatch::Stopwatch;
