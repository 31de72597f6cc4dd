use std::collections::BTreeMap;

use navarch_client::rpc::ListInstances;
use navarch_proto::api::{InstanceInfo, ListInstancesRequest, ListNodesRequest, NodeInfo};

use crate::{failure::Failure, invocation::Invocation, node::list};

/// Maximum number of instances per request.
const PAGE_SIZE: u32 = 1_000;

/// The records of a pool's nodes and instances, by node ID.
#[derive(Default)]
pub(super) struct Machines {
    /// When the records were read, in Unix milliseconds.
    pub(super) read_ms: u64,
    pub(super) nodes: BTreeMap<String, NodeInfo>,
    pub(super) instances: BTreeMap<String, InstanceInfo>,
}

impl Machines {
    pub(super) async fn read(pool: &str, invocation: &Invocation) -> Result<Self, Failure> {
        let request = ListNodesRequest { pool: pool.to_owned(), ..ListNodesRequest::default() };
        let nodes = list::nodes(request, invocation).await?;
        let mut machines = Self {
            read_ms: invocation.clock.wall_ms(),
            nodes: nodes.into_iter().map(|node| (node.node_id.clone(), node)).collect(),
            instances: BTreeMap::new(),
        };
        let (client, pool_name) = (invocation.client()?, pool.to_owned());
        let mut request =
            ListInstancesRequest { pool_name, page_size: PAGE_SIZE, ..Default::default() };
        loop {
            let what = "list the instances";
            let page = invocation.call_on::<ListInstances>(&client, what, request.clone()).await?;
            for instance in page.instances {
                // Skip earlier instances that used the same node ID.
                let node = machines.nodes.get(&instance.node_id);
                if node.is_none_or(|node| node.instance_id == instance.instance_id) {
                    machines.instances.insert(instance.node_id.clone(), instance);
                }
            }
            if page.next_page_token.is_empty() {
                return Ok(machines);
            }
            request.page_token = page.next_page_token;
        }
    }
}
