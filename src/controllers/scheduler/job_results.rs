use std::{collections::BTreeMap, sync::Arc, time::Duration};

use async_trait::async_trait;
use navarch_fleet::FleetState;
use navarch_proto::fleet::{RecordJobResults, proposal::Kind};
use navarch_scheduler::{FinishedWork, count_results};
use navarch_store::leader::{Controller, LeaderSession, Report};

use super::{schedulers::Schedulers, view::SchedulerView};
use crate::notify::notifiers::{Notifiers, schedulers};

/// Delay between the end of a job and its counting, so that late reports arrive first. Together
/// with the poll interval, it stays well within the 300 seconds for which Slurm lists a finished
/// job (`MinJobAge`).
const LAG_MS: u64 = 60_000;
/// Jobs that ended longer ago than this are ignored, because they would be added to today's counts.
const MAX_AGE_MS: u64 = 3_600_000;

/// The controller that adds the results of finished jobs to the track record (recent history) of
/// each node.
pub(crate) struct JobResults(pub(crate) Arc<Notifiers>, pub(crate) Schedulers);

/// Returns a proposal for each pool that has uncounted jobs that ended by `until_ms`.
fn records(
    fleet: &FleetState,
    view: &SchedulerView,
    finished: &[FinishedWork],
    until_ms: u64,
) -> Vec<Kind> {
    let ids: BTreeMap<_, _> =
        view.indexes.keys().filter_map(|id| Some((view.node(id)?.name.as_str(), id))).collect();
    let pool_of = |id: &str| fleet.pool(fleet.node(id)?.pool.as_ref()?.as_str());
    let entries = count_results(finished, |name, ended_ms| {
        let id = ids.get(name).copied()?.as_str();
        // Skip jobs from before the node joined the pool: another machine may have had its name.
        let after_ms = pool_of(id)?.jobs_counted_ms.max(fleet.node(id)?.pool_since.as_ms());
        (after_ms < ended_ms && ended_ms <= until_ms).then_some(id)
    });
    let mut records = BTreeMap::new();
    for entry in entries {
        let Some(pool) = pool_of(&entry.node_id) else { continue };
        let (pool, after_ms) = (pool.name.to_string(), pool.jobs_counted_ms);
        let empty = RecordJobResults { pool: pool.clone(), after_ms, until_ms, nodes: Vec::new() };
        records.entry(pool).or_insert(empty).nodes.push(entry);
    }
    records.into_values().map(Kind::RecordJobResults).collect()
}

#[async_trait]
impl Controller for JobResults {
    fn name(&self) -> &'static str {
        "job-results"
    }

    fn period(&self, _: &FleetState, _: u64) -> Duration {
        Duration::from_secs(60)
    }

    async fn reconcile(&mut self, leader: &LeaderSession) -> Report {
        let (mut report, fleet) = (Report::default(), leader.view().fleet);
        for spec in schedulers(&fleet) {
            let Some(view) = self.1.matched(spec, leader.now_ms()) else { continue };
            let Ok(scheduler) = self.0.scheduler(&fleet, spec) else { continue };
            let until_ms = view.at_ms.saturating_sub(LAG_MS);
            match scheduler.finished_work(until_ms.saturating_sub(MAX_AGE_MS)).await {
                Ok(finished) => {
                    let steps = records(&leader.view().fleet, &view, &finished, until_ms);
                    let _ = leader.apply_steps(steps, &mut report).await;
                }
                Err(error) => {
                    report.fail(format!("cannot read {}'s finished jobs: {error}", view.name))
                }
            }
        }
        report
    }
}
