//! What the scans have learned in this boot. It is saved, so that a restart of the agent forgets
//! neither a port that has worked nor an open problem.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::tally::Tally;

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Memory {
    pub(super) boot_id: String,
    /// The fabric ports that have been active, by PCI address and port number.
    pub(super) ports: BTreeMap<String, KnownPort>,
    /// The MTU and the number of queues of each RoCE port's interface.
    pub(super) interface_settings: BTreeMap<String, (u64, usize)>,
    /// The cards that have carried the default route.
    pub(super) default_routes: BTreeSet<String>,
    /// The names of the local NVMe drives that have worked, by PCI address.
    pub(super) drives: BTreeMap<String, String>,
    /// The highest value that each measure has had, such as a link's width.
    pub(super) best: BTreeMap<String, u32>,
    /// The counts that an earlier boot had, if it ended with a part missing. They apply until they
    /// are met, so that a reboot does not pass for a repair.
    pub(super) owed: BTreeMap<String, u32>,
    /// The local file systems that have been writable.
    pub(super) writable: BTreeSet<String>,
    pub(super) tallies: BTreeMap<String, Tally>,
    /// The problems that outlast their evidence, by check and part.
    pub(super) lasting: BTreeMap<String, BTreeMap<String, Lasting>>,
    /// The problems that are reported or about to be, by check and part.
    pub(super) open: BTreeMap<String, BTreeMap<String, Open>>,
    /// The kernel log's identity, and the position of its first unread line.
    pub(super) log_position: Option<(String, u64)>,
    /// The last settings from the group, as an encoded `GetMachineChecksResponse`.
    pub(super) settings: Vec<u8>,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct KnownPort {
    pub(super) name: String,
    pub(super) gbps: u32,
    pub(super) is_up: bool,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Lasting {
    pub(super) component: String,
    pub(super) message: String,
    pub(super) until_ms: u64,
    /// The increase of a counter. The problem ends if its limit is raised that far.
    pub(super) increase: Option<u64>,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Open {
    pub(super) component: String,
    pub(super) message: String,
    /// Since when every reading has shown the problem.
    pub(super) since_ms: Option<u64>,
    /// Whether the node was held for the problem, other than while it booted.
    pub(super) has_held: bool,
    pub(super) cleared_ms: Option<u64>,
}

impl Memory {
    /// Returns what still applies in the boot `boot_id`.
    pub(super) fn in_boot(self, boot_id: String) -> Self {
        if boot_id == self.boot_id {
            return self;
        }
        let has_failed = |checks: &[&str]| {
            let open = checks.iter().filter_map(|check| self.open.get(*check));
            open.flat_map(BTreeMap::values).any(|one| one.cleared_ms.is_none())
        };
        let of_ports: &[&str] = &["port-down", "port-missing", "port-rate", "card-fault"];
        let counts = [
            ("ports", of_ports),
            ("gbps", of_ports),
            ("nvme", &["nvme-down", "nvme-missing"]),
            ("nvlinks", &["nvlink-down"]),
        ];
        let owed = counts.into_iter().filter(|(_, checks)| has_failed(checks));
        let narrow = self.open.get("pcie-width").into_iter().flatten();
        let narrow = narrow.filter(|(_, one)| one.cleared_ms.is_none());
        let widths = narrow.map(|(address, _)| format!("{address} link_width"));
        let owed = owed.map(|(name, _)| name.to_owned()).chain(widths).filter_map(|name| {
            let count = *self.best.get(&name).max(self.owed.get(&name))?;
            Some((name, count))
        });
        let (owed, Self { log_position, settings, .. }) = (owed.collect(), self);
        Self { boot_id, owed, log_position, settings, ..Self::default() }
    }

    /// Records a value, and returns the highest of this boot.
    pub(super) fn best(&mut self, name: &str, value: u32) -> u32 {
        let best = self.best.entry(name.to_owned()).or_default();
        *best = value.max(*best);
        *best
    }
}
