use std::{str::FromStr, time::Duration};

use super::duration;

/// The start or end of a reporting period.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Time {
    Ago(Duration),
    /// Milliseconds since the Unix epoch.
    At(u64),
}

impl Time {
    pub(crate) fn unix_ms(self, now_ms: u64) -> u64 {
        match self {
            Self::Ago(ago) => now_ms.saturating_sub(duration::millis(ago)),
            Self::At(ms) => ms,
        }
    }
}

impl FromStr for Time {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if let Ok(ago) = duration::parse(text) {
            return Ok(Self::Ago(ago));
        }
        let time = text.parse::<jiff::Timestamp>().or_else(|_| format!("{text}T00:00:00Z").parse());
        let ms = time.ok().and_then(|time| u64::try_from(time.as_millisecond()).ok());
        ms.map(Self::At).ok_or_else(|| {
            format!(
                "`{text}` is not a duration such as 30d, a date such as 2026-12-01 or a time such \
                 as 2026-12-01T08:00:00Z"
            )
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn time_flags_parse_durations_dates_and_times() {
        assert_eq!("30d".parse(), Ok(Time::Ago(Duration::from_hours(720))));
        assert_eq!("1970-01-02".parse(), Ok(Time::At(86_400_000)));
        assert_eq!("1970-01-01T02:00:00+01:00".parse(), Ok(Time::At(3_600_000)));
        assert!("soon".parse::<Time>().unwrap_err().contains("`soon`"));
    }
}
