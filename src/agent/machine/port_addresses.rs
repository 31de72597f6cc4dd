//! Checks that active fabric ports can be addressed: the GID tables of RoCE ports, and the IPoIB
//! interfaces of InfiniBand ports.
//!
//! Each IP address of a RoCE interface has entries in the port's table of global identifiers
//! (GIDs). Many jobs select one index for all ports, and fail if its entry has gone or moved
//! (NVIDIA/nccl 1333 and 2157). Source of the files: the kernel's `infiniband/core/sysfs.c`.

use std::{net::Ipv6Addr, path::Path};

use super::{
    auxiliary_cards::lower_interfaces,
    cards::Card,
    coverage::Source,
    files::{Files, Reading, Unread},
    memory::Gid,
    scan::{Scan, State},
};

const GID_CHECK: &str = "port-gid";
pub(super) const SOURCE: Source = Source { name: "gid-tables", checks: &[GID_CHECK] };
const MAX_ENTRIES: u32 = 256;
/// The number of empty entries in a row that ends a table. The kernel fills the first free entry.
const MAX_GAP: u32 = 16;

#[derive(Clone, Copy, PartialEq)]
enum Table {
    Empty,
    /// No entry is a routable RoCE v2 address of the host.
    Unroutable,
    Routable(Gid),
}

struct Port<T> {
    id: String,
    name: String,
    gbps: u32,
    value: T,
}

impl<T> Port<T> {
    /// Returns whether most ports of this rate match. Other rates belong to other networks.
    fn most_peers(&self, all: &[Self], matches: impl Fn(&T) -> bool) -> bool {
        let peers = all.iter().filter(|one| one.gbps == self.gbps);
        2 * peers.clone().filter(|one| matches(&one.value)).count() > peers.count()
    }
}

pub(super) fn check(scan: &mut Scan<'_>, sys: &Path, cards: &[Card]) {
    scan.not_present(SOURCE, "no active RoCE port of the host has a GID table");
    let (mut tables, mut interfaces) = (Vec::new(), Vec::new());
    for (card, number) in cards.iter().flat_map(|one| one.ports.iter().map(move |at| (one, at))) {
        let (id, name) = card.port(number);
        // A port that containers borrow gets its addresses from them.
        let known = scan.memory.ports.get(&id).filter(|_| !scan.memory.lent.contains(&id));
        let active = known.filter(|one| one.is_up && one.unconfirmed_ms.is_none());
        let Some(gbps) = active.map(|one| one.gbps) else { continue };
        if !card.is_roce(scan.files, number) {
            let value = is_ipoib_up(scan.files, card);
            interfaces.extend(value.map(|value| Port { id, name, gbps, value }));
            continue;
        }
        match read_table(scan.files, sys, card, number) {
            Ok(value) => {
                scan.watched(SOURCE);
                tables.push(Port { id, name, gbps, value });
            }
            Err(Unread::Missing) if !scan.memory.gids.contains_key(&id) => {}
            Err(why) => {
                let message = format!("cannot read the GID table of port {name}: {why}");
                scan.unreadable(SOURCE, &message);
                scan.note(GID_CHECK, (&id, &name), State::Unknown, message);
            }
        }
    }
    // Interfaces are still being configured just after a boot.
    if scan.absent() == State::Starting {
        return;
    }
    for port in &tables {
        let (state, what) = judge_table(scan, port, &tables);
        scan.note(GID_CHECK, (&port.id, &port.name), state, format!("port {} {what}", port.name));
    }
    for port in interfaces.iter().filter(|one| !one.value && one.most_peers(&interfaces, |up| *up))
    {
        let message =
            format!("the IPoIB interface of port {} is down, unlike on most ports", port.name);
        scan.note("port-ipoib", (&port.id, &port.name), State::Bad, message);
    }
}

/// Returns whether any of the card's interfaces is up, or `None` if no state is known.
fn is_ipoib_up(files: &mut Files, card: &Card) -> Option<bool> {
    let folder = card.path.join("device/net");
    let states =
        card.interfaces.iter().map(|name| files.text(&folder.join(name).join("operstate")));
    states.flatten().map(|state| state != "down").max()
}

/// Finds the entry that jobs use: the first with an IPv4 address, or else with a global IPv6 one.
fn read_table(files: &mut Files, sys: &Path, card: &Card, number: &str) -> Reading<Table> {
    let folder = card.path.join("ports").join(number);
    let (mut table, mut last_used) = (Table::Empty, 0);
    for index in 0..MAX_ENTRIES {
        let file = |name: &str| folder.join(name).join(index.to_string());
        let address = match files.parsed(&file("gids"), |text| text.parse::<Ipv6Addr>().ok()) {
            Err(Unread::Missing) if index > 0 => Ipv6Addr::UNSPECIFIED,
            address => address?,
        };
        if address.is_unspecified() {
            if index - last_used >= MAX_GAP {
                break;
            }
            continue;
        }
        last_used = index;
        // The addresses of Pods with macvlan interfaces come and go in the same table.
        let is_usable = !address.is_unicast_link_local()
            && files.text(&file("gid_attrs/types"))? == "RoCE v2"
            && files.text(&file("gid_attrs/ndevs")).map(|name| {
                card.interfaces.contains(&name) || !lower_interfaces(files, sys, &name).is_empty()
            })?;
        let gid = Gid { index, is_ipv4: address.to_ipv4_mapped().is_some() };
        table = match table {
            _ if is_usable && gid.is_ipv4 => return Ok(Table::Routable(gid)),
            Table::Routable(_) => table,
            _ if is_usable => Table::Routable(gid),
            _ => Table::Unroutable,
        };
    }
    Ok(table)
}

fn judge_table(scan: &mut Scan<'_>, port: &Port<Table>, all: &[Port<Table>]) -> (State, String) {
    let earlier = scan.memory.gids.get(&port.id).copied();
    let has_peers = port.most_peers(all, |one| matches!(one, Table::Routable(_)));
    let (state, what) = match (port.value, earlier) {
        (Table::Routable(gid), _) if gid.is_ipv4 || earlier.is_none_or(|one| !one.is_ipv4) => {
            let first = earlier.filter(|one| one.is_ipv4 == gid.is_ipv4).unwrap_or(gid);
            scan.memory.gids.insert(port.id.clone(), first);
            return judge_index(port, all, gid.index, first.index);
        }
        (_, Some(_)) => (State::Bad, "has lost its RoCE v2 GID; check its interface's IP address"),
        (Table::Empty, _) if has_peers => (State::Bad, "has an empty GID table, unlike most ports"),
        (Table::Empty, _) => (State::Warning, "has an empty GID table"),
        _ if has_peers => (
            State::Warning,
            "has no routable RoCE v2 GID, unlike most ports; check its interface's IP address",
        ),
        _ => (State::Good, "has no routable RoCE v2 GID, and is not known to need one"),
    };
    (state, what.to_owned())
}

/// Another index is only a warning, because NCCL 2.21 and later can find the index by themselves.
fn judge_index(port: &Port<Table>, all: &[Port<Table>], index: u32, first: u32) -> (State, String) {
    let common = all.iter().find_map(|one| match one.value {
        Table::Routable(gid) if port.most_peers(all, |other| *other == one.value) => {
            Some(gid.index)
        }
        _ => None,
    });
    let what = format!("has its RoCE v2 GID at index {index}");
    let (wanted, source) = match common {
        Some(common) if common != index => (common, "on most ports"),
        // A lower index means that a gap in the table has closed.
        _ if index > first => (first, "earlier"),
        _ => return (State::Good, what),
    };
    (State::Warning, format!("{what}, not {wanted} as {source}; jobs that set the index may fail"))
}
