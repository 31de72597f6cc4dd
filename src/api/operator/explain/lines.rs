//! Builds the lines that all explanations share, and formats their times.

use navarch_fleet::{BreakerKey, FleetState, LogTime, Pause};
use navarch_proto::{api::Finding, timestamp::to_unix_ms};
use prost_types::Timestamp;

use crate::durations::relative;

/// Creates a finding, which is one labeled line of `navarch explain`. Programs match on `topic`, so
/// a released topic must not change. The CLI maps some topics to clearer labels.
pub(super) fn finding(topic: &str, text: impl Into<String>) -> Finding {
    Finding { topic: topic.to_owned(), text: text.into() }
}

/// Returns a line of explanation for each circuit breaker in `keys` that is open or overridden.
pub(super) fn breakers(
    fleet: &FleetState,
    keys: impl IntoIterator<Item = BreakerKey>,
    now: LogTime,
) -> Vec<Finding> {
    let findings = keys.into_iter().filter_map(|key| {
        let breaker = fleet.breaker(&key)?;
        let forced = breaker.force(now);
        let word = match (breaker.is_open(now), forced.is_some()) {
            (true, false) => "stopped by the circuit breaker of",
            (true, true) => "stopped, because an operator manually opened the circuit breaker of",
            (false, true) => "not stopped by the manually closed circuit breaker of",
            (false, false) => return None,
        };
        let since = breaker.open_since(now).map(|at| format!(", {}", when(at, now)));
        let until = forced.map(|forced| format!(", ending {}", when(forced.until, now)));
        let calm = breaker.opening.as_ref().and_then(|opening| opening.calm_since);
        let calm = calm.map(|at| format!("; failure rate low since {}", when(at, now)));
        let text = format!(
            "node replacement and lost-node detection are {word} {key:#}{}{}: {}{}",
            since.unwrap_or_default(),
            until.unwrap_or_default(),
            breaker.reason(now),
            calm.unwrap_or_default()
        );
        Some(finding("breaker", text))
    });
    findings.collect()
}

pub(super) fn log_time(at: &Timestamp) -> LogTime {
    LogTime::from_ms(to_unix_ms(at))
}

/// Formats a time of an API message relative to `now` and rounded, if the time is set.
pub(super) fn relative_to(at: Option<&Timestamp>, now: LogTime) -> Option<String> {
    at.map(|at| relative(log_time(at), now))
}

/// Formats a time relative to `now`, such as `40 s ago` or `in 40 s`.
pub(super) fn when(at: LogTime, now: LogTime) -> String {
    let (at, now) = (at.as_ms(), now.as_ms());
    match at > now {
        true => format!("in {} s", (at - now).div_ceil(1_000)),
        false => format!("{} s ago", (now - at) / 1_000),
    }
}

/// Says when a deadline ends, or has ended.
pub(super) fn deadline(at: LogTime, now: LogTime) -> String {
    format!("deadline {} {}", if at > now { "is" } else { "was" }, when(at, now))
}

/// Describes the pauses of a pool or a node, and how to end them.
pub(super) fn paused(fleet: &FleetState, pause: Pause<'_>, now: LogTime) -> Finding {
    let reason = fleet.fleet_pause().filter(|pause| !pause.reason.is_empty());
    let reason = reason.map(|pause| format!(" ({})", pause.reason)).unwrap_or_default();
    let expiry = pause.until.map(|at| format!(", or wait for the expiry {}", relative(at, now)));
    let (remedy, expiry) = (pause.remedy(), expiry.unwrap_or_default());
    finding("paused", format!("{pause}{reason}; run {remedy}{expiry}"))
}
