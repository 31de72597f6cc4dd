//! Finds a job by its name in the schedulers' last polls, for `explain job`.

use std::collections::{BTreeMap, HashMap};

use async_trait::async_trait;
use navarch_fleet::{FleetState, KnownJob, LogTime, is_job_named};
use navarch_proto::api::JobRecord;
use navarch_scheduler::{Snapshot, Work};
use navarch_store::witnesses::JobFinder;

use super::{schedulers::Polls, view::SchedulerView};
use crate::notify::notifiers::schedulers;

pub(super) struct PolledJobs(pub(super) Polls);

#[async_trait]
impl JobFinder for PolledJobs {
    async fn find(
        &self,
        fleet: &FleetState,
        name: &str,
        now: LogTime,
    ) -> Result<Vec<KnownJob>, String> {
        let (mut found, mut failure) = (Vec::new(), None);
        for spec in schedulers(fleet) {
            let poll = self.0.last(spec).filter(|one| one.is_recent(now.as_ms()));
            let view = poll.map_or_else(
                || Err(format!("this replica has no recent answer from {}", spec.r#type)),
                |one| one.what,
            );
            match view {
                Ok(view) => match view.jobs_named(fleet, name).await {
                    Ok(jobs) => found.extend(jobs),
                    Err(why) => failure = Some(why),
                },
                Err(why) => failure = Some(why),
            }
        }
        failure.filter(|_| found.is_empty()).map_or(Ok(found), Err)
    }
}

impl SchedulerView {
    async fn jobs_named(&self, fleet: &FleetState, name: &str) -> Result<Vec<KnownJob>, String> {
        let listed = self.known_jobs(fleet, &self.snapshot, name);
        match self.client.as_ref().and_then(std::sync::Weak::upgrade).filter(|_| listed.is_empty())
        {
            Some(client) => {
                let unlisted = client
                    .unlisted_jobs(name)
                    .await
                    .map_err(|why| format!("{}: {why}", self.name))?;
                Ok(self.known_jobs(fleet, &unlisted, name))
            }
            None => Ok(listed),
        }
    }

    fn known_jobs(&self, fleet: &FleetState, snapshot: &Snapshot, name: &str) -> Vec<KnownJob> {
        let by_name: HashMap<_, _> =
            self.matched(fleet).map(|(node, seen)| (&seen.name, (node, seen))).collect();
        let add_node = |known: &mut KnownJob, job: &Work, name: &String| match by_name.get(name) {
            Some((node, seen)) => known
                .nodes
                .push((node.id.to_string(), self.job_gpus(fleet, node, seen).indexes(job))),
            None => known.other_nodes += 1,
        };
        let of_run = |job: &Work, state: String| KnownJob {
            record: job.to_record(),
            state,
            started_at: Some(LogTime::from_ms(job.started_ms)),
            ..KnownJob::default()
        };
        // The task of an array also has a number of its own.
        let is_named =
            |job: &Work| is_job_named(&job.id, name) || (job.cgroup == name && !name.is_empty());
        let mut found = BTreeMap::new();
        for work in snapshot.waiting.iter().filter(|one| is_job_named(&one.id, name)) {
            let reason =
                if work.reason.is_empty() { String::new() } else { format!(" ({})", work.reason) };
            let record = JobRecord { id: work.id.clone(), ..JobRecord::default() };
            found.insert(
                &work.id,
                KnownJob { record, state: format!("is waiting{reason}"), ..KnownJob::default() },
            );
        }
        for seen in &snapshot.nodes {
            for job in seen.work.iter().filter(|job| is_named(job)) {
                let state = if job.stuck_at_ms.is_some() { "is exiting" } else { "is running" };
                add_node(
                    found.entry(&job.id).or_insert_with(|| of_run(job, state.to_owned())),
                    job,
                    &seen.name,
                );
            }
        }
        for ended in snapshot.ended.iter().filter(|one| is_named(&one.work)) {
            let mut known = of_run(&ended.work, format!("has ended as {}", ended.state));
            known.ended_at = Some(LogTime::from_ms(ended.ended_ms));
            known.has_failed_for_good =
                (ended.has_failed || ended.state == "NODE_FAIL") && !ended.work.can_restart;
            ended.nodes.iter().for_each(|name| add_node(&mut known, &ended.work, name));
            found.insert(&ended.work.id, known);
        }
        found.into_values().collect()
    }
}
