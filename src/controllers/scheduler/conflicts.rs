//! Reports where Navarch and another controller are in each other's way, and only a person can help.

use std::time::Duration;

use navarch_analysis::{Problem, ProblemKind};
use navarch_fleet::{FleetState, HOUR_MS, LogTime, Mode, Node, PoolName, shell_command};
use navarch_scheduler::{Meaning, SchedulerNode};

use super::{
    schedulers::{SchedulerAnswer, Schedulers},
    view::SchedulerView,
};
use crate::alert::sources::{ProblemSource, last_known};

/// How long another controller may keep a broken node from its repair. Google's host maintenance takes
/// up to four hours.
const MARKED_MS: u64 = 6 * HOUR_MS;
/// How long another controller's work may stop a kubelet or slurmd, and how long that may take to start
/// after a boot.
const UNUSABLE_FOR: Duration = Duration::from_mins(10);
const AFTER_BOOT: Duration = Duration::from_mins(1);
/// How long a dead job gets to exit by itself before it is a problem.
const DEAD_FOR: Duration = Duration::from_mins(2);
/// The end of the key of a dead job's problem.
const DEAD_JOB: &str = "/dead-job";

pub(crate) struct Conflicts(pub(crate) Schedulers);

/// One node that is out of service, in a recent poll.
struct Subject<'a> {
    fleet: &'a FleetState,
    view: &'a SchedulerView,
    node: &'a Node,
    seen: &'a SchedulerNode,
}

impl Subject<'_> {
    fn competing_repair(&self) -> Option<Problem> {
        let Self { fleet, node, seen, .. } = *self;
        let is_repaired = node.operation().is_some()
            && fleet.mode_of(node) == Mode::Repair
            && node.hand_over().is_none();
        (is_repaired && seen.ownership.is_condemned_by_others).then(|| {
            let text = format!(
                "another agent has set AcceleratedHardwareReady=False on node {}, so Karpenter may \
                 delete it after 10 minutes, despite Navarch's repair; turn off Karpenter's feature \
                 gate NodeRepair, or that agent's GPU checks",
                node.id
            );
            Problem::of_node(ProblemKind::CompetingRepair, node, text)
        })
    }

    fn lasting_mark(&self) -> Option<Problem> {
        let Self { view, node, seen, .. } = *self;
        let mark = seen.mark.filter(|mark| mark.meaning != Meaning::NotReady)?;
        let since = node.maintenance_since()?.max(node.broken_since()?);
        let is_broken = node.faults().next().is_some() || mark.meaning != Meaning::Asleep;
        (is_broken && since.plus_ms(MARKED_MS).as_ms() <= view.at_ms).then(|| {
            let text = format!(
                "node {} is faulty or unreachable, and has been left to another controller for {} \
                 hours: {}; if that is over, remove its mark {} in {}",
                node.id,
                MARKED_MS / HOUR_MS,
                mark.text,
                mark.pattern,
                view.name
            );
            Problem::of_node(ProblemKind::LastingMark, node, text).since(since)
        })
    }

    /// Reports a node that its scheduler cannot use although its agent runs. Under another controller's
    /// mark, that is no fault.
    fn hidden_outage(&self) -> Option<Problem> {
        let Self { view, node, seen, .. } = *self;
        let mark = seen.mark.filter(|mark| mark.meaning == Meaning::Maintenance)?;
        let why = seen.not_ready.as_ref().filter(|_| !seen.is_responding && !node.is_lost())?;
        let has_booted = node.lifecycle().rebooted_at > Some(node.maintenance_since()?);
        let text = format!(
            "{} cannot use node {} although its agent runs: {why}; {}, so check the machine",
            view.name, node.id, mark.text
        );
        let problem = Problem::of_node(ProblemKind::LastingMark, node, text);
        Some(problem.confirm_after(if has_booted { AFTER_BOOT } else { UNUSABLE_FOR }))
    }

    /// Reports a job that has died since the node's maintenance began. Navarch does not evict it, and
    /// a request such as `scontrol reboot ASAP` would wait for it forever.
    fn dead_job(&self) -> Option<Problem> {
        let Self { fleet, view, node, seen } = *self;
        let began = node.maintenance_since()?;
        let fault = fleet.stopping_faults(node).find(|fault| began < fault.first_seen)?;
        let gpus = view.job_gpus(fleet, node, seen);
        let job = seen.work.iter().find(|job| job.stops_by_ms.is_none() && gpus.is_stopped(job))?;
        let text = format!(
            "{} is on a stopped GPU of node {}, and is not evicted during the node's maintenance: {}; \
             end or requeue it in {}",
            job.id,
            node.id,
            fault.message.trim_end_matches('.'),
            view.name
        );
        let problem = Problem::of_node(ProblemKind::Waiting, node, text).since(fault.first_seen);
        let problem = Problem { key: format!("{}{DEAD_JOB}", problem.key), ..problem };
        fleet.is_kept(node, LogTime::from_ms(view.at_ms)).then(|| problem.confirm_after(DEAD_FOR))
    }

    /// The GPU Operator upgrades no driver while a `DaemonSet` has more Pods than it wants. Source:
    /// `BuildState` in NVIDIA/k8s-operator-libs.
    fn stopped_upgrades(&self) -> Option<Problem> {
        let ownership = &self.seen.ownership;
        let (pod, key) = ownership.intolerant_driver.as_ref().zip(ownership.own_taint)?;
        Some(self.harmful_taint("driver", format!(
            "{pod} does not tolerate Navarch's taint on node {}, which can stop the GPU Operator's driver \
             upgrades on all nodes; add the toleration {{key: {key}, operator: Exists}} to the \
             Operator's daemonsets.tolerations, unless you have done so since that Pod started",
            self.node.id
        )))
    }

    /// Karpenter disregards only the taints that a NodePool declares, and only until it calls a node
    /// initialized. Source: `StateNode.Taints` in kubernetes-sigs/karpenter.
    fn repeated_launches(&self) -> Option<Problem> {
        let Self { view, node, seen, .. } = *self;
        let key = seen
            .ownership
            .own_taint
            .filter(|_| node.awaits_preflight && seen.ownership.is_started_for_karpenter)?;
        view.snapshot.waiting.iter().any(|work| work.not_for_machines.is_none()).then(|| {
            self.harmful_taint("karpenter", format!(
                "Karpenter can launch further machines for the Pods that wait during the preflight \
                 check of node {}; add {{key: {key}, effect: NoSchedule}} to the startupTaints of its \
                 NodePool",
                node.id
            ))
        })
    }

    /// Returns a problem of the node's pool, because one change helps all of its nodes.
    fn harmful_taint(&self, cause: &str, text: String) -> Problem {
        let pool = self.node.pool.as_ref().map_or("", PoolName::as_str);
        let next = shell_command("explain node", self.node.id.as_str());
        let problem =
            Problem::new(ProblemKind::HarmfulTaint, &format!("{cause}/{pool}"), text, next);
        if pool.is_empty() { problem } else { problem.about("pool", pool) }
    }
}

impl ProblemSource for Conflicts {
    fn problems(&self, fleet: &FleetState, now_ms: u64) -> Vec<Problem> {
        let (mut all, mut is_unsure) = (Vec::new(), false);
        for node in fleet.inactive_nodes().filter(|node| !node.is_gone()) {
            match self.0.of_any(fleet, node.pool.as_ref(), now_ms) {
                SchedulerAnswer::Fresh(view) => {
                    let Some(seen) = view.node(node.id.as_str()) else { continue };
                    let one = Subject { fleet, view: &view, node, seen };
                    let found = [
                        one.competing_repair(),
                        one.lasting_mark().or_else(|| one.hidden_outage()),
                        one.dead_job(),
                        one.stopped_upgrades(),
                        one.repeated_launches(),
                    ];
                    all.extend(found.into_iter().flatten());
                }
                SchedulerAnswer::NotYet | SchedulerAnswer::Silent(_) => is_unsure = true,
                SchedulerAnswer::NoScheduler => {}
            }
        }
        let kinds =
            [ProblemKind::CompetingRepair, ProblemKind::LastingMark, ProblemKind::HarmfulTaint];
        if is_unsure {
            all.extend(kinds.into_iter().flat_map(|kind| last_known(fleet, kind)));
            let waits = last_known(fleet, ProblemKind::Waiting);
            all.extend(waits.filter(|one| one.key.ends_with(DEAD_JOB)));
        }
        all.sort_by(|one, other| one.key.cmp(&other.key));
        all.dedup_by(|one, other| one.key == other.key);
        all
    }
}
