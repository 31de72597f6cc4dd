//! Selects and sorts the rows of the node table.

use navarch_fleet::{Node, NodeState};
use serde::Deserialize;
use tonic::Status;

use super::{format::in_query, page::PageContext, square::Square};

/// The maximum number of search words, because each word is compared with every node.
const MAX_WORDS: usize = 32;

/// Returns the choices of the state filter.
pub(super) fn states() -> Vec<&'static str> {
    let states = NodeState::ALL.iter().filter(|state| **state != NodeState::Terminated);
    ["out-of-service"].into_iter().chain(states.map(|state| state.name())).collect()
}

/// The query string of the node table.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct NodeFilter {
    /// The search words. A node must match all of them.
    pub(super) q: String,
    pub(super) pool: String,
    pub(super) state: String,
    /// The column to sort by, with a leading `-` for descending order. By default, nodes with
    /// problems come first.
    pub(super) sort: String,
    /// The page's number, from 0.
    pub(super) page: usize,
}

pub(super) fn pool_of(node: &Node) -> &str {
    node.pool.as_ref().map_or("", |pool| pool.as_str())
}

pub(super) fn location_of(node: &Node) -> &str {
    [node.path(), &node.zone, &node.region]
        .into_iter()
        .find(|text| !text.is_empty())
        .unwrap_or_default()
}

impl NodeFilter {
    pub(super) fn check_size(&self) -> Result<(), Status> {
        match self.q.split_whitespace().count() {
            ..=MAX_WORDS => Ok(()),
            count => Err(Status::invalid_argument(format!(
                "the search has {count} words, and the limit is {MAX_WORDS}; use fewer"
            ))),
        }
    }

    pub(super) fn url(&self) -> String {
        let [q, pool, state, sort] =
            [&self.q, &self.pool, &self.state, &self.sort].map(|value| in_query(value));
        format!("/ui/nodes?q={q}&pool={pool}&state={state}&sort={sort}&page={}", self.page)
    }

    pub(super) fn select<'a>(&self, ctx: &'a PageContext) -> Vec<&'a Node> {
        let search = self.q.to_lowercase();
        let words: Vec<_> = search.split_whitespace().collect();
        let has_state = |node: &Node| match self.state.as_str() {
            "" => true,
            "out-of-service" => ctx.state(node).is_out_of_service(),
            state => ctx.state(node).name() == state,
        };
        let nodes =
            ctx.fleet.nodes().map(|node| &**node).filter(|node| {
                !node.is_gone() && (self.pool.is_empty() || pool_of(node) == self.pool)
            });
        let mut nodes: Vec<_> = nodes
            .filter(|node| has_state(node) && has_words(node, ctx.square(node), &words))
            .collect();
        nodes.sort_by_key(|node| &node.id);
        match self.sort.trim_start_matches('-') {
            "node" => {}
            "pool" => nodes.sort_by_key(|node| pool_of(node)),
            "location" => nodes.sort_by_key(|node| location_of(node)),
            "gpus" => nodes.sort_by_key(|node| node.gpu_count),
            "utilization" => nodes.sort_by_cached_key(|node| ctx.utilization(node)),
            _ => nodes.sort_by_cached_key(|node| ctx.state(node)),
        }
        if self.sort.starts_with('-') {
            nodes.reverse();
        }
        nodes
    }
}

/// Returns whether a node matches all search words. A word of the form `key=value` must equal a
/// label. Other words match a part of any name, address, label, GPU or reason.
fn has_words(node: &Node, square: Square, words: &[&str]) -> bool {
    if words.is_empty() {
        return true;
    }
    let inventory = node.inventory();
    let metadata = inventory.metadata.unwrap_or_default();
    let labels: Vec<_> = metadata
        .labels
        .iter()
        .map(|(key, value)| format!("{key}={value}").to_lowercase())
        .collect();
    let (instance, domain) = (
        node.instance_id.as_ref().map_or("", |id| id.as_str()),
        node.nvlink_domain().unwrap_or_default(),
    );
    let fault = node.health.description();
    let mut texts = vec![
        node.id.as_str(),
        pool_of(node),
        node.path(),
        domain,
        &node.provider,
        &node.region,
        &node.zone,
        &node.instance_type,
        &fault,
        square.word(),
        // The search skips the reason for a healthy node's status, because the node table does not
        // show it.
        if square.is_trouble() { node.reason() } else { "" },
    ];
    texts.extend(
        [&metadata.hostname, &metadata.internal_ip, &metadata.external_ip].map(String::as_str),
    );
    texts.extend(labels.iter().map(String::as_str).filter(|label| !label.starts_with("navarch.")));
    texts.extend(inventory.gpus.iter().flat_map(|gpu| [gpu.name.as_str(), &gpu.driver_version]));
    let text = texts.join("\n").to_lowercase();
    // Instance IDs and GPU UUIDs are not searched for short words, which would match most of these
    // random strings.
    let is_id = |word: &str| {
        word.len() >= 8
            && (instance.contains(word)
                || inventory.gpus.iter().any(|gpu| gpu.uuid.to_lowercase().contains(word)))
    };
    words.iter().all(|word| {
        if word.contains('=') {
            labels.iter().any(|label| label == word)
                || node
                    .scheduler_labels()
                    .any(|(key, value)| format!("{key}={value}").eq_ignore_ascii_case(word))
        } else {
            text.contains(word) || is_id(word)
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn node_search_query_with_too_many_words_is_rejected() {
        let check = |words| NodeFilter { q: "a ".repeat(words), ..Default::default() }.check_size();
        assert!(check(MAX_WORDS).is_ok());
        assert!(check(MAX_WORDS + 1).unwrap_err().message().contains("33 words"));
    }
}
