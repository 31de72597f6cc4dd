//! Finds the RDMA cards that are not part of the GPU fabric: the one that carries the machine's own
//! traffic, whose failure shows as missing heartbeats, and the one that manages NVSwitches.

use std::{collections::BTreeSet, path::Path};

use super::{
    cards::{Card, slot},
    files::Files,
    ports,
    scan::Scan,
};

/// A routing table in `/proc/net`, with the positions of its columns. Sources: `fib_route_seq_show`
/// and `ipv6_route_native_seq_show` in the kernel.
struct Table {
    file: &'static str,
    mask: usize,
    metric: usize,
    metric_radix: u32,
    interface: usize,
}

/// IPv4 comes first, because router advertisements can give every rail an IPv6 default route
/// (kubernetes-sigs/dranet 138).
const TABLES: [Table; 2] = [
    Table { file: "route", mask: 7, metric: 6, metric_radix: 10, interface: 0 },
    Table { file: "ipv6_route", mask: 1, metric: 5, metric_radix: 16, interface: 9 },
];

impl Table {
    /// Returns the interfaces of the default routes with the lowest metric, if there is any.
    fn preferred(&self, text: &str) -> Option<BTreeSet<String>> {
        let routes = text.lines().filter_map(|line| {
            let field = |at: usize| line.split_ascii_whitespace().nth(at);
            field(self.mask).filter(|mask| mask.bytes().all(|digit| digit == b'0'))?;
            // Routes that reject their packets have one of these names.
            let name = field(self.interface).filter(|name| !["lo", "*"].contains(name))?;
            Some((u32::from_str_radix(field(self.metric)?, self.metric_radix).ok()?, name))
        });
        let routes: Vec<_> = routes.collect();
        let lowest = routes.iter().min()?.0;
        Some(routes.iter().filter(|one| one.0 == lowest).map(|one| one.1.to_owned()).collect())
    }
}

/// Records which of the cards are auxiliary.
pub(super) fn classify(scan: &mut Scan<'_>, sys: &Path, cards: &[Card]) {
    // A failing card takes its route with it, so the last answer applies while there is no route.
    if let Some(routed) = routed(scan, sys, cards) {
        scan.memory.default_routes = routed;
    }
    for card in cards {
        if manages_switches(scan.files, card, cards) {
            scan.memory.switch_managers.insert(slot(&card.address).to_owned());
        }
    }
}

pub(super) fn is_auxiliary(scan: &Scan<'_>, card: &Card) -> bool {
    scan.memory.default_routes.contains(&card.address)
        || scan.memory.switch_managers.contains(slot(&card.address))
}

/// Returns the addresses of the cards under the preferred default route.
fn routed(scan: &mut Scan<'_>, sys: &Path, cards: &[Card]) -> Option<BTreeSet<String>> {
    let preferred = TABLES.iter().find_map(|table| {
        table.preferred(&scan.files.text(&scan.proc_dir.join("net").join(table.file)).ok()?)
    })?;
    let is_tie = preferred.len() > 1;
    let (mut pending, mut seen) = (Vec::from_iter(preferred), BTreeSet::new());
    while let Some(name) = pending.pop() {
        if seen.insert(name.clone()) {
            pending.extend(lower_interfaces(scan.files, sys, &name));
        }
    }
    let routed = cards.iter().filter(|card| card.interfaces.iter().any(|one| seen.contains(one)));
    let routed: BTreeSet<_> = routed.map(|card| card.address.clone()).collect();
    // Equal routes over half of the cards or more are those of the rails.
    Some(if is_tie && 2 * routed.len() >= cards.len() { BTreeSet::new() } else { routed })
}

/// Returns the interfaces directly below a bond, a bridge or a VLAN.
pub(super) fn lower_interfaces(files: &mut Files, sys: &Path, name: &str) -> Vec<String> {
    let entries = files.names(&sys.join("class/net").join(name)).unwrap_or_default();
    entries.iter().filter_map(|entry| entry.strip_prefix("lower_")).map(str::to_owned).collect()
}

/// Recognizes the NVSwitch management card of an HGX B200 or B300 without its vital product data,
/// which only root can read. It has four InfiniBand functions in one slot
/// (Mellanox/nic-configuration-operator 496), at 100 Gbit/s.
fn manages_switches(files: &mut Files, card: &Card, cards: &[Card]) -> bool {
    cards.iter().filter(|one| slot(&one.address) == slot(&card.address)).count() == 4
        && !card.is_roce(files, "1")
        && files.parsed(&card.path.join("ports/1/rate"), ports::gbps) == Ok(100)
        && files.text(&card.path.join("device/vpd")).is_err()
}
