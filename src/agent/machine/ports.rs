//! Checks the state and rate of fabric ports. A port that was never up is not a fault, unless the
//! machine has fewer ports than expected.

use std::{collections::BTreeSet, path::Path};

use super::{
    cards::{Card, count_passed_through, is_passed_through, slot},
    coverage::Source,
    files::Files,
    lent_ports,
    memory::KnownPort,
    scan::{MACHINE, Part, Scan, State},
};

pub(super) const CHECKS: [&str; 3] = ["port-down", "port-missing", "port-rate"];
pub(super) const SOURCE: Source = Source { name: "fabric-ports", checks: &CHECKS };
/// How long a RoCE port that has gone down is unknown, which is until the next regular scan. The
/// kernel closes an interface before moving it, so one reading cannot distinguish a move from a
/// fault.
const CONFIRM_MS: u64 = 3_000;

/// The ports that count toward the machine's expected number of ports.
#[derive(Default)]
struct Working {
    /// The rate of each active port in Gbit/s, if known.
    rates: Vec<Option<u32>>,
    /// The part of `rates` that belongs to auxiliary cards.
    auxiliary: Vec<Option<u32>>,
    /// Whether a fabric port has not been active since boot.
    has_unused: bool,
    /// The number of ports whose state is unknown or whose problem is reported separately.
    others: u32,
    /// The number of ports that have been administratively disabled since an earlier boot.
    turned_off: u32,
}

/// Parses `4: ACTIVE`. `5: ACTIVE_DEFER` is an active port that is recovering from an error.
fn state(text: &str) -> Option<(bool, String)> {
    let (number, name) = text.split_once(':')?;
    let number: u8 = number.parse().ok().filter(|number| (1..=5).contains(number))?;
    Some((number >= 4, name.trim().chars().filter(char::is_ascii_graphic).take(16).collect()))
}

/// Parses `400 Gb/sec (4X NDR)` and `2.5 Gb/sec (1X SDR)`.
pub(super) fn gbps(text: &str) -> Option<u32> {
    text.split_once(" Gb/sec")?.0.split('.').next()?.parse().ok().filter(|gbps| *gbps > 0)
}

pub(super) fn is_active(files: &mut Files, card: &Card, number: &str) -> bool {
    let path = card.path.join("ports").join(number).join("state");
    files.parsed(&path, state).is_ok_and(|(is_up, _)| is_up)
}

/// Checks all ports. If `waits` is false, an outage needs no second reading.
pub(super) fn check(scan: &mut Scan<'_>, sys: &Path, cards: &[Card], waits: bool) {
    let (mut working, mut present) = (Working::default(), BTreeSet::new());
    scan.not_present(SOURCE, "no InfiniBand, RoCE or EFA card");
    for card in cards {
        if card.ports.is_empty() {
            // The card has at least one port. Those that have worked are counted below.
            let is_known = scan.memory.ports.keys().any(|id| address_of(id) == card.address);
            working.others += u32::from(!is_known);
            scan.unreadable(SOURCE, &format!("cannot list the ports of card {}", card.name));
        }
        for number in &card.ports {
            scan.watched(SOURCE);
            present.insert(card.port(number).0);
            check_port(scan, sys, (card, number), waits, &mut working);
        }
    }
    for (id, known) in scan.memory.ports.clone() {
        if !present.contains(&id) {
            working.others += 1;
            check_missing(scan, sys, cards, (&id, &known.name));
        }
    }
    check_expected(scan, sys, &working);
    check_without_auxiliary(scan, sys, &working);
}

fn is_auxiliary(scan: &Scan<'_>, card: &Card) -> bool {
    scan.memory.front_ends.contains(&card.address)
        || scan.memory.switch_managers.contains(slot(&card.address))
}

fn check_port(
    scan: &mut Scan<'_>,
    sys: &Path,
    (card, number): (&Card, &str),
    waits: bool,
    working: &mut Working,
) {
    let ((id, name), folder) = (card.port(number), card.path.join("ports").join(number));
    let (part, is_exempt) = ((&*id, &*name), is_auxiliary(scan, card));
    if is_exempt {
        scan.memory.ports.remove(&id);
    }
    let (is_up, state) = match scan.files.parsed(&folder.join("state"), state) {
        Ok(state) => state,
        Err(why) => {
            working.others += 1;
            let message = format!("cannot read the state of port {name}: {why}");
            scan.unreadable(SOURCE, &message);
            return scan.note("port-down", part, State::Unknown, message);
        }
    };
    if !is_up && is_exempt {
        let message = format!("port {name} is {state}, but is not part of the fabric");
        return scan.note("port-down", part, State::Good, message);
    }
    if !is_up {
        let (found, detail) = diagnose_outage(scan, sys, (card, number), &state, waits, working);
        return scan.note("port-down", part, found, format!("port {name} is {state}{detail}"));
    }
    if scan.memory.ports.get(&id).is_some_and(|one| one.is_up && one.unconfirmed_ms.is_some()) {
        count_outage(scan, &id);
        scan.note("port-down", part, State::Bad, format!("port {name} was down briefly"));
    }
    scan.memory.turned_off.remove(&id);
    check_rate(scan, &folder, (part, &state, is_exempt), working);
}

/// Returns the check state of a port that is down, and the end of its message.
fn diagnose_outage(
    scan: &mut Scan<'_>,
    sys: &Path,
    (card, number): (&Card, &str),
    state: &str,
    waits: bool,
    working: &mut Working,
) -> (State, String) {
    let (id, now_ms) = (card.port(number).0, scan.now_ms);
    if let Some((found, cause)) = lent_ports::explain_outage(scan, &id) {
        working.others += 1;
        return (found, format!(", {cause}"));
    }
    let Some(known) = scan.memory.ports.get_mut(&id) else {
        let was_set_down = scan.memory.turned_off.contains(&id);
        working.turned_off +=
            u32::from(was_set_down && card.is_turned_off(scan.files, sys, number));
        // The second port of the card with the default route often has no cable.
        working.has_unused |=
            scan.memory.front_ends.iter().all(|one| slot(one) != slot(&card.address));
        // In these states the physical link is up, so the port is cabled to a running peer.
        if ["INIT", "ARMED"].contains(&state) && scan.absent() == State::Bad {
            return (
                State::Warning,
                ", although its link is up; check the subnet manager".to_owned(),
            );
        }
        return (State::Good, ", but is ignored because it is not known to be in use".to_owned());
    };
    working.others += 1;
    let is_turned_off = card.is_turned_off(scan.files, sys, number);
    if known.is_up && card.interface(scan.files, number).is_some() {
        known.unconfirmed_ms = known.unconfirmed_ms.or(Some(now_ms));
    }
    known.is_up &= !is_turned_off;
    known.unconfirmed_ms =
        known.unconfirmed_ms.filter(|at_ms| waits && now_ms < at_ms.saturating_add(CONFIRM_MS));
    if known.unconfirmed_ms.is_some() {
        return (State::Unknown, ", but its interface may be moving to a container".to_owned());
    }
    if is_turned_off {
        scan.memory.turned_off.insert(id);
        return (State::Held, ", because its interface was disabled".to_owned());
    }
    if std::mem::take(&mut known.is_up) {
        count_outage(scan, &id);
    }
    let path = card.path.join("ports").join(number).join("phys_state");
    let physical = scan
        .files
        .parsed(&path, |text| Some(text.split_once(": ")?.1.chars().take(32).collect::<String>()));
    let physical = physical.map(|one| format!(" ({one})")).unwrap_or_default();
    (State::Bad, format!("{physical}, and was active earlier"))
}

fn count_outage(scan: &mut Scan<'_>, id: &str) {
    scan.memory.tallies.entry(format!("{id} state")).or_default().add(1, scan.now_ms);
}

/// Checks that an active port has not dropped below its earlier link rate.
fn check_rate(
    scan: &mut Scan<'_>,
    folder: &Path,
    (part, state, is_exempt): (Part<'_>, &str, bool),
    working: &mut Working,
) {
    let (id, name) = part;
    let rate = scan.files.parsed(&folder.join("rate"), gbps);
    let shown = rate.as_ref().map(|gbps| format!(" at {gbps} Gbit/s")).unwrap_or_default();
    scan.note("port-down", part, State::Good, format!("port {name} is {state}{shown}"));
    if is_exempt {
        working.auxiliary.push(rate.clone().ok());
        return working.rates.push(rate.ok());
    }
    let known = scan.memory.ports.entry(id.to_owned()).or_default();
    let best = known.gbps.max(rate.clone().unwrap_or(0));
    *known = KnownPort { name: name.to_owned(), gbps: best, is_up: true, unconfirmed_ms: None };
    // A port that reaches the configured rate passes, even if it was faster earlier.
    let least = scan.configured().and_then(|one| one.gbps).map_or(best, |gbps| gbps.min(best));
    match rate {
        Ok(gbps) if gbps < least => {
            working.others += 1;
            let message = format!("port {name} runs at {gbps} Gbit/s, down from {best} Gbit/s");
            scan.note("port-rate", part, State::Bad, message);
        }
        Err(why) if best > 0 => {
            working.rates.push(None);
            let message = format!("cannot read the rate of port {name}: {why}");
            scan.note("port-rate", part, State::Unknown, message);
        }
        rate => working.rates.push(rate.ok()),
    }
}

fn check_missing(scan: &mut Scan<'_>, sys: &Path, cards: &[Card], (id, name): (&str, &str)) {
    let address = address_of(id);
    // Bonding a card's interfaces merges its PCI functions into one device, so a port can disappear
    // without a fault.
    let is_bond = |card: &Card| card.name.contains("bond") && slot(&card.address) == slot(address);
    let (state, what) = if cards.iter().any(is_bond) {
        (State::Good, "has joined a bond")
    } else if cards.iter().any(|card| card.address == address) {
        (State::Unknown, "is missing, but its network card is still present")
    } else {
        match is_passed_through(scan.files, sys, address, "infiniband") {
            Ok(true) => {
                lent_ports::note_away(scan, id);
                (State::Unknown, "is in use by a virtual machine or a container")
            }
            Ok(false) => (State::Bad, "has disappeared along with its network card"),
            Err(_) => (State::Unknown, "is not listed, and its PCI device does not respond"),
        }
    };
    scan.note("port-missing", (id, name), state, format!("port {name} ({address}) {what}"));
}

/// Counts the ports that are not known to be slower than `gbps`.
fn count_at_least(rates: &[Option<u32>], gbps: u32) -> u32 {
    let fast = rates.iter().filter(|rate| rate.is_none_or(|rate| rate >= gbps));
    u32::try_from(fast.count()).unwrap_or(u32::MAX)
}

/// Reports a machine that reaches its configured number of ports only with auxiliary ones. This
/// starts no repair, because the number may be meant to include them.
fn check_without_auxiliary(scan: &mut Scan<'_>, sys: &Path, working: &Working) {
    let Some((Some(wanted), gbps)) = scan.configured().map(|one| (one.ports, one.gbps)) else {
        return;
    };
    let [all, auxiliary] =
        [&working.rates, &working.auxiliary].map(|rates| count_at_least(rates, gbps.unwrap_or(0)));
    let active = all - auxiliary;
    let missing = wanted.saturating_sub(active + working.others);
    // On a machine with one network, the fabric also carries the default route.
    if missing == 0 || missing > auxiliary || (missing == wanted && wanted == auxiliary) {
        return;
    }
    let (state, cause) = match explain_shortfall(scan, sys, missing, working.turned_off) {
        _ if missing == auxiliary && !working.has_unused => (State::Warning, ""),
        (State::Bad, cause) => (State::Held, cause),
        other => other,
    };
    let rate = gbps.map(|gbps| format!(" at {gbps} Gbit/s")).unwrap_or_default();
    let message = format!(
        "{active} fabric ports are active{rate}, but {wanted} are expected, as configured (ports \
         that carry the default route or manage NVSwitches do not count){cause}"
    );
    scan.note("port-down", MACHINE, state, message);
}

/// Compares all ports with the expected number and rate. Auxiliary ports count here, as they do in
/// the numbers that other nodes report.
fn check_expected(scan: &mut Scan<'_>, sys: &Path, working: &Working) {
    let at_least = |gbps: u32| count_at_least(&working.rates, gbps);
    let fastest = working.rates.iter().flatten().max().copied().unwrap_or(0);
    let best = scan.memory.best("gbps", fastest);
    // Only the fastest ports count toward the expected number of fabric ports. Slower ports serve
    // another network, such as the storage network.
    let (before, count) = (scan.memory.best("gbps of ports", 0), at_least(best));
    if best > before {
        scan.memory.best.remove("ports");
    }
    scan.memory.best("gbps of ports", best);
    scan.memory.best("ports", count);
    let ports = scan.expected("ports", |one| one.ports, count);
    let owes_ports = scan.memory.owed.contains_key("ports");
    let mut rate = scan.expected("gbps", |one| one.gbps, if owes_ports { 0 } else { fastest });
    // If the pool configures a port count but no rate, no particular rate is expected.
    if scan.configured().is_some_and(|one| one.ports.is_some() && one.gbps.is_none()) {
        rate = None;
    }
    let active = at_least(0);
    let (check, expected, missing, message) = match (&ports, &rate) {
        (Some(ports), _) if active + working.others < ports.count => (
            "port-down",
            ports,
            ports.count - active - working.others,
            format!(
                "{active} fabric ports are active, but {} are expected, {}",
                ports.count, ports.source
            ),
        ),
        (_, Some(rate)) => {
            let wanted = ports.as_ref().map_or(active.min(1), |ports| ports.count);
            let (fast, gbps) = (at_least(rate.count), rate.count);
            if fast + working.others >= wanted {
                return;
            }
            let source = rate.source;
            (
                "port-rate",
                ports.as_ref().filter(|one| one.is_of_peers).unwrap_or(rate),
                wanted - fast - working.others,
                format!(
                    "{fast} fabric ports run at {gbps} Gbit/s, but {wanted} are expected, {source}"
                ),
            )
        }
        _ => return,
    };
    let (state, cause) = explain_shortfall(scan, sys, missing, working.turned_off);
    scan.note(check, MACHINE, expected.shortfall(state), message + cause);
}

/// Returns the check state for a machine with `missing` fewer ports than expected, and a message
/// suffix that names any harmless cause, such as a disabled interface.
fn explain_shortfall(
    scan: &mut Scan<'_>,
    sys: &Path,
    missing: u32,
    turned_off: u32,
) -> (State, &'static str) {
    if missing <= turned_off {
        return (State::Held, "; a network interface was administratively disabled");
    }
    let known: Vec<_> = scan.memory.ports.keys().map(|id| address_of(id)).collect();
    if missing - turned_off <= count_passed_through(scan.files, sys, "infiniband", &known) {
        return (
            State::Warning,
            "; the missing ports may be passed through to a virtual machine or a container",
        );
    }
    (scan.absent(), "")
}

/// Returns the PCI address in a port's ID.
pub(super) fn address_of(id: &str) -> &str {
    id.rsplit_once('/').map_or(id, |(address, _)| address)
}
