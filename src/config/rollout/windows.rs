//! Weekly time windows, used by both scheduled autoscaling and maintenance windows.

use jiff::{Timestamp, civil::Weekday, tz::TimeZone};
use navarch_proto::fleet::MaintenanceWindow;

use crate::{
    key::{
        block::keys,
        types::{text, texts, whole},
    },
    syntax::{document, nearest::nearest, problem::Report, section::Section},
};

const DAYS: [&str; 7] =
    ["monday", "tuesday", "wednesday", "thursday", "friday", "saturday", "sunday"];

/// Time zones without daylight saving time that are often used by mistake, each with the zone that
/// was probably intended.
const FIXED_ZONES: [(&str, &str); 2] = [("EST", "America/New_York"), ("MST", "America/Denver")];

/// Maximum number of maintenance windows of a pool or a rollout.
pub const MAX_WINDOWS: usize = 32;
const EXAMPLE: &str = "{days: [sat, sun], start: 2, end: 6, time_zone: Europe/Berlin}";

keys! {
    /// A weekly period for rollouts.
    pub(crate) static MAINTENANCE_WINDOW: MaintenanceWindow = "maintenance-window"
        .check(|window, _| check_hours(window))
        .summary(|window, path, leaves| leaves.put(path, describe_window(window)))
    {
        /// The days on which it starts. Default: every day.
        days: texts().parsed(read_days).summarized() => days;
        /// The first hour.
        start: whole(0..=23).required("9").keeps_zero().summarized() => start_hour;
        /// The hour at which it ends, up to 24.
        end: whole(0..=24).required("18").keeps_zero().summarized() => end_hour;
        /// An IANA name. Default: `UTC`.
        time_zone: text().parsed(read_time_zone).summarized() => time_zone;
    }
}

pub(crate) fn read_time_zone(section: &Section<'_>, key: &str) -> Option<String> {
    let time_zone = section.text(key)?;
    if !time_zone.is_empty() && jiff::tz::TimeZone::get(&time_zone).is_err() {
        let message =
            format!("`{time_zone}` is not a time zone; write an IANA name such as `Europe/Berlin`");
        section.problem(key, message);
    }
    if let Some((_, suggestion)) = FIXED_ZONES.iter().find(|(zone, _)| *zone == time_zone) {
        let message =
            format!("`{time_zone}` has no daylight saving time; did you mean `{suggestion}`?");
        section.warning(key, message);
    }
    Some(time_zone)
}

pub(crate) fn check_hours(window: &Section<'_>) {
    let (start, end) = (window.whole("start", 0..=23), window.whole("end", 0..=24));
    if let (Some(start), Some(end)) = (start, end)
        && start == end
    {
        let message = format!(
            "`start` and `end` are both {start}, so the window is empty; the whole day is 0 to 24"
        );
        window.problem("end", message);
    }
}

/// Reads a window's days as full lowercase names. An empty list means every day.
pub(crate) fn read_days(window: &Section<'_>, key: &str) -> Option<Vec<String>> {
    let mut days: Vec<String> = Vec::new();
    for given in window.texts(key)? {
        let lower = given.to_lowercase();
        let matches = |day: &&&str| **day == lower || (lower.len() == 3 && day.starts_with(&lower));
        match DAYS.iter().find(matches) {
            Some(day) if days.iter().any(|other| other == day) => {}
            Some(day) => days.push((*day).to_owned()),
            None => {
                let near = nearest(&lower, &DAYS).unwrap_or("monday");
                window.problem(
                    key,
                    format!("`{given}` is not a day of the week; did you mean `{near}`?"),
                );
            }
        }
    }
    Some(days)
}

/// Validates the number of a pool's `maintenance_windows`.
pub(crate) fn check_count(pool: &Section<'_>, key: &str, count: usize) {
    if pool.has(key) && !(1..=MAX_WINDOWS).contains(&count) {
        let message = format!(
            "expected 1 to {MAX_WINDOWS} windows such as `[{EXAMPLE}]`; without the key, rollouts \
             may run at any time"
        );
        pool.problem(key, message);
    }
}

/// Parses one maintenance window, written as in a pool's configuration.
///
/// # Errors
///
/// Returns a message with the first mistake and an example.
pub fn parse_window(text: &str) -> Result<MaintenanceWindow, String> {
    let report = Report::new("window", text);
    let node = document::parse(&report, text);
    let keys = MAINTENANCE_WINDOW.names();
    let section =
        node.as_ref().and_then(|node| Section::open(&report, String::new(), 0..0, node, &keys));
    let window = section.as_ref().map(|section| MAINTENANCE_WINDOW.read(section));
    let problem = report.finish().err().and_then(|problems| {
        let first = problems.iter().next()?;
        let separator = if first.key.is_empty() { "" } else { ": " };
        Some(format!("{}{separator}{}", first.key, first.message))
    });
    match (window, problem) {
        (Some(window), None) => Ok(window),
        (_, problem) => Err(format!(
            "invalid window {text:?} (a window is written like `{EXAMPLE}`): {}",
            problem.unwrap_or_default()
        )),
    }
}

/// Describes a window, such as `saturday, sunday 2 to 6 h Europe/Berlin`.
pub fn describe_window(window: &MaintenanceWindow) -> String {
    let MaintenanceWindow { days, start_hour, end_hour, time_zone } = window;
    let days = if days.is_empty() { "every day".to_owned() } else { days.join(", ") };
    let zone = if time_zone.is_empty() { "UTC" } else { time_zone };
    format!("{days} {start_hour} to {end_hour} h {zone}")
}

/// The day of the week and the hour in one time zone.
#[derive(Clone, Copy, Debug)]
pub struct LocalHour {
    day: Weekday,
    hour: u32,
}

impl LocalHour {
    /// Returns every hour of a week.
    pub(crate) fn week() -> impl Iterator<Item = Self> {
        Weekday::Monday
            .cycle_forward()
            .take(7)
            .flat_map(|day| (0..24).map(move |hour| Self { day, hour }))
    }

    /// Returns the local hour at `unix_ms`, or `None` if the time zone is unknown. An empty name
    /// means UTC.
    pub fn at(unix_ms: u64, time_zone: &str) -> Option<Self> {
        let zone = match time_zone {
            "" => TimeZone::UTC,
            name => TimeZone::get(name).ok()?,
        };
        let time = zone.to_datetime(Timestamp::from_millisecond(unix_ms.try_into().ok()?).ok()?);
        Some(Self { day: time.date().weekday(), hour: time.hour().try_into().ok()? })
    }

    /// Returns whether the hour is in a weekly period. A period whose end is not after its start
    /// spans midnight. `days` lists the days on which it starts, and an empty list means every day.
    pub fn is_within(self, days: &[String], start: u32, end: u32) -> bool {
        let starts_on = |day: Weekday| {
            let name = DAYS[usize::from(day.to_monday_zero_offset().unsigned_abs())];
            days.is_empty() || days.iter().any(|one| one == name)
        };
        if start < end {
            return starts_on(self.day) && (start..end).contains(&self.hour);
        }
        (self.hour >= start && starts_on(self.day))
            || (self.hour < end && starts_on(self.day.previous()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn maintenance_window_is_parsed_or_rejected_with_a_descriptive_error() {
        let window = parse_window(EXAMPLE).unwrap();
        assert_eq!(describe_window(&window), "saturday, sunday 2 to 6 h Europe/Berlin");
        for (text, expected) in [
            ("{start: 3, end: 3}", "the window is empty"),
            ("{days: [caturday], start: 1, end: 2}", "did you mean `saturday`"),
            ("{start: 1, end: 2, time_zone: Berlin}", "not a time zone"),
            ("{start: 1}", "end: missing"),
            ("sat 2-6", "expected a map"),
            ("{start: 1", "a window is written like"),
            ("", "a window is written like"),
        ] {
            let error = parse_window(text).unwrap_err();
            assert!(error.contains(expected), "{text}: {error}");
        }
    }
}
