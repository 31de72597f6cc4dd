//! Local NVMe drives. Source: the kernel's `Documentation/ABI/stable/sysfs-nvme`.

use std::path::{Path, PathBuf};

use super::{
    cards::{address, is_lent},
    scan::{MACHINE, Scan, State},
};

/// The models of the clouds' network volumes, which are attached and detached at any time.
const NETWORK_VOLUMES: [&str; 3] =
    ["Amazon Elastic Block Store", "nvme_card-pd", "MSFT NVMe Accelerator"];
/// The states other than `live`. Source: `nvme_sysfs_show_state` in the kernel.
const NOT_LIVE: [&str; 6] =
    ["new", "resetting", "connecting", "deleting", "deleting (no IO)", "dead"];

/// Returns the folders of the local drives.
pub(super) fn check(scan: &mut Scan<'_>, sys: &Path) -> Vec<PathBuf> {
    let class = sys.join("class/nvme");
    let names = match scan.files.names(&class) {
        Ok(names) => names,
        Err(why) => {
            scan.note_unknown(
                &["nvme-down", "nvme-missing"],
                &format!("cannot list {}: {why}", class.display()),
            );
            return Vec::new();
        }
    };
    let (mut present, mut folders) = (Vec::new(), Vec::new());
    for name in names {
        let path = class.join(&name);
        let is_network = |model: String| NETWORK_VOLUMES.iter().any(|one| model.starts_with(one));
        if scan.files.text(&path.join("transport")).is_ok_and(|one| !["pcie", ""].contains(&&*one))
            || scan.files.text(&path.join("model")).is_ok_and(is_network)
        {
            continue;
        }
        let id = address(scan.files, &path).unwrap_or_else(|| name.clone());
        check_state(scan, &path, (&id, &name));
        present.push(id);
        folders.push(path);
    }
    let mut count = u32::try_from(present.len()).unwrap_or(u32::MAX);
    let expected = scan.expected("nvme", |one| one.nvme, count);
    scan.memory.best("nvme", count);
    for (id, name) in scan.memory.drives.clone().iter().filter(|(id, _)| !present.contains(id)) {
        count += 1;
        let (state, what) = match is_lent(scan.files, sys, id, "nvme") {
            true => (State::Good, "is in use by a virtual machine or a program"),
            false => (State::Bad, "has disappeared"),
        };
        scan.note("nvme-missing", (id, name), state, format!("drive {name} {what}"));
    }
    if let Some(expected) = expected.filter(|expected| count < expected.count) {
        let (state, wanted, source) = (scan.absent(), expected.count, expected.source);
        let message =
            format!("{count} local NVMe drives were found, but {wanted} are expected, {source}");
        scan.note("nvme-missing", MACHINE, state, message);
    }
    folders
}

fn check_state(scan: &mut Scan<'_>, path: &Path, (id, name): (&str, &str)) {
    let known = |text: &str| ["live"].into_iter().chain(NOT_LIVE).find(|one| *one == text);
    let (state, message) = match scan.files.parsed(&path.join("state"), known) {
        Ok("live") => {
            scan.memory.drives.insert(id.to_owned(), name.to_owned());
            (State::Good, format!("drive {name} is live"))
        }
        Ok(state) => (State::Bad, format!("drive {name} is {state}")),
        Err(why) => (State::Unknown, format!("cannot read the state of drive {name}: {why}")),
    };
    scan.note("nvme-down", (id, name), state, message);
}
