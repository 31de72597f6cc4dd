//! Queries for nodes and their commands.

use std::sync::Arc;

use super::{command::NodeCommand, liveness::LastSeen, model::Node};
use crate::{
    ids::{NodeId, NodeNumber, PoolName},
    instance::model::Instance,
    state::FleetState,
};

impl FleetState {
    /// Returns the node with this id.
    pub fn node(&self, id: &str) -> Option<&Arc<Node>> {
        self.nodes.get(id)
    }

    /// Returns the ID of the node with this number, which identifies it in heartbeat batches.
    pub fn node_by_number(&self, number: NodeNumber) -> Option<&NodeId> {
        self.nodes.by_number(number)
    }

    /// The node that runs on an instance.
    pub fn node_of_instance(&self, instance_id: &str) -> Option<&Arc<Node>> {
        let instance = self.instances.get(instance_id)?;
        let node = self.nodes.get(instance.node_id.as_ref()?.as_str())?;
        (node.instance_id.as_ref() == Some(&instance.id)).then_some(node)
    }

    /// The instance that a node runs on.
    pub fn instance_of(&self, node: &Node) -> Option<&Arc<Instance>> {
        self.instances.get(node.instance_id.as_ref()?.as_str())
    }

    /// All nodes, by id.
    pub fn nodes(&self) -> impl Iterator<Item = &Arc<Node>> {
        self.nodes.iter()
    }

    /// Returns the nodes after `id`, sorted by id, for pagination.
    pub fn nodes_after<'a>(&'a self, id: &'a str) -> impl Iterator<Item = &'a Arc<Node>> {
        self.nodes.after(id)
    }

    /// How many nodes there are.
    pub fn node_count(&self) -> usize {
        self.nodes.len()
    }

    /// The nodes that count towards a pool, by id.
    pub fn nodes_in_pool<'a>(
        &'a self,
        pool: &str,
    ) -> impl Iterator<Item = &'a Arc<Node>> + use<'a> {
        self.nodes.in_pool(pool)
    }

    /// How many nodes count towards a pool.
    pub fn node_count_in_pool(&self, pool: &str) -> usize {
        self.nodes.count_in_pool(pool)
    }

    /// Returns the nodes whose status is not active, sorted by id.
    pub fn inactive_nodes(&self) -> impl Iterator<Item = &Arc<Node>> {
        self.nodes.inactive()
    }

    /// Returns the time of the node's last heartbeat that was written to the Raft log.
    pub fn last_seen(&self, number: NodeNumber) -> Option<LastSeen> {
        self.nodes.last_seen(number)
    }

    /// Returns the last heartbeat times of all nodes, by number. A new leader starts from these.
    pub fn all_last_seen(&self) -> impl Iterator<Item = (NodeNumber, LastSeen)> {
        self.nodes.all_last_seen()
    }

    /// Returns the command with this id.
    pub fn command(&self, id: &str) -> Option<&Arc<NodeCommand>> {
        self.commands.get(id)
    }

    /// The commands of all nodes that are not acknowledged, earliest deadline first.
    #[doc(hidden)]
    pub fn open_commands(&self) -> impl Iterator<Item = &Arc<NodeCommand>> {
        self.commands.deadlines().filter_map(|(_, id)| self.commands.get(id.as_str()))
    }

    /// A node's commands, in the order they were issued in; at most 200.
    pub fn commands_of(&self, node: &str) -> Vec<Arc<NodeCommand>> {
        let mut commands: Vec<Arc<NodeCommand>> =
            self.commands.open(node).chain(self.commands.finished(node)).cloned().collect();
        commands.sort_by_key(|command| command.sequence);
        commands
    }

    /// A node's commands that are not acknowledged, in the order they were issued in; at most 100.
    pub fn open_commands_of<'a>(
        &'a self,
        node: &str,
    ) -> impl Iterator<Item = &'a Arc<NodeCommand>> + use<'a> {
        self.commands.open(node)
    }
}

impl FleetState {
    /// Returns the nodes that are not active, and those on which their scheduler starts no jobs.
    pub fn inactive_or_withheld_nodes(&self) -> impl Iterator<Item = &Arc<Node>> {
        self.nodes.inactive_or_withheld()
    }

    /// Returns the nodes whose agents cannot read a source of health data, by pool and source.
    pub fn blind_nodes(&self) -> impl Iterator<Item = (Option<&PoolName>, &str, Vec<NodeId>)> {
        let index = self.nodes.blind();
        index.keys().map(|key| (key.0.as_ref(), &*key.1, index.get(key).cloned().collect()))
    }
}
