//! Finds the nodes that keep failing.

use std::sync::Arc;

use navarch_fleet::{FleetState, LogTime, Node, TRACKED_DAYS};
use navarch_proto::{api::Suspect, fleet::DailyCounts};

/// A node is reported as failing repeatedly after this many repairs or failed jobs.
const MIN_FAILURES: u32 = 3;

/// A node's failed jobs count only if its failure rate is this many times that of its pool peers.
const TIMES_THE_RATE: u128 = 5;

/// Returns the nodes of one pool that fail repeatedly.
pub fn suspects<'a>(
    fleet: &FleetState,
    pool: impl IntoIterator<Item = &'a Arc<Node>>,
    now: LogTime,
) -> Vec<Suspect> {
    let nodes = pool.into_iter().filter(|node| node.has_track_record());
    let nodes: Vec<_> = nodes.map(|node| (node, node.totals(now))).collect();
    let all_jobs: u128 = nodes.iter().map(|(_, one)| u128::from(one.jobs)).sum();
    let all_failed: u128 =
        nodes.iter().map(|(_, one)| u128::from(one.failed_job_thousandths)).sum();
    let first_day = LogTime::of_day(now.day().saturating_sub(TRACKED_DAYS - 1));
    let suspect = |(node, counts): (&Arc<Node>, DailyCounts)| {
        let DailyCounts { repairs, failed_checks, jobs, failed_job_thousandths, .. } = counts;
        let repairs = repairs.saturating_add(fleet.repairs_since(node.id.as_str(), first_day));
        let (own_jobs, own_failed) = (u128::from(jobs), u128::from(failed_job_thousandths));
        let stands_out = failed_job_thousandths >= MIN_FAILURES * 1_000
            && all_jobs > own_jobs
            && own_failed * (all_jobs - own_jobs)
                >= TIMES_THE_RATE * (all_failed - own_failed) * own_jobs;
        let failed_jobs = f64::from(failed_job_thousandths) / 1_000.0;
        let reason = match (repairs >= MIN_FAILURES, stands_out) {
            _ if fleet.is_leaving(node) => return None,
            (true, _) => format!("{repairs} repairs in {TRACKED_DAYS} days"),
            (false, true) => format!(
                "{failed_jobs:.1} of {jobs} jobs failed in {TRACKED_DAYS} days, at least \
                 {TIMES_THE_RATE} times the rate of the pool's other nodes"
            ),
            (false, false) => match node.wrong_runs(now).count() {
                0 => return None,
                runs => format!("wrong values in {runs} of its check runs in {TRACKED_DAYS} days"),
            },
        };
        let pool = node.pool.as_ref().map(ToString::to_string).unwrap_or_default();
        let node_id = node.id.to_string();
        Some(Suspect {
            node_id,
            pool,
            reason,
            repairs,
            failed_checks,
            jobs,
            failed_jobs,
            record: None,
        })
    };
    nodes.into_iter().filter_map(suspect).collect()
}
