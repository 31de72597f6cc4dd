use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
};

use crate::{
    Member,
    levels::{self, Switches},
    listing::{Adapter, Listing, parse_guid},
    short_host_name,
};

/// The result of matching a set of nodes against `ibnetdiscover` output.
#[derive(Clone, Debug)]
pub struct Import<'a> {
    /// Each node's location, or the reason that it was not found, in input order.
    pub nodes: Vec<Result<Placement, Unmatched>>,
    /// The adapters that belong to none of the nodes.
    pub other_adapters: Vec<&'a Adapter>,
}

/// A node's location according to `ibnetdiscover` output.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Placement {
    /// The switches from the top level down to the node, separated by `/`.
    pub path: String,
    /// How the node's adapters were recognized.
    pub matched_by: MatchedBy,
    /// Possibly missing cables: leaf switches that most nodes with the same switch path are linked
    /// to, but this node is not.
    pub missing_leaves: Vec<String>,
    /// Possibly misplaced cables: leaf switches that this node is linked to, but most nodes with
    /// the same switch path are not.
    pub other_leaves: Vec<String>,
}

/// How a node's adapters were recognized.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MatchedBy {
    /// The adapters have GUIDs that the node's agent reports.
    Guid,
    /// The adapters' descriptions contain the node's host name.
    HostName,
}

/// The reason that no switch path can be derived for a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unmatched {
    /// No adapter has one of the node's GUIDs, or its host name.
    NotListed,
    /// No GUID matches, and the host name does not identify one machine.
    AmbiguousHostName,
    /// The node's adapters have no link to a switch.
    NotConnected,
}

impl fmt::Display for Unmatched {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(match self {
            Self::NotListed => "no InfiniBand adapter matches the node's GUIDs or host name",
            Self::AmbiguousHostName => {
                "no InfiniBand adapter has the node's GUIDs, and the node's host name is not \
                 unique"
            }
            Self::NotConnected => "the node's InfiniBand adapters have no link to a switch",
        })
    }
}

type Match<'a> = Result<(MatchedBy, Vec<&'a Adapter>), Unmatched>;

impl Listing {
    /// Finds each node's InfiniBand adapters in the `ibnetdiscover` output, and derives the nodes'
    /// switch paths.
    pub fn locate(&self, members: &[Member<'_>]) -> Import<'_> {
        let matches = self.matches(members);
        let owned = matches.iter().flatten().flat_map(|(_, adapters)| adapters);
        let owned: BTreeSet<_> = owned.map(|adapter| adapter.guid).collect();
        let leaves_of = |found: &Match<'_>| -> Switches {
            let adapters = found.iter().flat_map(|(_, adapters)| adapters);
            adapters.flat_map(|adapter| &adapter.leaves).copied().collect()
        };
        let leaves: Vec<_> = matches.iter().map(leaves_of).collect();
        let names = levels::names(self);
        let domains = levels::domains(self, &names, &leaves);
        let named = |these: &Switches, without: &Switches| {
            these.difference(without).map(|guid| names[guid].clone()).collect()
        };
        let placement = |(found, own): (Match<'_>, &Switches)| {
            let (matched_by, _) = found?;
            let (path, usual) = domains.get(own).ok_or(Unmatched::NotConnected)?;
            let (missing_leaves, other_leaves) = (named(usual, own), named(own, usual));
            Ok(Placement { path: path.clone(), matched_by, missing_leaves, other_leaves })
        };
        Import {
            nodes: matches.into_iter().zip(&leaves).map(placement).collect(),
            other_adapters: self.adapters.values().filter(|a| !owned.contains(&a.guid)).collect(),
        }
    }

    fn matches(&self, members: &[Member<'_>]) -> Vec<Match<'_>> {
        let by_guid = |member: &Member<'_>| -> Vec<&Adapter> {
            let guids = member.guids.split(',').filter_map(parse_guid);
            guids.filter_map(|guid| self.adapters.get(&guid)).collect()
        };
        let claimed: BTreeSet<_> = members.iter().flat_map(by_guid).map(|one| one.guid).collect();
        let mut by_host: BTreeMap<String, Vec<&Adapter>> = BTreeMap::new();
        for adapter in self.adapters.values().filter(|one| !claimed.contains(&one.guid)) {
            if let Some(host) = adapter.description.split_whitespace().next().and_then(host_key) {
                by_host.entry(host).or_default().push(adapter);
            }
        }
        let mut nodes_by_host: BTreeMap<String, usize> = BTreeMap::new();
        for host in members.iter().filter_map(|member| host_key(member.host_name)) {
            *nodes_by_host.entry(host).or_default() += 1;
        }
        let find = |member: &Member<'_>| {
            let own = by_guid(member);
            if !own.is_empty() {
                return Ok((MatchedBy::Guid, own));
            }
            let host = host_key(member.host_name).ok_or(Unmatched::NotListed)?;
            let named = by_host.get(&host).ok_or(Unmatched::NotListed)?;
            if nodes_by_host[&host] > 1 || are_of_several_machines(named) {
                return Err(Unmatched::AmbiguousHostName);
            }
            Ok((MatchedBy::HostName, named.clone()))
        };
        members.iter().map(find).collect()
    }
}

/// Normalizes a host name for comparison. Returns `None` if the name cannot identify a machine.
fn host_key(name: &str) -> Option<String> {
    Some(short_host_name(name).to_lowercase()).filter(|name| !["", "localhost"].contains(&&**name))
}

/// Returns whether a device name, such as `mlx5_0`, occurs twice, which is impossible on one
/// machine.
fn are_of_several_machines(adapters: &[&Adapter]) -> bool {
    let devices = adapters.iter().filter_map(|one| one.description.split_once(' '));
    let mut names = BTreeSet::new();
    !devices.map(|(_, device)| device).all(|device| names.insert(device))
}

#[cfg(test)]
#[path = "matching_test.rs"]
mod tests;
