use std::sync::Arc;

use navarch_proto::fleet::{
    ConditionRecord, DrainRequestRecord, FinishedStepRecord, LifecycleRecord, OperationRecord,
    OperatorHoldRecord,
};

use super::{
    clocks::Clocks,
    hold::{DrainRequest, HoldOwner, OperatorHold},
    lifecycle::Lifecycle,
    model::{Cause, FinishedStep, Operation, OperationId, OperationState, Step, StepResult},
    repair_action::RepairAction,
};
use crate::{
    codec::record::{RecordError, optional_id, parse, text_of},
    health::condition::{Condition, ConditionClass, ConditionSource},
    ids::{CommandId, NodeId, PoolName},
    rollout::id::RolloutId,
    time::{LogTime, ms_or_zero},
};

pub(crate) fn to_record(lifecycle: &Lifecycle) -> LifecycleRecord {
    LifecycleRecord {
        conditions: lifecycle.conditions.iter().map(to_condition).collect(),
        hold: lifecycle.hold.as_ref().map(to_hold),
        operation: lifecycle.operation.as_ref().map(to_operation),
        scheduler_hold_ms: ms_or_zero(lifecycle.scheduler_hold_since),
        released_ms: ms_or_zero(lifecycle.released_at),
        driver_upgraded_ms: ms_or_zero(lifecycle.driver_upgraded_at),
        restarted_ms: ms_or_zero(lifecycle.restarted_at),
        host_reported_ms: ms_or_zero(lifecycle.host_reported_at),
        drain_requested_ms: ms_or_zero(lifecycle.drain_requested_at),
        dead_work: to_clock(lifecycle.dead_work),
        own_clock: to_clock(lifecycle.clocks.own),
        fault_clock: to_clock(lifecycle.clocks.fault),
        jobs_at_stake: lifecycle.jobs_at_stake.clone(),
        rebooted_ms: ms_or_zero(lifecycle.rebooted_at),
        terminates_if_free: lifecycle.terminates_if_free,
    }
}

pub(crate) fn from_record(record: &LifecycleRecord) -> Result<Lifecycle, RecordError> {
    Ok(Lifecycle {
        conditions: record.conditions.iter().map(from_condition).collect::<Result<_, _>>()?,
        hold: record.hold.as_ref().map(|hold| OperatorHold {
            actor: Arc::from(&*hold.actor),
            reason: Arc::from(&*hold.reason),
            since: LogTime::from_ms(hold.since_ms),
            until: LogTime::optional(hold.until_ms),
            cordons: hold.cordons,
            drain: hold.drain.map(from_drain),
            owner: match (hold.operation_id, hold.rollout_id) {
                (0, 0) if hold.is_of_lost_attempt => HoldOwner::LostAttempt,
                (0, 0) => HoldOwner::Operator,
                (id, 0) => HoldOwner::Operation(OperationId(id)),
                (_, id) => HoldOwner::Rollout(RolloutId(id)),
            },
        }),
        operation: record.operation.as_ref().map(from_operation).transpose()?,
        scheduler_hold_since: LogTime::optional(record.scheduler_hold_ms),
        released_at: LogTime::optional(record.released_ms),
        driver_upgraded_at: LogTime::optional(record.driver_upgraded_ms),
        restarted_at: LogTime::optional(record.restarted_ms),
        host_reported_at: LogTime::optional(record.host_reported_ms),
        drain_requested_at: LogTime::optional(record.drain_requested_ms),
        dead_work: from_clock(record.dead_work),
        clocks: Clocks { own: from_clock(record.own_clock), fault: from_clock(record.fault_clock) },
        jobs_at_stake: record.jobs_at_stake.clone(),
        rebooted_at: LogTime::optional(record.rebooted_ms),
        terminates_if_free: record.terminates_if_free,
    })
}

pub(crate) fn to_hold(hold: &OperatorHold) -> OperatorHoldRecord {
    OperatorHoldRecord {
        actor: hold.actor.to_string(),
        reason: hold.reason.to_string(),
        since_ms: hold.since.as_ms(),
        until_ms: ms_or_zero(hold.until),
        cordons: hold.cordons,
        drain: hold.drain.map(to_drain),
        operation_id: if let HoldOwner::Operation(id) = hold.owner { id.0 } else { 0 },
        rollout_id: if let HoldOwner::Rollout(id) = hold.owner { id.0 } else { 0 },
        is_of_lost_attempt: hold.owner == HoldOwner::LostAttempt,
    }
}

/// Converts a clock, unless it has not started.
pub(super) fn to_clock(clock: DrainRequest) -> Option<DrainRequestRecord> {
    clock.deadline.map(|_| to_drain(clock))
}

pub(super) fn from_clock(record: Option<DrainRequestRecord>) -> DrainRequest {
    record.map(from_drain).unwrap_or_default()
}

pub(super) fn to_drain(drain: DrainRequest) -> DrainRequestRecord {
    DrainRequestRecord {
        deadline_ms: ms_or_zero(drain.deadline),
        suspended_ms: ms_or_zero(drain.suspended_at),
    }
}

pub(super) fn from_drain(record: DrainRequestRecord) -> DrainRequest {
    DrainRequest {
        deadline: LogTime::optional(record.deadline_ms),
        suspended_at: LogTime::optional(record.suspended_ms),
    }
}

pub(crate) fn to_condition(condition: &Condition) -> ConditionRecord {
    ConditionRecord {
        source: condition.source.to_string(),
        rule: condition.rule.to_string(),
        class: condition.class.to_string(),
        is_unknown: condition.is_unknown,
        message: condition.message.to_string(),
        event: condition.event.as_deref().cloned(),
        is_reboot: condition.is_reboot,
        window_end_ms: ms_or_zero(condition.window_end),
        first_seen_ms: condition.first_seen.as_ms(),
        last_seen_ms: condition.last_seen.as_ms(),
        count: condition.count,
        overridden_ms: ms_or_zero(condition.overridden_at),
        tried: condition.tried.map_or("", RepairAction::name).to_owned(),
        in_maintenance: condition.in_maintenance,
        component: condition.component.to_string(),
        card: condition.card.to_string(),
        repair: condition.repair.map_or("", RepairAction::name).to_owned(),
    }
}

pub(crate) fn from_condition(record: &ConditionRecord) -> Result<Condition, RecordError> {
    let tried = Some(&record.tried).filter(|name| !name.is_empty());
    Ok(Condition {
        source: parse("condition source", &record.source, ConditionSource::named)?,
        rule: Arc::from(&*record.rule),
        class: parse("condition class", &record.class, ConditionClass::named)?,
        is_unknown: record.is_unknown,
        message: Arc::from(&*record.message),
        event: record.event.clone().map(Arc::new),
        is_reboot: record.is_reboot,
        window_end: LogTime::optional(record.window_end_ms),
        first_seen: LogTime::from_ms(record.first_seen_ms),
        last_seen: LogTime::from_ms(record.last_seen_ms),
        count: record.count,
        overridden_at: LogTime::optional(record.overridden_ms),
        tried: tried.map(|name| parse("repair", name, RepairAction::named)).transpose()?,
        in_maintenance: record.in_maintenance,
        component: Arc::from(&*record.component),
        card: Arc::from(&*record.card),
        repair: RepairAction::named(&record.repair),
    })
}

pub(crate) fn to_operation(operation: &Operation) -> OperationRecord {
    let done = operation.done.iter().map(|one| FinishedStepRecord {
        step: one.step.to_string(),
        result: one.result.to_string(),
        at_ms: one.at.as_ms(),
        message: one.message.to_string(),
    });
    OperationRecord {
        id: operation.id.0,
        node_id: operation.node_id.to_string(),
        pool: text_of(operation.pool.as_ref()),
        cause: operation.cause.to_string(),
        rollout_id: operation.rollout.map_or(0, |id| id.0),
        actor: operation.actor.to_string(),
        reason: operation.reason.to_string(),
        conditions: operation.conditions.clone(),
        state: operation.state.to_string(),
        created_ms: operation.created_at.as_ms(),
        finished_ms: ms_or_zero(operation.finished_at),
        goal: operation.goal.to_string(),
        done: done.collect(),
        plan: operation.plan.iter().map(ToString::to_string).collect(),
        started_ms: ms_or_zero(operation.started_at),
        attempts: operation.attempts,
        retry_ms: ms_or_zero(operation.retry_at),
        message: operation.message.to_string(),
        command_id: text_of(operation.command.as_ref()),
        is_confirmed: operation.is_confirmed,
        drain: operation.drain.map(to_drain),
        waits_for: operation.waits_for.to_string(),
        hand_over: operation.hand_over.clone(),
        program_started: operation.program_started,
        preflight_check: operation.preflight_check.to_string(),
    }
}

pub(crate) fn from_operation(record: &OperationRecord) -> Result<Operation, RecordError> {
    let step = |name: &String| parse("step", name, Step::named);
    let finished = |one: &FinishedStepRecord| {
        Ok(FinishedStep {
            step: step(&one.step)?,
            result: parse("step result", &one.result, StepResult::named)?,
            at: LogTime::from_ms(one.at_ms),
            message: Arc::from(&*one.message),
        })
    };
    Ok(Operation {
        id: OperationId(record.id),
        node_id: NodeId::new(&record.node_id)?,
        pool: optional_id(&record.pool, PoolName::new)?,
        cause: parse("cause", &record.cause, Cause::named)?,
        rollout: (record.rollout_id > 0).then_some(RolloutId(record.rollout_id)),
        actor: Arc::from(&*record.actor),
        reason: Arc::from(&*record.reason),
        conditions: record.conditions.clone(),
        state: parse("operation state", &record.state, OperationState::named)?,
        created_at: LogTime::from_ms(record.created_ms),
        finished_at: LogTime::optional(record.finished_ms),
        goal: step(&record.goal)?,
        done: record.done.iter().map(finished).collect::<Result<_, RecordError>>()?,
        plan: record.plan.iter().map(step).collect::<Result<_, _>>()?,
        started_at: LogTime::optional(record.started_ms),
        attempts: record.attempts,
        retry_at: LogTime::optional(record.retry_ms),
        message: Arc::from(&*record.message),
        command: optional_id(&record.command_id, CommandId::new)?,
        is_confirmed: record.is_confirmed,
        drain: record.drain.map(from_drain),
        waits_for: Arc::from(&*record.waits_for),
        hand_over: record.hand_over.clone(),
        program_started: record.program_started,
        preflight_check: Arc::from(&*record.preflight_check),
    })
}
