use std::collections::BTreeMap;

use navarch_client::{CallOptions, Client, rpc::ListNodes};
use navarch_proto::api;

use super::reader::version_of;
use crate::error::ChaosError;

/// Number of nodes to request per page.
const PAGE: u32 = 5_000;

/// A test node's state on one replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct NodeVersion {
    /// The counter that the test's writers store in the node's `version` label.
    pub(super) version: u64,
    /// The number of times that a registration of this node took effect.
    pub(super) incarnation: u64,
}

/// Lists the workload's nodes on the replica that `client` is connected to, using linearizable
/// reads.
pub(super) async fn nodes(client: &Client) -> Result<BTreeMap<String, NodeVersion>, ChaosError> {
    let (mut found, mut page_token) = (BTreeMap::new(), String::new());
    loop {
        let request = api::ListNodesRequest { page_size: PAGE, page_token, ..Default::default() };
        let answer = client.call::<ListNodes>(request, &CallOptions::default()).await;
        let page = answer.map_err(ChaosError::call("list all nodes"))?.message;
        for node in page.nodes {
            if let Some(version) = version_of(Some(&node)) {
                found.insert(node.node_id, NodeVersion { version, incarnation: node.incarnation });
            }
        }
        page_token = page.next_page_token;
        if page_token.is_empty() {
            return Ok(found);
        }
    }
}
