//! Fans and power supplies. `hwmon` and `bmc` each produce sensors, which the same rules judge.

use navarch_util::{one_line, truncated};

pub(super) mod bmc;
mod hwmon;
mod sdr;
#[cfg(test)]
mod tests;

use std::path::Path;

use super::{
    coverage::Source,
    scan::{Scan, State},
};

const FAN: &str = "fan-fault";
const POWER_SUPPLY: &str = "power-supply-fault";
const REDUNDANCY: &str = "redundancy-lost";
const HWMON: Source = Source { name: "hwmon", checks: &[FAN, POWER_SUPPLY] };
const BMC: Source = Source { name: "bmc", checks: &[FAN, POWER_SUPPLY, REDUNDANCY] };
const MAX_TEXT_BYTES: usize = 120;

/// What a sensor shows. If it shows several states, the last in this order applies.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Level {
    NoReading,
    /// There is no problem, and no evidence that the part is installed.
    Neutral,
    Working,
    /// The slot is empty, which is a failure only if the part has worked since boot.
    Empty,
    Degraded,
    /// The value is zero and in alarm, as for a dead part and for some empty slots.
    Stopped,
    Failed,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct Sensor {
    check: &'static str,
    /// Identifies the sensor within its source, and is its display name.
    name: String,
    level: Level,
    /// The value or the states, in the source's words.
    reading: String,
}

/// The result of reading one source. The default value means that no read has ended yet.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Readout {
    sensors: Vec<Sensor>,
    /// The names of the other sensors that have a reading. Some sensors are recognizable as those
    /// of a fan or a power supply only while they show a problem.
    others: Vec<String>,
    gap: Option<Gap>,
}

/// The reason why a source has no sensors, or may have more.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Gap {
    Off(&'static str),
    Absent(&'static str),
    Unreadable(String),
}

impl From<Gap> for Readout {
    fn from(gap: Gap) -> Self {
        Self { gap: Some(gap), ..Self::default() }
    }
}

/// Reads hwmon, and judges its sensors and the latest ones of the BMC.
pub(super) fn check(scan: &mut Scan<'_>, sys: Option<&Path>, bmc: &Readout) {
    let hwmon = sys.map(|sys| hwmon::read(scan.files, sys)).unwrap_or_default();
    judge(scan, HWMON, &hwmon);
    judge(scan, BMC, bmc);
    note_vanished(scan, bmc);
}

/// Reports the BMC's sensors that have worked, and that a complete list now lacks. This does not
/// suit hwmon, whose devices get new numbers when their drivers are reloaded.
fn note_vanished(scan: &mut Scan<'_>, bmc: &Readout) {
    let listed: Vec<_> = bmc.sensors.iter().map(|one| &one.name).chain(&bmc.others).collect();
    if listed.is_empty() || matches!(bmc.gap, Some(Gap::Unreadable(_))) {
        return;
    }
    for (id, check) in scan.memory.sensors.clone() {
        if let Some((source, name)) = id.split_once(' ')
            && source == BMC.name
            && !listed.iter().any(|one| one.as_str() == name)
            && !scan.findings.iter().any(|one| one.id == id)
        {
            let message = format!("the BMC has no reading of sensor {name}; it had one earlier");
            scan.note(&check, (&id, name), State::Warning, message);
        }
    }
}

fn judge(scan: &mut Scan<'_>, source: Source, readout: &Readout) {
    let prefix = format!("{} ", source.name);
    // A problem stays open until its own sensor has a reading again.
    let mut unread = Vec::new();
    for check in source.checks {
        let open = scan.memory.open.get(*check).into_iter().flatten();
        let names = open.filter_map(|(id, _)| id.strip_prefix(&prefix));
        unread.extend(names.map(|name| (*check, name.to_owned())));
    }
    unread.retain(|(_, open)| !readout.others.contains(open));
    for sensor in &readout.sensors {
        let Sensor { check, name, level, .. } = sensor;
        if *level != Level::NoReading {
            unread.retain(|(_, open)| open != name);
        } else if readout.gap.is_some() || unread.iter().any(|(_, open)| open == name) {
            continue;
        }
        let id = format!("{prefix}{name}");
        if *level == Level::Working {
            scan.memory.sensors.insert(id.clone(), (*check).to_owned());
        }
        let has_worked = scan.memory.sensors.contains_key(&id);
        if let Some((state, message)) = sensor.verdict(has_worked) {
            scan.note(check, (&id, name), state, message);
        }
    }
    for (check, name) in unread {
        let message = format!("sensor {name} showed a problem, and has no current reading");
        scan.note(check, (&format!("{prefix}{name}"), &name), State::Unknown, message);
    }
    match &readout.gap {
        Some(Gap::Off(why)) => scan.turned_off(source, why),
        Some(Gap::Absent(why)) => scan.not_present(source, why),
        Some(Gap::Unreadable(why)) => scan.unreadable(source, why),
        None if readout.sensors.is_empty() => {}
        None => scan.watched(source),
    }
}

impl Sensor {
    /// Returns `None` if there is nothing to report, as for an empty slot.
    fn verdict(&self, has_worked: bool) -> Option<(State, String)> {
        let (state, remark) = match (self.level, has_worked) {
            (Level::Neutral, _) | (Level::NoReading | Level::Empty, false) => return None,
            (Level::Working, _) => (State::Good, ""),
            (Level::Degraded, _) => (State::Warning, ""),
            (Level::NoReading, true) => (State::Warning, "; it had a reading earlier"),
            (Level::Stopped, false) => {
                (State::Warning, "; the part has failed or is not installed")
            }
            (Level::Empty, true) => (State::Bad, "; the part worked earlier"),
            (Level::Stopped, true) | (Level::Failed, _) => (State::Bad, ""),
        };
        Some((state, format!("sensor {} reports {}{remark}", self.name, self.reading)))
    }
}

/// Shortens a text from firmware or from a program, and replaces its control characters.
fn printable(text: &str) -> String {
    one_line(truncated(text, MAX_TEXT_BYTES))
}
