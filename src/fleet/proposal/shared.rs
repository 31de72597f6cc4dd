//! Looks up the records that a proposal names, and builds its outcome.

use std::sync::Arc;

use navarch_proto::fleet::Accepted;

use crate::{
    ids::{InstanceId, NodeId, PoolName, Revision},
    instance::model::Instance,
    node::model::Node,
    outcome::Refusal,
    pool::model::Pool,
    state::FleetState,
    wording::wording,
};

pub(crate) fn node(state: &FleetState, id: &str) -> Result<Arc<Node>, Refusal> {
    let id = NodeId::new(id)?;
    state.nodes.get(id.as_str()).cloned().ok_or_else(|| {
        Refusal::not_found(format!("node {id} is not registered; its agent must register it"))
    })
}

pub(crate) fn instance(state: &FleetState, id: &str) -> Result<Arc<Instance>, Refusal> {
    let id = InstanceId::new(id)?;
    state
        .instances
        .get(id.as_str())
        .cloned()
        .ok_or_else(|| Refusal::not_found(wording!(state.level(), instance_not_found(&id))))
}

pub(crate) fn pool(state: &FleetState, name: &str) -> Result<Arc<Pool>, Refusal> {
    let name = PoolName::new(name)?;
    state.pools.get(name.as_str()).cloned().ok_or_else(|| {
        Refusal::not_found(format!("pool {name} is not configured; add it and apply the file"))
    })
}

/// Refuses to resize a pool that is external or being removed.
pub(crate) fn check_resizable(state: &FleetState, pool: &Pool) -> Result<(), Refusal> {
    check_not_external(state, pool)?;
    if !state.is_retiring(pool.name.as_str()) {
        return Ok(());
    }
    Err(Refusal::precondition(wording!(
        state.level(),
        pool_is_retiring(&pool.name, state.instances.counts(pool.name.as_str()).occupancy())
    )))
}

/// Checks that a record is still at the revision that the proposer read. A `seen` of 0 skips the
/// check.
pub(crate) fn check_revision(what: &str, seen: u64, is: Revision) -> Result<(), Refusal> {
    if seen == 0 || Revision(seen) == is {
        return Ok(());
    }
    Err(Refusal::stale(format!(
        "{what} is at revision {is}, but the proposal is based on revision {seen}; read it again"
    )))
}

pub(crate) fn accepted_node(state: &FleetState, id: &str) -> Accepted {
    state.nodes.get(id).map_or_else(Accepted::default, |node| accepted_of(node))
}

pub(crate) fn accepted_of(node: &Node) -> Accepted {
    Accepted { revision: node.revision.0, node_status: node.status().into(), ..Accepted::default() }
}

pub(crate) fn accepted_instance(state: &FleetState, id: &str) -> Accepted {
    let revision = state.instances.get(id).map_or(0, |instance| instance.revision.0);
    Accepted { revision, ..Accepted::default() }
}

pub(crate) fn accepted_pool(state: &FleetState, name: &str) -> Accepted {
    let revision = state.pools.get(name).map_or(0, |pool| pool.revision.0);
    Accepted { revision, ..Accepted::default() }
}

/// Refuses a request that concerns the launches or the size of an external pool.
pub(crate) fn check_not_external(state: &FleetState, pool: &Pool) -> Result<(), Refusal> {
    match state.external_pool(pool.name.as_str()) {
        Some(_) => Err(Refusal::precondition(format!(
            "pool {} is external, so Navarch does not scale it or manage instances in it; add or \
             remove machines in the system that owns them",
            pool.name
        ))),
        None => Ok(()),
    }
}
