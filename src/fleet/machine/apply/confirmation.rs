//! After a restore, a node is unconfirmed until its agent has said what the snapshot lacks.

use std::sync::Arc;

use navarch_proto::fleet::{Accepted, ConfirmNode, NodeMemo, NodeVersion, Unconfirmed};
use navarch_util::truncated;

use crate::{
    event::{Context, Event, EventKind, Subject},
    health::{
        apply::reports::follow_conditions,
        condition::{Condition, ConditionClass, ConditionSource},
        model::kept_event,
    },
    limits::{MAX_CONDITIONS, MAX_ID_BYTES, MAX_REASON_BYTES},
    node::{inventory, model::Node, scheduling_state::SchedulingState},
    operation::{
        apply::lifecycle::{edit, settle},
        codec::from_condition,
        hold::{HoldOwner, OperatorHold},
        lifecycle::Lifecycle,
    },
    outcome::Refusal,
    proposal::shared,
    state::FleetState,
    text::stored,
    time::LogTime,
};

/// Marks every node as unconfirmed, if the fleet is in adopt mode. `state.restored_ms` is still that
/// of the snapshot, unless the level has risen since the restore.
pub(crate) fn withdraw_all(state: &mut FleetState) {
    let Some(adoption) = state.adoption else { return };
    for node in state.nodes.clone().iter().filter(|node| !node.is_gone()) {
        let own = Some(state.version_of(node)).filter(|one| one.restored_ms < adoption.restored_ms);
        let version = node.unconfirmed.as_ref().map_or(own, |earlier| earlier.version);
        let record = Unconfirmed {
            version,
            snapshot_ms: adoption.snapshot_at.as_ms(),
            ..Unconfirmed::default()
        };
        state.nodes.update(node.id.as_str(), |node| node.unconfirmed = Some(Arc::new(record)));
    }
}

/// Returns the mark of a node that registers now. In adopt mode, it may have joined after the snapshot.
pub(crate) fn of_new_node(state: &FleetState) -> Option<Arc<Unconfirmed>> {
    let snapshot_ms = state.adoption.filter(|_| state.records_machines())?.snapshot_at.as_ms();
    Some(Arc::new(Unconfirmed { snapshot_ms, ..Unconfirmed::default() }))
}

/// Confirms the nodes whose agents run, but had nothing to add. The others get time from now on.
pub(crate) fn resume(state: &mut FleetState, context: &mut Context<'_>) {
    for node in state.nodes.clone().tracked() {
        let Some(record) = node.unconfirmed.as_deref() else { continue };
        let is_silent = state.last_contact(node).as_ms() <= record.snapshot_ms;
        let record = is_silent.then(|| Unconfirmed { resumed_ms: context.now.as_ms(), ..*record });
        state.nodes.update(node.id.as_str(), |node| node.unconfirmed = record.map(Arc::new));
        settle(state, context, node.id.as_str());
    }
}

/// Notes that an operator has cleared the node's faults.
pub(crate) fn note_cleared(node: &mut Node) {
    if let Some(record) = &mut node.unconfirmed {
        Arc::make_mut(record).is_cleared = true;
    }
}

pub(crate) fn confirm(
    proposal: &ConfirmNode,
    state: &mut FleetState,
    context: &mut Context<'_>,
) -> Result<Accepted, Refusal> {
    let node = shared::node(state, &proposal.node_id)?;
    let id = node.id.as_str();
    let key = |one: Option<NodeVersion>| one.map(|one| (one.restored_ms, one.number, one.revision));
    let memo = proposal.memo.clone().filter(|_| !node.is_gone());
    let memo = memo.map(|memo| without_exchanged(memo, &node));
    let memo = memo.as_ref();
    let record = node.unconfirmed.as_deref();
    let newer = memo.zip(record).filter(|(memo, own)| key(own.version) <= key(memo.version));
    state.nodes.update(id, |node| node.unconfirmed = None);
    if let Some((memo, record)) = newer {
        catch_up(state, &node, memo, LogTime::from_ms(record.snapshot_ms));
    } else if let Some(memo) = memo.filter(|_| record.is_none()) {
        add_to_used_record(state, &node, memo);
    }
    follow_conditions(state, context, &node);
    // A node that was silent throughout adopt mode may have been cordoned as lost after its last memo.
    let was_silent = memo.is_some_and(|memo| predates_restore(state, memo))
        && record.is_none_or(|one| one.resumed_ms > 0);
    if record.is_some() || was_silent {
        announce(state, context, &node, was_silent || newer.is_some_and(|(memo, _)| memo.was_out));
    }
    Ok(shared::accepted_node(state, id))
}

/// Removes the faults of the GPUs that have been exchanged since the memo was written.
fn without_exchanged(mut memo: NodeMemo, node: &Node) -> NodeMemo {
    let inventory = node.inventory();
    let gpus = [inventory.gpus, inventory.missing].concat();
    if memo.boot_id != node.boot_id() && !gpus.is_empty() {
        memo.conditions.retain(|one| {
            let uuid = one.event.as_ref().map_or("", |event| &event.gpu_uuid);
            uuid.is_empty() || gpus.iter().any(|gpu| gpu.uuid == uuid)
        });
    }
    memo
}

fn predates_restore(state: &FleetState, memo: &NodeMemo) -> bool {
    memo.version.is_some_and(|one| one.restored_ms < state.restored_ms)
}

/// Adds a memo to a record that is in use: the node has registered after the end of adopt mode, or
/// after `navarch node forget`. That command ends a cordon, but no fault.
fn add_to_used_record(state: &mut FleetState, node: &Node, memo: &NodeMemo) {
    let (now, keeps_hold) = (state.log_time, predates_restore(state, memo));
    edit(state, node.id.as_str(), |lifecycle| {
        add_conditions(lifecycle, memo, now);
        if !memo.boot_id.is_empty() && memo.boot_id != node.boot_id() {
            lifecycle.rebooted_at = lifecycle.rebooted_at.or(Some(node.registered_at));
        }
        if keeps_hold && lifecycle.hold.is_none() {
            catch_up_hold(lifecycle, memo, lifecycle.released_at.unwrap_or_default(), now);
        }
    });
}

/// Replaces what the snapshot says of a node with its agent's later memo. What has happened since the
/// restore is later still.
fn catch_up(state: &mut FleetState, node: &Node, memo: &NodeMemo, snapshot_at: LogTime) {
    let (id, now) = (node.id.as_str(), state.log_time);
    let has_registered = snapshot_at < node.registered_at;
    edit(state, id, |lifecycle| {
        let stays =
            |one: &Condition| one.source != ConditionSource::Event || snapshot_at < one.last_seen;
        lifecycle.conditions.retain(stays);

        if node.unconfirmed.as_ref().is_some_and(|one| !one.is_cleared) {
            add_conditions(lifecycle, memo, now);
            catch_up_hold(lifecycle, memo, snapshot_at, now);
        }
        if !has_registered || node.boot_id() == memo.boot_id {
            lifecycle.rebooted_at = LogTime::optional(memo.rebooted_ms).map(|at| at.min(now));
        }
    });
    state.nodes.update(id, |record| {
        if !has_registered && record.boot_id() != memo.boot_id {
            let mut all = record.inventory();
            let boot_id = truncated(&memo.boot_id, MAX_ID_BYTES);
            boot_id.clone_into(&mut all.metadata.get_or_insert_default().boot_id);
            record.inventory = inventory::pack(all).into();
        }
    });
}

fn add_conditions(lifecycle: &mut Lifecycle, memo: &NodeMemo, now: LogTime) {
    let records = memo.conditions.iter().take(MAX_CONDITIONS);
    for seen in records.filter_map(|one| Some(bounded(from_condition(one).ok()?, now))) {
        let has_room = lifecycle.conditions.len() < MAX_CONDITIONS;
        match lifecycle.conditions.iter_mut().find(|known| known.is_same(&seen)) {
            Some(known) => {
                known.overridden_at = known.overridden_at.or(seen.overridden_at);
                known.tried = known.tried.max(seen.tried);
            }
            None if seen.source != ConditionSource::Event
                || seen.class == ConditionClass::Advisory => {}
            None => lifecycle.conditions.extend(has_room.then_some(seen)),
        }
    }
}

/// Applies the limits of a health report to a condition, because an agent has kept it.
fn bounded(one: Condition, now: LogTime) -> Condition {
    Condition {
        rule: stored(&one.rule, MAX_REASON_BYTES),
        message: stored(&one.message, MAX_REASON_BYTES),
        component: stored(&one.component, MAX_ID_BYTES),
        card: stored(&one.card, MAX_ID_BYTES),
        event: one.event.as_deref().map(|event| Arc::new(kept_event(event, now))),
        first_seen: one.first_seen.min(now),
        last_seen: one.last_seen.min(now),
        ..one
    }
}

/// A memo can add a cordon, and end or postpone a drain. It never lifts a cordon or ends a job.
fn catch_up_hold(lifecycle: &mut Lifecycle, memo: &NodeMemo, snapshot_at: LogTime, now: LogTime) {
    match (&mut lifecycle.hold, &memo.hold) {
        (Some(own), _) if snapshot_at < own.since => {}
        (Some(own), later) => {
            let drain = own.drain.zip(later.as_ref().and_then(|one| one.drain));
            own.drain = drain.map(|(mut own, later)| {
                let both = own.deadline.zip(LogTime::optional(later.deadline_ms));
                own.deadline = both.map(|(own, later)| own.max(later));
                own
            });
            own.cordons |= own.drain.is_none();
            if let Some(later) = later {
                own.until =
                    own.until.zip(LogTime::optional(later.until_ms)).map(|(own, at)| own.max(at));
            }
        }
        // The snapshot had every earlier hold, so such a hold has ended since the restore.
        (None, Some(later)) if snapshot_at.as_ms() < later.since_ms => {
            let since = LogTime::from_ms(later.since_ms).min(now);
            let hold = OperatorHold::cordon(&later.actor, &later.reason, since);
            let is_attempt =
                (later.operation_id, later.rollout_id) != (0, 0) || later.is_of_lost_attempt;
            let owner = if is_attempt { HoldOwner::LostAttempt } else { hold.owner };
            lifecycle.hold =
                Some(OperatorHold { until: LogTime::optional(later.until_ms), owner, ..hold });
        }
        (None, _) => {}
    }
}

/// Notifies a webhook of the node's state, because its last notice from before the restore may have said the
/// opposite. A memo can be a minute older than that notice, so a cordon is always repeated.
fn announce(state: &FleetState, context: &mut Context<'_>, before: &Node, was_out: bool) {
    let node = state.nodes.get(before.id.as_str()).filter(|node| state.has_webhook(node));
    let unmoved = node.filter(|node| node.scheduling_state == before.scheduling_state);
    let (kind, reason) = match unmoved.map(|node| node.scheduling_state) {
        Some(SchedulingState::Active) if was_out => {
            (EventKind::NodeUncordoned, "nothing keeps the node out of service after the restore")
        }
        Some(SchedulingState::Cordoned) => (EventKind::NodeCordoned, &*before.scheduling_reason),
        _ => return,
    };
    context.emit(Event::new(kind, Subject::Node(before.id.as_str())).reason(reason));
}
