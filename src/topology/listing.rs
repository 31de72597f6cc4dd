//! Parses the output of `ibnetdiscover`, as described under "Topology file format" in
//! ibnetdiscover(8).

use std::collections::{BTreeMap, BTreeSet};

use navarch_util::truncated;

pub(crate) type Guid = u64;

/// The maximum number of links per device, because an InfiniBand port number is one byte.
const MAX_LINKS: usize = 255;

/// The switches and adapters in the output of `ibnetdiscover`.
#[derive(Clone, Debug)]
pub struct Listing {
    pub(crate) switches: BTreeMap<Guid, Switch>,
    pub(crate) adapters: BTreeMap<Guid, Adapter>,
    switch_parts: usize,
}

#[derive(Clone, Debug)]
pub(crate) struct Switch {
    pub(crate) description: String,
    /// The other switches that this switch is linked to.
    pub(crate) neighbors: BTreeSet<Guid>,
}

/// A machine's InfiniBand adapter.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Adapter {
    /// The node GUID.
    pub guid: u64,
    /// The node description, which usually starts with the machine's host name.
    pub description: String,
    /// The switches that this adapter is linked to.
    pub(crate) leaves: BTreeSet<Guid>,
}

/// A switch, an adapter or a router with its links.
struct Record<'a> {
    kind: &'a str,
    description: &'a str,
    /// The system image GUID, which all parts of one device share.
    system: Option<Guid>,
    /// The GUID of the device at the other end of each link, with the link's line number.
    peers: Vec<(Guid, usize)>,
}

impl Listing {
    /// Parses the output of `ibnetdiscover`, or several such outputs one after the other.
    ///
    /// # Errors
    ///
    /// Returns the problem and its remedy if the text is malformed, is incomplete or has no switch.
    pub fn parse(text: &str) -> Result<Self, String> {
        let text = navarch_host::plain_text(text);
        let records = records(&text)?;
        let peers = records.values().flat_map(|record| &record.peers);
        let missing = peers.filter(|(peer, _)| !records.contains_key(peer));
        if let Some((peer, line)) = missing.min_by_key(|(_, line)| *line) {
            return Err(format!(
                "line {line} has a link to {peer:016x}, a device that the input does not describe; \
                 use the complete output of `ibnetdiscover`"
            ));
        }
        let of_kind = |kind| records.iter().filter(move |(_, record)| record.kind == kind);
        let linked_switches = |record: &Record<'_>| {
            let peers = record.peers.iter().map(|(peer, _)| *peer);
            peers.filter(|peer| records[peer].kind == "Switch").collect()
        };
        let mut listing =
            Self { switches: BTreeMap::new(), adapters: BTreeMap::new(), switch_parts: 0 };
        for (&guid, record) in of_kind("Switch") {
            let (description, neighbors) = (record.description.to_owned(), linked_switches(record));
            listing.switches.insert(guid, Switch { description, neighbors });
        }
        if listing.switches.is_empty() {
            return Err(
                "the input has no switch; use the output of `ibnetdiscover` without options, from \
                 a machine whose InfiniBand port is active"
                    .to_owned(),
            );
        }
        let systems: BTreeSet<_> = of_kind("Switch").filter_map(|(_, one)| one.system).collect();
        for (&guid, record) in of_kind("Ca") {
            if record.system.is_some_and(|system| systems.contains(&system))
                || record.description.ends_with("Aggregation Node")
            {
                listing.switch_parts += 1;
                continue;
            }
            let (description, leaves) = (record.description.to_owned(), linked_switches(record));
            listing.adapters.insert(guid, Adapter { guid, description, leaves });
        }
        Ok(listing)
    }

    /// Returns the number of switches.
    pub fn switch_count(&self) -> usize {
        self.switches.len()
    }

    /// Returns the number of host adapters, excluding those that are built into switches.
    pub fn adapter_count(&self) -> usize {
        self.adapters.len()
    }

    /// Returns the number of adapters that are parts of switches, such as SHARP aggregation nodes.
    pub fn switch_part_count(&self) -> usize {
        self.switch_parts
    }
}

/// Parses the devices and their links, by GUID. Other lines, such as chassis headings, are skipped.
fn records(text: &str) -> Result<BTreeMap<Guid, Record<'_>>, String> {
    let mut records = BTreeMap::new();
    let (mut current, mut system) = (None, None);
    for (line, number) in text.lines().map(str::trim).zip(1..) {
        let (fields, comment) = line.split_once('#').unwrap_or((line, ""));
        let named_guid = || {
            let name = fields.split('"').nth(1).and_then(|name| name.split_once('-'));
            name.and_then(|(_, guid)| parse_guid(guid)).ok_or_else(|| {
                let start = truncated(line, 60);
                format!(
                    "line {number} ({start:?}) names no device such as \"S-0123456789abcdef\"; use \
                     the unchanged output of `ibnetdiscover` without options"
                )
            })
        };
        let kind = fields.split_whitespace().next().unwrap_or_default();
        if let Some(guid) = kind.strip_prefix("sysimgguid=") {
            system = parse_guid(guid).filter(|guid| *guid != 0);
        } else if ["Switch", "Ca", "Rt"].contains(&kind) {
            let quoted = comment.split_once('"').and_then(|(_, rest)| rest.rsplit_once('"'));
            let description = quoted.map_or("", |(description, _)| description.trim());
            let guid = named_guid()?;
            records.insert(guid, Record { kind, description, system, peers: Vec::new() });
            (current, system) = (Some(guid), None);
        } else if kind.starts_with('[')
            && let Some(record) = current.and_then(|guid| records.get_mut(&guid))
        {
            if record.peers.len() == MAX_LINKS {
                return Err(format!(
                    "line {number} gives a device more than {MAX_LINKS} links; use the unchanged \
                     output of `ibnetdiscover`"
                ));
            }
            record.peers.push((named_guid()?, number));
        }
    }
    Ok(records)
}

pub(crate) fn parse_guid(text: &str) -> Option<Guid> {
    Guid::from_str_radix(text.trim().trim_start_matches("0x"), 16).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    const LISTING: &str = "# Topology file\n\nChassis 1 (guid 0xa0)\n\n\
        sysimgguid=0xa0\t\t# Chassis 1\nswitchguid=0xa1(a1)\n\
        Switch\t8 \"S-00000000000000a1\"\t\t# \"rack \"7\" #1\" base port 0 lid 1 lmc 0\n\
        [1][ext 4]\t\"H-00000000000000b1\"[1](b2) \t\t# \"gpu-1 mlx5_0\" lid 2 4xNDR\n\
        [2]\t\"R-00000000000000d1\"[1](d2) \t\t# \"router\" lid 4 4xNDR\n\n\
        sysimgguid=0xa0\nCa\t1 \"H-00000000000000c1\"\t\t# \"built in\"\n\n\
        Ca\t1 \"H-00000000000000b1\"\t\t# \"gpu-1 mlx5_0\"\n\
        [1](b2) \t\"S-00000000000000a1\"[1]\t\t# lid 2 lmc 0 \"rack\" lid 1 4xNDR\n\n\
        Ca\t1 \"H-00000000000000c2\"\t\t# \"Example Aggregation Node\"\n\n\
        Rt\t1 \"R-00000000000000d1\"\t\t# \"router\"\n";

    #[test]
    fn listing_with_cr_line_ends_has_the_same_devices_and_line_numbers() {
        let parse = |text: &str| Listing::parse(text).map(|listing| listing.adapters);
        for text in [LISTING.to_owned(), format!("{LISTING}Switch 8\n")] {
            assert_eq!(parse(&text.replace('\n', "\r")), parse(&text));
        }
    }

    #[test]
    fn ibnetdiscover_parser_accepts_bom_and_crlf_and_counts_only_host_adapters_as_adapters() {
        let listing =
            Listing::parse(&format!("\u{feff}{}", LISTING.replace('\n', "\r\n"))).unwrap();
        assert_eq!(listing.switches[&0xa1].description, "rack \"7\" #1");
        let adapter =
            Adapter { guid: 0xb1, description: "gpu-1 mlx5_0".to_owned(), leaves: [0xa1].into() };
        assert_eq!(listing.adapters.values().collect::<Vec<_>>(), [&adapter]);
        assert_eq!((listing.switch_count(), listing.switch_part_count()), (1, 2));
    }

    #[test]
    fn truncated_or_malformed_ibnetdiscover_output_and_unrelated_text_are_rejected() {
        let truncated = LISTING.split_once("Ca\t").unwrap().0;
        for (text, problem) in [
            (truncated, "line 8 has a link to 00000000000000b1"),
            ("\nSwitch 8 \"leaf\"", "line 2 (\"Switch 8"),
            ("Ca 1 \"H-b1\" # \"gpu-1\"", "has no switch"),
            ("pools: {}", "has no switch"),
            ("", "has no switch"),
        ] {
            let error = Listing::parse(text).unwrap_err();
            assert!(error.contains(problem), "{error}");
        }
    }

    #[test]
    fn ibnetdiscover_output_with_too_many_links_on_one_device_is_rejected() {
        let parse =
            |links| Listing::parse(&format!("Switch 8 \"S-1\"{}", "\n[1] \"S-1\"".repeat(links)));
        assert!(parse(MAX_LINKS).is_ok());
        assert!(parse(MAX_LINKS + 1).unwrap_err().starts_with("line 257 gives a device more"));
    }

    #[test]
    fn fuzz_ibnetdiscover_output_is_rejected_or_yields_valid_switch_paths() {
        const WORDS: [&str; 9] =
            ["S-1", "S-2", "S-3", "H-4", "H-5", "a x", "a/b", "MF0;root:x", "top"];
        let fabric = "Switch \"S-1\" # \"top\"\n[] \"S-2\"\n[] \"S-3\"\n\
            Switch \"S-2\" # \"left\"\n[] \"S-1\"\n[] \"H-4\"\n\
            Switch \"S-3\" # \"right\"\n[] \"S-1\"\n[] \"H-5\"\n\
            Ca \"H-4\" # \"a x\"\n[] \"S-2\"\nCa \"H-5\" # \"b x\"\n[] \"S-3\"\n[] \"S-3\"\n";
        let target = navarch_fuzz::Target::document("topology-listing", &WORDS);
        target.seed(LISTING).seed(fabric).check(|input| {
            let listing = match Listing::parse(&String::from_utf8_lossy(input)) {
                Ok(listing) => listing,
                Err(error) => return assert!(error.len() < 1_000, "{error}"),
            };
            let mut members = crate::members(&["a", "b", "gpu-1"]);
            members[1].guids = "5";
            let import = listing.locate(&members);
            for (member, placement) in members.iter_mut().zip(&import.nodes) {
                let Ok(placement) = placement else { continue };
                navarch_fleet::check_path(&placement.path).unwrap();
                member.path = &placement.path;
            }
            crate::slurm_tree(&members, crate::NodeNames::NodeId).unwrap();
            crate::slurm_block(&members, crate::NodeNames::NodeId, &[]).unwrap();
        });
    }
}
