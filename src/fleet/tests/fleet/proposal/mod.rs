//! Tests of the rules that apply to every log entry.

mod entries;
mod envelopes;
mod mutations;
pub(crate) mod properties;
mod retention;
mod time;
