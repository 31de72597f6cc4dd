use std::{str::FromStr, time::Duration};

use navarch_util::{excerpt, typed};

use super::duration;

const DAY_MS: u64 = 86_400_000;

/// The start or end of a period. A date or a time without an offset is in UTC.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Time {
    Ago(Duration),
    /// The start of a UTC day.
    DaysAgo(u64),
    /// Milliseconds since the Unix epoch.
    At(u64),
}

impl Time {
    pub(crate) fn unix_ms(self, now_ms: u64) -> u64 {
        match self {
            Self::Ago(ago) => now_ms.saturating_sub(duration::millis(ago)),
            Self::DaysAgo(days) => (now_ms / DAY_MS).saturating_sub(days) * DAY_MS,
            Self::At(ms) => ms,
        }
    }
}

impl FromStr for Time {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let words = typed::visible(text);
        match words.to_lowercase().as_str() {
            "now" => return Ok(Self::Ago(Duration::ZERO)),
            "today" => return Ok(Self::DaysAgo(0)),
            "yesterday" => return Ok(Self::DaysAgo(1)),
            _ => {}
        }
        if let Ok(ago) = duration::parse(words.trim_suffix(" ago")) {
            return Ok(Self::Ago(ago));
        }
        let utc = words.trim_suffix(" UTC");
        let mut forms = ["", "Z", "T00:00:00Z"].into_iter();
        let time = forms.find_map(|rest| format!("{utc}{rest}").parse::<jiff::Timestamp>().ok());
        let ms = time.and_then(|time| u64::try_from(time.as_millisecond()).ok());
        ms.map(Self::At).ok_or_else(|| {
            format!(
                "`{}` is not a duration such as 30d, a date such as 2026-12-01, a time such as \
                 2026-12-01T08:00:00Z, `now`, `today` or `yesterday`",
                excerpt(text)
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
        let now_ms = 2 * DAY_MS + 5;
        for (text, ms) in [
            ("Now", now_ms),
            ("today", 2 * DAY_MS),
            ("yesterday\r", DAY_MS),
            ("1 day ago", DAY_MS + 5),
            ("1970-01-01 01:00", 3_600_000),
            ("1970-01-01 01:00:00 UTC", 3_600_000),
        ] {
            assert_eq!(text.parse::<Time>().unwrap().unix_ms(now_ms), ms, "{text}");
        }
        assert!("soon".parse::<Time>().unwrap_err().contains("`soon`"));
    }
}
