//! Collects the machine's software and firmware versions, and compares them with the pool's
//! expectations.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::{Path, PathBuf},
};

use navarch_fleet::version_matches;

use super::{
    cards::Card,
    scan::{Scan, State},
};
use crate::gpu::GpuLinks;

pub(super) type Facts = BTreeMap<String, String>;

/// The maximum length of a version. Longer text is ignored, because it could make the health report
/// too large to send.
const MAX_VERSION_BYTES: usize = 128;

/// Reads the software and firmware versions, and compares them with those that the pool expects. An
/// unreadable version keeps its last value and is not compared.
pub(super) fn check(
    scan: &mut Scan<'_>,
    sys: Option<&Path>,
    (cards, drives, gpus): (&[Card], &[PathBuf], &[GpuLinks]),
    facts: &mut Facts,
) {
    let mut read = |paths: Vec<PathBuf>| -> BTreeSet<String> {
        let texts = paths.iter().filter_map(|path| scan.files.text(path).ok());
        texts.filter(|text| text.len() <= MAX_VERSION_BYTES).collect()
    };
    let found = [
        ("driver", gpus.iter().map(|gpu| gpu.driver.clone()).collect()),
        ("vbios", gpus.iter().map(|gpu| gpu.vbios.clone()).collect()),
        ("kernel", read(vec![scan.proc_dir.join("sys/kernel/osrelease")])),
        ("bios", read(sys.iter().map(|sys| sys.join("class/dmi/id/bios_version")).collect())),
        ("card_firmware", read(cards.iter().map(|card| card.path.join("fw_ver")).collect())),
        ("nvme_firmware", read(drives.iter().map(|drive| drive.join("firmware_rev")).collect())),
    ];
    for (name, values) in found {
        let values: Vec<_> =
            values.iter().map(String::as_str).filter(|one| !["", "N/A"].contains(one)).collect();
        let actual = values.join(", ");
        if !values.is_empty() {
            facts.insert(name.to_owned(), actual.clone());
        }
        let Some(pattern) = scan.configured().and_then(|expect| expect.versions.get(name)) else {
            continue;
        };
        let (state, message) = if values.is_empty() {
            (State::Unknown, format!("the {name} version is unknown"))
        } else if values.iter().all(|value| version_matches(pattern, value)) {
            (State::Good, format!("the {name} version is {actual}"))
        } else {
            (State::Bad, format!("the {name} version is {actual}, but {pattern} is expected"))
        };
        scan.note("version", (name, name), state, message);
    }
    if let Some(domain) = gpus.iter().find_map(GpuLinks::domain) {
        facts.insert("nvlink_domain".to_owned(), domain);
    }
}
