//! Finds the jobs that a failure has hit, and says how strong the evidence for it is.

use std::{cell::LazyCell, collections::HashMap};

use navarch_fleet::{Liveness, Node};
use navarch_proto::fleet::{FailureKind, job_claim::Basis};
use navarch_scheduler::{EndedWork, SchedulerNode, Work};
use navarch_store::liveness::Liveness as Heartbeats;

use super::{
    evictions::Planner,
    job_gpus::failed_at_ms,
    job_moves::{JobMoves, Move, REMEMBER_MS},
    view::SchedulerView,
};

/// How long after a node's loss its scheduler may still take it to be responding. Slurm pings a node
/// after a third of `SlurmdTimeout`.
const UNNOTICED_MS: u64 = 180_000;
/// By how much a job's end may seem to precede its cause. Slurm rounds the end down to a second, and
/// the agent stamps a fault when it reads it.
const ROUNDING_MS: u64 = 1_500;

/// A job, and a failure of one of its nodes.
pub(super) struct Hit<'a> {
    pub(super) job: &'a Work,
    pub(super) node: &'a Node,
    /// The scheduler's name for the node.
    pub(super) node_name: &'a str,
    pub(super) basis: Basis,
    /// When the failure happened.
    pub(super) at_ms: u64,
    pub(super) reason: String,
}

/// Returns whether a job ended before a failure at `at_ms`, and so for another reason.
pub(super) fn ended_before(ended_ms: u64, at_ms: u64) -> bool {
    ended_ms.saturating_add(ROUNDING_MS) <= at_ms
}

/// Returns the hits of this poll. A job has one for each of its failed nodes, and may have more.
pub(super) fn find<'a>(
    planner: &Planner<'a>,
    moves: &'a JobMoves,
    heartbeats: &Heartbeats,
) -> Vec<Hit<'a>> {
    let Planner { fleet, view, .. } = *planner;
    let (crashed, mut hits) = (LazyCell::new(|| crashed_by_node(view)), Vec::new());
    let unlisted = moves.left_nodes().filter(|id| !view.indexes.contains_key(*id));
    for node in view.indexes.keys().chain(unlisted).filter_map(|id| fleet.node(id)) {
        let (seen, departed) = (view.node(node.id.as_str()), moves.departed(node.id.as_str()));
        let running =
            seen.into_iter().flat_map(|seen| seen.work.iter().map(|job| (job, &seen.name)));
        if let Some((basis, reason)) = of_machine(planner, node, seen, heartbeats) {
            let seen_ms = Some(heartbeats.last_seen_ms(fleet, node.number)).filter(|ms| *ms > 0);
            let since_ms = node
                .unusable()
                .map_or(u64::MAX, |one| one.since_ms)
                .min(seen_ms.unwrap_or(u64::MAX));
            let left = departed
                .iter()
                .filter(|one| one.is_cut_off)
                .map(|one| (&one.job, &one.node_name, one.at_ms));
            for (job, node_name, at_ms) in
                running.map(|(job, name)| (job, name, view.at_ms)).chain(left)
            {
                hits.push(Hit {
                    job,
                    node,
                    node_name,
                    basis,
                    at_ms: at_ms.min(since_ms),
                    reason: reason.clone(),
                });
            }
        }
        if let Some(seen) = seen.filter(|_| fleet.stopping_faults(node).next().is_some()) {
            let ended = crashed.get(seen.name.as_str()).map_or(&[][..], Vec::as_slice);
            hits.extend(of_gpus(planner, node, seen, departed, ended));
        }
    }
    hits.retain(|hit| !hit.job.has_returned);
    hits
}

/// Returns the hits of the jobs that had a stopped GPU of the node when it stopped, or since.
fn of_gpus<'a>(
    planner: &Planner<'a>,
    node: &'a Node,
    seen: &'a SchedulerNode,
    departed: &'a [Move],
    crashed: &[&'a EndedWork],
) -> Vec<Hit<'a>> {
    let Planner { fleet, view, now, .. } = *planner;
    let gpus = view.job_gpus(fleet, node, seen);
    // A job has left a GPU before its fault if a later one had it by then.
    let was_succeeded = |job: &Work, failed_ms: u64| {
        seen.work.iter().chain(departed.iter().map(|one| &one.job)).any(|next| {
            (job.started_ms + 1..=failed_ms.saturating_sub(1_000)).contains(&next.started_ms)
                && next.gpus.min(job.gpus) > 0
                && gpus.is_stopped(next)
        })
    };
    let hit = |(job, ended_ms): (&'a Work, Option<u64>)| {
        let fault = gpus.stopping_fault(job)?;
        let at_ms = failed_at_ms(fault);
        let was_there = match ended_ms {
            Some(ms) if ended_before(ms, at_ms) => false,
            // Only the jobs that are still remembered can settle such a close call.
            Some(ms) if ms < at_ms && fault.first_seen.plus_ms(REMEMBER_MS) <= now => false,
            Some(_) => !was_succeeded(job, at_ms),
            None => true,
        };
        let (node_name, basis, reason) = (&seen.name, Basis::StoppedGpu, fault.message.to_string());
        was_there.then_some(Hit { job, node, node_name, basis, at_ms, reason })
    };
    let left = departed.iter().map(|one| (&one.job, Some(one.at_ms)));
    let ended = crashed.iter().map(|one| (&one.work, Some(one.ended_ms)));
    seen.work.iter().map(|job| (job, None)).chain(left).chain(ended).filter_map(hit).collect()
}

fn crashed_by_node(view: &SchedulerView) -> HashMap<&str, Vec<&EndedWork>> {
    let mut by_node = HashMap::<_, Vec<_>>::new();
    for ended in view.snapshot.ended.iter().filter(|one| one.has_failed) {
        ended.nodes.iter().for_each(|name| by_node.entry(name.as_str()).or_default().push(ended));
    }
    by_node
}

/// Returns what shows that a node's machine has died. Silence is no proof, because it may be cut off.
fn of_machine(
    planner: &Planner<'_>,
    node: &Node,
    seen: Option<&SchedulerNode>,
    heartbeats: &Heartbeats,
) -> Option<(Basis, String)> {
    let Planner { fleet, view, now, .. } = *planner;
    if node.is_gone() {
        let instance = fleet.instance_of(node).filter(|one| one.is_finished())?;
        let has_died = node.is_lost()
            || matches!(instance.failure, FailureKind::Vanished | FailureKind::Ended);
        return has_died
            .then(|| (Basis::Down, "its provider says that the machine is gone".to_owned()));
    }
    let seen = seen.filter(|seen| node.is_lost() || !seen.is_responding)?;
    let is_off = heartbeats.witnesses().is_powered_off(node, now);
    let scheduler = view.name;
    Some(match &node.liveness {
        _ if fleet.is_silence_expected(node, now) => return None,
        _ if is_off => (Basis::Down, "its provider says that the machine is off".to_owned()),
        _ if seen.is_given_up => {
            (Basis::Down, format!("the node does not respond, and {scheduler} has set it down"))
        }
        Liveness::Lost(loss) if seen.is_responding && loss.at.plus_ms(UNNOTICED_MS) <= now => {
            return None;
        }
        Liveness::Lost(_) if seen.is_responding => {
            (Basis::Silent, "the node's agent is lost".to_owned())
        }
        Liveness::Lost(_) => {
            (Basis::Unreachable, format!("the node responds neither to Navarch nor to {scheduler}"))
        }
        // The scheduler can notice a dead machine first, and that already activates the spare.
        Liveness::Beating => node
            .unusable()
            .map(|_| (Basis::Silent, format!("the node does not respond to {scheduler}")))?,
    })
}
