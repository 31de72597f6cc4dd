//! Weekly time windows, used by both scheduled autoscaling and maintenance windows.

use std::collections::BTreeSet;

use jiff::{
    SignedDuration, Timestamp,
    civil::{DateTime, Weekday},
    tz::TimeZone,
};
use navarch_proto::fleet::{MaintenanceWindow, Window};

use crate::{
    key::{
        block::keys,
        declaration::Key,
        field::Field,
        types::{text, texts, whole},
    },
    syntax::{
        document::{self, Value},
        nearest::nearest,
        problem::Report,
        section::Section,
    },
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
        .check(|window, _| check_ends(window, |key, last| Some(window.whole(key, 0..=last)? * 60)))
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

/// Refuses an empty window. `read` gets a key and its last hour, and returns the minutes since midnight.
pub(crate) fn check_ends(window: &Section<'_>, read: impl Fn(&str, u32) -> Option<u32>) {
    if let (Some(start), Some(end)) = (read("start", 23), read("end", 24))
        && start == end
    {
        let start = format_time(start);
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

/// The day of the week and the time of day in one time zone.
#[derive(Clone, Copy, Debug)]
pub struct LocalTime {
    day: Weekday,
    /// The minutes since midnight.
    minute: u32,
}

fn zone_named(name: &str) -> Option<TimeZone> {
    if name.is_empty() { Some(TimeZone::UTC) } else { TimeZone::get(name).ok() }
}

impl LocalTime {
    /// Cuts each day of a week at the given minutes. Returns the start of each part, and its length in minutes.
    pub(crate) fn week(cuts: impl Iterator<Item = u32>) -> Vec<(Self, u32)> {
        let cuts = Vec::from_iter(cuts.chain([0, 24 * 60]).collect::<BTreeSet<_>>());
        let parts = |day| {
            cuts.windows(2).map(move |pair| (Self { day, minute: pair[0] }, pair[1] - pair[0]))
        };
        Weekday::Monday.cycle_forward().take(7).flat_map(parts).collect()
    }

    fn of(time: DateTime) -> Option<Self> {
        let minute = i32::from(time.hour()) * 60 + i32::from(time.minute());
        Some(Self { day: time.date().weekday(), minute: minute.try_into().ok()? })
    }

    /// Returns the local time at `unix_ms`, or `None` if the time zone is unknown. An empty name
    /// means UTC.
    pub fn at(unix_ms: u64, time_zone: &str) -> Option<Self> {
        let time = Timestamp::from_millisecond(unix_ms.try_into().ok()?).ok()?;
        Self::of(zone_named(time_zone)?.to_datetime(time))
    }

    /// If the clocks have been put forward in the hour before `unix_ms`, returns the time that they have
    /// skipped, and the time an hour before that.
    pub fn skipped_at(unix_ms: u64, time_zone: &str) -> Option<[Self; 2]> {
        let (zone, now) =
            (zone_named(time_zone)?, Timestamp::from_millisecond(unix_ms.try_into().ok()?).ok()?);
        let earlier = now.checked_sub(SignedDuration::from_hours(1)).ok()?;
        let old = Some(zone.to_offset(earlier)).filter(|old| *old < zone.to_offset(now))?;
        Some([Self::of(old.to_datetime(now))?, Self::of(old.to_datetime(earlier))?])
    }

    /// Returns whether the time is in a weekly period, whose ends are in minutes since midnight. A period
    /// whose end is not after its start spans midnight. `days` lists the days on which it starts, and an
    /// empty list means every day.
    fn is_within(self, days: &[String], start: u32, end: u32) -> bool {
        let starts_on = |day: Weekday| {
            let name = DAYS[usize::from(day.to_monday_zero_offset().unsigned_abs())];
            days.is_empty() || days.iter().any(|one| one == name)
        };
        if start < end {
            return starts_on(self.day) && (start..end).contains(&self.minute);
        }
        (self.minute >= start && starts_on(self.day))
            || (self.minute < end && starts_on(self.day.previous()))
    }

    /// Returns whether the time is in a maintenance window.
    pub fn is_in_maintenance(self, window: &MaintenanceWindow) -> bool {
        self.is_within(&window.days, minutes(window.start_hour, 0), minutes(window.end_hour, 0))
    }

    /// Returns whether the time is in a window of a schedule.
    pub fn is_in_schedule(self, window: &Window) -> bool {
        let [start, end] = ends_of(window);
        self.is_within(&window.days, start, end)
    }
}

fn minutes(hour: u32, minute: u32) -> u32 {
    hour.saturating_mul(60).saturating_add(minute)
}

/// Returns the start and the end of a schedule's window, in minutes since midnight.
pub(crate) fn ends_of(window: &Window) -> [u32; 2] {
    [minutes(window.start_hour, window.start_minute), minutes(window.end_hour, window.end_minute)]
}

/// Reads an hour up to `last_hour`, or a time such as `06:30`. Returns the minutes since midnight.
pub(crate) fn read_time(window: &Section<'_>, key: &str, last_hour: u32) -> Option<u32> {
    let parts = match &window.entry(key)?.node.value {
        Value::Scalar { text, .. } => text.split_once(':'),
        _ => None,
    };
    let Some((hour, minute)) = parts else { return Some(window.whole(key, 0..=last_hour)? * 60) };
    let numbers = hour.parse::<u32>().ok().zip(minute.parse::<u32>().ok());
    let time =
        numbers.filter(|(hour, number)| minute.len() == 2 && *number < 60 && *hour <= last_hour);
    let time = time.map(|(hour, minute)| minutes(hour, minute)).filter(|time| *time <= 24 * 60);
    if time.is_none() {
        let last = if last_hour < 24 { "23:59" } else { "24:00" };
        window.problem(
            key,
            format!("`{hour}:{minute}` is not a time of day; write one from `00:00` to `{last}`"),
        );
    }
    time
}

/// Formats minutes since midnight like `6` or `06:30`.
fn format_time(minutes: u32) -> String {
    match (minutes / 60, minutes % 60) {
        (hour, 0) => hour.to_string(),
        (hour, minute) => format!("{hour:02}:{minute:02}"),
    }
}

/// A required time of day, in minutes since midnight.
pub(crate) fn time_of_day(last_hour: u32, example: &'static str) -> Key<u32> {
    let read = move |window: &Section<'_>, key: &str| read_time(window, key, last_hour);
    Field::new("integer or text", read, |time| format_time(*time))
        .required(example)
        .keeps_zero()
        .summarized()
        .key()
}

/// Describes the times of a schedule's window, such as `9 to 18 h` or `06:30 to 18 h`.
pub fn describe_times(window: &Window) -> String {
    let [start, end] = ends_of(window).map(format_time);
    format!("{start} to {end} h")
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
