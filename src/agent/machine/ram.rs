//! Errors of the host's memory. Source: the kernel's `Documentation/admin-guide/RAS/main.rst`.

use std::path::Path;

use super::{
    coverage::Source,
    files::Unread,
    scan::{MACHINE, Scan, State},
};

const SOURCE: Source =
    Source { name: "memory", checks: &["memory-uncorrectable", "memory-correctable"] };

/// Checks the memory error counters. In a one-time inspection, uncorrectable errors from before the
/// first reading cause a warning.
pub(super) fn check(scan: &mut Scan<'_>, sys: &Path) {
    let folder = sys.join("devices/system/edac/mc");
    scan.not_present(SOURCE, "no EDAC driver reports a memory controller");
    let names = scan.files.names(&folder).unwrap_or_else(|why| {
        scan.unreadable(SOURCE, &format!("cannot list {}: {why}", folder.display()));
        Vec::new()
    });
    for name in names.iter().filter(|name| name.starts_with("mc")) {
        for (file, check) in
            [("ue_count", "memory-uncorrectable"), ("ce_count", "memory-correctable")]
        {
            match scan.files.number(&folder.join(name).join(file)) {
                Ok(value) => {
                    scan.watched(SOURCE);
                    scan.count(check, (name, name), file, value);
                    let (state, meaning) = match scan.is_once && file == "ue_count" && value > 0 {
                        true => (
                            State::Warning,
                            "the memory has had uncorrectable errors since the machine booted",
                        ),
                        false => (State::Good, "only an increase counts"),
                    };
                    scan.note(
                        check,
                        (name, name),
                        state,
                        format!("{name} {file} is {value}; {meaning}"),
                    );
                }
                Err(Unread::Missing) => {}
                Err(why) => {
                    let message = format!("cannot read {file} of {name}: {why}");
                    scan.unreadable(SOURCE, &message);
                    scan.note(check, (name, name), State::Unknown, message);
                }
            }
        }
    }
    let corrupted = |text: &str| {
        let value = text.lines().find_map(|line| line.strip_prefix("HardwareCorrupted:"))?;
        value.split_ascii_whitespace().next()?.parse().ok()
    };
    if let Ok(kilobytes) = scan.files.parsed(&scan.proc_dir.join("meminfo"), corrupted) {
        scan.count("memory-warning", MACHINE, "HardwareCorrupted (kB)", kilobytes);
    }
}
