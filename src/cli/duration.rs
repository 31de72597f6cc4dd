use std::time::Duration;

use navarch_config::{DurationError, parse_duration};
use navarch_util::typed;

/// Each unit, and its other spellings. `M` is left out, because it may mean months.
const UNITS: [(&str, &[&str]); 4] = [
    ("s", &["S", "sec", "secs", "second", "seconds"]),
    ("m", &["min", "mins", "minute", "minutes"]),
    ("h", &["H", "hr", "hrs", "hour", "hours"]),
    ("d", &["D", "day", "days"]),
];

/// Parses a duration as in a configuration file, or spelled out like `1 hour 30 min` or `2 weeks`.
pub(crate) fn parse(text: &str) -> Result<Duration, DurationError> {
    parse_compact(&compact(text)).map_err(|error| parse_duration(text).err().unwrap_or(error))
}

fn compact(text: &str) -> String {
    let (visible, mut compact) = (typed::visible(text), String::new());
    let mut rest = visible.as_str();
    while let Some(start) = rest.find(char::is_alphabetic) {
        let (number, after) = (rest[..start].trim(), &rest[start..]);
        let end = after.find(|one: char| !one.is_alphabetic()).unwrap_or(after.len());
        let (word, lowercase) = (&after[..end], after[..end].to_lowercase());
        let is_word = |other: &&str| *other == word || *other == lowercase;
        let unit = UNITS.iter().find(|(_, others)| others.iter().any(is_word));
        compact += &match number.parse::<u16>() {
            Ok(weeks) if ["w", "week", "weeks"].iter().any(is_word) => {
                format!("{}d", u32::from(weeks) * 7)
            }
            _ => format!("{number}{}", unit.map_or(word, |(unit, _)| unit)),
        };
        rest = &after[end..];
    }
    compact + rest
}

/// Whole days may exceed the ten years of a configuration file, as in `--expires 36500d`.
fn parse_compact(text: &str) -> Result<Duration, DurationError> {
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
        for text in ["", "30", "1x", "-5s", "1M", "1 2h", "3 months", "d", "-1d", "1d2"] {
            assert!(parse(text).is_err(), "{text}");
        }
        for (typed, clean) in
            [("1 h", "1h"), ("7D\r", "7d"), ("1 Hour 30 min", "90m"), ("2w", "14d")]
        {
            assert_eq!(parse(typed).unwrap(), parse(clean).unwrap(), "{typed}");
        }
        assert!(parse_positive("0s").unwrap_err().contains("`0s`"));
        assert_eq!(parse_positive("1ms").map(millis), Ok(1));
    }
}
