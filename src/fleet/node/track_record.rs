//! Counts of each node's failed checks and jobs. With its incidents, they show if it keeps failing.

use std::sync::Arc;

use navarch_proto::fleet::{DailyCounts, LastCheck, TrackRecord, WrongRun};

use super::model::Node;
use crate::{
    operation::model::Cause,
    replay::{self, feature::Feature},
    time::LogTime,
};

/// How many days of repairs, checks and jobs are counted per node, as in "Revisiting Reliability in
/// Large-Scale Machine Learning Research Clusters" (arXiv 2410.21680).
pub const TRACKED_DAYS: u32 = 28;

impl Node {
    /// Returns the node's last verdict from the active check with this name.
    pub fn last_check(&self, name: &str) -> Option<&LastCheck> {
        self.track_record.as_ref()?.checks.iter().find(|one| one.check == name)
    }

    /// Returns the node's unexplained check runs with wrong values of the last 28 days.
    pub fn wrong_runs(&self, now: LogTime) -> impl Iterator<Item = &WrongRun> {
        let runs = self.track_record.iter().flat_map(|record| &record.wrong_runs);
        runs.filter(move |run| {
            LogTime::from_ms(run.at_ms).day().saturating_add(TRACKED_DAYS) > now.day()
        })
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

    /// Updates the node's counts for the current day, and drops the days older than `TRACKED_DAYS`.
    pub(crate) fn count_today(&mut self, now: LogTime, change: impl FnOnce(&mut DailyCounts)) {
        let (day, days) = (now.day(), &mut self.track_record_mut().days);
        let mut today = days.pop_if(|last| last.day == day).unwrap_or_default();
        days.retain(|one| one.day.saturating_add(TRACKED_DAYS) > day);
        days.iter_mut().for_each(|one| one.users.clear());
        change(&mut today);
        days.push(DailyCounts { day, ..today });
    }

    /// Records the end of a repair, after which the node's active checks are due.
    pub(crate) fn note_repair(&mut self, cause: Cause, level: u32, now: LogTime) {
        if !self.is_gone() {
            self.track_record_mut().repaired_ms = now.as_ms();
            if !Feature::Incidents.is_in(level) {
                replay::histories::count_repair(self, cause, now);
            }
        }
    }

    /// Returns whether a repair, a check or a job of the node has been counted.
    pub fn has_track_record(&self) -> bool {
        self.track_record.is_some()
    }

    /// Returns the sums of the node's counts over the last [`TRACKED_DAYS`].
    pub fn totals(&self, now: LogTime) -> DailyCounts {
        let days = self.track_record.iter().flat_map(|record| &record.days);
        let days = days.filter(|one| one.day.saturating_add(TRACKED_DAYS) > now.day());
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
