//! Judges the width and the speed of PCIe links.

use std::path::PathBuf;

use super::{
    files::{Files, Reading, Unread},
    scan::{Scan, State},
};

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Kind {
    Gpu,
    Card,
    Drive,
    /// The upstream port of a PCIe switch.
    Switch,
}

/// The link between a device and the port above it.
pub(super) struct Link {
    pub(super) address: String,
    pub(super) path: PathBuf,
    pub(super) name: String,
    pub(super) kind: Kind,
    pub(super) is_in_use: Option<bool>,
    /// Whether the link should run at full speed now. An idle GPU slows its link.
    pub(super) is_busy: bool,
}

#[derive(Clone, Copy, PartialEq)]
enum Measure {
    Width,
    Speed,
}

impl Measure {
    fn check(self) -> &'static str {
        if self == Self::Width { "pcie-width" } else { "pcie-speed" }
    }

    fn file(self) -> &'static str {
        if self == Self::Width { "link_width" } else { "link_speed" }
    }

    fn describe(self, current: u32, wanted: u32) -> String {
        // The first generation's 2.5 GT/s is the only speed that is not a whole number.
        let speed = |value: u32| if value == 2 { 2.5 } else { f64::from(value) };
        match self {
            Self::Width => format!("{current} of {wanted} lanes"),
            Self::Speed => format!("{} of {} GT/s", speed(current), speed(wanted)),
        }
    }
}

/// Parses a link width. Invalid widths, such as the 0 or 63 that virtual machines report, yield
/// `None`.
fn width(text: &str) -> Option<u32> {
    text.parse().ok().filter(|width| [1, 2, 4, 8, 12, 16, 32].contains(width))
}

/// Parses a link speed such as `8.0 GT/s PCIe` into a whole number of GT/s.
fn speed(text: &str) -> Option<u32> {
    text.split_once(" GT/s")?.0.split('.').next()?.parse().ok()
}

/// One measure of a link.
struct Sample<'a> {
    link: &'a Link,
    measure: Measure,
    current: u32,
    device_max: Option<u32>,
    port_max: Option<u32>,
}

/// Checks the links. Returns whether any could be measured, or else why one is unreadable.
pub(super) fn check(scan: &mut Scan<'_>, links: &[Link]) -> Result<bool, String> {
    let mut outcome = Ok(false);
    for measure in [Measure::Width, Measure::Speed] {
        let mut samples = Vec::new();
        for link in links.iter().filter(|link| measure == Measure::Width || link.is_busy) {
            let was_read = scan.memory.best.contains_key(&key(link, measure));
            match Sample::read(scan.files, link, measure) {
                Ok(Some(sample)) => samples.push(sample),
                Ok(None) if !was_read => {}
                Err(Unread::Missing) => {}
                failed => {
                    let why = failed
                        .err()
                        .map_or("its value is invalid".to_owned(), |why| why.to_string());
                    let message = format!("cannot read the PCIe link of {}: {why}", link.name);
                    outcome = Err(message.clone());
                    scan.note(
                        measure.check(),
                        (&link.address, &link.address),
                        State::Unknown,
                        message,
                    );
                }
            }
        }
        outcome = outcome.map(|any| any || !samples.is_empty());
        for sample in &samples {
            sample.judge(scan, &samples);
        }
    }
    outcome
}

fn key(link: &Link, measure: Measure) -> String {
    format!("{} {}", link.address, measure.file())
}

impl<'a> Sample<'a> {
    fn read(files: &mut Files, link: &'a Link, measure: Measure) -> Reading<Option<Self>> {
        let parse = if measure == Measure::Width { width } else { speed };
        let mut read = |prefix: &str| {
            files
                .text(&link.path.join(format!("{prefix}_{}", measure.file())))
                .map(|text| parse(&text))
        };
        let Some(current) = read("current")? else { return Ok(None) };
        let [device_max, port_max] = ["max", "../max"].map(|prefix| read(prefix).ok().flatten());
        Ok(Some(Self { link, measure, current, device_max, port_max }))
    }

    /// Returns the sorted values of all comparable links, including this one.
    fn peers(&self, all: &[Self]) -> Vec<u32> {
        let class = |one: &Self| (one.link.kind, one.link.is_in_use, one.device_max);
        let alike = all.iter().filter(|one| class(one) == class(self));
        let mut values: Vec<_> = alike.map(|one| one.current).collect();
        values.sort_unstable();
        values
    }

    fn judge(&self, scan: &mut Scan<'_>, all: &[Self]) {
        let Self { link, measure, current, .. } = *self;
        let (key, peers) = (key(link, measure), self.peers(all));
        // More than half of the comparable links reach this value.
        let usual = peers[(peers.len() - 1) / 2];
        let is_uniform = peers.len() > 1 && peers.first() == peers.last();
        let limit = self.device_max.zip(self.port_max).map(|(device, port)| device.min(port));
        let possible = match (link.kind, measure, limit) {
            // Backplanes and hypervisors limit all of these links alike.
            (Kind::Drive | Kind::Switch, ..) if is_uniform => 0,
            (_, _, Some(limit)) => limit,
            // A guest may not see the port. Boot drives are often in slower slots than the others.
            (Kind::Card, ..) | (Kind::Drive, Measure::Width, _) => usual,
            _ => 0,
        };
        scan.memory.owed.retain(|name, owed| *name != key || current < *owed);
        let owed = scan.memory.owed.get(&key).copied().unwrap_or(0);
        let earlier = scan.memory.best(&key, current).max(owed);
        let wanted = earlier.max(possible);
        let open = scan.memory.open.get(measure.check()).and_then(|parts| parts.get(&link.address));
        let is_held = open.is_some_and(|open| open.has_held && open.cleared_ms.is_none());
        // Lost lanes that made the node unschedulable still count once its GPU is idle.
        let has_lost = current < earlier && (is_held || link.is_in_use == Some(true));
        let (state, remark) = match link.kind {
            _ if current >= wanted => (State::Good, ""),
            Kind::Drive => (State::Warning, ""),
            _ if measure == Measure::Speed => (State::Bad, ""),
            Kind::Switch if has_lost => (State::Held, ""),
            Kind::Switch => (State::Warning, ""),
            _ if has_lost || (current < usual && limit.is_some()) => (State::Bad, ""),
            // An idle GPU may use fewer lanes. Source: "GPU Link information" in nvidia-smi(1).
            _ if link.is_in_use == Some(false) && current >= usual => {
                (State::Good, " while the GPU is idle")
            }
            // Some machines connect fewer lanes by design (aws/aws-parallelcluster-cookbook 2803).
            _ => (State::Warning, ""),
        };
        let amount = measure.describe(current, wanted);
        let message = format!("the PCIe link of {} has {amount}{remark}", link.name);
        scan.note(measure.check(), (&link.address, &link.address), state, message);
    }
}
