//! Times are milliseconds since the Unix epoch, and durations are milliseconds.

pub(crate) const SECOND: u64 = 1_000;
pub(crate) const MINUTE: u64 = 60 * SECOND;
pub(crate) const HOUR: u64 = 60 * MINUTE;
/// The start of every simulation run: Monday, 5 January 2026, 08:00 UTC.
pub(crate) const START: u64 = 1_767_600_000_000;
/// A time so far in the future that no simulation reaches it.
pub(crate) const NEVER: u64 = u64::MAX / 2;

/// Formats a time as the hours, minutes and seconds since the start of the run.
pub(crate) fn elapsed(at: u64) -> String {
    let seconds = at.saturating_sub(START) / SECOND;
    format!("{}:{:02}:{:02}", seconds / 3_600, seconds / 60 % 60, seconds % 60)
}

/// Returns the end of a period that starts at `now`. A period without a length never ends.
pub(crate) fn end(now: u64, seconds: Option<u32>) -> u64 {
    seconds.map_or(NEVER, |seconds| after(now, seconds))
}

pub(crate) fn after(now: u64, seconds: u32) -> u64 {
    now + u64::from(seconds) * SECOND
}
