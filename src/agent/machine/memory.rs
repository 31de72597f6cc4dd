//! The state that the machine checks have collected since boot. It is saved, so that a restarted
//! agent still knows which ports have worked and which problems are open.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::tally::Tally;

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Memory {
    pub(super) boot_id: String,
    /// The fabric ports that have been active, by PCI address and port number.
    pub(super) ports: BTreeMap<String, KnownPort>,
    /// The GUID of each fabric card, by PCI address.
    pub(super) guids: BTreeMap<String, u64>,
    /// The ports that were active until an administrator disabled them, in this boot or an earlier
    /// one.
    pub(super) turned_off: BTreeSet<String>,
    /// The ports that have been lent to a container or a virtual machine, in this boot or an
    /// earlier one.
    pub(super) lent: BTreeSet<String>,
    /// Where each port's interface was at the last scan.
    pub(super) attachments: BTreeMap<String, Attachment>,
    /// The MTU and the number of queues of each RoCE port's interface.
    pub(super) interface_settings: BTreeMap<String, (u64, usize)>,
    /// The network cards under the last preferred default route.
    pub(super) front_ends: BTreeSet<String>,
    /// The network cards that have had any default route since boot.
    pub(super) default_routes: BTreeSet<String>,
    /// Whether a routing table was unreadable at the last scan, so that any card may have one.
    pub(super) has_unknown_routes: bool,
    /// The PCI slots of the cards that manage NVSwitches.
    pub(super) switch_managers: BTreeSet<String>,
    /// The first routable GID that each RoCE port had.
    pub(super) gids: BTreeMap<String, Gid>,
    /// The names of the local NVMe drives that have worked, by PCI address.
    pub(super) drives: BTreeMap<String, String>,
    /// The check of each sensor whose fan or power supply has worked, by source and name.
    pub(super) sensors: BTreeMap<String, String>,
    /// The highest value seen for each measurement, such as a link's width.
    pub(super) best: BTreeMap<String, u32>,
    /// The device counts of the last boot, and the widths of the links that were narrow at its end. Each
    /// is expected until the machine has reached it again.
    pub(super) owed: BTreeMap<String, u32>,
    /// The local file systems that have been writable at any time since boot.
    pub(super) writable: BTreeSet<String>,
    pub(super) tallies: BTreeMap<String, Tally>,
    /// The circumstances under which the tallies were counted.
    pub(super) period: Period,
    /// When a counter first exceeded its check's limit in the last day, by component and check.
    pub(super) episodes: BTreeMap<String, u64>,
    /// Problems caused by a one-time event (a kernel log message or a counter increase) that stay
    /// active afterward, by check and component.
    pub(super) lasting: BTreeMap<String, BTreeMap<String, Lasting>>,
    /// Unresolved problems by check and component, including those that have not yet lasted long
    /// enough to be reported.
    pub(super) open: BTreeMap<String, BTreeMap<String, Open>>,
    /// The kernel log's identity, and the position of its first unread line.
    pub(super) log_position: Option<(String, u64)>,
    /// The last check settings from the control plane, as an encoded `GetMachineChecksResponse`.
    pub(super) settings: Vec<u8>,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct KnownPort {
    pub(super) name: String,
    pub(super) gbps: u32,
    pub(super) is_up: bool,
    /// When the port was found down, as long as a move of its interface may still explain that.
    pub(super) unconfirmed_ms: Option<u64>,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Attachment {
    /// The port's interface when it was last on the host.
    pub(super) interface: Option<Interface>,
    pub(super) phase: Phase,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Interface {
    pub(super) name: String,
    pub(super) index: Option<u64>,
}

/// An entry in the GID table of a RoCE port.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Gid {
    pub(super) index: u32,
    pub(super) is_ipv4: bool,
}

/// The stages of lending a port. Only in `OnHost` does an outage count against the port.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Phase {
    #[default]
    OnHost,
    /// The interface or the whole card is in another network namespace or a virtual machine.
    Away,
    /// The interface is back but disabled, as the host-device CNI plugin leaves it (`moveLinkOut`
    /// in containernetworking/plugins).
    Disabled,
    /// The interface is back and enabled, but its link is not up yet.
    Starting { since_ms: u64 },
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Lasting {
    pub(super) component: String,
    pub(super) message: String,
    pub(super) until_ms: u64,
    /// The counter increase that caused the problem, if any. The problem clears if the check's
    /// limit is raised to this value.
    pub(super) increase: Option<u64>,
    #[serde(default)]
    pub(super) effect: Effect,
}

/// The most that a problem may do to its node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) enum Effect {
    Warning,
    Hold,
    /// The action of its check.
    #[default]
    Action,
}

/// A time in which a machine's counters count together.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Period {
    /// Whether the machine is booting or in maintenance, which can make counters rise.
    pub(super) is_excused: bool,
    /// When the last maintenance ended, which also shows one that the agent has missed.
    pub(super) released_ms: u64,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Open {
    pub(super) component: String,
    pub(super) message: String,
    /// The time since which every reading has shown the problem.
    pub(super) since_ms: Option<u64>,
    /// Whether the problem has made the node unschedulable, not counting the boot grace period.
    pub(super) has_held: bool,
    pub(super) cleared_ms: Option<u64>,
}

const OF_PORTS: &[&str] = &["port-down", "port-missing", "port-rate"];
/// The device counts, each with the checks that compare it.
const COUNTS: [(&str, &[&str]); 4] = [
    ("ports", OF_PORTS),
    ("gbps", OF_PORTS),
    ("nvme", &["nvme-down", "nvme-missing"]),
    ("nvlinks", &["nvlink-down"]),
];

impl Memory {
    /// Returns the state to use in boot `boot_id`. After a reboot, only the expected device counts,
    /// the disabled and the lent ports, the kernel log position and the settings are kept.
    pub(super) fn in_boot(self, boot_id: String) -> Self {
        if boot_id == self.boot_id {
            return self;
        }
        let narrow = self.open.get("pcie-width").into_iter().flatten();
        let narrow = narrow.filter(|(_, one)| one.cleared_ms.is_none());
        let widths = narrow.map(|(address, _)| format!("{address} link_width"));
        let owed =
            COUNTS.into_iter().map(|(name, _)| name.to_owned()).chain(widths).filter_map(|name| {
                let count = *self.best.get(&name).max(self.owed.get(&name))?;
                Some((name, count))
            });
        let (owed, Self { turned_off, lent, log_position, settings, .. }) = (owed.collect(), self);
        Self { boot_id, owed, turned_off, lent, log_position, settings, ..Self::default() }
    }

    /// Notes which card is at a PCI address. A card that has replaced another one starts clean.
    pub(super) fn identify(&mut self, address: &str, guid: u64) {
        if self.guids.insert(address.to_owned(), guid).is_some_and(|before| before != guid) {
            let is_other = |key: &str| key.split(['/', ' ']).next() != Some(address);
            self.tallies.retain(|key, _| is_other(key));
            self.episodes.retain(|key, _| is_other(key));
            self.lasting.values_mut().for_each(|parts| parts.retain(|key, _| is_other(key)));
        }
    }

    /// Forgets the increases of all counters, and the holds for their first episodes.
    pub(super) fn count_anew(&mut self) {
        self.tallies.values_mut().for_each(Tally::clear);
        self.episodes.clear();
        self.best.retain(|name, _| !name.contains(" port-"));
        for (check, parts) in &mut self.lasting {
            let is_episode = |one: &Lasting| one.effect == Effect::Hold && one.increase.is_some();
            for (id, _) in parts.extract_if(.., |_, one| is_episode(one)) {
                self.open.get_mut(check).and_then(|open| open.remove(&id));
            }
        }
    }

    /// Forgets what a check remembers of the past, because an operator has cleared its fault.
    pub(super) fn accept(&mut self, check: &str) {
        let is_own = |name: &String| match COUNTS.iter().find(|(count, _)| count == name) {
            Some((_, checks)) => checks.contains(&check),
            None => check == "pcie-width",
        };
        let had_count = self.owed.extract_if(.., |name, _| is_own(name)).count() > 0;
        let had_event = self.lasting.remove(check).is_some_and(|parts| !parts.is_empty());
        if had_event {
            self.count_anew();
        }
        if had_count || had_event {
            self.open.remove(check);
        }
    }

    /// Records a value of the measurement `name`, and returns its highest value since boot.
    pub(super) fn best(&mut self, name: &str, value: u32) -> u32 {
        let best = self.best.entry(name.to_owned()).or_default();
        *best = value.max(*best);
        *best
    }
}
