use navarch_proto::fleet::{Accepted, RecordPoolMetrics};

use crate::{
    event::Context,
    limits::{DEFAULT_METRICS_TTL_MS, LONGEST_METRICS_TTL_MS},
    outcome::Refusal,
    pool::metrics::{PoolMetrics, ReportedValue},
    proposal::shared,
    state::FleetState,
    wording::wording,
};

/// Stores a pool's pushed metrics until they expire. No event is emitted, because reports may
/// arrive every few seconds and each autoscaler decision records where its metrics came from.
pub(crate) fn apply(
    proposal: &RecordPoolMetrics,
    state: &mut FleetState,
    context: &Context<'_>,
) -> Result<Accepted, Refusal> {
    let pool = shared::pool(state, &proposal.pool)?;
    shared::check_not_external(state, &pool)?;
    let ttl_ms = check(proposal, state.level())?;
    let (at, until) = (context.now, context.now.plus_ms(ttl_ms));
    let before = state.pool_metrics.get(pool.name.as_str()).copied().unwrap_or_default();
    let count = |value: Option<u32>| value.map(|value| ReportedValue { value, at, until });
    let utilization = proposal.utilization.map(|value| ReportedValue { value, at, until });
    let after = PoolMetrics {
        pending_jobs: count(proposal.pending_jobs).or(before.pending_jobs),
        queue_depth: count(proposal.queue_depth).or(before.queue_depth),
        utilization: utilization.or(before.utilization),
    };
    state.pool_metrics.insert(pool.name.clone(), after.without_expired(at));
    Ok(Accepted::default())
}

/// Validates the metrics and returns their time to live in milliseconds.
fn check(proposal: &RecordPoolMetrics, level: u32) -> Result<u64, Refusal> {
    let RecordPoolMetrics { pool, pending_jobs, queue_depth, utilization, ttl_ms } = proposal;
    if pending_jobs.is_none() && queue_depth.is_none() && utilization.is_none() {
        return Err(Refusal::invalid(wording!(level, empty_metrics_report(pool))));
    }
    if let (Some(pending), Some(depth)) = (pending_jobs, queue_depth)
        && pending > depth
    {
        return Err(Refusal::invalid(wording!(level, queue_depth_too_low(pool, depth, pending))));
    }
    if let Some(percent) = utilization
        && !(0.0..=100.0).contains(percent)
    {
        return Err(Refusal::invalid(wording!(level, invalid_utilization(pool, percent))));
    }
    match *ttl_ms {
        0 => Ok(DEFAULT_METRICS_TTL_MS),
        ttl_ms if ttl_ms <= LONGEST_METRICS_TTL_MS => Ok(ttl_ms),
        ttl_ms => Err(Refusal::invalid(wording!(level, metrics_ttl_too_long(pool, ttl_ms)))),
    }
}
