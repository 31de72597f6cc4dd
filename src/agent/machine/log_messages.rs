//! Recognizes kernel log messages about faults of network cards, memory, drives and file systems.
//! Sources: the kernel's `mlx5/core/health.c`, `cmd.c` and `events.c`, `nvme/host/pci.c`,
//! `edac/edac_mc.c` and `ext4/super.c`.

use std::path::Path;

use super::{
    cards::is_pci_address,
    mounts::Mount,
    scan::{DAY_MS, MACHINE, Scan},
};

const UNTIL_REBOOT: u64 = u64::MAX;
const CARD_FAULTS: [&str; 2] = ["health compromised", "leak of a command resource"];
const CARD_WARNINGS: [&str; 2] = ["High Temperature", "insufficient power on the PCIe slot"];
const MEMORY_WARNINGS: [&str; 2] = ["Machine check events logged", "Memory failure: "];

pub(super) fn read(scan: &mut Scan<'_>, sys: &Path, mounts: &[Mount], line: &str) {
    let has = |texts: &[&str]| texts.iter().any(|text| line.contains(text));
    let word_after =
        |prefix: &str| Some(line.split_once(prefix)?.1.split(' ').next()?.trim_end_matches(':'));
    let message = || format!("kernel log: {}", &line[..line.floor_char_boundary(200)]);
    if let Some(address) = word_after("mlx5_core ").filter(|one| is_pci_address(one)) {
        // Virtual functions are ignored, because they belong to a job and fail when it is torn
        // down.
        let mut is_virtual =
            || scan.files.exists(&sys.join("bus/pci/devices").join(address).join("physfn"));
        if has(&CARD_FAULTS) && !is_virtual() {
            scan.keep("card-fault", (address, address), message(), UNTIL_REBOOT);
        } else if has(&CARD_WARNINGS) {
            scan.keep("card-warning", (address, address), message(), DAY_MS);
        } else if line.contains("health recovery succeeded")
            && let Some(cards) = scan.memory.lasting.get_mut("card-fault")
        {
            cards.remove(address);
        }
    } else if line.contains("Disabling device after reset failure") {
        let name = word_after("nvme ").unwrap_or_default();
        let known = scan.memory.drives.iter().find(|(_, known)| *known == name);
        // Count a failed NVMe reset only for a known local drive, because the kernel logs the same
        // message for network volumes. A local drive that never worked stays `dead` in sysfs, where
        // the `nvme-down` check finds it.
        if let Some(id) = known.map(|(id, _)| id.clone()) {
            scan.keep("nvme-missing", (&id, name), message(), UNTIL_REBOOT);
        }
    } else if line.contains("Remounting filesystem read-only") {
        // Detect read-only remounts from the log, because some kernels do not show them in
        // `mountinfo`. Only monitored mounts count, because an error in a job's own disk image is
        // not a machine fault.
        let device = word_after("-fs (").map(|word| word.trim_end_matches(')'));
        let mut is_affected = |mount: &&Mount| {
            let block = sys.join("dev/block").join(&mount.device);
            mount.is_watched()
                && (mount.source.strip_prefix("/dev/") == device
                    || scan.files.link_name(&block).is_some_and(|name| Some(&*name) == device))
        };
        if let Some(mount) = mounts.iter().find(|mount| is_affected(mount)) {
            scan.keep("read-only", (&mount.device, &mount.point), message(), UNTIL_REBOOT);
        }
    } else if let Some(number) = word_after("EDAC MC").filter(|_| line.contains(" UE ")) {
        let name = format!("mc{number}");
        scan.keep("memory-uncorrectable", (&name, &name), message(), UNTIL_REBOOT);
    } else if has(&MEMORY_WARNINGS) {
        scan.keep("memory-warning", MACHINE, message(), DAY_MS);
    }
}
