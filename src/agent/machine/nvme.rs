//! Local NVMe drives. Source: the kernel's `Documentation/ABI/stable/sysfs-nvme`.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
};

use super::{
    cards::{address, count_passed_through, is_passed_through},
    coverage::Source,
    files::{Files, Reading, optional},
    scan::{Expected, MACHINE, Scan, State},
};

const SOURCE: Source = Source { name: "nvme", checks: &["nvme-down", "nvme-missing"] };
/// The NVMe model names of cloud network volumes, which can be attached and detached at any time.
const NETWORK_VOLUMES: [&str; 4] = [
    "Alibaba Cloud Elastic Block Storage",
    "Amazon Elastic Block Store",
    "nvme_card-pd",
    "MSFT NVMe Accelerator",
];
/// The NVMe controller states other than `live`. Source: `nvme_sysfs_show_state` in the kernel.
const NOT_LIVE: [&str; 6] =
    ["new", "resetting", "connecting", "deleting", "deleting (no IO)", "dead"];

/// The IDs of the local drives that were live in the last scan, by name.
pub(super) type Drives = BTreeMap<String, String>;

/// Checks the local NVMe drives and returns their sysfs directories. Drive IDs are cached by name
/// in `known`. Because another device can take over a name, an ID is read again if `refreshes` is
/// set or the drive is not live.
pub(super) fn check(
    scan: &mut Scan<'_>,
    sys: &Path,
    (known, refreshes): (&mut Drives, bool),
) -> Vec<PathBuf> {
    let class = sys.join("class/nvme");
    let drives = match list(scan.files, &class, std::mem::take(known), refreshes) {
        Ok(drives) => drives,
        Err(why) => {
            let message = format!("cannot list {}: {why}", class.display());
            scan.note_unknown(SOURCE.checks, &message);
            scan.unreadable(SOURCE, &message);
            return Vec::new();
        }
    };
    scan.not_present(SOURCE, "the machine has no local NVMe drive");
    let (mut present, mut folders) = (Vec::new(), Vec::new());
    for Drive { id, name, state } in drives {
        let path = class.join(&name);
        if !scan.memory.drives.contains_key(&id) && may_be_volume(scan.files, &path, &state) {
            let message = format!(
                "drive {name} is not checked: it reports no model name, so it may be a network \
                 volume"
            );
            scan.note("nvme-down", (&id, &name), State::Unknown, message);
            continue;
        }
        known.extend((state == Ok("live")).then(|| (name.clone(), id.clone())));
        check_state(scan, state, (&id, &name));
        present.push(id);
        folders.push(path);
    }
    let mut count = u32::try_from(present.len()).unwrap_or(u32::MAX);
    let expected = scan.expected("nvme", |one| one.nvme, count);
    scan.memory.best("nvme", count);
    for (id, name) in scan.memory.drives.clone().iter().filter(|(id, _)| !present.contains(id)) {
        count += 1;
        let (state, what) = match is_passed_through(scan.files, sys, id, "nvme") {
            Ok(true) => {
                (State::Good, "is passed through to a virtual machine or a user-space driver")
            }
            Ok(false) => (State::Bad, "has disappeared"),
            Err(_) => (State::Unknown, "is not listed, and its PCI device does not respond"),
        };
        scan.note("nvme-missing", (id, name), state, format!("drive {name} {what}"));
    }
    if let Some(expected) = expected.filter(|expected| count < expected.count) {
        note_shortfall(scan, sys, count, &expected);
    }
    folders
}

/// Reports that the machine has only `count` local drives.
fn note_shortfall(scan: &mut Scan<'_>, sys: &Path, count: u32, expected: &Expected) {
    let (wanted, source) = (expected.count, expected.source);
    let known: Vec<_> = scan.memory.drives.keys().map(String::as_str).collect();
    let (state, cause) =
        match wanted - count <= count_passed_through(scan.files, sys, "nvme", &known) {
            true => (
                State::Warning,
                "; the missing drives may be passed through to a virtual machine or a user-space \
                 driver",
            ),
            false => (expected.shortfall(scan.absent()), ""),
        };
    let message =
        format!("{count} local NVMe drives were found, but {wanted} are expected, {source}{cause}");
    scan.note("nvme-missing", MACHINE, state, message);
}

struct Drive {
    id: String,
    name: String,
    state: Reading<&'static str>,
}

/// Lists the drives, without those that are certainly network volumes.
fn list(
    files: &mut Files,
    class: &Path,
    mut known: Drives,
    refreshes: bool,
) -> Reading<Vec<Drive>> {
    let mut drives = Vec::new();
    for name in files.names(class)? {
        let path = class.join(&name);
        let state = files.parsed(&path.join("state"), state);
        let id = match known.remove(&name).filter(|_| !refreshes && state == Ok("live")) {
            Some(id) => id,
            None if is_volume(files, &path)? => continue,
            None => address(files, &path, &name)?,
        };
        drives.push(Drive { id, name, state });
    }
    Ok(drives)
}

fn is_volume(files: &mut Files, path: &Path) -> Reading<bool> {
    let mut text = |name| optional(files.text(&path.join(name))).map(Option::unwrap_or_default);
    let is_network = |model: String| NETWORK_VOLUMES.iter().any(|one| model.starts_with(one));
    Ok(!["pcie", ""].contains(&&*text("transport")?) || is_network(text("model")?))
}

/// Returns whether a device may be a network volume that is being attached or detached. Volumes are
/// recognized by their model name, which sysfs shows as empty or `(efault)` until the device has
/// connected.
fn may_be_volume(files: &mut Files, path: &Path, state: &Reading<&str>) -> bool {
    !matches!(state, Ok("live" | "dead"))
        && !files.text(&path.join("model")).is_ok_and(|model| !["", "(efault)"].contains(&&*model))
}

fn state(text: &str) -> Option<&'static str> {
    ["live"].into_iter().chain(NOT_LIVE).find(|one| *one == text)
}

fn check_state(scan: &mut Scan<'_>, state: Reading<&str>, (id, name): (&str, &str)) {
    scan.watched(SOURCE);
    let (state, message) = match state {
        Ok("live") => {
            scan.memory.drives.insert(id.to_owned(), name.to_owned());
            (State::Good, format!("drive {name} is live"))
        }
        Ok(state) => (State::Bad, format!("drive {name} is {state}")),
        Err(why) => (State::Unknown, format!("cannot read the state of drive {name}: {why}")),
    };
    if state == State::Unknown {
        scan.unreadable(SOURCE, &message);
    }
    scan.note("nvme-down", (id, name), state, message);
}
