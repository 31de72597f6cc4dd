//! Derives switch paths from a fat-tree network, in which a machine links to several leaf switches
//! and a leaf to several spines. Each path element is therefore a set of switches, named after one
//! of them.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
};

use navarch_fleet::{check_domain_name, limits::MAX_PATH_DEPTH};

use crate::{
    listing::{Guid, Listing},
    natural_order,
};

pub(crate) type Switches = BTreeSet<Guid>;
type Names = BTreeMap<Guid, String>;

/// A set of switches that forms one element of a switch path.
struct Group {
    switches: Switches,
    /// The number of nodes below this group of switches.
    nodes: usize,
    /// The indexes of the switch groups one level below. For a group of leaf switches, the indexes
    /// of its nodes.
    children: Vec<usize>,
}

/// Names each switch: by its description if that is a valid and unique name, or else by its GUID.
pub(crate) fn names(listing: &Listing) -> Names {
    let mut uses: BTreeMap<&str, usize> = BTreeMap::new();
    for switch in listing.switches.values() {
        *uses.entry(host_name(&switch.description)).or_default() += 1;
    }
    let name = |guid: Guid, own: &str| match uses[own] == 1 && check_domain_name(own).is_ok() {
        true => own.to_owned(),
        false => format!("switch-{guid:016x}"),
    };
    let switches = listing.switches.iter();
    switches.map(|(&guid, one)| (guid, name(guid, host_name(&one.description)))).collect()
}

/// NVIDIA's managed switches describe themselves as `MF0;NAME:MODEL/U1`.
fn host_name(description: &str) -> &str {
    let managed = description.split_once(';').and_then(|(_, rest)| rest.split_once(':'));
    managed.map_or(description, |(name, _)| name)
}

/// Derives switch paths from `leaves`, which lists the leaf switches that each node is cabled to.
/// For each nonempty set of leaf switches, returns its switch path and the expected cabling: the
/// leaf switches of most nodes with that path.
pub(crate) fn domains(
    listing: &Listing,
    names: &Names,
    leaves: &[Switches],
) -> BTreeMap<Switches, (String, Switches)> {
    let used: Switches = leaves.iter().flatten().copied().collect();
    let mut reached = all_leaves(listing, &used);
    let mut lowest = group(leaves.iter().map(|own| (own, 1)));
    // Include leaf switches that have no registered node, so that switch paths do not depend on
    // which racks have registered.
    let grouped: Switches = lowest.iter().flat_map(|one| &one.switches).copied().collect();
    let alone = |guid: &Guid| Group { switches: [*guid].into(), nodes: 0, children: Vec::new() };
    lowest.extend(reached.difference(&grouped).map(alone));

    let first_name = |switches: &Switches| {
        let all = switches.iter().map(|guid| names[guid].as_str());
        all.min_by_key(|name| natural_order(name)).unwrap_or_default()
    };
    // Each entry holds a switch group's name, its number of children, and the index of its parent
    // in the level above.
    let entry = |one: &Group| (first_name(&one.switches), one.children.len(), None);
    let mut levels: Vec<Vec<(&str, usize, Option<usize>)>> = Vec::new();
    let (mut entries, mut upper) =
        (lowest.iter().map(entry).collect::<Vec<_>>(), None::<Vec<Group>>);
    while !entries.is_empty() && levels.len() < MAX_PATH_DEPTH {
        let parents = level_above(listing, upper.as_deref().unwrap_or(&lowest), &mut reached);
        for (position, parent) in parents.iter().enumerate() {
            parent.children.iter().for_each(|child| entries[*child].2 = Some(position));
        }
        levels.push(entries);
        (entries, upper) = (parents.iter().map(entry).collect(), Some(parents));
    }

    let mut domains = BTreeMap::new();
    for (position, leaf) in lowest.iter().enumerate() {
        let (mut path, mut next) = (Vec::new(), Some(position));
        for level in &levels {
            let Some((name, children, parent)) = next.map(|position| level[position]) else {
                break;
            };
            path.push((name, children));
            next = parent;
        }
        // Drop a top-level switch group that has only one child. It adds no information, and may
        // really be a leaf switch whose machines are powered off.
        while path.len() > 1 && path.last().is_some_and(|(_, children)| *children == 1) {
            path.pop();
        }
        let path = path.iter().rev().map(|(name, _)| *name).collect::<Vec<_>>().join("/");
        for node in &leaf.children {
            domains.insert(leaves[*node].clone(), (path.clone(), leaf.switches.clone()));
        }
    }
    domains
}

/// Returns the leaf switches, which are those with host adapters attached. `used` has the leaves of
/// the known nodes. Any other switch that links to one of those is excluded, because it is a spine
/// with a management server attached.
fn all_leaves(listing: &Listing, used: &Switches) -> Switches {
    let attached = listing.adapters.values().flat_map(|adapter| &adapter.leaves);
    let is_leaf =
        |guid: &&Guid| used.contains(guid) || listing.switches[guid].neighbors.is_disjoint(used);
    attached.collect::<BTreeSet<_>>().into_iter().filter(is_leaf).copied().collect()
}

/// Builds the next higher level of the switch tree from the switches that are one link above
/// `level`, and adds those switches to `reached`.
fn level_above(listing: &Listing, level: &[Group], reached: &mut Switches) -> Vec<Group> {
    let above = |one: &Group| -> Switches {
        let neighbors = one.switches.iter().flat_map(|guid| &listing.switches[guid].neighbors);
        neighbors.filter(|guid| !reached.contains(guid)).copied().collect()
    };
    let sets: Vec<_> = level.iter().map(above).collect();
    reached.extend(sets.iter().flatten());
    let mut groups = group(sets.iter().zip(level).map(|(set, one)| (set, one.nodes)));
    for Group { switches, children, .. } in &mut groups {
        // Prefer switches that connect several groups of the level below. This excludes a leaf
        // switch whose machines are powered off, which would appear to be above its spine switches.
        let links = counts(children.iter().flat_map(|child| &sets[*child]));
        let joins = |guid: &&Guid| links.get(guid).is_some_and(|count| *count > 1);
        let joining: Switches = switches.iter().filter(joins).copied().collect();
        if !joining.is_empty() {
            *switches = joining;
        }
    }
    groups
}

/// Groups sets of switches, each given with its number of nodes. The sets with the most nodes
/// define the groups, and any other set joins the group that it overlaps most. So a missing or
/// misplaced cable neither splits a group nor merges two.
fn group<'a>(sets: impl Iterator<Item = (&'a Switches, usize)>) -> Vec<Group> {
    let mut distinct: BTreeMap<&Switches, (usize, Vec<usize>)> = BTreeMap::new();
    for (position, (set, nodes)) in sets.enumerate().filter(|(_, (set, _))| !set.is_empty()) {
        let (sum, children) = distinct.entry(set).or_default();
        *sum += nodes;
        children.push(position);
    }
    let mut distinct: Vec<_> = distinct.into_iter().collect();
    distinct.sort_by_key(|(set, (nodes, _))| Reverse((*nodes, set.len())));
    let mut groups: Vec<Group> = Vec::new();
    let mut group_of: BTreeMap<Guid, usize> = BTreeMap::new();
    for (set, (nodes, children)) in distinct {
        let overlaps = counts(set.iter().filter_map(|guid| group_of.get(guid)).copied());
        let most = overlaps.into_iter().max_by_key(|&(one, overlap)| (overlap, Reverse(one)));
        if let Some((best, _)) = most {
            groups[best].nodes += nodes;
            groups[best].children.extend(children);
        } else {
            group_of.extend(set.iter().map(|guid| (*guid, groups.len())));
            groups.push(Group { switches: set.clone(), nodes, children });
        }
    }
    groups
}

fn counts<T: Ord>(items: impl Iterator<Item = T>) -> BTreeMap<T, usize> {
    let mut counts = BTreeMap::new();
    items.for_each(|item| *counts.entry(item).or_default() += 1);
    counts
}
