use navarch_proto::timestamp::to_unix_ms;
use prost_types::Timestamp;

const SECOND_MS: u64 = 1_000;
const MINUTE: u64 = 60;
const HOUR: u64 = 60 * MINUTE;
const DAY: u64 = 24 * HOUR;

/// Placeholder for an unknown time.
const UNKNOWN: &str = "-";

/// Formats the time elapsed since `time`, such as `3m5s` or `4d2h`.
pub(crate) fn age(time: Option<&Timestamp>, now_ms: u64) -> String {
    match time {
        Some(time) => humanize(now_ms.saturating_sub(to_unix_ms(time))),
        None => UNKNOWN.to_owned(),
    }
}

/// Formats the time remaining until `time`, or `-` if it is unset or in the past.
pub(crate) fn ahead(time: Option<&Timestamp>, now_ms: u64) -> String {
    match time.map(to_unix_ms) {
        Some(at) if at > now_ms => humanize(at - now_ms),
        _ => UNKNOWN.to_owned(),
    }
}

/// Formats a time as RFC 3339 in UTC.
pub(crate) fn rfc3339(time: Option<&Timestamp>) -> String {
    time.map_or_else(|| UNKNOWN.to_owned(), Timestamp::to_string)
}

/// Formats a duration in at most two units. Longer durations use coarser units.
pub(crate) fn humanize(ms: u64) -> String {
    let seconds = ms / SECOND_MS;
    match seconds {
        0..120 => format!("{seconds}s"),
        120..600 => two(seconds / MINUTE, "m", seconds % MINUTE, "s"),
        600..10_800 => format!("{}m", seconds / MINUTE),
        10_800..28_800 => two(seconds / HOUR, "h", seconds % HOUR / MINUTE, "m"),
        28_800..172_800 => format!("{}h", seconds / HOUR),
        172_800..691_200 => two(seconds / DAY, "d", seconds % DAY / HOUR, "h"),
        691_200.. => format!("{}d", seconds / DAY),
    }
}

fn two(large: u64, large_unit: &str, small: u64, small_unit: &str) -> String {
    if small == 0 {
        return format!("{large}{large_unit}");
    }
    format!("{large}{large_unit}{small}{small_unit}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn longer_durations_are_formatted_in_coarser_units() {
        let table = [
            (0, "0s"),
            (119, "119s"),
            (125, "2m5s"),
            (180, "3m"),
            (3_600, "60m"),
            (3 * 3_600 + 300, "3h5m"),
            (30 * 3_600, "30h"),
            (4 * 86_400 + 7_200, "4d2h"),
            (400 * 86_400, "400d"),
        ];
        for (seconds, expected) in table {
            assert_eq!(humanize(seconds * 1_000), expected);
        }
    }

    #[test]
    fn unset_time_and_expired_deadline_are_shown_as_dash() {
        let time = Timestamp { seconds: 100, nanos: 0 };
        assert_eq!(age(None, 5_000), "-");
        assert_eq!(age(Some(&time), 50_000), "0s");
        assert_eq!(ahead(Some(&time), 100_000), "-");
        assert_eq!(ahead(Some(&time), 40_000), "60s");
    }
}
