//! Finds nodes by the names that people use for them.

use std::{collections::BTreeMap, net::IpAddr};

use navarch_fleet::{FleetState, Node};

/// The best matches of one name so far.
#[derive(Default)]
struct Matches<'a> {
    /// Whether the nodes are terminated, and whether only one side has a domain. Lower is better.
    rank: (bool, bool),
    nodes: Vec<&'a Node>,
}

impl<'a> Matches<'a> {
    fn offer(&mut self, node: &'a Node, is_partial: bool) {
        let rank = (node.is_gone(), is_partial);
        if self.nodes.is_empty() || rank < self.rank {
            *self = Self { rank, nodes: vec![node] };
        } else if rank == self.rank && self.nodes.last().is_some_and(|last| last.id != node.id) {
            self.nodes.push(node);
        }
    }
}

/// Looks up each name, and returns what `describe` makes of its nodes. A node ID refers to that
/// node alone. Any other name is compared with host names and IP addresses, in one scan of the
/// fleet for all names.
///
/// A host name also matches if only one side has a domain, unless another node matches exactly.
/// Terminated nodes match only if no other node does, because clouds reuse names and addresses.
pub fn find_nodes<T>(
    fleet: &FleetState,
    names: &[String],
    describe: impl Fn(&[&Node]) -> T,
) -> Vec<T> {
    let mut by_name: BTreeMap<String, Matches<'_>> = BTreeMap::new();
    // The nodes without a domain, for the names that have one.
    let mut by_label: BTreeMap<String, Matches<'_>> = BTreeMap::new();
    for name in names.iter().filter(|name| fleet.node(name).is_none()) {
        let name = normalized(name);
        by_label.extend(first_label(&name).map(|label| (label.to_owned(), Matches::default())));
        by_name.insert(name, Matches::default());
    }
    let needs_scan = !by_name.is_empty();
    for node in fleet.nodes().take_while(|_| needs_scan) {
        let metadata = node.metadata();
        let own = [metadata.hostname, metadata.internal_ip, metadata.external_ip];
        for name in own.iter().map(|name| normalized(name)).filter(|name| !name.is_empty()) {
            if let Some(exact) = by_name.get_mut(&name) {
                exact.offer(node, false);
            }
            let partial = match first_label(&name) {
                Some(label) => by_name.get_mut(label),
                None => by_label.get_mut(&name),
            };
            if let Some(partial) = partial {
                partial.offer(node, true);
            }
        }
    }
    let find = |name: &String| {
        if let Some(node) = fleet.node(name) {
            let node: &Node = node;
            return describe(&[node]);
        }
        let name = normalized(name);
        let partial = first_label(&name).and_then(|label| by_label.get(label));
        let found = by_name.get(&name).into_iter().chain(partial);
        let best = found.filter(|one| !one.nodes.is_empty()).min_by_key(|one| one.rank);
        describe(best.map(|one| one.nodes.as_slice()).unwrap_or_default())
    };
    names.iter().map(find).collect()
}

/// Returns the same text for all spellings of a host name or an IP address.
fn normalized(name: &str) -> String {
    match name.parse::<IpAddr>() {
        Ok(address) => address.to_canonical().to_string(),
        Err(_) => name.trim_suffix('.').to_ascii_lowercase(),
    }
}

/// Returns a host name without its domain, or `None` if it has no domain or is not a host name.
fn first_label(name: &str) -> Option<&str> {
    let is_host_name = name.parse::<IpAddr>().is_err()
        && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte));
    let (label, _) = name.split_once('.')?;
    (is_host_name && !label.is_empty()).then_some(label)
}
