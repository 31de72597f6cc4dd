use std::fmt;

/// 9999-12-31T23:59:59.999Z: the last time that a protobuf timestamp can hold.
const LAST_MS: u64 = 253_402_300_799_999;

/// Milliseconds in an hour.
#[doc(hidden)]
pub const HOUR_MS: u64 = 3_600_000;
/// Milliseconds in a UTC day, ignoring leap seconds.
#[doc(hidden)]
pub const DAY_MS: u64 = 86_400_000;

/// Replicated, monotonic time in milliseconds since the Unix epoch.
///
/// Deadlines, cooldowns and retention are compared with the state's `LogTime`, so all replicas
/// agree and a leader change moves no deadline.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct LogTime(u64);

/// The current time on two clocks, which differ after the replicas' wall clocks were corrected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Now {
    /// The fleet's time, which never steps back. Deadlines use it.
    pub fleet: LogTime,
    /// The date and the time of day. Schedules and maintenance windows use it.
    pub calendar: LogTime,
}

impl Now {
    /// Converts a time in milliseconds from the fleet's clock to the calendar. 0 stays 0.
    pub fn on_calendar(self, fleet_ms: u64) -> u64 {
        match fleet_ms {
            0 => 0,
            ms => ms.saturating_add(self.calendar.0).saturating_sub(self.fleet.0),
        }
    }
}

impl From<LogTime> for Now {
    fn from(time: LogTime) -> Self {
        Self { fleet: time, calendar: time }
    }
}

impl LogTime {
    /// Creates a time from milliseconds since the Unix epoch, clamped to the year 9999.
    pub fn from_ms(ms: u64) -> Self {
        Self(ms.min(LAST_MS))
    }

    /// Decodes a wire time, where 0 means unset.
    pub fn optional(ms: u64) -> Option<Self> {
        (ms != 0).then(|| Self::from_ms(ms))
    }

    /// Milliseconds since the Unix epoch.
    pub fn as_ms(self) -> u64 {
        self.0
    }

    /// Returns the time `ms` milliseconds later.
    pub fn plus_ms(self, ms: u64) -> Self {
        Self::from_ms(self.0.saturating_add(ms))
    }

    /// Returns the time `ms` milliseconds earlier, clamped to the epoch.
    pub fn minus_ms(self, ms: u64) -> Self {
        Self(self.0.saturating_sub(ms))
    }

    /// Returns the number of UTC days since 1 January 1970.
    #[allow(clippy::cast_possible_truncation, reason = "the year 9999 is day 2,932,896")]
    pub fn day(self) -> u32 {
        (self.0 / DAY_MS) as u32
    }

    /// Returns the start of a UTC day.
    pub fn of_day(day: u32) -> Self {
        Self::from_ms(u64::from(day) * DAY_MS)
    }

    /// Returns the day number of the first day of this time's month.
    pub fn first_day_of_month(self) -> u32 {
        // Howard Hinnant, "chrono-Compatible Low-Level Date Algorithms", civil_from_days: years
        // begin in March, so that the leap day comes last.
        let since_march_of_0 = self.day() + 719_468;
        let of_era = since_march_of_0 % 146_097;
        let year = (of_era - of_era / 1_460 + of_era / 36_524 - of_era / 146_096) / 365;
        let of_year = of_era - (365 * year + year / 4 - year / 100);
        let month = (5 * of_year + 2) / 153;
        self.day() - (of_year - (153 * month + 2) / 5)
    }

    /// Converts to a protobuf timestamp.
    pub fn to_timestamp(self) -> prost_types::Timestamp {
        navarch_proto::timestamp::from_unix_ms(self.0)
    }
}

impl fmt::Display for LogTime {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{} ms", self.0)
    }
}

/// Encodes an optional time for the wire, where 0 means unset.
pub fn ms_or_zero(time: Option<LogTime>) -> u64 {
    time.map_or(0, LogTime::as_ms)
}
