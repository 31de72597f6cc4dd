//! Checks the PCIe links and error counters of GPUs and fabric network cards. Other devices are
//! skipped, because their links may be slow by design. Source: the kernel's
//! `Documentation/ABI/testing/sysfs-bus-pci` and `sysfs-bus-pci-devices-aer`.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
};

use super::{
    cards::Card,
    files::{Reading, Unread},
    scan::{Part, Scan, State},
};
use crate::gpu::{GpuLinks, PciAddress};

/// The minimum GPU utilization at which link speed is checked, because an idle GPU slows its link.
const BUSY_PERCENT: u32 = 50;
const ERRORS: [(&str, &str); 3] = [
    ("aer_dev_fatal", "pcie-fatal"),
    ("aer_dev_nonfatal", "pcie-errors"),
    ("aer_dev_correctable", "pcie-errors"),
];

/// Whether each PCI device is an NVIDIA GPU, by address.
#[derive(Default)]
pub(super) struct Devices(BTreeMap<String, bool>);

/// Parses a link width. Invalid widths, such as the 0 or 63 that virtual machines report, yield
/// `None`.
fn width(text: &str) -> Option<u32> {
    text.parse().ok().filter(|width| [1, 2, 4, 8, 12, 16, 32].contains(width))
}

/// Parses a link speed such as `8.0 GT/s PCIe` into a whole number of GT/s.
fn speed(text: &str) -> Option<u32> {
    text.split_once(" GT/s")?.0.split('.').next()?.parse().ok()
}

fn error_total(text: &str) -> Option<u64> {
    text.lines().find_map(|line| line.strip_prefix("TOTAL_ERR_"))?.split(' ').nth(1)?.parse().ok()
}

pub(super) fn check(
    scan: &mut Scan<'_>,
    sys: &Path,
    devices: &mut Devices,
    (cards, gpus): (&[Card], &[GpuLinks]),
) {
    let bus = sys.join("bus/pci/devices");
    let addresses = match scan.files.names(&bus) {
        Ok(addresses) => addresses,
        Err(why) => {
            return scan.note_unknown(
                &["pcie-width", "pcie-speed"],
                &format!("cannot list {}: {why}", bus.display()),
            );
        }
    };
    let mut links = Vec::new();
    for address in addresses {
        let path = bus.join(&address);
        let is_same = |gpu: &&GpuLinks| {
            gpu.address.parse::<PciAddress>().is_ok_and(|one| Ok(one) == address.parse())
        };
        let gpu = gpus.iter().find(is_same).filter(|_| address.ends_with(".0"));
        let is_gpu = *devices.0.entry(address.clone()).or_insert_with(|| {
            scan.files.text(&path.join("vendor")).is_ok_and(|vendor| vendor == "0x10de")
                && scan.files.text(&path.join("class")).is_ok_and(|class| class.starts_with("0x03"))
        });
        let is_used = |card: &&Card| {
            let has_worked = |number: &String| scan.memory.ports.contains_key(&card.port(number).0);
            card.address == address && card.ports.iter().any(has_worked)
        };
        let name = match cards.iter().find(is_used) {
            Some(card) => format!("card {} ({address})", card.name),
            None if is_gpu || gpu.is_some() => format!("GPU {address}"),
            None => continue,
        };
        let part = (&*address, &*address);
        let is_in_use = match gpu {
            Some(gpu) => gpu.utilization.map(|percent| percent > 0),
            None => (!is_gpu).then_some(true),
        };
        if gpu.is_some_and(|gpu| gpu.utilization >= Some(BUSY_PERCENT)) {
            check_link(scan, &path, part, &name, Measure::Speed);
        }
        for (file, check) in ERRORS {
            if let Ok(total) = scan.files.parsed(&path.join(file), error_total) {
                scan.count(check, part, file, total);
            }
        }
        links.push(Link { is_gpu: is_gpu || gpu.is_some(), is_in_use, address, path, name });
    }
    for link in &links {
        let part = (&*link.address, &*link.address);
        check_link(scan, &link.path, part, &link.name, Measure::Width(link, &links));
    }
}

struct Link {
    address: String,
    path: PathBuf,
    name: String,
    is_gpu: bool,
    is_in_use: Option<bool>,
}

impl Link {
    /// Returns whether most devices of the same kind and usage state have more than `lanes` lanes.
    /// If so, neither the machine's design nor power saving explains this narrower link.
    fn is_outlier(&self, scan: &mut Scan<'_>, lanes: u32, all: &[Self]) -> bool {
        let alike =
            all.iter().filter(|one| (one.is_gpu, one.is_in_use) == (self.is_gpu, self.is_in_use));
        let widths =
            alike.clone().map(|one| scan.files.parsed(&one.path.join("current_link_width"), width));
        2 * widths.flatten().filter(|width| *width > lanes).count() > alike.count()
    }
}

#[derive(Clone, Copy)]
enum Measure<'a> {
    /// The width of one link, with all of the machine's links for comparison.
    Width(&'a Link, &'a [Link]),
    Speed,
}

fn check_link(scan: &mut Scan<'_>, path: &Path, part: Part<'_>, name: &str, measure: Measure<'_>) {
    let (check, file, unit, parse): (_, _, _, fn(&str) -> Option<u32>) = match measure {
        Measure::Width(..) => ("pcie-width", "link_width", "lanes", width),
        Measure::Speed => ("pcie-speed", "link_speed", "GT/s", speed),
    };
    let mut read = |name: String| -> Reading<u32> { scan.files.parsed(&path.join(name), parse) };
    let (current, own, parent) = (
        read(format!("current_{file}")),
        read(format!("max_{file}")),
        read(format!("../max_{file}")),
    );
    let key = format!("{} {file}", part.0);
    let current = match current {
        Ok(current) => current,
        Err(why) if scan.memory.best.contains_key(&key) && why != Unread::Missing => {
            let message = format!("cannot read the PCIe link of {name}: {why}");
            return scan.note(check, part, State::Unknown, message);
        }
        Err(_) => return,
    };
    // The link's maximum is the lower of the device's and the upstream port's. If either is
    // unknown, assume no maximum, because the slot may be what limits the link.
    let possible = own.ok().zip(parent.ok()).map_or(0, |(own, parent)| own.min(parent));
    scan.memory.owed.retain(|name, owed| *name != key || current < *owed);
    let owed = scan.memory.owed.get(&key).copied().unwrap_or(0);
    let earlier = scan.memory.best(&key, current).max(owed);
    let wanted = earlier.max(possible);
    let message = format!("the PCIe link of {name} has {current} of {wanted} {unit}");
    let open = scan.memory.open.get(check).and_then(|parts| parts.get(part.0));
    let is_held = open.is_some_and(|open| open.has_held && open.cleared_ms.is_none());
    let (state, remark) = match measure {
        _ if current >= wanted => (State::Good, ""),
        Measure::Speed => (State::Bad, ""),
        // An idle GPU may use fewer PCIe lanes without a fault. But if lost lanes already made the
        // node unschedulable, they still count as a fault once the GPU is idle.
        Measure::Width(link, all)
            if current < earlier && (is_held || link.is_in_use == Some(true))
                || link.is_outlier(scan, current, all) =>
        {
            (State::Bad, "")
        }
        // An idle GPU may use fewer PCIe lanes. Source: "GPU Link information" in nvidia-smi(1).
        Measure::Width(Link { is_in_use: Some(false), .. }, _) => {
            (State::Good, " while the GPU is idle")
        }
        // Without further evidence of a fault, missing PCIe lanes are only a warning: some machines
        // connect fewer lanes by design (aws/aws-parallelcluster-cookbook 2803).
        Measure::Width(..) => (State::Warning, ""),
    };
    scan.note(check, part, state, message + remark);
}
