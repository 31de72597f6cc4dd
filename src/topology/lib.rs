//! The network topology of a set of nodes. This crate does no I/O.
//!
//! | module | contents |
//! |---|---|
//! | `tree` | the switches and NVLink domains, with their nodes |
//! | `listing` | the parser for the output of `ibnetdiscover` |
//! | `matching` | finds the adapters of each node in a listing |
//! | `levels` | derives switch paths from the cables of a listing |
//! | `slurm` | Slurm's `topology.conf` |

mod levels;
mod listing;
mod matching;
mod slurm;
mod tree;

pub use listing::{Adapter, Listing};
pub use matching::{Import, MatchedBy, Placement, Unmatched};
use navarch_fleet::GUIDS_LABEL;
use navarch_proto::api::NodeInfo;
pub use slurm::{Export, NodeNames, slurm_block, slurm_tree};
pub use tree::{Branch, Neighborhood, neighborhoods, tree};

/// The topology information of one node. Unknown values are empty.
///
/// The results of this crate refer to nodes by their position in the given slice.
#[derive(Clone, Copy, Debug, Default)]
pub struct Member<'a> {
    /// The node's ID.
    pub id: &'a str,
    /// The host name, with or without its DNS domain.
    pub host_name: &'a str,
    /// The node's switch path, from the top-level switch down to its leaf switch, separated by `/`.
    pub path: &'a str,
    /// The name of the NVLink domain.
    pub nvlink_domain: &'a str,
    /// The hexadecimal node GUIDs of the InfiniBand adapters, separated by commas.
    pub guids: &'a str,
}

impl<'a> From<&'a NodeInfo> for Member<'a> {
    fn from(node: &'a NodeInfo) -> Self {
        let (metadata, location) = (node.metadata.as_ref(), node.location.as_ref());
        Self {
            id: &node.node_id,
            host_name: metadata.map_or("", |one| &one.hostname),
            path: location.map_or("", |one| &one.path),
            nvlink_domain: location.map_or("", |one| &one.nvlink_domain),
            guids: metadata.and_then(|one| one.labels.get(GUIDS_LABEL)).map_or("", String::as_str),
        }
    }
}

/// Removes the DNS domain from a host name.
fn short_host_name(name: &str) -> &str {
    name.split_once('.').map_or(name, |(short, _)| short)
}

/// Returns a sort key for a switch path. `leaf-2` sorts before `leaf-10`, and a switch sorts
/// directly before its descendants.
fn natural_order(path: &str) -> Vec<(String, String)> {
    let key = |name: &str| {
        let runs = name.as_bytes().chunk_by(|a, b| a.is_ascii_digit() == b.is_ascii_digit());
        let padded = runs.map(String::from_utf8_lossy).map(|run| {
            let is_number = run.starts_with(|first: char| first.is_ascii_digit());
            if is_number { format!("{run:0>20}") } else { run.into_owned() }
        });
        (padded.collect(), name.to_owned())
    };
    path.split('/').map(key).collect()
}

/// Builds test nodes from lines that each have a node ID, a switch path and an NVLink domain. `-`
/// means unknown.
#[cfg(test)]
fn members<'a>(lines: &[&'a str]) -> Vec<Member<'a>> {
    let member = |line: &&'a str| {
        let mut words = line.split(' ').map(|word| if word == "-" { "" } else { word });
        let [id, path, nvlink_domain] = [(); 3].map(|()| words.next().unwrap_or_default());
        Member { id, host_name: id, path, nvlink_domain, guids: "" }
    };
    lines.iter().map(member).collect()
}
