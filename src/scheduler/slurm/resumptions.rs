//! Slurm marks a node that it resumes as `NOT_RESPONDING` until its next ping, which is no outage.
//! Observed with Slurm 24.11.

use std::collections::HashMap;

use super::node::Node;

/// How long a resumed node has to answer its first ping, in milliseconds.
const PING_MS: u64 = 20_000;

/// When each node was last seen drained and responding, by name.
#[derive(Default)]
pub(super) struct Resumptions(HashMap<String, u64>);

impl Resumptions {
    /// Removes the mark from the nodes that were responding just before they were resumed.
    pub(super) fn correct(&mut self, nodes: &mut [Node], now_ms: u64) {
        self.0.retain(|_, at_ms| now_ms.abs_diff(*at_ms) < PING_MS);
        for node in nodes {
            if node.is_held() && node.is_responding() {
                self.0.insert(node.name.clone(), now_ms);
            } else if node.is_held() {
                self.0.remove(&node.name);
            } else if self.0.contains_key(&node.name) {
                node.assume_responding();
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn resumed_node_has_time_for_its_first_ping_only_if_it_was_responding() {
        let mut resumptions = Resumptions::default();
        for (now_ms, state, is_ready) in [
            (0, ["IDLE", "DRAIN"], true),
            (1, ["IDLE", "NOT_RESPONDING"], true),
            (PING_MS, ["IDLE", "NOT_RESPONDING"], false),
            (PING_MS, ["IDLE", "DRAIN"], true),
            (PING_MS, ["DOWN", "NOT_RESPONDING"], false),
            (PING_MS, ["IDLE", "NOT_RESPONDING"], false),
        ] {
            let mut node: Node =
                serde_json::from_value(json!({ "name": "n1", "state": state })).unwrap();
            resumptions.correct(std::slice::from_mut(&mut node), now_ms);
            assert_eq!(node.describe(&[]).not_ready.is_none(), is_ready, "{state:?} at {now_ms}");
        }
    }
}
