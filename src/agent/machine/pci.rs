//! Finds the PCIe links of drives, and those from each GPU and fabric card up to its root port, and
//! reads the error counters on the way. Other links may be slow by design. Source: the kernel's
//! `Documentation/ABI/testing/sysfs-bus-pci` and `sysfs-bus-pci-devices-aer`.

use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
};

use super::{
    cards::{Card, is_pci_address},
    coverage::Source,
    files::{Files, Unread},
    pci_links::{self, Kind, Link},
    scan::Scan,
};
use crate::gpu::{GpuLinks, PciAddress, is_nvidia_gpu};

pub(super) const SOURCE: Source = Source {
    name: "pcie",
    checks: &["pcie-width", "pcie-speed", "pcie-fatal", "pcie-bridge-fatal", "pcie-errors"],
};
/// The minimum GPU utilization at which link speed is checked, because an idle GPU slows its link.
const BUSY_PERCENT: u32 = 50;

/// Whether each PCI device is an NVIDIA GPU, by address.
#[derive(Default)]
pub(super) struct Devices(BTreeMap<String, bool>);

/// Parses a device's list of error counters, or a root port's single number.
fn error_total(text: &str) -> Option<u64> {
    let total = text.lines().find_map(|line| line.strip_prefix("TOTAL_ERR_")?.split(' ').nth(1));
    total.unwrap_or(text).parse().ok()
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
            let message = format!("cannot list {}: {why}", bus.display());
            scan.unreadable(SOURCE, &message);
            return scan.note_unknown(&["pcie-width", "pcie-speed"], &message);
        }
    };
    let links = addresses.into_iter().filter_map(|one| devices.link(scan, &bus, one, cards, gpus));
    let mut links: Vec<_> = links.collect();
    let (mut bridges, mut switches) = (BTreeMap::new(), BTreeMap::new());
    for link in links.iter().filter(|link| link.kind != Kind::Drive) {
        count_errors(scan, &link.address, &link.path, "pcie-fatal");
        let above = bridges_above(scan.files, &link.path);
        // Each switch appears as a downstream port and then an upstream port. A downstream port or
        // a root port describes the link below it, which is already listed.
        for (address, path) in above.iter().skip(1).step_by(2) {
            let switch = switches.entry(address.clone()).or_insert_with(|| Link {
                address: address.clone(),
                path: path.clone(),
                name: format!("switch {address} above {}", link.name),
                kind: Kind::Switch,
                is_in_use: Some(true),
                is_busy: false,
            });
            switch.is_busy |= link.is_busy;
        }
        bridges.extend(above);
    }
    for (address, path) in &bridges {
        count_errors(scan, address, path, "pcie-bridge-fatal");
    }
    links.extend(switches.into_values());
    match pci_links::check(scan, &links) {
        Ok(true) => scan.watched(SOURCE),
        Ok(false) => scan.not_present(SOURCE, "no GPU, fabric card or drive reports a PCIe link"),
        Err(why) => scan.unreadable(SOURCE, &why),
    }
}

impl Devices {
    /// Returns the link of a GPU, of a card in use or of a local drive.
    fn link(
        &mut self,
        scan: &Scan<'_>,
        bus: &Path,
        address: String,
        cards: &[Card],
        gpus: &[GpuLinks],
    ) -> Option<Link> {
        let path = bus.join(&address);
        let is_same = |gpu: &&GpuLinks| {
            gpu.address.parse::<PciAddress>().is_ok_and(|one| Ok(one) == address.parse())
        };
        let gpu = gpus.iter().find(is_same).filter(|_| address.ends_with(".0"));
        let is_gpu = *self.0.entry(address.clone()).or_insert_with(|| is_nvidia_gpu(&path));
        let is_used = |card: &&Card| {
            let has_worked = |number: &String| scan.memory.ports.contains_key(&card.port(number).0);
            card.address == address && card.ports.iter().any(has_worked)
        };
        let (kind, name) = match cards.iter().find(is_used) {
            Some(card) => (Kind::Card, format!("card {} ({address})", card.name)),
            None if is_gpu || gpu.is_some() => (Kind::Gpu, format!("GPU {address}")),
            None => {
                (Kind::Drive, format!("drive {} ({address})", scan.memory.drives.get(&address)?))
            }
        };
        let load = if kind == Kind::Gpu { gpu.and_then(|gpu| gpu.utilization) } else { Some(100) };
        let (is_in_use, is_busy) = (load.map(|percent| percent > 0), load >= Some(BUSY_PERCENT));
        Some(Link { address, path, name, kind, is_in_use, is_busy })
    }
}

/// Returns the address and the folder of each bridge above a device, ending with the root port.
fn bridges_above(files: &mut Files, device: &Path) -> Vec<(String, PathBuf)> {
    let path = files.access(device, |path| fs::canonicalize(path)).unwrap_or_default();
    let bridge = |folder: &Path| {
        let name = folder.file_name()?.to_str().filter(|name| is_pci_address(name))?;
        Some((name.to_owned(), folder.to_owned()))
    };
    path.ancestors().skip(1).map_while(bridge).collect()
}

fn count_errors(scan: &mut Scan<'_>, address: &str, device: &Path, fatal_check: &str) {
    for (file, check) in [
        ("aer_dev_fatal", fatal_check),
        // The kernel does not read an endpoint's registers after a fatal error, so only the root
        // port counts it (`aer_get_device_error_info` in `drivers/pci/pcie/aer.c`).
        ("aer_rootport_total_err_fatal", fatal_check),
        ("aer_dev_nonfatal", "pcie-errors"),
        ("aer_dev_correctable", "pcie-errors"),
    ] {
        match scan.files.text(&device.join(file)).map(|text| error_total(&text)) {
            Ok(Some(total)) => scan.count(check, (address, address), file, total),
            Ok(None) | Err(Unread::Missing) => {}
            Err(why) => scan.unreadable(SOURCE, &format!("cannot read {file} of {address}: {why}")),
        }
    }
}
