//! Finds out from a scheduler's snapshot what has become of the jobs that have claims.

use std::collections::{HashMap, HashSet};

use navarch_proto::{api::JobRecord, fleet::JobClaim};
use navarch_scheduler::{EndedWork, SchedulerNode, WaitingWork, Work};

use super::view::SchedulerView;

/// What has become of the run that a failure has hit.
#[derive(Clone, Copy)]
pub(super) enum Fate<'a> {
    /// The run still occupies a node.
    Running(&'a Work),
    /// The job has ended without a further run.
    Ended(&'a EndedWork),
    /// The job has been requeued.
    Waiting(&'a WaitingWork),
    /// The next run began at this time, in milliseconds.
    Again(u64),
    /// The scheduler does not list the job.
    Unknown,
}

/// The parts of a snapshot that concern some claims.
#[derive(Default)]
pub(super) struct Fates<'a> {
    at_ms: u64,
    /// By job ID.
    running: HashMap<&'a str, Vec<&'a Work>>,
    ended: HashMap<&'a str, &'a EndedWork>,
    waiting: HashMap<&'a str, &'a WaitingWork>,
    /// By the UID of the Pods' owner.
    owned: HashMap<String, Owned<'a>>,
}

/// An owner's Pods that have a node, and the number of its claims.
type Owned<'a> = (Vec<(&'a SchedulerNode, &'a Work)>, usize);

impl<'a> Fates<'a> {
    pub(super) fn new<'b>(
        view: &'a SchedulerView,
        claims: impl Iterator<Item = &'b JobClaim>,
    ) -> Self {
        let (mut fates, mut ids) = (Self { at_ms: view.at_ms, ..Self::default() }, HashSet::new());
        for claim in claims {
            ids.extend(claim.job.as_ref().map(|job| job.id.as_str()));
            fates.owned.entry(claim.owner.clone()).or_default().1 += 1;
        }
        if ids.is_empty() {
            return fates;
        }
        let snapshot = &view.snapshot;
        for (seen, job) in
            snapshot.nodes.iter().flat_map(|seen| seen.work.iter().map(move |job| (seen, job)))
        {
            if ids.contains(job.id.as_str()) {
                fates.running.entry(&job.id).or_default().push(job);
            }
            if let Some((pods, _)) =
                job.owner.as_ref().and_then(|owner| fates.owned.get_mut(&owner.uid))
            {
                pods.push((seen, job));
            }
        }
        let ended = snapshot.ended.iter().map(|one| (one.work.id.as_str(), one));
        fates.ended = ended.filter(|(id, _)| ids.contains(id)).collect();
        let waiting = snapshot.waiting.iter().map(|one| (one.id.as_str(), one));
        fates.waiting = waiting.filter(|(id, _)| ids.contains(id)).collect();
        fates
    }

    pub(super) fn of(&self, claim: &JobClaim, job: &JobRecord) -> Fate<'a> {
        let runs = self.running.get(job.id.as_str()).map_or(&[][..], Vec::as_slice);
        let same = runs.iter().copied().find(|run| run.attempt == job.attempt);
        if !claim.owner.is_empty() {
            return match same {
                Some(pod) if pod.stops_by_ms.is_none() => Fate::Running(pod),
                _ if self.is_replaced(claim) => Fate::Again(self.at_ms),
                _ => same.map_or(Fate::Unknown, Fate::Running),
            };
        }
        match (self.ended.get(job.id.as_str()), same, runs.first()) {
            // A job that is canceled while it waits has no nodes.
            (Some(ended), ..) if ended.work.attempt == job.attempt || ended.nodes.is_empty() => {
                Fate::Ended(ended)
            }
            (Some(ended), ..) => Fate::Again(ended.work.started_ms),
            (None, Some(run), _) => Fate::Running(run),
            (None, None, Some(next)) => Fate::Again(next.started_ms),
            (None, None, None) => {
                self.waiting.get(job.id.as_str()).copied().map_or(Fate::Unknown, Fate::Waiting)
            }
        }
    }

    /// Returns whether a Pod's owner has created as many Pods since the failure as it has lost, and
    /// they have working nodes. Kubernetes does not say which Pod replaces which.
    fn is_replaced(&self, claim: &JobClaim) -> bool {
        let Some((pods, lost)) = self.owned.get(&claim.owner) else { return false };
        // The time of a Pod's creation is rounded down to a second.
        let is_new = |(seen, pod): &&(&SchedulerNode, &Work)| {
            claim.since_ms < pod.started_ms.saturating_add(1_000)
                && claim.job.as_ref().is_some_and(|job| job.attempt != pod.attempt)
                && pod.stops_by_ms.is_none()
                && seen.is_responding
        };
        pods.iter().filter(is_new).count() >= *lost
    }
}
