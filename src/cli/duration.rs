use std::time::Duration;

use jiff::{SpanRelativeTo, fmt::friendly::SpanParser};
use navarch_config::{DurationError, parse_duration};
use navarch_util::typed;

/// Parses a duration as in a configuration file, or spelled out like `1 hour 30 min` or `2 weeks`.
/// It may exceed the ten years of a configuration file, as in `--expires 36500d`.
pub(crate) fn parse(text: &str) -> Result<Duration, DurationError> {
    let text = typed::visible(text);
    parse_duration(&text).or_else(|error| spelled_out(&text).ok_or(error))
}

fn spelled_out(text: &str) -> Option<Duration> {
    // `M` may mean months, and `08:00:00` a time of day.
    if text.contains(':')
        || text.split(|letter: char| !letter.is_alphabetic()).any(|unit| unit == "M")
    {
        return None;
    }
    let span = SpanParser::new().parse_span(text.to_lowercase()).ok()?;
    let duration =
        Duration::try_from(span.to_duration(SpanRelativeTo::days_are_24_hours()).ok()?).ok()?;
    (duration.is_zero() || duration >= Duration::from_millis(1)).then_some(duration)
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
        for text in [
            "", "30", "1x", "-5s", "1M", "1 2h", "3 months", "d", "-1d", "1d2", "5us", "08:00:00",
            "1h ago",
        ] {
            assert!(parse(text).is_err(), "{text}");
        }
        for (typed, clean) in [
            ("1 h", "1h"),
            ("7D\r", "7d"),
            ("1 Hour 30 min", "90m"),
            ("2w", "14d"),
            ("36500d", "876000h"),
            ("1.5d", "36h"),
        ] {
            assert_eq!(parse(typed).unwrap(), parse(clean).unwrap(), "{typed}");
        }
        assert!(parse_positive("0s").unwrap_err().contains("`0s`"));
        assert_eq!(parse_positive("1ms").map(millis), Ok(1));
    }
}
