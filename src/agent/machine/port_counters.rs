//! The error counters of fabric ports. Only ports that have been active are read, because reading
//! others can flood the kernel log (leptonai/gpud 1164).

use std::path::Path;

use super::{
    cards::Card,
    files::Unread,
    lent_ports,
    memory::Phase,
    port_flaps,
    scan::{Part, Scan, State},
};

/// Each counter's name, its check, and the value at which it saturates. Source: the counter widths
/// in the kernel's `drivers/infiniband/core/sysfs.c`.
const COUNTERS: [(&str, &str, u64); 5] = [
    ("symbol_error", "port-symbol-errors", 0xffff),
    ("local_link_integrity_errors", "port-link-errors", 0xf),
    ("excessive_buffer_overrun_errors", "port-link-errors", 0xf),
    ("link_error_recovery", "port-recoveries", 0xff),
    ("port_rcv_errors", "port-receive-errors", 0xffff),
];
const LINK_DOWNED_MAX: u64 = 0xff;
/// The error counters of AWS EFA devices. Source: aws/eks-node-monitoring-agent.
const EFA_COUNTERS: [&str; 4] = [
    "rx_drops",
    "retrans_timeout_events",
    "unresponsive_remote_events",
    "impaired_remote_conn_events",
];

pub(super) fn check(scan: &mut Scan<'_>, sys: &Path, cards: &[Card]) {
    for card in cards {
        let mut id = |name: &str| scan.files.text(&card.path.join("device").join(name));
        let is_efa = id("vendor").is_ok_and(|vendor| vendor == "0x1d0f")
            && id("device").is_ok_and(|device| device.starts_with("0xefa"));
        for number in &card.ports {
            let (id, name) = card.port(number);
            if scan.memory.ports.contains_key(&id) {
                check_port(scan, sys, (card, number), (&id, &name), is_efa);
            }
        }
    }
}

/// Counts a port's flaps from now on, ignoring the increases since its counters were last read.
pub(super) fn restart_flap_counters(
    scan: &mut Scan<'_>,
    sys: &Path,
    (card, number): (&Card, &str),
) {
    let downed = Some(card.path.join("ports").join(number).join("counters/link_downed"));
    let interface = card.interface(scan.files, number);
    let carrier = interface.map(|name| sys.join("class/net").join(name).join("carrier_down_count"));
    let counters = [downed, carrier].map(|path| scan.files.number(&path?).ok());
    port_flaps::set_baseline(scan, &card.port(number).0, counters);
}

fn check_port(
    scan: &mut Scan<'_>,
    sys: &Path,
    (card, number): (&Card, &str),
    part: Part<'_>,
    is_efa: bool,
) {
    let (folder, mut unknown) = (card.path.join("ports").join(number), Vec::new());
    let mut read = |scan: &mut Scan<'_>, path: &Path, sticks_at: u64| {
        let name = path.file_name().unwrap_or_default().display();
        match scan.files.number(path) {
            Ok(value) if value != sticks_at && value != u64::MAX => return Some(value),
            Ok(_) => unknown.push(format!("{name} is saturated")),
            Err(Unread::Missing) => {}
            Err(why) => unknown.push(format!("{name}: {why}")),
        }
        None
    };
    let efa = EFA_COUNTERS
        .iter()
        .filter(|_| is_efa)
        .map(|name| ("hw_counters", (*name, "efa-errors", u64::MAX)));
    for (subfolder, (name, check, sticks_at)) in
        COUNTERS.map(|one| ("counters", one)).into_iter().chain(efa)
    {
        if let Some(value) = read(scan, &folder.join(subfolder).join(name), sticks_at) {
            scan.count(check, part, name, value);
        }
    }
    let downed = read(scan, &folder.join("counters/link_downed"), LINK_DOWNED_MAX);
    let interface = card.interface(scan.files, number).map(|name| sys.join("class/net").join(name));
    let carrier =
        interface.as_ref().and_then(|path| read(scan, &path.join("carrier_down_count"), u64::MAX));
    let is_on = !card.is_turned_off(scan.files, sys, number)
        && lent_ports::phase(scan, part.0) == Phase::OnHost;
    // While a move may still explain an outage, the counters' increases wait for a later scan.
    let is_unconfirmed =
        scan.memory.ports.get(part.0).is_some_and(|known| known.unconfirmed_ms.is_some());
    if !(is_on && is_unconfirmed) {
        let counters = [downed, carrier].map(|value| value.filter(|_| is_on));
        port_flaps::check(scan, part, interface.as_deref(), counters);
    }
    if !unknown.is_empty() {
        let message =
            format!("some counters of port {} are unknown: {}", part.1, unknown.join("; "));
        scan.note("port-counters", part, State::Unknown, message);
    }
}
