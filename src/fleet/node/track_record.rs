//! Counts of each node's failed checks and jobs. With its incidents, they show if it keeps failing.

use std::sync::Arc;

use navarch_proto::{
    api::Suspect,
    fleet::{DailyCounts, LastCheck, TrackRecord, WrongRun},
};

use super::model::Node;
use crate::{
    compat::{self, feature::Feature},
    operation::model::Cause,
    state::FleetState,
    time::LogTime,
};

/// How many days of repairs, checks and jobs are counted per node, as in "Revisiting Reliability in
/// Large-Scale Machine Learning Research Clusters" (arXiv 2410.21680).
const DAYS: u32 = 28;
/// A node is reported as failing repeatedly after this many repairs or failed jobs.
const MIN_FAILURES: u32 = 3;
/// A node's failed jobs count only if its failure rate is this many times that of its pool peers.
const TIMES_THE_RATE: u128 = 5;

impl Node {
    /// Returns the node's last verdict from the active check with this name.
    pub fn last_check(&self, name: &str) -> Option<&LastCheck> {
        self.track_record.as_ref()?.checks.iter().find(|one| one.check == name)
    }

    /// Returns the node's unexplained check runs with wrong values of the last 28 days.
    pub fn wrong_runs(&self, now: LogTime) -> impl Iterator<Item = &WrongRun> {
        let runs = self.track_record.iter().flat_map(|record| &record.wrong_runs);
        runs.filter(move |run| LogTime::from_ms(run.at_ms).day().saturating_add(DAYS) > now.day())
    }

    /// Returns when the node's last repair ended.
    pub fn repaired_at(&self) -> Option<LogTime> {
        LogTime::optional(self.track_record.as_ref()?.repaired_ms)
    }

    /// Returns whether the node's statistics include a finished job.
    #[doc(hidden)]
    pub fn has_finished_jobs(&self) -> bool {
        self.track_record.iter().flat_map(|record| &record.days).any(|day| day.jobs > 0)
    }

    pub(crate) fn track_record_mut(&mut self) -> &mut TrackRecord {
        Arc::make_mut(self.track_record.get_or_insert_default())
    }

    /// Updates the node's counts for the current day, and drops the days older than `DAYS`.
    pub(crate) fn count_today(&mut self, now: LogTime, change: impl FnOnce(&mut DailyCounts)) {
        let (day, days) = (now.day(), &mut self.track_record_mut().days);
        let mut today = days.pop_if(|last| last.day == day).unwrap_or_default();
        days.retain(|one| one.day.saturating_add(DAYS) > day);
        days.iter_mut().for_each(|one| one.users.clear());
        change(&mut today);
        days.push(DailyCounts { day, ..today });
    }

    /// Records the end of a repair, after which the node's active checks are due.
    pub(crate) fn note_repair(&mut self, cause: Cause, level: u32, now: LogTime) {
        if !self.is_gone() {
            self.track_record_mut().repaired_ms = now.as_ms();
            if !Feature::Incidents.is_in(level) {
                compat::histories::count_repair(self, cause, now);
            }
        }
    }

    fn totals(&self, now: LogTime) -> DailyCounts {
        let days = self.track_record.iter().flat_map(|record| &record.days);
        let days = days.filter(|one| one.day.saturating_add(DAYS) > now.day());
        days.fold(DailyCounts::default(), |sum, one| DailyCounts {
            repairs: sum.repairs.saturating_add(one.repairs),
            failed_checks: sum.failed_checks.saturating_add(one.failed_checks),
            jobs: sum.jobs.saturating_add(one.jobs),
            failed_job_thousandths: (sum.failed_job_thousandths)
                .saturating_add(one.failed_job_thousandths),
            ..sum
        })
    }
}

impl FleetState {
    /// Returns the nodes of one pool that fail repeatedly.
    pub fn suspects<'a>(
        &self,
        pool: impl IntoIterator<Item = &'a Arc<Node>>,
        now: LogTime,
    ) -> Vec<Suspect> {
        let nodes = pool.into_iter().filter(|node| node.track_record.is_some());
        let nodes: Vec<_> = nodes.map(|node| (node, node.totals(now))).collect();
        let all_jobs: u128 = nodes.iter().map(|(_, one)| u128::from(one.jobs)).sum();
        let all_failed: u128 =
            nodes.iter().map(|(_, one)| u128::from(one.failed_job_thousandths)).sum();
        let first_day = LogTime::of_day(now.day().saturating_sub(DAYS - 1));
        let suspect = |(node, counts): (&Arc<Node>, DailyCounts)| {
            let DailyCounts { repairs, failed_checks, jobs, failed_job_thousandths, .. } = counts;
            let repairs = repairs.saturating_add(self.repairs_since(node.id.as_str(), first_day));
            let (own_jobs, own_failed) = (u128::from(jobs), u128::from(failed_job_thousandths));
            let stands_out = failed_job_thousandths >= MIN_FAILURES * 1_000
                && all_jobs > own_jobs
                && own_failed * (all_jobs - own_jobs)
                    >= TIMES_THE_RATE * (all_failed - own_failed) * own_jobs;
            let failed_jobs = f64::from(failed_job_thousandths) / 1_000.0;
            let reason = match (repairs >= MIN_FAILURES, stands_out) {
                _ if self.is_leaving(node) => return None,
                (true, _) => format!("{repairs} repairs in {DAYS} days"),
                (false, true) => format!(
                    "{failed_jobs:.1} of {jobs} jobs failed in {DAYS} days, at least \
                     {TIMES_THE_RATE} times the rate of the pool's other nodes"
                ),
                (false, false) => match node.wrong_runs(now).count() {
                    0 => return None,
                    runs => format!("wrong values in {runs} of its check runs in {DAYS} days"),
                },
            };
            let pool = node.pool.as_ref().map(ToString::to_string).unwrap_or_default();
            let node_id = node.id.to_string();
            Some(Suspect { node_id, pool, reason, repairs, failed_checks, jobs, failed_jobs })
        };
        nodes.into_iter().filter_map(suspect).collect()
    }
}
