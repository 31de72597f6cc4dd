use std::collections::BTreeMap;

use navarch_fleet::Domain;

use crate::{Member, natural_order};

/// A switch or an NVLink domain in the tree, or the nodes whose location is unknown.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Branch<'a> {
    /// The switch or NVLink domain. `None` for the branch of nodes whose location is unknown.
    pub domain: Option<Domain<'a>>,
    /// The number of switches above the branch.
    pub depth: usize,
    /// The indexes of the nodes under this switch or in this NVLink domain, including those under
    /// lower switches.
    pub members: Vec<usize>,
}

/// The nodes that have the same switch path and the same NVLink domain. Unknown values are empty.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Neighborhood<'a> {
    /// The switches from the top level down to the nodes, separated by `/`.
    pub path: &'a str,
    /// The NVLink domain.
    pub nvlink_domain: &'a str,
    /// The indexes of the nodes in the input slice.
    pub members: Vec<usize>,
}

/// Splits nodes by location, in the order of the tree. Nodes with an unknown location come last. A
/// single node does not count as an NVLink domain.
pub fn neighborhoods<'a>(members: &[Member<'a>]) -> Vec<Neighborhood<'a>> {
    let mut sizes: BTreeMap<&str, usize> = BTreeMap::new();
    for member in members {
        *sizes.entry(member.nvlink_domain).or_default() += 1;
    }
    let mut groups: BTreeMap<_, Vec<usize>> = BTreeMap::new();
    for (index, member) in members.iter().enumerate() {
        let nvlink = if sizes[member.nvlink_domain] > 1 { member.nvlink_domain } else { "" };
        groups.entry((member.path, nvlink)).or_default().push(index);
    }
    let mut all: Vec<_> = groups
        .into_iter()
        .map(|((path, nvlink_domain), members)| Neighborhood { path, nvlink_domain, members })
        .collect();
    all.sort_by_cached_key(|one| {
        let (path, nvlink) = (one.path, one.nvlink_domain);
        (path.is_empty(), natural_order(path), nvlink.is_empty(), natural_order(nvlink))
    });
    all
}

/// Returns all switches and NVLink domains in depth-first order. An NVLink domain is listed under
/// the lowest switch that is common to all its nodes.
pub fn tree<'a>(members: &[Member<'a>]) -> Vec<Branch<'a>> {
    let mut switches: BTreeMap<&str, Vec<usize>> = BTreeMap::new();
    let mut nvlinks: BTreeMap<&str, (&str, Vec<usize>)> = BTreeMap::new();
    let mut unknown = Vec::new();
    for Neighborhood { path, nvlink_domain, members } in neighborhoods(members) {
        for switch in switches_of(path) {
            switches.entry(switch).or_default().extend(&members);
        }
        if !nvlink_domain.is_empty() {
            let (above, all) = nvlinks.entry(nvlink_domain).or_insert((path, Vec::new()));
            let shared = switches_of(above).zip(switches_of(path)).filter(|(a, b)| a == b);
            *above = shared.last().map_or("", |(switch, _)| switch);
            all.extend(members);
        } else if path.is_empty() {
            unknown = members;
        }
    }
    let switches = switches.into_iter().map(|(path, members)| {
        let depth = switches_of(path).count() - 1;
        (path, "", Branch { domain: Some(Domain::Switch(path)), depth, members })
    });
    let nvlinks = nvlinks.into_iter().map(|(name, (above, members))| {
        let depth = switches_of(above).count();
        (above, name, Branch { domain: Some(Domain::Nvlink(name)), depth, members })
    });
    let mut all: Vec<_> = switches.chain(nvlinks).collect();
    all.sort_by_cached_key(|(path, name, _)| {
        (path.is_empty(), natural_order(path), natural_order(name))
    });
    let unknown = Some(Branch { domain: None, depth: 0, members: unknown });
    let unknown = unknown.filter(|branch| !branch.members.is_empty());
    all.into_iter().map(|(_, _, branch)| branch).chain(unknown).collect()
}

/// Returns every prefix of a switch path. For example, `a/b/c` yields `a`, `a/b` and `a/b/c`.
pub(crate) fn switches_of(path: &str) -> impl Iterator<Item = &str> {
    let ends = path.match_indices('/').map(|(at, _)| at).chain([path.len()]);
    ends.filter(|end| *end > 0).map(move |end| &path[..end])
}

#[cfg(test)]
mod tests {
    use super::*;

    fn outline(lines: &[&str]) -> Vec<String> {
        let members = crate::members(lines);
        let line = |branch: &Branch<'_>| {
            let name = branch.domain.map_or_else(|| "?".to_owned(), |domain| domain.to_string());
            let ids: String = branch.members.iter().map(|index| members[*index].id).collect();
            format!("{} {name} {ids}", branch.depth)
        };
        tree(&members).iter().map(line).collect()
    }

    #[test]
    fn topology_tree_lists_switches_depth_first_in_natural_order_and_unlocated_nodes_last() {
        assert_eq!(
            outline(&["a s/l10", "b -", "c s/l2", "d s-2/l2", "e s"]),
            ["0 s eca", "1 s/l2 c", "1 s/l10 a", "0 s-2 d", "1 s-2/l2 d", "0 ? b"]
        );
    }

    #[test]
    fn nvlink_domain_is_listed_under_the_lowest_switch_common_to_all_its_nodes() {
        let nodes = ["a s/l1 x", "b s/l1 x", "c s/l1 y", "d s/l2 y", "e s/l2 z", "f - z"];
        let expected = [
            "0 s abcde",
            "1 nvlink:y cd",
            "1 s/l1 abc",
            "2 nvlink:x ab",
            "1 s/l2 de",
            "0 nvlink:z ef",
        ];
        assert_eq!(outline(&nodes), expected);
    }

    #[test]
    fn nvlink_domain_with_only_one_node_is_omitted_from_the_topology_tree() {
        assert_eq!(outline(&["a l x", "b - y"]), ["0 l a", "0 ? b"]);
    }
}
