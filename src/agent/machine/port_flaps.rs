//! Counts how often a fabric port went down. There are three sources: the card's `link_downed`
//! counter, the interface's carrier counter, and polling of the port's state. Each can miss flaps,
//! so the highest count is used.

use std::path::Path;

use super::scan::{Part, Scan};

const WARNING: &str = "port-downed";
const CHECKS: [&str; 3] = [WARNING, "port-flaps", "port-flaps-daily"];
const CARD_COUNTER: &str = "link_downed";

/// Checks one port for flapping. `interface` is the sysfs directory of a RoCE port's interface.
pub(super) fn check(
    scan: &mut Scan<'_>,
    part: Part<'_>,
    interface: Option<&Path>,
    [downed, carrier]: [Option<u64>; 2],
) {
    let windows = CHECKS.map(|check| scan.rule(check).window_ms);
    let (keep_ms, now_ms) = (windows.into_iter().max().unwrap_or(0), scan.now_ms);
    let is_reconfigured = interface.is_some_and(|path| settings_changed(scan, part, path));
    let trusts_only_card = interface.is_some_and(|path| drops_carrier_for_settings(scan, path));
    let mut counts = [0; 3];
    for (source, value) in [(CARD_COUNTER, downed), ("carrier", carrier), ("state", None)] {
        let tally = scan.memory.tallies.entry(format!("{} {source}", part.0)).or_default();
        if is_reconfigured {
            *tally = Default::default();
        }
        match value {
            Some(value) => tally.read(value, now_ms, keep_ms),
            None => tally.restart(),
        }
        tally.forget(now_ms, keep_ms);
        for ((check, window_ms), count) in CHECKS.into_iter().zip(windows).zip(&mut counts) {
            if check == WARNING || source == CARD_COUNTER || !trusts_only_card {
                *count = tally.within(window_ms, now_ms).max(*count);
            }
        }
    }
    for (check, count) in CHECKS.into_iter().zip(counts) {
        let (key, kept) = (format!("{} {check}", part.0), u32::try_from(count).unwrap_or(u32::MAX));
        if scan.memory.best.insert(key, kept).unwrap_or(0) < kept {
            let times = if count == 1 { "once".to_owned() } else { format!("{count} times") };
            scan.limit(check, part, count, &format!("port {} went down {times}", part.1));
        }
    }
}

/// Makes the counters' current values the baseline, so that their latest increases are no flaps.
pub(super) fn set_baseline(scan: &mut Scan<'_>, id: &str, [downed, carrier]: [Option<u64>; 2]) {
    for (source, value) in [(CARD_COUNTER, downed), ("carrier", carrier)] {
        let tally = scan.memory.tallies.entry(format!("{id} {source}")).or_default();
        tally.restart();
        if let Some(value) = value {
            tally.read(value, scan.now_ms, u64::MAX);
        }
    }
}

/// Returns whether the interface's MTU or queue count has changed since the last reading. Many
/// drivers restart the link to apply such a change, which must not count as a flap.
fn settings_changed(scan: &mut Scan<'_>, part: Part<'_>, interface: &Path) -> bool {
    let mtu = scan.files.number(&interface.join("mtu"));
    let (Ok(mtu), Ok(queues)) = (mtu, scan.files.names(&interface.join("queues"))) else {
        return false;
    };
    let settings = (mtu, queues.len());
    let before = scan.memory.interface_settings.insert(part.0.to_owned(), settings);
    before.is_some_and(|before| before != settings)
}

/// Returns whether the interface uses the mlx5 driver. That driver takes the carrier and the port
/// down for configuration changes that are not visible in sysfs, such as ring sizes. Source:
/// `mlx5e_switch_priv_channels` in the kernel's `en_main.c`.
fn drops_carrier_for_settings(scan: &mut Scan<'_>, interface: &Path) -> bool {
    scan.files.link(&interface.join("device/driver")).is_ok_and(|name| name == "mlx5_core")
}
