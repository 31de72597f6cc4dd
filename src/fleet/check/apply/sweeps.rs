//! Starts, advances and ends sweeps, which run an active health check on a set of nodes.

use std::{collections::BTreeSet, sync::Arc};

use navarch_proto::{
    api::{ActiveCheck, CheckVerdict, Sweep, SweepNode, SweepState, SweepTrigger},
    fleet::{Accepted, AdvanceSweep, LastCheck, StartSweep},
};
use navarch_util::truncated;

use super::{check_runs, wrong_runs};
use crate::{
    check::queries::{VOID, began_ms, sweep_name},
    event::{Context, Event, EventKind, Subject},
    health::apply::findings,
    limits::{
        LONGEST_SWEEP_MS, MAX_FINISHED_SWEEPS, MAX_REASON_BYTES, MAX_RUN_MESSAGE_BYTES,
        MAX_SWEEP_NODES,
    },
    operation::apply::lifecycle::settle,
    outcome::Refusal,
    proposal::shared,
    state::FleetState,
    time::LogTime,
};

pub(crate) fn start(
    proposal: &StartSweep,
    state: &mut FleetState,
    context: &mut Context<'_>,
) -> Result<Accepted, Refusal> {
    let (check, ids) = (find_check(state, proposal)?, members(state, proposal)?);
    if proposal.duration_ms > LONGEST_SWEEP_MS {
        return Err(Refusal::invalid("the burn-in is too long; the limit is 7 days"));
    }
    let id = state.last_sweep + 1;
    if let Some(other) = state.running_sweep(&proposal.pool) {
        let mut other = Sweep::clone(other);
        if proposal.trigger() != SweepTrigger::Operator || other.trigger() == SweepTrigger::Operator
        {
            let (name, pool) = (sweep_name(other.id), &other.pool);
            return Err(Refusal::precondition(format!(
                "{name} is running in pool {pool}; wait for it, or run `navarch check cancel {name}`"
            )));
        }
        let message = format!("{} took over", sweep_name(id));
        finish(state, context, &mut other, SweepState::Canceled, &message);
        store(state, other);
    }
    state.last_sweep = id;
    let until = (proposal.duration_ms > 0).then(|| context.now.plus_ms(proposal.duration_ms));
    let member = |id: &str| SweepNode { node_id: id.to_owned(), ..SweepNode::default() };
    let sweep = Sweep {
        id,
        pool: proposal.pool.clone(),
        trigger: proposal.trigger().into(),
        actor: context.actor.to_owned(),
        state: SweepState::Running.into(),
        created_at: Some(context.now.to_timestamp()),
        until: until.map(LogTime::to_timestamp),
        pass: 1,
        nodes: ids.into_iter().map(member).collect(),
        check: Some(check),
        includes_cordoned: proposal.includes_cordoned,
        ..Sweep::default()
    };
    context.emit(event(EventKind::CheckStarted, &sweep).change("nodes", "", sweep.nodes.len()));
    store(state, sweep);
    Ok(Accepted { sweep_id: id, ..Accepted::default() })
}

fn find_check(state: &FleetState, proposal: &StartSweep) -> Result<ActiveCheck, Refusal> {
    let pool = shared::pool(state, &proposal.pool)?;
    if let Some(pause) = state.pause_of(pool.name.as_str()) {
        return Err(Refusal::precondition(pause.refusal()));
    }
    let checks = state.pool_spec(&proposal.pool).map_or(&[][..], |spec| &spec.active_checks);
    let names = || checks.iter().map(|one| one.name.as_str()).collect::<Vec<_>>().join(", ");
    match (checks, checks.iter().find(|one| one.name == proposal.check)) {
        (_, Some(check)) => Ok(check.clone()),
        ([only], None) if proposal.check.is_empty() => Ok(only.clone()),
        ([], None) => Err(Refusal::precondition(format!(
            "pool {} has no active check; add one under `active_checks`",
            pool.name
        ))),
        (_, None) if proposal.check.is_empty() => Err(Refusal::invalid(format!(
            "pool {} has several active checks; name one of {}",
            pool.name,
            names()
        ))),
        (_, None) => Err(Refusal::not_found(format!(
            "pool {} has no active check {:?}; it has {}",
            pool.name,
            proposal.check,
            names()
        ))),
    }
}

fn members<'a>(state: &FleetState, proposal: &'a StartSweep) -> Result<BTreeSet<&'a str>, Refusal> {
    let (pool, count) = (&proposal.pool, proposal.node_ids.len());
    if !(1..=MAX_SWEEP_NODES).contains(&count) {
        return Err(Refusal::invalid(format!(
            "the check would cover {count} nodes of pool {pool}; select 1 to {MAX_SWEEP_NODES}"
        )));
    }
    let is_member = |id: &str| {
        let node = state.nodes.get(id);
        node.and_then(|node| node.pool.as_ref()).is_some_and(|own| own.as_str() == pool)
    };
    match proposal.node_ids.iter().find(|id| !is_member(id)) {
        Some(id) => Err(Refusal::not_found(format!(
            "pool {pool} has no node {id:?}; see `navarch node list --pool {pool}`"
        ))),
        None => Ok(proposal.node_ids.iter().map(String::as_str).collect()),
    }
}

pub(crate) fn advance(
    proposal: AdvanceSweep,
    state: &mut FleetState,
    context: &mut Context<'_>,
) -> Result<Accepted, Refusal> {
    let name = sweep_name(proposal.sweep_id);
    let mut sweep =
        state.sweep(proposal.sweep_id).map(|one| Sweep::clone(one)).ok_or_else(|| {
            Refusal::not_found(format!("there is no {name}; see `navarch check list`"))
        })?;
    if ![0, sweep.revision].contains(&proposal.revision) {
        return Err(Refusal::stale(format!("{name} has changed; read it again")));
    }
    if sweep.state() != SweepState::Running {
        return Err(Refusal::precondition(format!("{name} has already ended")));
    }
    let end = proposal.end();
    for result in proposal.results {
        check_runs::record(state, context, &mut sweep, result);
    }
    for verdict in proposal.verdicts {
        judge(state, context, &mut sweep, verdict);
    }
    for number in proposal.start {
        check_runs::start(state, context, &mut sweep, number);
    }
    sweep.pass = sweep.pass.saturating_add(proposal.next_pass.into());
    for run in proposal.prepare {
        check_runs::prepare(state, context, &mut sweep, run);
    }
    if !matches!(end, SweepState::Unspecified | SweepState::Running) {
        finish(state, context, &mut sweep, end, &proposal.message);
    }
    store(state, sweep);
    Ok(Accepted { sweep_id: proposal.sweep_id, ..Accepted::default() })
}

/// Cancels running health check sweeps after a restore, as their measurements may be outdated.
pub(crate) fn cancel_restored(state: &mut FleetState, context: &mut Context<'_>, reason: &str) {
    let running = state.sweeps().filter(|one| one.state() == SweepState::Running);
    for mut sweep in running.map(|one| Sweep::clone(one)).collect::<Vec<_>>() {
        finish(state, context, &mut sweep, SweepState::Canceled, reason);
        store(state, sweep);
    }
}

/// Stores a node's health check result in the sweep and, if the check ran, in the node's record.
fn judge(state: &mut FleetState, context: &mut Context<'_>, sweep: &mut Sweep, verdict: SweepNode) {
    let Ok(index) = sweep.nodes.binary_search_by(|one| one.node_id.cmp(&verdict.node_id)) else {
        return;
    };
    let reason = truncated(&verdict.reason, MAX_RUN_MESSAGE_BYTES).to_owned();
    let mut member = SweepNode { reason, verdict: verdict.verdict().into(), ..verdict };
    if state.nodes.get(&member.node_id).is_some_and(|node| node.is_void_in(sweep)) {
        member.set_verdict(CheckVerdict::Unknown);
        VOID.clone_into(&mut member.reason);
    }
    let (id, now) = (member.node_id.as_str(), context.now);
    let has_run = member.verdict() != CheckVerdict::Unknown
        || sweep.trigger() != SweepTrigger::Operator
        || sweep.runs.iter().any(|run| run.node_ids.contains(&member.node_id));
    let check = sweep.check.as_ref().map(|check| check.name.clone()).unwrap_or_default();
    if has_run {
        remember(state, sweep, &check, &member);
    }
    if member.verdict() == CheckVerdict::Faulty {
        state.nodes.update(id, |node| {
            node.count_today(now, |day| day.failed_checks = day.failed_checks.saturating_add(1));
        });
        let reason = format!("{check} ({}): {}", sweep_name(sweep.id), member.reason);
        match member.wrong_values {
            true => findings::hold_for_wrong_values(state, context, id, &reason),
            false => findings::record_failed_check(state, context, id, &reason),
        }
        // A node that gets a repair keeps its runs, so that one good run does not clear it.
        wrong_runs::forget(state, &sweep.pool, now, |own, run| {
            run.partner == id || (own == id && member.wrong_values)
        });
    }
    if state.nodes.get(id).is_some_and(|node| node.awaits_test()) {
        settle(state, context, id);
    }
    sweep.nodes[index] = member;
}

/// Stores a verdict in the node's record.
fn remember(state: &mut FleetState, sweep: &Sweep, check: &str, member: &SweepNode) {
    let configured = state.pool_spec(&sweep.pool).into_iter().flat_map(|spec| &spec.active_checks);
    let others: Vec<_> =
        configured.map(|one| one.name.clone()).filter(|one| one != check).collect();
    let (&SweepNode { verdict, measurement, .. }, at_ms) = (member, state.log_time.as_ms());
    let mut last =
        LastCheck { check: check.to_owned(), at_ms, verdict, measurement, ..LastCheck::default() };
    let tracks_parts = state.tracks_parts();
    state.nodes.update(&member.node_id, |node| {
        if tracks_parts {
            let is_unknown = member.verdict() == CheckVerdict::Unknown;
            let had_failed = node.last_check(check).is_some_and(|one| one.has_failed);
            last.has_failed =
                member.verdict() == CheckVerdict::Faulty || (is_unknown && had_failed);
            last.began_ms = began_ms(sweep);
            last.reason = if is_unknown { member.reason.clone() } else { String::new() };
        }
        let checks = &mut node.track_record_mut().checks;
        checks.retain(|one| others.contains(&one.check));
        checks.push(last);
    });
}

fn finish(
    state: &mut FleetState,
    context: &mut Context<'_>,
    sweep: &mut Sweep,
    end: SweepState,
    message: &str,
) {
    let message = truncated(message, MAX_REASON_BYTES);
    check_runs::abandon_all(state, context, sweep, message);
    if end == SweepState::Stopped {
        wrong_runs::forget(state, &sweep.pool, context.now, |_, run| run.sweep_id == sweep.id);
    }
    sweep.set_state(end);
    (sweep.message, sweep.finished_at) = (message.to_owned(), Some(context.now.to_timestamp()));
    context.emit(event(EventKind::CheckFinished, sweep).reason(message));
}

fn event(kind: EventKind, sweep: &Sweep) -> Event {
    let name = sweep.check.as_ref().map_or("", |check| &check.name);
    let event = Event::new(kind, Subject::Pool(&sweep.pool));
    event.change("id", "", sweep_name(sweep.id)).change("check", "", name)
}

/// Stores a health check sweep. Automatic sweeps never evict manual ones, such as a burn-in.
fn store(state: &mut FleetState, mut sweep: Sweep) {
    let is_requested = |one: &Sweep| one.trigger() == SweepTrigger::Operator;
    let kind = is_requested(&sweep);
    sweep.revision += 1;
    state.sweeps.insert(sweep.id, Arc::new(sweep));
    let mut finished =
        state.sweeps().rev().filter(|one| one.finished_at.is_some() && is_requested(one) == kind);
    let displaced = finished.nth(MAX_FINISHED_SWEEPS).map(|one| one.id);
    drop(finished);
    if let Some(id) = displaced {
        state.sweeps.remove(&id);
    }
}
