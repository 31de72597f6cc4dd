//! Follows the fabric ports that are lent to containers and virtual machines.
//!
//! CNI plugins move a RoCE port's interface into each Pod's network namespace. The kernel closes
//! the interface for each move (`__dev_change_net_namespace` in `net/core/dev.c`), and the port is
//! down until the interface runs again (`mlx5_query_port_roce` in
//! `drivers/infiniband/hw/mlx5/main.c`). Neither that outage nor the counters that it raises are
//! evidence of a fault.

use std::path::Path;

use super::{
    cards::Card,
    lent_ports::{forget_outage, note_away},
    memory::{Attachment, Interface, Phase},
    port_counters, ports,
    scan::Scan,
};

/// How long a link may take to come up after its interface was returned or enabled.
const LINK_UP_MS: u64 = 60_000;

/// Records where the interface of each port is. This must precede the checks of the ports.
pub(super) fn follow(scan: &mut Scan<'_>, sys: &Path, cards: &[Card]) {
    for card in cards {
        for number in &card.ports {
            follow_port(scan, sys, card, number);
        }
    }
}

fn follow_port(scan: &mut Scan<'_>, sys: &Path, card: &Card, number: &str) {
    let id = card.port(number).0;
    let before = scan.memory.attachments.get(&id).cloned().unwrap_or_default();
    let interface = card.interface(scan.files, number).map(|name| Interface {
        name: name.to_owned(),
        index: scan.files.number(&sys.join("class/net").join(name).join("ifindex")).ok(),
    });
    // sysfs lists only the interfaces of one namespace, so the card's `net` directory appears empty.
    let is_away = interface.is_none()
        && card.is_roce(scan.files, number)
        && card.interfaces.len() < card.ports.len()
        && (before.interface.is_some()
            || scan.files.exists(&card.path.join("device/net")) != Ok(false));
    if is_away {
        return note_away(scan, &id);
    }
    // An interface that left and came back between two scans may have a new name or index.
    let is_replaced = scan.memory.ports.contains_key(&id)
        && before.interface.as_ref().zip(interface.as_ref()).is_some_and(|(old, new)| {
            old.name != new.name || old.index.zip(new.index).is_some_and(|(old, new)| old != new)
        });
    let last = if is_replaced { Phase::Away } else { before.phase };
    if last == Phase::Away {
        scan.memory.lent.insert(id.clone());
        // The port's prefetched state may predate the move.
        scan.files.discard_prefetched();
    }
    let phase = match scan.memory.lent.contains(&id) {
        true => phase_on_host(scan, sys, (card, number), last),
        false => Phase::OnHost,
    };
    if (last, phase) != (Phase::OnHost, Phase::OnHost) {
        forget_outage(scan, &id);
    }
    if last != Phase::OnHost && phase == Phase::OnHost {
        port_counters::restart_flap_counters(scan, sys, (card, number));
    }
    let interface = interface.or(before.interface);
    scan.memory.attachments.insert(id, Attachment { interface, phase });
}

/// Returns the phase of a port that has been lent, and whose interface is now on the host.
fn phase_on_host(
    scan: &mut Scan<'_>,
    sys: &Path,
    (card, number): (&Card, &str),
    last: Phase,
) -> Phase {
    if card.is_turned_off(scan.files, sys, number) {
        return Phase::Disabled;
    }
    let since_ms = match last {
        Phase::OnHost => return Phase::OnHost,
        Phase::Starting { since_ms } => since_ms,
        Phase::Away | Phase::Disabled => scan.now_ms,
    };
    let is_overdue = scan.now_ms >= since_ms.saturating_add(LINK_UP_MS);
    match is_overdue || ports::is_active(scan.files, card, number) {
        true => Phase::OnHost,
        false => Phase::Starting { since_ms },
    }
}
