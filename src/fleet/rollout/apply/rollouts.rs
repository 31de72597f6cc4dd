//! Starts, pauses, resumes and ends rollouts.

use std::{collections::BTreeSet, sync::Arc};

use navarch_proto::fleet::{
    Accepted, ChangeRollout, RolloutSpec, StartRollout, change_rollout::Change,
};
use prost::Message as _;

use crate::{
    event::{Context, Event, EventKind, Subject},
    limits::{
        MAX_FINISHED_ROLLOUTS, MAX_OPEN_ROLLOUTS, MAX_REASON_BYTES, MAX_ROLLOUT_NODES,
        MAX_ROLLOUT_SPEC_BYTES,
    },
    operation::{apply::lifecycle::settle, model::Step, repair_action::RepairAction},
    outcome::Refusal,
    proposal::shared,
    rollout::{
        id::RolloutId,
        model::{MemberState, Rollout, RolloutState},
    },
    state::FleetState,
    text::stored,
};

pub(super) fn find(state: &FleetState, id: u64) -> Result<Arc<Rollout>, Refusal> {
    let id = RolloutId(id);
    state.rollout(id).cloned().ok_or_else(|| {
        Refusal::not_found(format!("there is no rollout {id}; see `navarch rollout list --all`"))
    })
}

pub(super) fn edit(state: &mut FleetState, id: RolloutId, change: impl FnOnce(&mut Rollout)) {
    if let Some(rollout) = state.rollouts.get_mut(&id) {
        change(Arc::make_mut(rollout));
    }
}

/// Builds an event about a rollout. It names a pool only if all of the rollout's nodes are in it.
pub(super) fn event(kind: EventKind, rollout: &Rollout, reason: &str) -> Event {
    Event::new(kind, Subject::Text(&format!("rollout/{}", rollout.id))).reason(reason)
}

pub(crate) fn start(
    proposal: StartRollout,
    state: &mut FleetState,
    context: &mut Context<'_>,
) -> Result<Accepted, Refusal> {
    let (spec, node_ids) = (proposal.spec.unwrap_or_default(), proposal.node_ids);
    if !state.has_operations() {
        return Err(Refusal::precondition("rollouts require feature level 2"));
    }
    check_spec(&spec)?;
    if !(1..=MAX_ROLLOUT_NODES).contains(&node_ids.len()) {
        return Err(Refusal::invalid(format!(
            "a rollout must have 1 to {MAX_ROLLOUT_NODES} nodes, not {}",
            node_ids.len()
        )));
    }
    check_room(state)?;
    let nodes = node_ids.iter().map(String::as_str);
    state.check_unclaimed(nodes, None).map_err(Refusal::precondition)?;
    let id = RolloutId(state.last_rollout + 1);
    let mut rollout = Rollout::new(id, spec, Arc::from(context.actor), context.now);
    for node_id in &node_ids {
        rollout.add(&*shared::node(state, node_id)?);
    }
    let started = event(EventKind::RolloutStarted, &rollout, &rollout.spec.reason)
        .change("action", "", rollout.action())
        .change("selection", "", &rollout.spec.selection)
        .change("nodes", "", rollout.count(MemberState::Pending))
        .change("max_unavailable", "", rollout.spec.max_unavailable);
    context.emit(started);
    state.last_rollout = id.0;
    state.rollouts.insert(id, Arc::new(rollout));
    drop_oldest(state);
    Ok(Accepted { rollout_id: id.0, ..Accepted::default() })
}

fn check_spec(spec: &RolloutSpec) -> Result<(), Refusal> {
    let is_run = spec.action == Step::Run.name();
    let problem = if is_run == spec.program.is_empty() || (spec.then_reboot && !is_run) {
        "the action `run` needs a program; other actions take no program or extra reboot".to_owned()
    } else if !is_run && RepairAction::named(&spec.action).is_none() {
        format!("{:?} is not an action", spec.action)
    } else if spec.max_unavailable == 0 || spec.max_failures == 0 {
        "max_unavailable and max_failures must be at least 1".to_owned()
    } else if spec.encoded_len() > MAX_ROLLOUT_SPEC_BYTES {
        format!("its settings and maintenance windows exceed {MAX_ROLLOUT_SPEC_BYTES} bytes")
    } else {
        return Ok(());
    };
    Err(Refusal::invalid(format!("the rollout is invalid: {problem}")))
}

fn check_room(state: &FleetState) -> Result<(), Refusal> {
    match state.rollouts().filter(|one| one.is_open()).count() < MAX_OPEN_ROLLOUTS {
        true => Ok(()),
        false => Err(Refusal::exhausted(format!(
            "{MAX_OPEN_ROLLOUTS} rollouts are running or paused, which is the limit; cancel one"
        ))),
    }
}

/// Drops the oldest finished rollouts above the limit. A pool's last automatic rollout stays, because
/// it would otherwise start again after it was canceled.
fn drop_oldest(state: &mut FleetState) {
    let is_remembered = |one: &Rollout| {
        let mut pools = one.pools().flatten().filter(|pool| state.pool(pool.as_str()).is_some());
        pools.any(|pool| {
            state.last_automatic_rollout(pool.as_str()).is_some_and(|last| last.id == one.id)
        })
    };
    let finished = state.rollouts().rev().filter(|one| !one.is_at_work() && !is_remembered(one));
    for id in finished.skip(MAX_FINISHED_ROLLOUTS).map(|one| one.id).collect::<Vec<_>>() {
        state.rollouts.remove(&id);
    }
}

pub(crate) fn change(
    proposal: &ChangeRollout,
    state: &mut FleetState,
    context: &mut Context<'_>,
) -> Result<Accepted, Refusal> {
    let rollout = find(state, proposal.rollout_id)?;
    let (id, actor) = (rollout.id, context.actor);
    let reason = |verb: &str| match proposal.reason.as_str() {
        "" => format!("{actor} {verb} it"),
        reason => format!("{actor} {verb} it: {reason}"),
    };
    match (proposal.change(), rollout.state) {
        (Change::Unspecified, _) => return Err(Refusal::invalid("the change is missing")),
        (Change::Pause, RolloutState::Running) => {
            enter(state, context, id, RolloutState::Paused, &reason("paused"));
        }
        (Change::Pause, RolloutState::Paused) => {}
        (Change::Resume, RolloutState::Running | RolloutState::Paused | RolloutState::Failed) => {
            resume(proposal, state, context, &rollout, &reason("resumed"))?;
        }
        (Change::Cancel, RolloutState::Running | RolloutState::Paused) => {
            enter(state, context, id, RolloutState::Canceled, &reason("canceled"));
            // An automatic rollout may start again if a controller, not an operator, canceled it.
            if context.is_by_controller() {
                edit(state, id, |rollout| rollout.spec.drift_digest.clear());
            }
            rollout.in_progress().for_each(|(node, _)| settle(state, context, node.as_str()));
        }
        (_, end) => {
            return Err(Refusal::precondition(format!("rollout {id} has already ended as {end}")));
        }
    }
    Ok(Accepted { rollout_id: id.0, ..Accepted::default() })
}

fn resume(
    proposal: &ChangeRollout,
    state: &mut FleetState,
    context: &mut Context<'_>,
    rollout: &Rollout,
    reason: &str,
) -> Result<(), Refusal> {
    let (id, now) = (rollout.id, context.now);
    let failed = || rollout.members().filter(|(_, member)| member.state == MemberState::Failed);
    if !rollout.is_open() {
        check_room(state)?;
        let nodes = failed().map(|(node, _)| node.as_str());
        state.check_unclaimed(nodes, Some(id)).map_err(Refusal::precondition)?;
    }
    let own = state.finished_operations().filter(|one| one.rollout == Some(id));
    let terminated: BTreeSet<_> =
        own.filter(|one| one.has_done(Step::Terminate)).map(|one| &one.node_id).collect();
    let next = |node| match proposal.skip_failed {
        true => MemberState::Skipped,
        // If the rollout already terminated the failed node, only its replacement is retried.
        false if terminated.contains(node) => MemberState::InProgress,
        false => MemberState::Pending,
    };
    let changes: Vec<_> = failed().map(|(node, member)| (node, next(node), member)).collect();
    let before = rollout.spec.max_unavailable;
    let limit = Some(proposal.max_unavailable).filter(|limit| *limit > 0).unwrap_or(before);
    edit(state, id, |rollout| {
        // Failure messages are kept, because the rollout recognizes its own cordons by that text.
        for (node, next, member) in changes {
            rollout.set(node, next, &member.message, now);
        }
        (rollout.state, rollout.message) = (RolloutState::Running, Arc::default());
        (rollout.finished_at, rollout.failures, rollout.spec.max_unavailable) = (None, 0, limit);
    });
    let resumed = event(EventKind::RolloutResumed, rollout, reason)
        .change("state", rollout.state, RolloutState::Running)
        .change("max_unavailable", before, limit);
    context.emit(resumed);
    end_if_complete(state, context, id);
    Ok(())
}

/// Pauses or ends a rollout.
pub(super) fn enter(
    state: &mut FleetState,
    context: &mut Context<'_>,
    id: RolloutId,
    next: RolloutState,
    message: &str,
) {
    let ends = next != RolloutState::Paused;
    let kind = if ends { EventKind::RolloutFinished } else { EventKind::RolloutPaused };
    edit(state, id, |rollout| {
        context.emit(event(kind, rollout, message).change("state", rollout.state, next));
        (rollout.state, rollout.message) = (next, stored(message, MAX_REASON_BYTES));
        rollout.finished_at = ends.then_some(context.now);
    });
}

/// Ends a rollout once none of its nodes is pending or in progress.
pub(super) fn end_if_complete(state: &mut FleetState, context: &mut Context<'_>, id: RolloutId) {
    let Some(rollout) = state.rollout(id).filter(|one| one.is_open()) else { return };
    let count = |state| rollout.count(state);
    if count(MemberState::Pending) + count(MemberState::InProgress) > 0 {
        return;
    }
    let failed = count(MemberState::Failed);
    let message = format!(
        "{} succeeded, {failed} failed, {} skipped",
        count(MemberState::Succeeded),
        count(MemberState::Skipped)
    );
    let end = if failed > 0 { RolloutState::Failed } else { RolloutState::Succeeded };
    enter(state, context, id, end, &message);
}

/// Pauses the rollouts of a restored snapshot, which may have gone on or been canceled since.
pub(crate) fn pause_restored(state: &mut FleetState, context: &mut Context<'_>) {
    let running = state.rollouts().filter(|one| one.state == RolloutState::Running);
    for id in running.map(|one| one.id).collect::<Vec<_>>() {
        let reason = "the fleet was restored from a snapshot, so some pending nodes may be done";
        enter(state, context, id, RolloutState::Paused, reason);
    }
}
