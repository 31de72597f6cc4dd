use std::{collections::BTreeMap, sync::Arc};

use navarch_proto::{api::NodeCommandType, fleet::Accepted};

use crate::{
    event::{Context, Event, EventKind, Subject},
    ids::{InstanceId, NodeId, PoolName, ProviderName, Revision, check_text},
    limits::{MAX_PARAMETER_BYTES, MAX_PARAMETERS, MAX_REASON_BYTES},
    model::{
        CommandState, Instance, InstanceLocation, InstanceState, InstanceStep, Node, NodeCommand,
        Pool, SchedulingState, SchedulingStep, status_word, type_word,
    },
    outcome::Refusal,
    state::FleetState,
    text::stored,
    wording::wording,
};

pub(super) fn node(state: &FleetState, id: &str) -> Result<Arc<Node>, Refusal> {
    let id = NodeId::new(id)?;
    state.nodes.get(id.as_str()).cloned().ok_or_else(|| {
        Refusal::not_found(format!("node {id} is not registered; its agent must register it"))
    })
}

pub(super) fn instance(state: &FleetState, id: &str) -> Result<Arc<Instance>, Refusal> {
    let id = InstanceId::new(id)?;
    state
        .instances
        .get(id.as_str())
        .cloned()
        .ok_or_else(|| Refusal::not_found(wording!(state.level(), instance_not_found(&id))))
}

pub(super) fn pool(state: &FleetState, name: &str) -> Result<Arc<Pool>, Refusal> {
    let name = PoolName::new(name)?;
    state.pools.get(name.as_str()).cloned().ok_or_else(|| {
        Refusal::not_found(format!("pool {name} is not configured; add it and apply the file"))
    })
}

/// Rejects the proposal if the pool is being removed.
pub(super) fn check_not_retiring(state: &FleetState, pool: &Pool) -> Result<(), Refusal> {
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
pub(super) fn check_revision(what: &str, seen: u64, is: Revision) -> Result<(), Refusal> {
    if seen == 0 || Revision(seen) == is {
        return Ok(());
    }
    Err(Refusal::stale(format!(
        "{what} is at revision {is}, but the proposal is based on revision {seen}; read it again"
    )))
}

pub(super) fn accepted_node(state: &FleetState, id: &str) -> Accepted {
    state.nodes.get(id).map_or_else(Accepted::default, |node| accepted_of(node))
}

pub(super) fn accepted_of(node: &Node) -> Accepted {
    Accepted { revision: node.revision.0, node_status: node.status().into(), ..Accepted::default() }
}

pub(super) fn accepted_instance(state: &FleetState, id: &str) -> Accepted {
    let revision = state.instances.get(id).map_or(0, |instance| instance.revision.0);
    Accepted { revision, ..Accepted::default() }
}

pub(super) fn accepted_pool(state: &FleetState, name: &str) -> Accepted {
    let revision = state.pools.get(name).map_or(0, |pool| pool.revision.0);
    Accepted { revision, ..Accepted::default() }
}

/// Returns the node's scheduling state after `step`, or a rejection.
pub(super) fn next_administrative(
    node: &Node,
    step: SchedulingStep,
    level: u32,
) -> Result<SchedulingState, Refusal> {
    node.administrative.next(step).map_err(|why| {
        let why = why.text(level);
        Refusal::precondition(format!("node {} {why}", node.id))
    })
}

/// Sets a node's scheduling state and reason, and emits an event.
pub(super) fn set_administrative(
    state: &mut FleetState,
    context: &mut Context<'_>,
    node: &Node,
    administrative: SchedulingState,
    reason: &str,
    kind: EventKind,
) {
    let reason = stored(reason, MAX_REASON_BYTES);
    let is_same = node.administrative == administrative
        && !node.awaits_preflight
        && node.spare_since.is_none();
    if is_same && node.administrative_reason == reason {
        return;
    }
    state.end_spare(node);
    let keeps_preflight = state.has_operations() && administrative != SchedulingState::Terminated;
    state.nodes.update(node.id.as_str(), |record| {
        record.administrative = administrative;
        record.administrative_reason = reason.clone();
        record.awaits_preflight &= keeps_preflight;
        // `waits_for` is cleared, because it lists the work that the node's previous drain was
        // waiting for.
        record.scheduler = record.scheduler.take().and_then(|status| status.waiting_for_nothing());
    });
    let event = Event::new(kind, Subject::Node(node.id.as_str())).reason(&reason).change(
        "administrative",
        node.administrative,
        administrative,
    );
    context.emit(with_status_change(event, state, node));
}

/// Adds the node's status change to an event, if the status differs from that of `before`.
pub(super) fn with_status_change(event: Event, state: &FleetState, before: &Node) -> Event {
    let after = state.nodes.get(before.id.as_str()).map_or(before.status(), |node| node.status());
    event.change("status", status_word(before.status()), status_word(after))
}

/// Marks the instance's node, if any, as terminated.
pub(super) fn terminate_node(
    state: &mut FleetState,
    context: &mut Context<'_>,
    instance: &Instance,
    reason: &str,
) {
    let Some(id) = &instance.node_id else { return };
    let Some(node) = state.nodes.get(id.as_str()).cloned() else {
        return;
    };
    if node.instance_id.as_ref() != Some(&instance.id) {
        return;
    }
    if let Ok(next) = node.administrative.next(SchedulingStep::Terminate) {
        set_administrative(state, context, &node, next, reason, EventKind::NodeTerminated);
    }
}

/// Returns the instance's state after `step`. An invalid step is rejected and logged.
pub(super) fn next_instance_state(
    state: &FleetState,
    instance: &Instance,
    step: InstanceStep,
    wanted: &str,
) -> Result<InstanceState, Refusal> {
    instance.next(step).map_err(|why| refused_transition(instance, wanted, why.text(state.level())))
}

/// Builds the rejection and event for an invalid instance transition.
pub(super) fn refused_transition(instance: &Instance, wanted: &str, why: &str) -> Refusal {
    let message = format!("instance {} is {}, cannot {wanted}: {why}", instance.id, instance.state);
    let event =
        Event::new(EventKind::InstanceTransitionRefused, Subject::Instance(instance.id.as_str()))
            .reason(&message);
    Refusal::precondition(message).with_event(event)
}

/// Checks the count and size of a command's parameters.
pub(super) fn check_parameters(parameters: &BTreeMap<String, String>) -> Result<(), Refusal> {
    if parameters.len() > MAX_PARAMETERS {
        return Err(Refusal::invalid(format!(
            "the command has {} parameters; the limit is {MAX_PARAMETERS}",
            parameters.len()
        )));
    }
    let bytes: usize = parameters.iter().map(|(key, value)| key.len() + value.len()).sum();
    if bytes > MAX_PARAMETER_BYTES {
        return Err(Refusal::invalid(format!(
            "the command's parameters take {bytes} bytes; the limit is {MAX_PARAMETER_BYTES}"
        )));
    }
    Ok(())
}

/// Builds a succeeded command record for an action that the control plane performs itself. Returns
/// `None` if no command id was given.
pub(super) fn completed_command(
    state: &FleetState,
    context: &Context<'_>,
    node: &Node,
    id: &str,
    command_type: NodeCommandType,
    parameters: BTreeMap<String, String>,
) -> Result<Option<NodeCommand>, Refusal> {
    if id.is_empty() {
        return Ok(None);
    }
    let id = state.unused_command_id(id)?;
    check_parameters(&parameters)?;
    Ok(Some(NodeCommand {
        id,
        node_id: node.id.clone(),
        command_type,
        parameters,
        state: CommandState::Succeeded,
        issued_at: context.now,
        finished_at: Some(context.now),
        deadline: context.now,
        output: Arc::default(),
        error: Arc::default(),
        actor: Arc::from(context.actor),
        sequence: context.index,
    }))
}

/// Stores a completed command and adds its id to the outcome.
pub(super) fn record_completed(
    state: &mut FleetState,
    command: Option<NodeCommand>,
    accepted: Accepted,
) -> Accepted {
    let Some(command) = command else {
        return accepted;
    };
    let command_id = command.id.to_string();
    state.commands.insert(command);
    Accepted { command_id, ..accepted }
}

pub(super) fn command_event(kind: EventKind, command: &NodeCommand, after: CommandState) -> Event {
    Event::new(kind, Subject::Node(command.node_id.as_str()))
        .reason(&format!("command {} ({})", command.id, type_word(command.command_type)))
        .change("command", command.state, after)
}

/// Cancels the replacement that `instance` was launched for, so that the old instance counts toward
/// the size again.
pub(super) fn release_replaced(
    state: &mut FleetState,
    context: &mut Context<'_>,
    instance: &Instance,
    reason: &str,
) {
    let Some(replaced) = &instance.replaces else { return };
    let marked = state.instances.get(replaced.as_str());
    if marked.is_some_and(|one| one.replaced_by.as_ref() == Some(&instance.id)) {
        keep_instance(state, context, replaced.as_str(), reason);
    }
}

/// Clears an instance's `replaced_by` link and emits an event.
pub(super) fn keep_instance(
    state: &mut FleetState,
    context: &mut Context<'_>,
    id: &str,
    reason: &str,
) {
    let Some(by) = state.instances.get(id).and_then(|one| one.replaced_by.clone()) else { return };
    let event = Event::new(EventKind::ReplacementCancelled, Subject::Instance(id))
        .reason(reason)
        .change("replaced_by", by, "");
    context.emit(event);
    state.instances.update(id, |record| record.replaced_by = None);
}

/// Validates an instance's provider, location and type.
pub(super) fn checked_location(
    state: &mut FleetState,
    provider: &str,
    region: &str,
    zone: &str,
    instance_type: &str,
) -> Result<InstanceLocation, Refusal> {
    check_text("region", region)?;
    check_text("zone", zone)?;
    check_text("instance type", instance_type)?;
    Ok(InstanceLocation {
        provider: ProviderName::shared(state.texts.share(provider))?,
        region: state.texts.share(region),
        zone: state.texts.share(zone),
        instance_type: state.texts.share(instance_type),
    })
}

/// Checks that the provider is configured, because otherwise its machines could not be terminated.
pub(super) fn check_provider(state: &FleetState, name: &str) -> Result<(), Refusal> {
    if state.provider_spec(name).is_some() {
        return Ok(());
    }
    Err(Refusal::precondition(format!(
        "provider {name:?} is not configured; add it and apply the file"
    )))
}

/// Describes one way to suspend automatic actions on a pool. The pool stores the reason for the
/// suspension as a string, which is empty if the actions are not suspended.
pub(super) struct Hold {
    /// The field's name in events.
    pub(super) field: &'static str,
    /// Accesses the reason field in a pool's record.
    pub(super) reason_of: fn(&mut Pool) -> &mut Arc<str>,
    /// The event emitted when the pool's actions are suspended, or the reason changes.
    pub(super) held: EventKind,
    /// The event emitted when the pool's actions resume.
    pub(super) released: EventKind,
}

/// Sets or clears the reason that a pool's launches, replacements or scale-down are suspended.
pub(super) fn record_hold(
    hold: &Hold,
    name: &str,
    reason: &str,
    state: &mut FleetState,
    context: &mut Context<'_>,
) -> Result<Accepted, Refusal> {
    let pool = pool(state, name)?;
    let reason = stored(reason, MAX_REASON_BYTES);
    let mut after = (*pool).clone();
    let before = std::mem::replace((hold.reason_of)(&mut after), Arc::clone(&reason));
    if before != reason {
        let kind = if reason.is_empty() { hold.released } else { hold.held };
        let event = Event::new(kind, Subject::Pool(pool.name.as_str()))
            .reason(&reason)
            .change(hold.field, &before, &reason);
        context.emit(event);
        after.revision = after.revision.next();
        state.pools.insert(pool.name.clone(), Arc::new(after));
    }
    Ok(accepted_pool(state, pool.name.as_str()))
}
