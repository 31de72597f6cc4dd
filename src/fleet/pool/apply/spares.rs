//! Reservation and activation of spares. Each proposal rechecks the counts, so a stale plan cannot
//! use a spare twice or too early. Requires level 1.

use std::sync::Arc;

use navarch_proto::fleet::{Accepted, ActivateSpare, ReserveSpare};

use crate::{
    event::{Context, Event, EventKind, Subject},
    ids::PoolName,
    instance::model::Instance,
    node::{apply::scheduling, model::Node, scheduling_state::SchedulingState},
    operation::apply::lifecycle,
    outcome::Refusal,
    pool::model::Pool,
    proposal::shared,
    replay::feature::Feature,
    state::FleetState,
    wording::wording,
};

pub(crate) fn reserve(
    proposal: &ReserveSpare,
    state: &mut FleetState,
    context: &mut Context<'_>,
) -> Result<Accepted, Refusal> {
    let id = shared::node(state, &proposal.node_id)?.id.clone();
    if !reserve_if_surplus(state, context, id.as_str()) {
        return Err(Refusal::stale(format!(
            "node {id} is not active, or its pool does not need another spare"
        )));
    }
    Ok(shared::accepted_node(state, id.as_str()))
}

/// Makes an active node a spare if its pool does not need the node in service. Proposals that make
/// a node active call this function, so that no scheduler briefly sees the node as active.
pub(crate) fn reserve_if_surplus(
    state: &mut FleetState,
    context: &mut Context<'_>,
    node_id: &str,
) -> bool {
    let Some(node) = state.node(node_id).filter(|node| !node.wants_attention()).cloned() else {
        return false;
    };
    let pool = pool_of_member(state, &node);
    let Some(pool) = pool.filter(|pool| state.should_become_spare(pool, &node)) else {
        return false;
    };
    let reason = format!("reserved as a spare of pool {}", pool.name);
    scheduling::set_scheduling_state(
        state,
        context,
        &node,
        SchedulingState::Cordoned,
        &reason,
        EventKind::NodeCordoned,
    );
    state.nodes.update(node_id, |record| record.spare_since = Some(context.now));
    context.emit(Event::new(EventKind::SpareReserved, Subject::Node(node_id)).reason(&reason));
    if let Some(totals) = state.spare_totals_mut(&node)
        && !totals.activated_ms.is_empty()
    {
        let covered_ms = context.now.as_ms().saturating_sub(totals.activated_ms.remove(0));
        totals.covered_gpu_ms =
            totals.covered_gpu_ms.saturating_add(covered_ms.saturating_mul(node.gpu_count.into()));
    }
    true
}

pub(crate) fn activate(
    proposal: &ActivateSpare,
    state: &mut FleetState,
    context: &mut Context<'_>,
) -> Result<Accepted, Refusal> {
    let (node, pool) =
        (shared::node(state, &proposal.node_id)?, shared::pool(state, &proposal.pool)?);
    let instance = state.instance_of(&node).cloned();
    let is_ready =
        node.is_ready_spare() && instance.as_ref().is_none_or(|one| !one.is_being_replaced());
    let Some(owner) = pool_of_member(state, &node).filter(|_| is_ready).cloned() else {
        return Err(Refusal::stale(format!("node {} is not a ready spare", node.id)));
    };
    let (vacancies, (target, _)) = (state.vacancies(&pool), state.target_and_spares(&pool));
    let is_moved =
        vacancies == 0 && state.misplaced_spare(&pool).is_some_and(|one| one.id == node.id);
    let named_by = state.named_by(&node).filter(|_| vacancies == 0).map(|job| job.id.clone());
    let is_moved = is_moved || named_by.is_some();
    let exchanged = match state.shared_spare(&pool) {
        _ if owner.name == pool.name && (vacancies > 0 || is_moved) => None,
        Some((lender, exchanged)) if lender.name == owner.name => exchanged.cloned(),
        _ => {
            return Err(Refusal::stale(format!(
                "pool {} does not need spare {}",
                pool.name, node.id
            )));
        }
    };
    let reason = if let Some(job) = named_by {
        format!("{job} asks for the node by its name")
    } else if is_moved {
        format!("pool {} needs its spare in another NVLink domain", pool.name)
    } else {
        wording!(state.level(), spare_activated(&pool.name, target - vacancies, target))
    };
    lifecycle::interrupt_check(state, context, &node, &reason);
    scheduling::set_scheduling_state(
        state,
        context,
        &node,
        SchedulingState::Active,
        &reason,
        EventKind::NodeUncordoned,
    );
    if !is_moved {
        count_activation(state, &node, owner.name.as_str());
    }
    if let Some(instance) = instance.filter(|one| one.pool != pool.name) {
        move_instance(state, context, &instance, &pool.name);
    }
    if let Some(exchanged) = exchanged {
        move_instance(state, context, &exchanged, &owner.name);
    }
    context.emit(
        Event::new(EventKind::SpareActivated, Subject::Node(node.id.as_str())).reason(&reason),
    );
    Ok(shared::accepted_node(state, node.id.as_str()))
}

fn pool_of_member<'a>(state: &'a FleetState, node: &Node) -> Option<&'a Arc<Pool>> {
    let name = state.instance_of(node).map(|one| &one.pool).or(node.pool.as_ref())?;
    state.pool(name.as_str()).filter(|_| state.is_member(node))
}

fn count_activation(state: &mut FleetState, node: &Node, pool: &str) {
    let wanted = state.pool(pool).map_or(0, |one| state.target_and_spares(one).1) as usize;
    let (lacking, now) =
        (wanted.saturating_sub(state.ready_spares(pool).count()), state.log_time());
    if let Some(totals) = state.spare_totals_mut(node) {
        totals.activations = totals.activations.saturating_add(1);
        totals.activated_ms.push(now.as_ms());
        // Activation times are kept only for spares that will be replenished. A pool at its maximum
        // size has no room for new spares.
        totals.activated_ms.truncate(lacking);
    }
}

/// Moves an instance to another pool. Its cost so far is charged to the old pool.
fn move_instance(
    state: &mut FleetState,
    context: &mut Context<'_>,
    instance: &Arc<Instance>,
    pool: &PoolName,
) {
    let (id, level, now) = (instance.id.as_str(), state.level(), context.now);
    if let Some(node) = state.node_of_instance(id).cloned() {
        state
            .nodes
            .update(node.id.as_str(), |record| record.enter_pool(Some(pool.clone()), level, now));
    }
    state.record_final_cost(instance, 0);
    state.instances.remove(id);
    state.instances.insert(Instance {
        pool: pool.clone(),
        rented_at: Some(now),
        launched_with: state.settings_of(instance).filter(|_| state.supports(Feature::Drift)),
        revision: instance.revision.next(),
        ..Instance::clone(instance)
    });
    let event = Event::new(EventKind::InstanceMoved, Subject::Instance(id));
    context.emit(event.reason("the pools share spares").change("pool", &instance.pool, pool));
}
