//! Matching of nodes to the instances that they run on.

use std::sync::Arc;

use navarch_proto::api::RegisterNodeRequest;

use crate::{
    event::{Context, Event, EventKind, Subject},
    health::apply::{missing_gpus, quarantined_gpus},
    ids::{NodeId, PoolName},
    instance::{
        model::Instance,
        state::{InstanceState, InstanceStep},
    },
    limits::MAX_REASON_BYTES,
    node::model::{INSTANCE_LABEL, Node, POOL_LABEL},
    operation::apply::lifecycle,
    pool::apply::spares,
    replay::{self, feature::Feature},
    scheduler::apply::record_scheduler_nodes,
    state::FleetState,
    text::stored,
};

/// Finds the instance that a registering node runs on. The instance label is used if that instance
/// has no other node or machine. Otherwise the node ID is looked up as a machine ID.
///
/// A node that is already linked to an instance keeps that link. The agent can name another
/// instance only while the launch is pending.
pub(crate) fn find(
    state: &FleetState,
    request: &RegisterNodeRequest,
    known: Option<&Node>,
) -> Option<Arc<Instance>> {
    let node_id = request.node_id.as_str();
    let found = named_instance(request)
        .and_then(|id| state.instances.get(id))
        .filter(|instance| {
            is_free_for(state, instance, node_id)
                && instance.provider_ref.as_ref().is_none_or(|found| found.as_str() == node_id)
        })
        .or_else(|| {
            machine_of(state, &request.provider, node_id)
                .filter(|instance| is_free_for(state, instance, node_id))
        });
    let joined = known
        .and_then(|node| node.instance_id.as_ref())
        .and_then(|id| state.instances.get(id.as_str()));
    match (joined, found) {
        (Some(joined), Some(found)) if joined.state == InstanceState::Provisioning => {
            Some(found.clone())
        }
        (Some(joined), _) => Some(joined.clone()),
        (None, found) => found.cloned(),
    }
}

/// Finds the instance with this machine id at the agent's provider. Falls back to a unique match at
/// any provider, because the Go implementation's agent reports `gcp` by default.
fn machine_of<'a>(state: &'a FleetState, provider: &str, id: &str) -> Option<&'a Arc<Instance>> {
    let named = state.instances.by_ref(provider, id);
    if !state.supports(Feature::ReusedIds) || named.is_some_and(|one| one.may_have_machine()) {
        return named;
    }
    let providers = state.spec.as_deref().map_or(&[][..], |spec| &spec.providers);
    let mut there = providers
        .iter()
        .filter_map(|spec| state.instances.by_ref(&spec.name, id))
        .filter(|one| one.may_have_machine());
    let only = there.next().filter(|_| there.next().is_none());
    only.or(named)
}

/// Returns whether no node other than `node_id` is linked to the instance.
fn is_free_for(state: &FleetState, instance: &Instance, node_id: &str) -> bool {
    match &instance.node_id {
        None => true,
        Some(joined) if joined.as_str() == node_id => true,
        // The ID of a deleted node stays on the instance record, but that node no longer counts as
        // linked to the instance.
        Some(joined) => state
            .nodes
            .get(joined.as_str())
            .is_none_or(|node| node.instance_id.as_ref() != Some(&instance.id)),
    }
}

/// Returns the standalone node whose id matches the instance's machine id, if any.
pub(super) fn waiting_node(state: &FleetState, instance: &Instance) -> Option<NodeId> {
    let provider_ref = instance.provider_ref.as_ref()?;
    let node = state.nodes.get(provider_ref.as_str())?;
    let its_machine = machine_of(state, &node.provider, node.id.as_str());
    let waits =
        node.instance_id.is_none() && its_machine.is_some_and(|machine| machine.id == instance.id);
    waits.then(|| node.id.clone())
}

/// Joins a node to an instance, if its state allows. An instance that was pending registration
/// becomes running.
pub(crate) fn join(
    state: &mut FleetState,
    context: &mut Context<'_>,
    node_id: &NodeId,
    instance: &Instance,
) {
    let Ok(after) = instance.next(InstanceStep::Join) else {
        return;
    };
    let Some(node) = state.nodes.get(node_id.as_str()).cloned() else {
        return;
    };
    link(state, context, &node, instance);
    if after == instance.state {
        quarantined_gpus::refuse(state, context, instance.id.as_str());
    } else {
        run(state, context, instance);
    }
}

/// Links the standalone node of a machine that appeared after its launch was abandoned to the
/// terminating instance. The node is then terminated with the machine, and its missed heartbeats
/// open no breaker. Does nothing below feature level 2.
pub(super) fn join_for_termination(state: &mut FleetState, context: &mut Context<'_>, id: &str) {
    let instance = state.instances.get(id).filter(|one| one.node_id.is_none()).cloned();
    let Some(instance) = instance.filter(|_| state.supports(Feature::Operations)) else { return };
    let node = instance.provider_ref.as_ref().and_then(|machine| state.nodes.get(machine.as_str()));
    if let Some(node) = node.filter(|node| node.instance_id.is_none() && !node.is_gone()).cloned() {
        link(state, context, &node, &instance);
    }
}

pub(super) fn link(
    state: &mut FleetState,
    context: &mut Context<'_>,
    node: &Node,
    instance: &Instance,
) {
    let node_id = &node.id;
    let (id, pool) = (instance.id.clone(), instance.pool.clone());
    let event = Event::new(EventKind::NodeJoined, Subject::Node(node_id.as_str()))
        .change("instance", "", &id)
        .change("pool", node.pool.as_ref().map_or("", PoolName::as_str), &pool);
    context.emit(event);
    let (level, now) = (state.level(), context.now);
    let was_external = state.external_pool_of(node).is_some();
    state.nodes.update(node_id.as_str(), |node| {
        node.instance_id = Some(id);
        node.awaits_preflight &= !was_external;
        (node.selected_by, node.is_disputed) = Default::default();
        node.enter_pool(Some(pool), level, now);
    });
    state.instances.update(instance.id.as_str(), |instance| {
        instance.node_id = Some(node_id.clone());
    });
}

/// Marks an instance as running after its agent registered on the confirmed machine.
pub(super) fn run(state: &mut FleetState, context: &mut Context<'_>, instance: &Instance) {
    let reason = "its node registered";
    let event = Event::new(EventKind::InstanceRunning, Subject::Instance(instance.id.as_str()))
        .reason(reason)
        .change("state", instance.state, InstanceState::Running);
    context.emit(event);
    // If the agent registers while a restored fleet awaits review, the machine may have been
    // running jobs since the snapshot was taken, so it counts as adopted rather than new.
    let is_adopted =
        instance.adopted || (state.supports(Feature::Adoption) && state.adoption.is_some());
    state.instances.update(instance.id.as_str(), |instance| {
        instance.adopted = is_adopted;
        instance.enter(InstanceState::Running, context.now);
        instance.status_message = stored(reason, MAX_REASON_BYTES);
    });
    quarantined_gpus::refuse(state, context, instance.id.as_str());
    if let Some(node_id) =
        state.instances.get(instance.id.as_str()).and_then(|one| one.node_id.clone())
    {
        // The agent may have registered before the provider said where the machine is.
        let lacks_zone = |node: &Arc<Node>| node.region.is_empty() && node.zone.is_empty();
        if state.records_machines() && state.node(node_id.as_str()).is_some_and(lacks_zone) {
            let place = (Arc::clone(&instance.region), Arc::clone(&instance.zone));
            state.nodes.update(node_id.as_str(), |node| (node.region, node.zone) = place);
        }
        missing_gpus::check(state, context, &node_id);
        // Adopted machines may already run jobs, so they are not cordoned for a preflight check or
        // set aside as spares.
        if !is_adopted {
            record_scheduler_nodes::await_join(state, context, node_id.as_str());
            await_preflight(state, context, &node_id);
            spares::reserve_if_surplus(state, context, node_id.as_str());
        }
    }
    // A healthy running instance ends the launch backoff caused by a quarantined GPU.
    let runs = state.instances.get(instance.id.as_str());
    if !is_adopted && runs.is_some_and(|one| one.state == InstanceState::Running) {
        let key = instance.backoff_key();
        state.clear_backoffs(|closed, backoff| backoff.bad_gpu && closed.key == key);
    }
}

/// Cordons a new node until it passes its pool's preflight check, unless it is already cordoned or
/// draining.
fn await_preflight(state: &mut FleetState, context: &mut Context<'_>, node_id: &NodeId) {
    let Some(node) = state.nodes.get(node_id.as_str()).cloned() else { return };
    let pool = node.pool.as_ref().and_then(|pool| state.pool_spec(pool.as_str()));
    let name = pool.map(|pool| pool.preflight.clone()).unwrap_or_default();
    if state.has_operations() && !name.is_empty() && node.operator_hold().is_none() {
        state.nodes.update(node_id.as_str(), |record| record.awaits_preflight = true);
        return lifecycle::settle(state, context, node_id.as_str());
    }
    replay::cordon_node::for_preflight(state, context, &node, &name);
}

/// Unlinks a node from its instance, if any. The node returns to the pool in its label.
pub(crate) fn undo_join(
    state: &mut FleetState,
    context: &mut Context<'_>,
    node_id: &NodeId,
    reason: &str,
) {
    let Some(node) = state.nodes.get(node_id.as_str()).cloned() else {
        return;
    };
    let Some(instance_id) = node.instance_id.clone() else {
        return;
    };
    let inventory = node.inventory();
    let label = inventory.metadata.as_ref().and_then(|metadata| metadata.labels.get(POOL_LABEL));
    let pool = label.and_then(|name| PoolName::shared(state.texts.share(name)).ok());
    let event = Event::new(EventKind::NodeUnjoined, Subject::Node(node_id.as_str()))
        .reason(reason)
        .change("instance", &instance_id, "")
        .change(
            "pool",
            node.pool.as_ref().map_or("", PoolName::as_str),
            pool.as_ref().map_or("", PoolName::as_str),
        );
    context.emit(event);
    let (level, now) = (state.level(), context.now);
    state.nodes.update(node_id.as_str(), |node| {
        node.instance_id = None;
        node.enter_pool(pool, level, now);
    });
    state.instances.update(instance_id.as_str(), |instance| instance.node_id = None);
}

/// Returns a label's value, unless it is missing or empty.
pub(crate) fn label<'a>(request: &'a RegisterNodeRequest, key: &str) -> Option<&'a str> {
    let value = request.metadata.as_ref()?.labels.get(key)?;
    (!value.is_empty()).then_some(value)
}

/// Returns the instance id from the node's instance label.
pub(super) fn named_instance(request: &RegisterNodeRequest) -> Option<&str> {
    label(request, INSTANCE_LABEL)
}
