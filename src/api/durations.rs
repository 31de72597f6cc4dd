//! Formats durations for people.

use std::time::Duration;

use navarch_fleet::LogTime;

/// Formats a rounded duration, such as `41 s`, `5 min`, `3 h` or `6 days`.
pub(crate) fn span(span: Duration) -> String {
    let seconds = span.as_secs();
    match seconds {
        0..120 => format!("{seconds} s"),
        120..7_200 => format!("{} min", seconds / 60),
        7_200..172_800 => format!("{} h", (seconds + 1_800) / 3_600),
        _ => format!("{} days", (seconds + 43_200) / 86_400),
    }
}

/// Formats a time relative to `now` and rounded, such as `5 min ago` or `in 3 h`.
pub(crate) fn relative(at: LogTime, now: LogTime) -> String {
    let distance = span(Duration::from_millis(at.as_ms().abs_diff(now.as_ms())));
    if at > now { format!("in {distance}") } else { format!("{distance} ago") }
}
