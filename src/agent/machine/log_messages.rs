//! Recognizes kernel log messages about faults of the machine. The named sources are files of
//! Linux 6.12.

use std::path::Path;

use navarch_util::truncated;

use super::{
    cards::is_pci_address,
    mount_table::Mount,
    scan::{DAY_MS, MACHINE, Scan},
};
use crate::gpu::is_nvidia_gpu;

const UNTIL_REBOOT: u64 = u64::MAX;
const MAX_QUOTED_BYTES: usize = 200;
/// The checks for messages that start no repair by default.
const ERROR: &str = "kernel-log-error";
const WARNING: &str = "kernel-log-warning";

#[derive(Clone, Copy)]
struct Message<'a>(&'a str);

impl<'a> Message<'a> {
    fn has(self, texts: &[&str]) -> bool {
        texts.iter().any(|text| self.0.contains(text))
    }

    /// Returns the device name that follows `prefix`.
    fn name_after(self, prefix: &str) -> Option<&'a str> {
        let word = self.0.split_once(prefix)?.1.split(' ').next()?;
        Some(word.trim_end_matches([':', ',', ')'])).filter(|word| word.len() <= MAX_QUOTED_BYTES)
    }

    /// Returns the first PCI address, which is that of the device that the message is about.
    fn address(self) -> Option<&'a str> {
        // A log file's timestamp can look like an address, but has no four-digit domain.
        let is_address = |word: &&str| is_pci_address(word) && (12..=16).contains(&word.len());
        let words = self.0.split(' ').map(|word| word.trim_end_matches(':'));
        words.filter(is_address).find(|word| word.find(':') >= Some(4))
    }

    fn quoted(self) -> String {
        format!("kernel log: {}", truncated(self.0, MAX_QUOTED_BYTES))
    }
}

pub(super) fn read(scan: &mut Scan<'_>, sys: &Path, mounts: &[Mount], line: &str) {
    let message = Message(line);
    read_mlx5(scan, sys, message);
    read_efa(scan, message);
    read_pcie(scan, sys, message);
    read_drive(scan, message);
    read_file_system(scan, sys, mounts, message);
    read_memory(scan, message);
    // Source: `kernel/watchdog.c`. A job or a paused virtual machine can cause a lockup too.
    if message.has(&["soft lockup - CPU#", "Watchdog detected hard LOCKUP"]) {
        read_lockup(scan, message);
    }
}

/// One lockup is a warning. Repeated ones hold the node until they have stopped.
fn read_lockup(scan: &mut Scan<'_>, message: Message<'_>) {
    const LIMIT: u64 = 5;
    const WINDOW_MS: u64 = 600_000;
    scan.keep(WARNING, ("cpu", "cpu"), message.quoted(), DAY_MS);
    let tally = scan.memory.tallies.entry("cpu lockups".to_owned()).or_default();
    tally.add((!scan.is_earlier && !scan.is_once).into(), scan.now_ms);
    tally.forget(scan.now_ms, WINDOW_MS);
    if tally.within(WINDOW_MS, scan.now_ms) > LIMIT {
        let message = format!("more than {LIMIT} lockups within 10 minutes; {}", message.quoted());
        scan.keep(ERROR, ("cpu", "cpu"), message, WINDOW_MS);
    }
}

fn clear(scan: &mut Scan<'_>, check: &str, id: &str) {
    if let Some(parts) = scan.memory.lasting.get_mut(check) {
        parts.remove(id);
    }
}

/// Sources: `health.c`, `cmd.c`, `events.c` and `main.c` of `mlx5/core`.
fn read_mlx5(scan: &mut Scan<'_>, sys: &Path, message: Message<'_>) {
    const FAULTS: [&str; 2] = ["health compromised", "leak of a command resource"];
    const ERRORS: [&str; 3] =
        [": Fatal error ", "health recovery failed", "health recovery flow aborted"];
    let Some(address) = message.name_after("mlx5_core ").filter(|one| is_pci_address(one)) else {
        return;
    };
    let part = (address, address);
    // Virtual functions are ignored, because they belong to a job and fail when it is torn down.
    // A device that may be one gets only a warning.
    if message.has(&FAULTS) || message.has(&ERRORS) {
        let kind = if message.has(&FAULTS) { "card-fault" } else { ERROR };
        match scan.files.exists(&sys.join("bus/pci/devices").join(address).join("physfn")) {
            Ok(true) => {}
            Ok(false) => scan.keep(kind, part, message.quoted(), UNTIL_REBOOT),
            Err(_) => scan.keep("card-warning", part, message.quoted(), DAY_MS),
        }
    } else if message.has(&["High Temperature", "insufficient power on the PCIe slot"]) {
        scan.keep("card-warning", part, message.quoted(), DAY_MS);
    } else if message.has(&["health recovery succeeded"]) {
        clear(scan, "card-fault", address);
        clear(scan, ERROR, address);
    } else if message.has(&[": firmware version: "]) && !message.has(&["65535.65535"]) {
        // The driver starts the card again, as after a cloud has detached it for host maintenance.
        // A card that does not respond has all bits of its version set.
        clear(scan, ERROR, address);
    }
}

/// Source: `efa/efa_com.c`. Each timeout closes the admin queue, while the port stays active.
fn read_efa(scan: &mut Scan<'_>, message: Message<'_>) {
    const TIMEOUTS: [&str; 2] = [" for admin cmd ", "Wait for completion (polling) timeout"];
    if message.has(&["Admin queue is closed"]) || (message.has(&["efa "]) && message.has(&TIMEOUTS))
    {
        let name = message.address().unwrap_or("efa");
        scan.keep(ERROR, (name, name), message.quoted(), UNTIL_REBOOT);
    }
}

/// Sources: `pci/pcie/aer.c` and `dpc.c`. The kernel does not read an endpoint after a fatal error,
/// so `aer_dev_fatal` rises only for bridges.
fn read_pcie(scan: &mut Scan<'_>, sys: &Path, message: Message<'_>) {
    // Older kernels write "Uncorrected".
    const FATAL: [&str; 2] = ["severity=Uncorrectable (Fatal)", "severity=Uncorrected (Fatal)"];
    let address = match message.has(&FATAL) {
        true => message.address(),
        false => message.name_after("ERR_FATAL received from ").filter(|one| is_pci_address(one)),
    };
    let Some(address) = address else { return };
    let (part, device) = ((address, address), sys.join("bus/pci/devices").join(address));
    let is_card = scan.memory.ports.keys().any(|port| port.starts_with(address));
    let is_gpu = message.name_after("nvidia ") == Some(address) || is_nvidia_gpu(&device);
    match is_card || is_gpu {
        true => scan.keep(ERROR, part, message.quoted(), UNTIL_REBOOT),
        false => scan.keep(WARNING, part, message.quoted(), DAY_MS),
    }
}

/// Sources: `nvme/host/pci.c`, `block/blk-mq.c` and `md/raid*.c`.
fn read_drive(scan: &mut Scan<'_>, message: Message<'_>) {
    if message.has(&["Disabling device after reset failure"]) {
        let name = message.name_after("nvme ").unwrap_or_default();
        let known = scan.memory.drives.iter().find(|(_, known)| *known == name);
        // Count a failed NVMe reset only for a known local drive, because the kernel logs the same
        // message for network volumes. A local drive that never worked stays `dead` in sysfs, where
        // the `nvme-down` check finds it.
        if let Some(id) = known.map(|(id, _)| id.clone()) {
            scan.keep("nvme-missing", (&id, name), message.quoted(), UNTIL_REBOOT);
        }
    } else if let Some(name) = message.name_after("critical medium error, dev ") {
        // A CD drive holds a cloud's configuration or a BMC's virtual media.
        if !name.starts_with("sr") {
            scan.keep(WARNING, (name, name), message.quoted(), DAY_MS);
        }
    } else if let Some(word) = message.name_after("md/raid") {
        // The level comes first, as in `1:md0` and `0md0`.
        let array = word.trim_start_matches(|one: char| one.is_ascii_digit() || one == ':');
        if message.has(&["failing array", "Cannot continue operation", "continuing on 0 devices"]) {
            scan.keep(ERROR, (array, array), message.quoted(), UNTIL_REBOOT);
        } else if message.has(&["Disk failure on "]) {
            scan.keep(WARNING, (array, array), message.quoted(), DAY_MS);
        }
    }
}

/// Finds the failures that `mountinfo` may not show. Sources: `ext4/super.c` and `ioctl.c`,
/// `xfs/xfs_fsops.c` and `xfs_log.c`, and `btrfs/messages.c` and `disk-io.c`.
fn read_file_system(scan: &mut Scan<'_>, sys: &Path, mounts: &[Mount], message: Message<'_>) {
    const FAILURES: [&str; 5] = [
        "Remounting filesystem read-only",
        "shut down requested",
        "Shutting down filesystem",
        "Filesystem has been shut down",
        "): forced readonly",
    ];
    const MOUNTED: [&str; 4] = [
        "): mounted filesystem",
        "): first mount of filesystem",
        "Ending clean mount",
        "Ending recovery",
    ];
    let has_failed = message.has(&FAILURES);
    if !has_failed && !message.has(&MOUNTED) {
        return;
    }
    let name = ["-fs (", "XFS (", "(device "].into_iter().find_map(|one| message.name_after(one));
    let Some(name) = name else { return };
    // Only watched mounts count, because an error in a job's own disk image is not a machine fault.
    let mut watched = mounts.iter().filter(|mount| mount.is_watched());
    let Some(mount) = watched.find(|mount| mount.is_on(scan.files, sys, name)) else { return };
    let check = mount.failure_check(scan.files, Some(sys));
    match has_failed {
        true => scan.keep(check, (&mount.device, &mount.point), message.quoted(), UNTIL_REBOOT),
        false => clear(scan, check, &mount.device),
    }
}

/// Sources: `edac/edac_mc.c`, `mm/memory-failure.c` and `x86/kernel/cpu/mce/core.c`.
fn read_memory(scan: &mut Scan<'_>, message: Message<'_>) {
    const CONSUMED: [&str; 2] =
        ["due to hardware memory corruption", "Uncorrected hardware memory error"];
    if let Some(number) = message.name_after("EDAC MC").filter(|_| message.has(&[" UE "])) {
        let name = format!("mc{number}");
        scan.keep("memory-uncorrectable", (&name, &name), message.quoted(), UNTIL_REBOOT);
    } else if message.has(&CONSUMED) {
        scan.keep(ERROR, ("memory", "memory"), message.quoted(), UNTIL_REBOOT);
    } else if message.has(&["Machine check events logged", "Memory failure: "]) {
        scan.keep("memory-warning", MACHINE, message.quoted(), DAY_MS);
    }
}
