//! Releases the jobs of a machine that is off or gone. Slurm would wait for `SlurmdTimeout`. Only a kubelet
//! finishes the deletion of a Pod, so a Job or a `StatefulSet` would wait without end.

use std::{collections::BTreeSet, time::Duration};

use navarch_analysis::{Problem, ProblemKind, last_known_problem};
use navarch_fleet::{FleetState, LogTime, Mode, Node, some_of};
use navarch_scheduler::{OutOfService, Scheduler, SchedulerNode, Work};
use navarch_store::leader::{LeaderSession, Report};

use super::{
    failures::Hit,
    pass::CALLS,
    restarts::{Round, safeguard},
    schedulers::{SchedulerAnswer, Schedulers},
    testimony::is_acted_on,
    view::SchedulerView,
};
use crate::alert::sources::ProblemSource;

/// How long Pods must be stranded to be a problem. The provider's answer may be on its way.
const STRANDED_FOR: Duration = Duration::from_secs(10);

/// Returns whether the node's jobs are released once its provider says that the machine is off.
fn awaits_release(fleet: &FleetState, node: &Node, seen: &SchedulerNode, now: LogTime) -> bool {
    let has_jobs = match seen.ownership.out_of_service {
        Some(OutOfService::Unmarked) => {
            !(seen.is_responding || (seen.work.is_empty() && seen.stranded.is_empty()))
        }
        Some(_) => false,
        // Slurm takes a node to be responding until its next ping.
        None => seen.work.iter().any(|job| job.can_restart) && !fleet.keeps_dead_jobs(node),
    };
    has_jobs
        && is_acted_on(fleet, node)
        && fleet.mode_of(node) == Mode::Repair
        && fleet.may_repair_now(node, now)
}

impl Schedulers {
    /// Returns whether the provider has to be asked if the node's machine is off.
    pub(crate) fn awaits_power_state(&self, fleet: &FleetState, node: &Node, now: LogTime) -> bool {
        let SchedulerAnswer::Fresh(view) = self.of_any(fleet, node.pool.as_ref(), now.as_ms())
        else {
            return false;
        };
        view.node(node.id.as_str()).is_some_and(|seen| awaits_release(fleet, node, seen, now))
    }
}

/// Marks the machines that are off, and unmarks those that are back.
pub(super) async fn update(
    leader: &LeaderSession,
    schedulers: &Schedulers,
    view: &SchedulerView,
    scheduler: &dyn Scheduler,
    report: &mut Report,
) {
    let fleet = leader.view().fleet;
    let is_off = |node: &Node, seen| {
        let now = LogTime::from_ms(leader.now_ms());
        schedulers.liveness.witnesses().is_powered_off(node, now)
            && awaits_release(&fleet, node, seen, now)
    };
    let mut calls = 0;
    for (node, seen) in view.matched(&fleet) {
        let is_marked = seen.ownership.out_of_service == Some(OutOfService::ByUs);
        let is_back = seen.is_responding || !node.is_lost();
        if calls < CALLS && if is_marked { is_back } else { is_off(node, seen) } {
            calls += 1;
            if let Err(why) = scheduler.set_out_of_service(&seen.name, !is_marked).await {
                report.fail(format!(
                    "cannot report to {} whether the machine of node {} is off: {why}",
                    view.name, seen.name
                ));
            }
        }
    }
}

/// Sets down the Slurm nodes that have jobs although their machines are gone. A dynamic node is removed instead.
pub(super) async fn end_jobs_of_gone(round: &mut Round<'_, '_>, hits: &[Hit<'_>]) {
    let view = round.planner.view;
    let gone = hits
        .iter()
        .filter(|hit| hit.node.is_gone() && safeguard(round.planner, hit.node).is_none());
    let mut names: BTreeSet<&str> = gone.map(|hit| hit.node_name).collect();
    if names.is_empty() {
        return;
    }
    for seen in view.indexes.keys().filter_map(|id| view.node(id)) {
        names.remove(seen.name.as_str());
    }
    for seen in view.snapshot.nodes.iter().filter(|seen| names.contains(seen.name.as_str())) {
        // A new machine can have taken the name, and has other runs.
        let is_hit = |job: &Work| {
            hits.iter().any(|hit| hit.job.id == job.id && hit.job.attempt == job.attempt)
        };
        if !seen.is_dynamic
            && seen.work.iter().any(is_hit)
            && round.leader.check_lease().is_ok()
            && let Err(why) = round.scheduler.set_out_of_service(&seen.name, true).await
        {
            round
                .report
                .fail(format!("cannot set node {} down, whose machine is gone: {why}", seen.name));
        }
    }
}

/// The source of the problems about Pods that only an operator can release.
pub(crate) struct StrandedPods(pub(crate) Schedulers);

impl ProblemSource for StrandedPods {
    fn problems(&self, fleet: &FleetState, now_ms: u64) -> Vec<Problem> {
        let problem = |node: &Node| {
            let problem = Problem::of_node(ProblemKind::StrandedPods, node, "");
            let view = match self.0.of_any(fleet, node.pool.as_ref(), now_ms) {
                SchedulerAnswer::Fresh(view) => view,
                SchedulerAnswer::NoScheduler => return None,
                SchedulerAnswer::NotYet | SchedulerAnswer::Silent(_) => {
                    return last_known_problem(fleet, &problem.key);
                }
            };
            let seen = view.node(node.id.as_str()).filter(|seen| {
                !seen.stranded.is_empty()
                    && seen.ownership.out_of_service == Some(OutOfService::Unmarked)
            })?;
            let remedy = match node.is_lost() {
                true => format!(
                    "if you are sure that the machine is off, run `kubectl taint node {} \
                     node.kubernetes.io/out-of-service=navarch:NoExecute`",
                    seen.name
                ),
                false => "start the kubelet, or reboot the machine".to_owned(),
            };
            let pods = some_of(seen.stranded.iter().cloned(), 3);
            let text = format!(
                "the kubelet of node {} does not respond, so {pods} cannot finish terminating and start elsewhere; {remedy}",
                node.id
            );
            Some(Problem { text, ..problem }.confirm_after(STRANDED_FOR))
        };
        let suspects = fleet.nodes().filter(|node| node.is_lost() || node.unusable().is_some());
        suspects.filter(|node| !node.is_gone()).filter_map(|node| problem(node)).collect()
    }
}
