//! Converts between RFC 3339 timestamps on the wire and milliseconds since the Unix epoch.

use std::time::Duration;

use serde::{Deserialize, Deserializer, Serializer, de::Error as _};

/// Converts a duration to whole milliseconds, saturating at `u64::MAX`.
pub fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

/// Formats a time as RFC 3339 in UTC with milliseconds. Times after the year 9999 are clamped to
/// the end of that year.
pub fn format_ms(at_ms: u64) -> String {
    let at = i64::try_from(at_ms)
        .ok()
        .and_then(|ms| jiff::Timestamp::from_millisecond(ms).ok())
        .unwrap_or(jiff::Timestamp::MAX);
    format!("{at:.3}")
}

/// Parses an RFC 3339 time into milliseconds since the Unix epoch. Times before the epoch yield 0.
pub(crate) fn parse_ms(text: &str) -> Result<u64, jiff::Error> {
    let at: jiff::Timestamp = text.parse()?;
    Ok(u64::try_from(at.as_millisecond()).unwrap_or(0))
}

/// Serde adapter that represents an `Option<u64>` time as RFC 3339 or null. An empty string is read
/// as null.
pub(crate) mod optional {
    use super::*;

    #[allow(clippy::ref_option, reason = "serde's `with` requires this signature")]
    pub(crate) fn serialize<S: Serializer>(
        at_ms: &Option<u64>,
        serializer: S,
    ) -> Result<S::Ok, S::Error> {
        match at_ms {
            Some(at_ms) => serializer.serialize_str(&format_ms(*at_ms)),
            None => serializer.serialize_none(),
        }
    }

    pub(crate) fn deserialize<'de, D: Deserializer<'de>>(
        deserializer: D,
    ) -> Result<Option<u64>, D::Error> {
        match Option::<String>::deserialize(deserializer)? {
            Some(text) if !text.is_empty() => parse_ms(&text).map(Some).map_err(|error| {
                D::Error::custom(format!("{text:?} is not an RFC 3339 time: {error}"))
            }),
            Some(_) | None => Ok(None),
        }
    }
}

/// Serde adapter that represents a `u64` time as RFC 3339.
#[doc(hidden)]
pub mod required {
    use super::*;

    #[allow(clippy::trivially_copy_pass_by_ref, reason = "serde's `with` requires this signature")]
    pub fn serialize<S: Serializer>(at_ms: &u64, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&format_ms(*at_ms))
    }

    pub fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<u64, D::Error> {
        let text = String::deserialize(deserializer)?;
        parse_ms(&text)
            .map_err(|error| D::Error::custom(format!("{text:?} is not an RFC 3339 time: {error}")))
    }
}
