//! Reads the GUIDs by which `navarch topology import` recognizes this machine. Source: the kernel's
//! `Documentation/ABI/stable/sysfs-class-infiniband`.

use std::{
    collections::BTreeSet,
    fs,
    io::{self, Read as _},
    path::Path,
};

/// The maximum number of GUIDs, which is as many as fit into one node label.
const MAX_GUIDS: usize = 48;
/// The read limit for a `node_guid` file. A GUID has 19 characters.
const MAX_FILE_BYTES: u64 = 64;

/// Parses a `node_guid` file. A virtual function without an assigned GUID reports all zeros.
pub(crate) fn parse(text: &str) -> Option<u64> {
    u64::from_str_radix(&text.trim().replace(':', ""), 16).ok().filter(|guid| *guid > 0)
}

/// Returns the node GUIDs of the InfiniBand adapters under `sys`, separated by commas.
pub(super) fn read(sys: &Path) -> String {
    let adapters = fs::read_dir(sys.join("class/infiniband")).into_iter().flatten().flatten();
    let guids = adapters.filter_map(|adapter| {
        let file = fs::File::open(adapter.path().join("node_guid")).ok()?;
        parse(&io::read_to_string(file.take(MAX_FILE_BYTES)).ok()?)
    });
    let guids = guids.collect::<BTreeSet<_>>().into_iter().take(MAX_GUIDS);
    guids.map(|guid| format!("{guid:016x}")).collect::<Vec<_>>().join(",")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn infiniband_adapter_guids_are_sorted_and_all_zero_guids_are_omitted() {
        let sys = tempfile::tempdir().unwrap();
        for (name, guid) in [
            ("a", "0C42:a103:0000:0002\n"),
            ("b", "0000:0000:0000:0000\n"),
            ("c", "0c42:a103:0000:0001\n"),
        ] {
            let adapter = sys.path().join("class/infiniband").join(name);
            fs::create_dir_all(&adapter).unwrap();
            fs::write(adapter.join("node_guid"), guid).unwrap();
        }
        assert_eq!(read(sys.path()), "0c42a10300000001,0c42a10300000002");
        assert_eq!(read(&sys.path().join("none")), "");
    }
}
