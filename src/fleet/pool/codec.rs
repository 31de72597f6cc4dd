use std::sync::Arc;

use navarch_proto::fleet::{
    LaunchFailuresRecord, PoolMetricsRecord, PoolState, ToldCount, ToldPercent,
};

use super::{
    cooldown::Cooldown,
    metrics::{PoolMetrics, ReportedValue},
    model::Pool,
};
use crate::{
    codec::record::RecordError,
    ids::{InstanceId, PoolName, ProviderName, Revision},
    instance::launch_failures::{LaunchFailures, LaunchPlace},
    text::stored,
    time::{LogTime, ms_or_zero},
};

pub(crate) fn to_record(pool: &Pool) -> PoolState {
    let (cooldown_until_ms, scale_up_after_ms, scale_down_after_ms) = pool.cooldown.to_record();
    PoolState {
        name: pool.name.to_string(),
        target: pool.target,
        revision: pool.revision.0,
        reason: pool.reason.to_string(),
        held_reason: pool.held_reason.to_string(),
        held_kind: pool.held_kind.to_string(),
        replacement_held: pool.replacement_held.to_string(),
        scale_down_held: pool.scale_down_held.to_string(),
        demand: pool.demand.as_deref().cloned(),
        backoffs: (pool.backoffs != Arc::default()).then(|| (*pool.backoffs).clone()),
        shapes: pool.shapes.as_deref().cloned(),
        spare_totals: pool.spare_totals.clone(),
        launch_groups: pool.launch_groups.as_deref().cloned(),
        check_gpu_ms: pool.check_gpu_ms,
        external: pool.external.clone(),
        jobs_counted_ms: pool.jobs_counted_ms,
        paused: pool.paused,
        paused_until_ms: ms_or_zero(pool.paused_until),
        decision: pool.decision.as_deref().cloned(),
        cooldown_until_ms,
        scale_up_after_ms,
        scale_down_after_ms,
        hold_until_ms: ms_or_zero(pool.hold_until),
        scaled_ms: ms_or_zero(pool.scaled_down_at),
        choices: pool.choices,
        replaced_ms: pool.replaced_at.iter().map(|at| at.as_ms()).collect(),
        launch_failures: pool.launch_failures.iter().map(to_failures).collect(),
        grown_to: pool.grown_to,
        repurchased_ms: pool.relaunched_at.iter().map(|at| at.as_ms()).collect(),
    }
}

pub(crate) fn from_record(record: &PoolState) -> Result<Pool, RecordError> {
    Ok(Pool {
        name: PoolName::new(&record.name)?,
        target: record.target,
        revision: Revision(record.revision),
        reason: stored(&record.reason, usize::MAX),
        held_reason: stored(&record.held_reason, usize::MAX),
        held_kind: stored(&record.held_kind, usize::MAX),
        replacement_held: stored(&record.replacement_held, usize::MAX),
        scale_down_held: stored(&record.scale_down_held, usize::MAX),
        demand: record.demand.clone().map(Arc::new),
        backoffs: Arc::new(record.backoffs.clone().unwrap_or_default()),
        shapes: record.shapes.clone().map(Arc::new),
        spare_totals: record.spare_totals.clone(),
        launch_groups: record.launch_groups.clone().map(Arc::new),
        check_gpu_ms: record.check_gpu_ms,
        external: record.external.clone(),
        jobs_counted_ms: record.jobs_counted_ms,
        paused: record.paused,
        paused_until: LogTime::optional(record.paused_until_ms),
        decision: record.decision.clone().map(Arc::new),
        cooldown: Cooldown::from_record((
            record.cooldown_until_ms,
            record.scale_up_after_ms,
            record.scale_down_after_ms,
        )),
        hold_until: LogTime::optional(record.hold_until_ms),
        scaled_down_at: LogTime::optional(record.scaled_ms),
        choices: record.choices,
        replaced_at: record.replaced_ms.iter().copied().map(LogTime::from_ms).collect(),
        launch_failures: record
            .launch_failures
            .iter()
            .map(from_failures)
            .collect::<Result<_, _>>()?,
        grown_to: record.grown_to,
        relaunched_at: record.repurchased_ms.iter().copied().map(LogTime::from_ms).collect(),
    })
}

fn to_failures(failures: &LaunchFailures) -> LaunchFailuresRecord {
    LaunchFailuresRecord {
        provider: failures.place.provider.to_string(),
        region: failures.place.region.to_string(),
        zone: failures.place.zone.to_string(),
        instance_type: failures.place.instance_type.to_string(),
        machines: failures.machines,
        tries: failures.tries,
        since_ms: failures.since.as_ms(),
        until_ms: failures.until.as_ms(),
        last_instance_id: failures.last.to_string(),
        reason: failures.reason.to_string(),
    }
}

fn from_failures(record: &LaunchFailuresRecord) -> Result<LaunchFailures, RecordError> {
    let place = LaunchPlace {
        provider: ProviderName::new(&record.provider)?,
        region: Arc::from(record.region.as_str()),
        zone: Arc::from(record.zone.as_str()),
        instance_type: Arc::from(record.instance_type.as_str()),
    };
    Ok(LaunchFailures {
        place,
        machines: record.machines,
        tries: record.tries,
        since: LogTime::from_ms(record.since_ms),
        until: LogTime::from_ms(record.until_ms),
        last: InstanceId::new(&record.last_instance_id)?,
        reason: stored(&record.reason, usize::MAX),
    })
}

pub(crate) fn to_metrics(pool: &PoolName, metrics: &PoolMetrics) -> PoolMetricsRecord {
    let count = |reported: Option<ReportedValue<u32>>| {
        reported.map(|ReportedValue { value, at, until }| ToldCount {
            value,
            at_ms: at.as_ms(),
            until_ms: until.as_ms(),
        })
    };
    let percent = |ReportedValue { value, at, until }: ReportedValue<f64>| ToldPercent {
        value,
        at_ms: at.as_ms(),
        until_ms: until.as_ms(),
    };
    PoolMetricsRecord {
        pool: pool.to_string(),
        pending_jobs: count(metrics.pending_jobs),
        queue_depth: count(metrics.queue_depth),
        utilization: metrics.utilization.map(percent),
    }
}

pub(crate) fn from_metrics(
    record: &PoolMetricsRecord,
) -> Result<(PoolName, PoolMetrics), RecordError> {
    let count = |reported: Option<ToldCount>| {
        reported.map(|ToldCount { value, at_ms, until_ms }| reported_at(value, at_ms, until_ms))
    };
    let percent = |ToldPercent { value, at_ms, until_ms }| reported_at(value, at_ms, until_ms);
    let metrics = PoolMetrics {
        pending_jobs: count(record.pending_jobs),
        queue_depth: count(record.queue_depth),
        utilization: record.utilization.map(percent),
    };
    Ok((PoolName::new(&record.pool)?, metrics))
}

fn reported_at<T>(value: T, at_ms: u64, until_ms: u64) -> ReportedValue<T> {
    ReportedValue { value, at: LogTime::from_ms(at_ms), until: LogTime::from_ms(until_ms) }
}
