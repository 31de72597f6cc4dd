use std::time::Duration;

use navarch_config::{DurationError, parse_duration};

/// Parses a duration as in a configuration file, except that whole days may exceed ten years, as in
/// `--expires 36500d`.
pub(crate) fn parse(text: &str) -> Result<Duration, DurationError> {
    let Some((days, rest)) = text.split_once('d') else { return parse_duration(text) };
    let hours = days.parse::<u32>().map(|days| Duration::from_hours(24) * days);
    match (hours, rest) {
        (Ok(hours), "") => Ok(hours),
        (Ok(hours), rest) => Ok(hours + parse_duration(rest)?),
        (Err(_), _) => parse_duration(text),
    }
}

/// Parses a duration and rejects zero.
pub(crate) fn parse_positive(text: &str) -> Result<Duration, String> {
    match parse(text) {
        Ok(Duration::ZERO) => Err(format!("`{text}` is too short: use at least `1ms`")),
        Ok(duration) => Ok(duration),
        Err(error) => Err(error.to_string()),
    }
}

/// Converts a duration to milliseconds for API requests, saturating on overflow.
pub(crate) fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn duration_flags_accept_config_syntax_and_days() {
        for (text, expected) in
            [("0", 0), ("30s", 30_000), ("1h30m", 5_400_000), ("1.5h", 5_400_000)]
        {
            assert_eq!(parse(text).map(millis), Ok(expected), "{text}");
        }
        let day = 24 * 3_600_000;
        assert_eq!(
            (parse("90d").map(millis), parse("1d12h").map(millis)),
            (Ok(90 * day), Ok(day / 2 * 3))
        );
        for text in ["", "30", "1x", "-5s", "1 h", "d", "-1d", "1d2"] {
            assert!(parse(text).is_err(), "{text}");
        }
        assert!(parse_positive("0s").unwrap_err().contains("`0s`"));
        assert_eq!(parse_positive("1ms").map(millis), Ok(1));
    }
}
