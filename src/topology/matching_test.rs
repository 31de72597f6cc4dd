use std::fmt::Write as _;

use super::*;

/// Builds a listing. Each line of `switches` has a switch's description and the switches that it is
/// linked to. Each line of `machines` has a host name and the leaf of each adapter. The adapters of
/// the nth machine have the GUIDs `n00`, `n01` and so on.
fn listing(switches: &[&str], machines: &[&str]) -> Listing {
    let split = |line: &&str| line.split(' ').map(str::to_owned).collect::<Vec<_>>();
    let switches: Vec<_> = switches.iter().map(split).collect();
    let guid = |name: &str| switches.iter().position(|words| words[0] == name).unwrap() + 1;
    let mut text = String::new();
    for words in &switches {
        writeln!(text, "Switch 64 \"S-{:x}\" # \"{}\"", guid(&words[0]), words[0]).unwrap();
        let below = switches.iter().filter(|other| other[1..].contains(&words[0]));
        for peer in words[1..].iter().chain(below.map(|other| &other[0])) {
            writeln!(text, "[1] \"S-{:x}\"[1]", guid(peer)).unwrap();
        }
    }
    for (words, machine) in machines.iter().map(split).zip(1..) {
        for (rail, leaf) in words[1..].iter().enumerate() {
            writeln!(text, "Ca 1 \"H-{machine}0{rail}\" # \"{} mlx5_{rail}\"", words[0]).unwrap();
            writeln!(text, "[1](1) \"S-{:x}\"[1]", guid(leaf)).unwrap();
        }
    }
    Listing::parse(&text).unwrap()
}

fn paths(listing: &Listing, hosts: &[&str]) -> Vec<String> {
    let nodes = listing.locate(&crate::members(hosts)).nodes;
    nodes.into_iter().map(|one| one.unwrap().path).collect()
}

const TWO_RACKS: [&str; 6] = ["s1", "s2", "a1 s1 s2", "a2 s1 s2", "b1 s1 s2", "b2 s1 s2"];
const TWO_PODS: [&str; 8] =
    ["x1", "x2", "p1 x1 x2", "q1 x1 x2", "a p1", "b p1", "c q1", "empty p1"];

#[test]
fn missing_or_misplaced_cable_is_reported_and_changes_no_switch_path() {
    let machines = ["m a1 a2", "n a1 a2", "down a2", "astray a1 b2", "o b1 b2", "p b1 b2"];
    let listing = listing(&TWO_RACKS, &machines);
    let hosts = ["m", "n", "down", "astray", "o", "p"];
    assert_eq!(paths(&listing, &hosts), ["s1/a1", "s1/a1", "s1/a1", "s1/a1", "s1/b1", "s1/b1"]);
    let nodes = listing.locate(&crate::members(&hosts)).nodes;
    let cabling = |one: &Placement| (one.missing_leaves.concat(), one.other_leaves.concat());
    let cabling: Vec<_> = nodes[1..4].iter().flatten().map(cabling).collect();
    let expected = [("", ""), ("a1", ""), ("a2", "b2")];
    assert_eq!(cabling, expected.map(|(missing, other)| (missing.to_owned(), other.to_owned())));
}

#[test]
fn switch_path_of_a_node_is_independent_of_input_order_and_of_other_registered_nodes() {
    let mut reversed = TWO_RACKS;
    reversed.reverse();
    assert_eq!(paths(&listing(&reversed, &["o b2 b1", "m a2 a1"]), &["m"]), ["s1/a1"]);
}

#[test]
fn switch_path_has_one_entry_per_fabric_tier_and_unused_leaf_switches_add_no_tier() {
    let three = listing(&TWO_PODS, &["m a", "n b", "o c"]);
    assert_eq!(paths(&three, &["m", "n", "o"]), ["x1/p1/a", "x1/p1/b", "x1/q1/c"]);
    let two = listing(&["s", "a s", "b s", "empty s"], &["m a", "n b"]);
    assert_eq!(paths(&two, &["m", "n"]), ["s/a", "s/b"]);
}

#[test]
fn spine_switch_with_an_attached_management_server_is_not_treated_as_a_leaf_switch() {
    let listing = listing(&["s", "a s", "b s"], &["m a", "n b", "manager s"]);
    assert_eq!(paths(&listing, &["m", "n"]), ["s/a", "s/b"]);
}

#[test]
fn switch_without_a_valid_and_unique_name_is_named_by_its_guid() {
    let switches = ["MF0;rack-1:M/U1", "a/b", "MF0;big:M/L1", "MF0;big:M/L2"];
    let listing = listing(&switches, &["m MF0;rack-1:M/U1", "n a/b", "o MF0;big:M/L1"]);
    let expected = ["rack-1", "switch-0000000000000002", "switch-0000000000000003"];
    assert_eq!(paths(&listing, &["m", "n", "o"]), expected);
}

#[test]
fn switch_paths_in_a_fabric_with_13_tiers_pass_validation() {
    let chain = (1..12).map(|n| [format!("l{n} l{}", n + 1), format!("r{n} r{}", n + 1)]);
    let mut switches: Vec<_> = chain.flatten().collect();
    switches.extend(["l12 top", "r12 top", "top"].map(str::to_owned));
    let switches: Vec<_> = switches.iter().map(String::as_str).collect();
    for path in paths(&listing(&switches, &["m l1", "n r1"]), &["m", "n"]) {
        navarch_fleet::check_path(&path).unwrap();
    }
}

#[test]
fn nodes_are_matched_to_infiniband_adapters_by_guid_or_else_by_unambiguous_host_name() {
    let machines = ["old a", "GPU-2.example b", "twin a", "clone a", "clone b", "localhost a"];
    let listing = listing(&["a", "b"], &machines);
    let members = [
        ("renamed", "ffff,0000000000000100"),
        ("old", ""),
        ("gpu-2.lan", "eeee"),
        ("twin", ""),
        ("twin", ""),
        ("clone", ""),
        ("localhost", ""),
        ("", ""),
    ]
    .map(|(host_name, guids)| Member { host_name, guids, ..Member::default() });
    let import = listing.locate(&members);
    let results: Vec<_> = import.nodes.into_iter().map(|one| Ok(one?.matched_by)).collect();
    let (absent, ambiguous) = (Err(Unmatched::NotListed), Err(Unmatched::AmbiguousHostName));
    let (guid, name) = (Ok(MatchedBy::Guid), Ok(MatchedBy::HostName));
    assert_eq!(results, [guid, absent, name, ambiguous, ambiguous, ambiguous, absent, absent]);
    let others: Vec<_> = import.other_adapters.iter().map(|adapter| adapter.guid).collect();
    assert_eq!(others, [0x300, 0x400, 0x500, 0x600]);
}

#[test]
fn node_whose_infiniband_adapter_has_no_link_is_reported_as_not_connected() {
    let listing = Listing::parse("Switch 8 \"S-1\"\nCa 1 \"H-2\" # \"m mlx5_0\"").unwrap();
    assert_eq!(listing.locate(&crate::members(&["m"])).nodes, [Err(Unmatched::NotConnected)]);
}
