//! Records the problems found in health reports and node registrations as node conditions.

use std::sync::Arc;

use navarch_proto::{
    api::{DecidingEvent, HealthStatus},
    fleet::{Observation, RecordVerdict},
};
use navarch_util::truncated;

use super::repaired;
use crate::{
    event::{Context, Event, EventKind, Subject},
    health::{
        condition::{Condition, ConditionClass, ConditionSource},
        ending::{Evidence, Exchanged},
        model::{Health, HealthFinding, kept_event, verdict_word},
    },
    instance::apply::launch_failures,
    limits::{MAX_CONDITIONS, MAX_ID_BYTES, MAX_REASON_BYTES},
    node::{apply::scheduling, coverage, machine_facts, model::Node},
    operation::{
        apply::lifecycle::{Note, edit, settle_from},
        lifecycle::Lifecycle,
        model::{Operation, Step},
        repair_action::RepairAction,
    },
    replay::{self, feature::Feature},
    state::FleetState,
    text::stored,
    time::LogTime,
};

/// Records a health report. The caller has validated it.
pub(crate) fn record(
    proposal: &RecordVerdict,
    state: &mut FleetState,
    context: &mut Context<'_>,
    node: &Node,
) {
    let (id, now) = (node.id.as_str(), context.now);
    let observations = observations(proposal);
    let seen = observations.iter().take(2 * MAX_CONDITIONS);
    let seen = seen.filter_map(|one| condition(one, proposal.lists_notices, now));
    let seen: Vec<Condition> = seen.map(|one| state.excused(node, one, now)).collect();
    let lists_checks = proposal.checks() != HealthStatus::Unknown
        || seen.iter().any(|one| one.source == ConditionSource::Check);
    let verdict = verdict(proposal, &seen, state, now);
    let mut seen: Vec<Condition> =
        seen.into_iter().map(|one| with_past(state, node, one, now)).collect();
    let follows_repair = follows_repair(state, node);
    if state.tracks_parts() {
        seen.iter_mut().for_each(|one| repaired::note_return(state, node, one));
    }
    match (lists_checks, state.nodes.get(id).cloned()) {
        (true, Some(node)) if state.tracks_parts() => {
            repaired::after_boot(state, context, &node, &seen);
        }
        (true, _) => replay::faults::after_boot(state, node, &seen),
        (false, _) => {}
    }
    if let Some(facts) = &proposal.machine_facts {
        let facts = state.texts.share(truncated(facts, machine_facts::MAX_BYTES));
        state.nodes.update(id, |record| record.machine_facts = facts);
    }
    if let Some(text) = &proposal.coverage {
        let text = state.texts.share(truncated(text, coverage::MAX_BYTES));
        state.nodes.update(id, |record| record.coverage = text);
    }
    edit(state, id, |lifecycle| {
        // A full report of health checks or cloud notices clears the node conditions that it omits.
        lifecycle.conditions.retain(|known| {
            let is_listed = match known.class {
                ConditionClass::Interruption => {
                    proposal.lists_notices && known.source != ConditionSource::Provider
                }
                ConditionClass::Hold if known.is_wrong_values() || known.is_heat() => false,
                ConditionClass::Hold if known.is_untested() => false,
                ConditionClass::Advisory | ConditionClass::Hold => lists_checks,
                ConditionClass::Fault => lists_checks && known.is_ended_by(Evidence::Reading),
            };
            let has_left = proposal.exchanged_cards.iter().any(|card| **card == *known.card)
                && known.is_ended_by(Evidence::Exchange(Exchanged::Part));
            !(is_listed || has_left) || seen.iter().any(|one| one.is_same(known))
        });
        seen.into_iter().for_each(|one| merge(lifecycle, one));
        let verifies = lifecycle.operation.as_mut().filter(|_| follows_repair);
        verifies.into_iter().for_each(|operation| operation.is_confirmed |= lists_checks);
    });
    let Some(edited) = state.nodes.get(id).cloned() else { return };
    let health = health(proposal, verdict, state, &edited, now);
    if health != node.health || edited.lifecycle != node.lifecycle {
        state.nodes.update(id, |record| {
            record.health = health;
            record.earlier_reports = node.earlier_reports.and(&node.last_report_id, now);
            record.last_report_id = Arc::from(proposal.request_id.as_str());
        });
        conclude(state, context, node);
    }
}

/// Returns whether a report shows the node as it is after its repair. After a host repair, the
/// first report of the new boot can arrive before the leader has noticed that boot.
fn follows_repair(state: &FleetState, node: &Node) -> bool {
    let Some(operation) = node.operation() else { return false };
    let command = operation.command.as_ref().and_then(|id| state.command(id.as_str()));
    let boot_id = command.and_then(|command| command.parameters.get("boot_id"));
    match operation.step() {
        Some(Step::RepairHost) => boot_id.is_some_and(|before| *before != node.boot_id()),
        step => step == Some(Step::Verify),
    }
}

/// Sets or clears a fault that is detected when a node registers, such as a missing GPU.
pub(crate) fn record_at_registration(
    state: &mut FleetState,
    context: &mut Context<'_>,
    node: &Node,
    rule: &str,
    found: Option<(&str, Option<&DecidingEvent>)>,
) {
    let (id, now) = (node.id.as_str(), context.now);
    let seen = found.map(|(reason, event)| {
        let source =
            if event.is_some() { ConditionSource::Event } else { ConditionSource::Inventory };
        let fault =
            Condition::new(source, ConditionClass::Fault, finding(rule, reason, event, now));
        with_past(state, node, fault, now)
    });
    edit(state, id, |lifecycle| match seen {
        Some(fault) => merge(lifecycle, fault),
        None => lifecycle.conditions.retain(|one| *one.rule != *rule),
    });
    let Some(edited) = state.nodes.get(id).filter(|one| one.lifecycle != node.lifecycle).cloned()
    else {
        return;
    };
    let mut health = state.health_of(&edited, now);
    health.unhealthy_reports = health.unhealthy_reports.max(health.latched.into());
    state.nodes.update(id, |record| record.health = health);
    conclude(state, context, node);
}

/// Updates a node's health after its conditions may have changed. `node` is the earlier record.
pub(crate) fn follow_conditions(state: &mut FleetState, context: &mut Context<'_>, node: &Node) {
    let (id, now) = (node.id.as_str(), context.now);
    match state.nodes.get(id).filter(|one| one.lifecycle != node.lifecycle).cloned() {
        Some(edited) => {
            let health = state.health_of(&edited, now);
            state.nodes.update(id, |record| record.health = health);
            conclude(state, context, node);
        }
        None => settle_from(state, context, node, Note::default()),
    }
}

/// Emits a node's health change since `before`, records its new faults and applies due transitions.
fn conclude(state: &mut FleetState, context: &mut Context<'_>, before: &Node) {
    let Some(node) = state.nodes.get(before.id.as_str()).cloned() else { return };
    let is_new = |one: &&Condition| !before.faults().any(|known| known.is_same(one));
    let fault = node.faults().find(is_new);
    let (old, new) = (&before.health, &node.health);
    let uuid = fault.and_then(|fault| fault.event.as_ref()).map_or("", |event| &event.gpu_uuid);
    let remains = fault.is_none() && old.latched && new.latched;
    let prefix = if remains { "still unhealthy: " } else { "" };
    let reason = format!("{prefix}{}", fault.map_or(&new.reason, |fault| &fault.message));
    let event = Event::new(EventKind::NodeHealthChanged, Subject::Node(node.id.as_str()))
        .reason(&reason)
        .change("health", verdict_word(old.verdict), verdict_word(new.verdict))
        .change("latched", old.latched, new.latched)
        .change("also", old.also_line(), new.also_line());
    let event = scheduling::with_status_change(event, state, before).change("gpu", "", uuid);
    if event.has_changes() {
        context.emit(event.change("rule", &old.rule, &new.rule));
    }
    if let Some(fault) =
        fault.filter(|fault| !fault.in_maintenance && before.faults().next().is_none())
    {
        if fault.source != ConditionSource::Scheduler && !state.supports(Feature::Incidents) {
            let event = fault.event.as_deref();
            replay::histories::record_verdict(state, context, &node, event, &fault.message);
        }
        launch_failures::record_node(state, context, &node, &fault.message);
    }
    // A check's last message can say that it still holds the node.
    let is_named =
        state.supports(Feature::Incidents) && old.event.is_none() && !old.rule.is_empty();
    let what = if is_named { old.rule.to_string() } else { old.description() };
    let reason = format!("no longer reported: {what}");
    let reason = if old.latched && node.operation().is_none() { reason } else { String::new() };
    settle_from(state, context, &node, Note { kind: None, reason });
}

/// Returns the report's findings.
fn observations(proposal: &RecordVerdict) -> Vec<Observation> {
    let status = proposal.verdict().max(proposal.checks()).max(proposal.events());
    if !proposal.observations.is_empty() || status < HealthStatus::Degraded {
        return proposal.observations.clone();
    }
    replay::observations::of_verdict(proposal, status)
}

pub(super) fn finding(
    rule: &str,
    reason: &str,
    event: Option<&DecidingEvent>,
    now: LogTime,
) -> HealthFinding {
    HealthFinding {
        rule: stored(rule, MAX_REASON_BYTES),
        reason: stored(reason, MAX_REASON_BYTES),
        event: event.map(|event| Arc::new(kept_event(event, now))),
        at: now,
    }
}

/// Converts one finding of a health report to a node condition, if it indicates a problem.
fn condition(observation: &Observation, is_listed: bool, now: LogTime) -> Option<Condition> {
    let event = observation.event.as_ref();
    let class = match observation.status() {
        HealthStatus::Healthy => return None,
        HealthStatus::Unknown | HealthStatus::Degraded => ConditionClass::Advisory,
        HealthStatus::Unhealthy if event.is_some_and(|one| one.leaves_at.is_some()) => {
            ConditionClass::Interruption
        }
        HealthStatus::Unhealthy if observation.only_holds => ConditionClass::Hold,
        HealthStatus::Unhealthy => ConditionClass::Fault,
    };
    let source = match event {
        None => ConditionSource::Check,
        Some(_) if class == ConditionClass::Interruption && is_listed => ConditionSource::Notice,
        Some(_) => ConditionSource::Event,
    };
    let condition = Condition {
        is_unknown: observation.status() == HealthStatus::Unknown,
        is_reboot: observation.is_reboot,
        component: stored(&observation.component, MAX_ID_BYTES),
        card: stored(&observation.card, MAX_ID_BYTES),
        repair: RepairAction::named(&observation.repair),
        window_end: LogTime::optional(observation.window_end_ms),
        ..Condition::new(
            source,
            class,
            finding(&observation.rule, &observation.message, event, now),
        )
    };
    (!condition.is_expired(now)).then_some(condition)
}

/// Adds context to a new fault: whether an operator or a rollout is working on the node, and which
/// repair the same GPU had within the last week.
pub(crate) fn with_past(
    state: &FleetState,
    node: &Node,
    mut seen: Condition,
    now: LogTime,
) -> Condition {
    if seen.class == ConditionClass::Fault {
        seen.in_maintenance = node.maintenance_since().is_some()
            || node.operation().is_some_and(Operation::explains_outage);
        seen.tried = state.recent_repair(node, seen.event.as_deref(), now);
    }
    seen
}

/// Adds a condition, or updates the earlier report of it.
pub(crate) fn merge(lifecycle: &mut Lifecycle, seen: Condition) {
    let conditions = &mut lifecycle.conditions;
    let Some(known) = conditions.iter_mut().find(|known| known.is_same(&seen)) else {
        conditions.push(seen);
        let least = conditions.iter().enumerate().rev().min_by_key(|(_, one)| one.severity());
        if let Some((index, _)) = least.filter(|_| conditions.len() > MAX_CONDITIONS) {
            conditions.remove(index);
        }
        return;
    };
    match (known.class, seen.class) {
        // An inconclusive health check does not clear the problem that it reported earlier.
        (ConditionClass::Hold | ConditionClass::Fault, _) if seen.is_unknown => {
            known.is_unknown = true
        }
        // An advisory event does not downgrade a fault that an earlier event caused.
        (ConditionClass::Fault, ConditionClass::Advisory) if known.event.is_some() => {}
        (before, now) if before != now => {
            // A condition that an operator overrode stays overridden if it becomes a fault.
            let overridden_at =
                known.overridden_at.filter(|_| before.min(now) == ConditionClass::Hold);
            *known = Condition { tried: known.tried.max(seen.tried), overridden_at, ..seen }
        }
        (_, ConditionClass::Advisory | ConditionClass::Hold) => {
            (known.message, known.is_unknown) = (seen.message, seen.is_unknown);
            known.repair = seen.repair;
            known.last_seen = if known.is_heat() { seen.last_seen } else { known.last_seen };
        }
        // The fault is no longer one that a reset may have repaired.
        _ if known.is_earlier() && !seen.is_earlier() => {
            *known = Condition { tried: known.tried.max(seen.tried), ..seen };
        }
        _ => {
            (known.last_seen, known.count) = (seen.last_seen, known.count.saturating_add(1));
            (known.is_unknown, known.window_end) = (false, seen.window_end);
            known.source = known.source.max(seen.source);
            if known.event.is_none() {
                (known.message, known.repair) = (seen.message, seen.repair);
            }
        }
    }
}

/// Returns the report's verdict. An interruption that does not block new work yet only marks the
/// node as degraded.
fn verdict(
    proposal: &RecordVerdict,
    seen: &[Condition],
    state: &FleetState,
    now: LogTime,
) -> HealthStatus {
    let status = |one: &Condition| match one.holds(&state.settings, now) {
        _ if one.is_unknown => HealthStatus::Unknown,
        true => HealthStatus::Unhealthy,
        false => HealthStatus::Degraded,
    };
    let reported = proposal.verdict().max(proposal.checks()).max(proposal.events());
    seen.iter().map(status).fold(reported.min(HealthStatus::Healthy), Ord::max)
}

/// Returns a node's health after a report, which must already be merged into its conditions.
fn health(
    proposal: &RecordVerdict,
    verdict: HealthStatus,
    state: &FleetState,
    node: &Node,
    now: LogTime,
) -> Health {
    let (before, mut health) = (&node.health, state.health_of(node, now));
    let has_fault = node.faults().next().is_some();
    health.unhealthy_reports =
        if has_fault { before.unhealthy_reports.saturating_add(1) } else { 0 };
    if verdict == HealthStatus::Unknown {
        return health;
    }
    health.verdict = verdict;
    let (rule, reason) =
        (stored(&proposal.rule, MAX_REASON_BYTES), stored(&proposal.reason, MAX_REASON_BYTES));
    // A repeat of the same health event must not change the node's record.
    if !health.latched && (&rule, &reason) != (&health.rule, &health.reason) {
        health.event =
            proposal.deciding_event.as_ref().map(|event| Arc::new(kept_event(event, now)));
        (health.rule, health.reason) = (rule, reason);
    }
    health
}
