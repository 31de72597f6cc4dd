//! Finds the InfiniBand and RoCE network cards in `/sys/class/infiniband`. Source: the kernel's
//! `Documentation/ABI/stable/sysfs-class-infiniband`.

use std::{
    collections::BTreeSet,
    fs,
    path::{Path, PathBuf},
};

use super::{
    files::{Files, Reading, optional},
    scan::Scan,
};
use crate::adapter_guids;

/// The maximum number of physical ports per card. A card with more is in switchdev mode, in which
/// all ports but the first represent short-lived virtual functions.
const MAX_PORTS: usize = 4;
/// Drivers that pass a device through to a virtual machine or a user-space program.
const PASSTHROUGH_DRIVERS: [&str; 3] = ["vfio-pci", "uio_pci_generic", "igb_uio"];

#[derive(Clone, Debug)]
pub(super) struct Card {
    pub(super) name: String,
    /// The PCI address, which is stable across renames, or the card's name if it has no address.
    pub(super) address: String,
    pub(super) path: PathBuf,
    pub(super) ports: Vec<String>,
    /// The card's network interfaces.
    pub(super) interfaces: Vec<String>,
}

pub(super) fn is_pci_address(text: &str) -> bool {
    let is_part = |part: &str| !part.is_empty() && part.chars().all(|one| one.is_ascii_hexdigit());
    text.matches(':').count() == 2 && text.contains('.') && text.split([':', '.']).all(is_part)
}

/// Returns a PCI address without its function number.
pub(super) fn slot(address: &str) -> &str {
    address.split_once('.').map_or(address, |(slot, _)| slot)
}

/// Returns the PCI address of the `device` of an entry in `/sys/class`, or `name` if it has none. A
/// timeout is an error, because a known device would be missing if it had another ID.
pub(super) fn address(files: &mut Files, entry: &Path, name: &str) -> Reading<String> {
    let slot = |text: &str| {
        text.lines().find_map(|line| line.strip_prefix("PCI_SLOT_NAME=")).map(str::to_owned)
    };
    let address = match optional(files.link(&entry.join("device")))? {
        Some(linked) if is_pci_address(&linked) => Some(linked),
        _ => optional(files.parsed(&entry.join("device/uevent"), slot))?,
    };
    Ok(address.unwrap_or_else(|| name.to_owned()))
}

/// Returns whether a device that has left `/sys/class/CLASS` was assigned to a virtual machine, a
/// program or another network namespace. In the last case, the device's `CLASS` directory appears
/// empty.
pub(super) fn is_passed_through(
    files: &mut Files,
    sys: &Path,
    address: &str,
    class: &str,
) -> Reading<bool> {
    let device = sys.join("bus/pci/devices").join(address);
    let Some(driver) = optional(files.link(&device.join("driver")))? else { return Ok(false) };
    let is_empty = |path: &Path| Ok(fs::read_dir(path)?.next().is_none());
    Ok(PASSTHROUGH_DRIVERS.contains(&&*driver)
        || (class == "infiniband"
            && optional(files.access(&device.join(class), is_empty))? == Some(true)))
}

/// Counts the physical devices of a sysfs class that are assigned to a virtual machine, a program
/// or another network namespace, excluding the `known` PCI addresses. It searches the PCI bus,
/// because a device assigned before the first scan was never seen in `/sys/class`. A device that
/// does not respond may be one of them, so it counts.
pub(super) fn count_passed_through(
    files: &mut Files,
    sys: &Path,
    class: &str,
    known: &[&str],
) -> u32 {
    // The PCI classes of NVMe, Ethernet and InfiniBand controllers (include/linux/pci_ids.h).
    let codes: &[&str] = if class == "nvme" { &["0x0108"] } else { &["0x0200", "0x0207"] };
    let devices = sys.join("bus/pci/devices");
    let addresses = files.names(&devices).unwrap_or_default();
    let passed_through = addresses.iter().filter(|address| {
        let device = devices.join(address);
        let has_code = |text: String| codes.iter().any(|code| text.starts_with(code));
        !known.contains(&address.as_str())
            && optional(files.text(&device.join("class"))).map(|text| text.is_some_and(has_code))
                != Ok(false)
            && files.exists(&device.join("physfn")) != Ok(true)
            && is_passed_through(files, sys, address, class) != Ok(false)
    });
    u32::try_from(passed_through.count()).unwrap_or(u32::MAX)
}

/// Lists the fabric cards. `known` holds the cards from the last scan, and `ignored` the names of
/// non-fabric devices. If `refreshes` is set, the ports and interfaces of known cards are listed
/// again. The interfaces of RoCE cards are always listed, because they can move at any time.
pub(super) fn list(
    scan: &mut Scan<'_>,
    sys: &Path,
    (known, refreshes): (&[Card], bool),
    ignored: &mut BTreeSet<String>,
) -> Reading<Vec<Card>> {
    let class = sys.join("class/infiniband");
    let names = scan.files.names(&class)?;
    ignored.retain(|name| names.contains(name));
    let mut cards = Vec::new();
    for name in names {
        let path = class.join(&name);
        let known = known.iter().find(|card| card.name == name && !card.ports.is_empty());
        if let Some(card) = known.filter(|_| !refreshes) {
            let mut card = card.clone();
            if card.ports.iter().any(|number| card.is_roce(scan.files, number)) {
                card.list_interfaces(scan.files);
            }
            cards.push(card);
            continue;
        }
        if ignored.contains(&name) {
            continue;
        }
        let address = address(scan.files, &path, &name)?;
        // A known card is not classified again, because its type cannot change and reading its VPD
        // (vital product data) is slow.
        if known.is_none_or(|card| card.address != address)
            && !is_fabric_card(scan, &path, &address)?
        {
            ignored.insert(name);
        } else {
            let mut ports = scan.files.names(&path.join("ports")).unwrap_or_default();
            if ports.len() > MAX_PORTS {
                ports.truncate(1);
            }
            if let Ok(guid) = scan.files.parsed(&path.join("node_guid"), adapter_guids::parse) {
                scan.memory.identify(&address, guid);
            }
            let interfaces = known.map(|card| card.interfaces.clone()).unwrap_or_default();
            let mut card = Card { name, address, path, ports, interfaces };
            card.list_interfaces(scan.files);
            cards.push(card);
        }
    }
    Ok(cards)
}

/// Returns whether a device is a network card of the GPU fabric. This excludes a host's virtual
/// functions and subfunctions, and the devices that manage NVSwitches (source: NVIDIA's Fabric
/// Manager guide).
fn is_fabric_card(scan: &mut Scan<'_>, path: &Path, address: &str) -> Reading<bool> {
    let device = path.join("device");
    if scan.files.exists(&device.join("physfn"))? || scan.files.exists(&device.join("sfnum"))? {
        return Ok(false);
    }
    let is_marked = scan.files.text(&device.join("vpd")).is_ok_and(|vpd| vpd.contains("SW_MNG"));
    // The guide gives this mark to only two of the card's four functions.
    if is_marked {
        scan.memory.switch_managers.insert(slot(address).to_owned());
    }
    Ok(!is_marked)
}

impl Card {
    /// Returns the ID and the name of a port.
    pub(super) fn port(&self, number: &str) -> (String, String) {
        (format!("{}/{number}", self.address), format!("{}/{number}", self.name))
    }

    /// Lists the card's interfaces again. A failure keeps the earlier list, because an empty one
    /// would mean that they have moved.
    fn list_interfaces(&mut self, files: &mut Files) {
        if let Ok(interfaces) = files.names(&self.path.join("device/net")) {
            self.interfaces = interfaces;
        }
    }

    pub(super) fn is_roce(&self, files: &mut Files, number: &str) -> bool {
        let layer = files.text(&self.path.join("ports").join(number).join("link_layer"));
        layer.is_ok_and(|layer| layer == "Ethernet")
    }

    /// Returns the network interface of a RoCE port, if it is on the host.
    pub(super) fn interface(&self, files: &mut Files, number: &str) -> Option<&str> {
        if !self.is_roce(files, number) || self.interfaces.len() > self.ports.len() {
            return None;
        }
        let position = self.ports.iter().position(|one| one == number)?;
        if self.interfaces.len() == self.ports.len() {
            return Some(&self.interfaces[position]);
        }
        // Some interfaces are elsewhere. `dev_port` numbers the card's ports from 0. Source: the
        // kernel's `Documentation/ABI/testing/sysfs-class-net`.
        let folder = self.path.join("device/net");
        self.interfaces
            .iter()
            .map(String::as_str)
            .find(|name| files.number(&folder.join(name).join("dev_port")) == Ok(position as u64))
    }

    /// Returns whether an administrator has set the interface of a RoCE port down.
    pub(super) fn is_turned_off(&self, files: &mut Files, sys: &Path, number: &str) -> bool {
        const IFF_UP: u32 = 1;
        let Some(interface) = self.interface(files, number) else { return false };
        let flags = |text: &str| u32::from_str_radix(text.strip_prefix("0x")?, 16).ok();
        let flags = files.parsed(&sys.join("class/net").join(interface).join("flags"), flags);
        flags.is_ok_and(|flags| flags & IFF_UP == 0)
    }
}
