//! Parses the output of `ipmitool sdr elist`. Sources: `ipmi_sdr_print_sensor_fc` and the tables of
//! event types in ipmitool, and tables 42-2, 42-3 and 43-13 of the IPMI 2.0 specification.
//!
//! That output lacks the sensor's type. `sdr type` would select by it, but downloads all records
//! again for each type, which is the slow part.

use super::{FAN, Gap, Level, POWER_SUPPLY, REDUNDANCY, Readout, Sensor, printable};

const SUPPLY_ENTITY: u8 = 10;
/// The entity IDs of a power supply and of a power unit.
const POWER_ENTITIES: [u8; 2] = [SUPPLY_ENTITY, 19];
/// The entity IDs of a power module and of a power distribution board.
const POWER_BOARD_ENTITIES: [u8; 2] = [20, 21];
/// The entity IDs of a fan and of a cooling unit.
const FAN_ENTITIES: [u8; 2] = [29, 30];

/// The beginnings of the states of discrete sensors, whose status column is `ok` in every state.
/// The first match applies. Other states, such as `State Asserted`, have no fixed meaning.
const STATES: [(&str, Level); 26] = [
    ("presence detected", Level::Working),
    ("present", Level::Working),
    ("device present", Level::Working),
    ("transition to running", Level::Working),
    ("fully redundant", Level::Working),
    ("absent", Level::Empty),
    ("device absent", Level::Empty),
    ("transition to off line", Level::Empty),
    ("predictive failure deasserted", Level::Neutral),
    ("predictive failure", Level::Degraded),
    ("ac out-of-range", Level::Degraded),
    ("config error", Level::Degraded),
    ("install error", Level::Degraded),
    ("limit exceeded", Level::Degraded),
    ("performance lags", Level::Degraded),
    ("soft-power control failure", Level::Degraded),
    ("transition to degraded", Level::Degraded),
    ("transition to non-critical", Level::Degraded),
    ("redundancy degraded", Level::Degraded),
    ("redundancy lost", Level::Failed),
    ("non-redundant", Level::Failed),
    ("failure detected", Level::Failed),
    ("power supply ac lost", Level::Failed),
    ("ac lost", Level::Failed),
    ("transition to critical", Level::Failed),
    ("transition to non-recoverable", Level::Failed),
];

/// One line, such as `Fan 2 | 31h | lcr | 29.2 | 300 RPM`.
struct Row<'a> {
    name: &'a str,
    number: u8,
    status: &'a str,
    /// The ID and the instance of the part that the sensor belongs to.
    entity: (u8, u8),
    reading: &'a str,
}

/// Returns whether this is the output of `ipmitool sdr info` for an empty repository.
pub(super) fn has_no_records(output: &str) -> bool {
    output.lines().any(|line| line.split_whitespace().eq(["Record", "Count", ":", "0"]))
}

pub(super) fn parse(output: &str) -> Readout {
    let rows: Vec<_> = output.split(['\n', '\r']).filter_map(Row::parse).collect();
    let mut readout = Readout::default();
    for row in &rows {
        match row.sensor(&rows) {
            Some(sensor) => readout.sensors.push(sensor),
            None => readout.others.extend((row.status != "ns").then(|| row.unique_name())),
        }
    }
    if has_no_records(output) || (readout.sensors.is_empty() && !readout.others.is_empty()) {
        readout.gap = Some(Gap::Absent("the BMC has no sensor for a fan or a power supply"));
    } else if readout.sensors.iter().all(|sensor| sensor.level == Level::NoReading) {
        let why = "`ipmitool sdr elist` has no reading of a fan or a power supply; check the BMC";
        readout.gap = Some(Gap::Unreadable(why.to_owned()));
    }
    readout
}

impl<'a> Row<'a> {
    fn parse(line: &'a str) -> Option<Self> {
        let columns: Vec<_> = line.rsplitn(5, '|').map(str::trim).collect();
        let [reading, entity, status, number, name] = columns[..] else { return None };
        let number = u8::from_str_radix(number.strip_suffix('h')?, 16).ok()?;
        let (id, instance) = entity.split_once('.')?;
        let entity = (id.parse().ok()?, instance.parse().ok()?);
        Some(Self { name, number, status, entity, reading })
    }

    fn sensor(&self, all: &[Self]) -> Option<Sensor> {
        let check = self.check()?;
        let level = match self.level() {
            Level::Stopped if self.is_in_empty_slot(all) => Level::Empty,
            level => level,
        };
        let reading = match (self.reading, self.threshold()) {
            ("", None) => "no state".to_owned(),
            (reading, None) => printable(reading),
            (reading, Some((_, name))) => format!("{} ({name} threshold)", printable(reading)),
        };
        Some(Sensor { check, name: self.unique_name(), level, reading })
    }

    /// Names repeat: Dell calls the sensor of each power supply `Status`.
    fn unique_name(&self) -> String {
        format!("{} ({:02X}h)", printable(self.name), self.number)
    }

    /// Selects the check. The entity is not enough, because Dell and HPE assign fans to the board.
    fn check(&self) -> Option<&'static str> {
        let (name, reading) = (self.name.to_lowercase(), self.reading.to_lowercase());
        let has_word = |words: &[&str]| {
            name.split(|one: char| !one.is_alphabetic()).any(|word| words.contains(&word))
        };
        let is_fan = FAN_ENTITIES.contains(&self.entity.0)
            || name.contains("fan")
            || reading.contains(" rpm");
        let is_supply = POWER_ENTITIES.contains(&self.entity.0)
            || has_word(&["ps", "psu", "supply", "supplies"])
            || ["failure detected", "ac lost"].iter().any(|state| reading.contains(state));
        if name.contains("redundan") || reading.contains("redundan") {
            // Memory and SD cards have redundancy sensors too.
            let is_related = POWER_BOARD_ENTITIES.contains(&self.entity.0)
                || has_word(&["power", "pwr", "cooling"]);
            return (is_fan || is_supply || is_related).then_some(REDUNDANCY);
        }
        is_fan.then_some(FAN).or(is_supply.then_some(POWER_SUPPLY))
    }

    /// Returns the severity and the name of the threshold that the value has reached.
    fn threshold(&self) -> Option<(Level, &'static str)> {
        Some(match self.status {
            "lnc" => (Level::Degraded, "lower non-critical"),
            "unc" => (Level::Degraded, "upper non-critical"),
            "lcr" => (Level::Failed, "lower critical"),
            "ucr" => (Level::Failed, "upper critical"),
            "lnr" => (Level::Failed, "lower non-recoverable"),
            "unr" => (Level::Failed, "upper non-recoverable"),
            _ => return None,
        })
    }

    fn level(&self) -> Level {
        let value = self.reading.split(' ').next().and_then(|text| text.parse::<f64>().ok());
        match self.threshold() {
            Some(_) if value == Some(0.0) => Level::Stopped,
            Some((level, _)) => level,
            None if self.status != "ok" => Level::NoReading,
            // A power supply's sensor has no state for absence. It only clears that of presence.
            None if self.reading.is_empty() && self.check() == Some(POWER_SUPPLY) => Level::Empty,
            None => {
                let reading = self.reading.to_lowercase();
                let known = |state: &str| STATES.iter().find(|(start, _)| state.starts_with(start));
                let states = reading.split(", ").filter_map(known).map(|(_, level)| *level);
                let running = value.filter(|value| *value > 0.0).map(|_| Level::Working);
                states.chain(running).max().unwrap_or(Level::Neutral)
            }
        }
    }

    /// Returns whether the other sensors of the same fan or power supply show that it is absent.
    fn is_in_empty_slot(&self, all: &[Self]) -> bool {
        let levels = || all.iter().filter(|row| row.entity == self.entity).map(Self::level);
        (self.entity.0 == SUPPLY_ENTITY || FAN_ENTITIES.contains(&self.entity.0))
            && levels().any(|level| level == Level::Empty)
            && !levels().any(|level| level == Level::Working)
    }
}
