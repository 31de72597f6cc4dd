//! Finds the RDMA cards that are not part of the GPU fabric: the one that carries the machine's own
//! traffic, whose failure shows as missing heartbeats, and the one that manages NVSwitches.

use std::{collections::BTreeSet, path::Path};

use navarch_proto::api::GetMachineChecksResponse;

use super::{
    cards::{Card, slot},
    files::{Files, Unread},
    memory::Memory,
    ports,
    scan::{Finding, Scan},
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
    /// Returns the metric and the interface of each default route, or `None` if the table exists
    /// but cannot be read.
    fn default_routes(&self, scan: &mut Scan<'_>) -> Option<BTreeSet<(u32, String)>> {
        let text = match scan.files.text(&scan.proc_dir.join("net").join(self.file)) {
            Err(Unread::Missing) => String::new(),
            text => text.ok()?,
        };
        let routes = text.lines().filter_map(|line| {
            let field = |at: usize| line.split_ascii_whitespace().nth(at);
            field(self.mask).filter(|mask| mask.bytes().all(|digit| digit == b'0'))?;
            // Routes that reject their packets have one of these names.
            let name = field(self.interface).filter(|name| !["lo", "*"].contains(name))?;
            Some((
                u32::from_str_radix(field(self.metric)?, self.metric_radix).ok()?,
                name.to_owned(),
            ))
        });
        Some(routes.collect())
    }
}

/// Records which of the cards are auxiliary.
pub(super) fn classify(scan: &mut Scan<'_>, sys: &Path, cards: &[Card]) {
    let tables = TABLES.map(|table| table.default_routes(scan));
    scan.memory.has_unknown_routes = tables.contains(&None);
    let tables = tables.map(Option::unwrap_or_default);
    let all = tables.iter().flatten().map(|route| route.1.clone()).collect();
    scan.memory.default_routes.extend(cards_below(scan.files, sys, cards, all));
    // A failing card takes its route with it, so the last answer applies while there is no route.
    if let Some((routes, lowest)) = tables.iter().find_map(|one| Some((one, one.first()?.0))) {
        let preferred = routes.iter().filter(|route| route.0 == lowest);
        let preferred: Vec<_> = preferred.map(|route| route.1.clone()).collect();
        let is_tie = preferred.len() > 1;
        scan.memory.front_ends = cards_below(scan.files, sys, cards, preferred);
        // Equal routes over half of the cards or more are those of the rails.
        if is_tie && 2 * scan.memory.front_ends.len() >= cards.len() {
            scan.memory.front_ends.clear();
        }
    }
    for card in cards {
        if manages_switches(scan.files, card, cards) {
            scan.memory.switch_managers.insert(slot(&card.address).to_owned());
        }
    }
}

/// Returns whether a finding is about a card that may be a standby for the machine's own traffic
/// instead of a rail. It starts no repair, unless the pool sets the action or expects the port.
pub(super) fn may_be_standby(
    memory: &Memory,
    settings: &GetMachineChecksResponse,
    finding: &Finding,
) -> bool {
    let (check, pool) = (&*finding.check, settings.checks.as_ref());
    let is_set =
        pool.and_then(|pool| pool.checks.get(check)).is_some_and(|one| !one.action.is_empty());
    let expectations = [pool.and_then(|pool| pool.expect.as_ref()), settings.majority.as_ref()];
    let is_expected = ports::CHECKS.contains(&check)
        && expectations.iter().flatten().any(|one| one.ports.is_some());
    let is_routed = memory.default_routes.contains(ports::address_of(&finding.id));
    (is_routed || (memory.has_unknown_routes && check.starts_with("port-")))
        && (check.starts_with("port-") || check.starts_with("pcie-"))
        && !is_set
        && !is_expected
}

/// Returns the addresses of the cards below the `pending` interfaces.
fn cards_below(
    files: &mut Files,
    sys: &Path,
    cards: &[Card],
    mut pending: Vec<String>,
) -> BTreeSet<String> {
    let mut seen = BTreeSet::new();
    while let Some(name) = pending.pop() {
        if seen.insert(name.clone()) {
            pending.extend(lower_interfaces(files, sys, &name));
        }
    }
    let routed = cards.iter().filter(|card| card.interfaces.iter().any(|one| seen.contains(one)));
    routed.map(|card| card.address.clone()).collect()
}

/// Returns the interfaces directly below a bond, a bridge or a VLAN.
pub(super) fn lower_interfaces(files: &mut Files, sys: &Path, name: &str) -> Vec<String> {
    let entries = files.names(&sys.join("class/net").join(name)).unwrap_or_default();
    entries.iter().filter_map(|entry| entry.strip_prefix("lower_")).map(str::to_owned).collect()
}

/// Recognizes the NVSwitch management card of an HGX B200 or B300 without its vital product data,
/// which only root can read. It has four InfiniBand functions in one slot
/// (Mellanox/nic-configuration-operator 496), at 100 Gbit/s (measured in scitix/sichek).
fn manages_switches(files: &mut Files, card: &Card, cards: &[Card]) -> bool {
    cards.iter().filter(|one| slot(&one.address) == slot(&card.address)).count() == 4
        && !card.is_roce(files, "1")
        && files.parsed(&card.path.join("ports/1/rate"), ports::gbps) == Ok(100)
        && files.text(&card.path.join("device/vpd")).is_err()
}
