//! Reports schedulers that Navarch cannot use, and cordons that a scheduler has not accepted.

use std::time::Duration;

use navarch_analysis::{Problem, ProblemKind, last_known_problem};
use navarch_fleet::{FleetState, Node, PoolName};
use navarch_proto::fleet::NotifierSpec;

use super::schedulers::{SchedulerAnswer, Schedulers};
use crate::{
    alert::sources::{ProblemSource, last_known},
    notify::notifiers::schedulers,
};

/// How long calls to a scheduler must fail before the operator is paged. That covers its restart.
const UNUSABLE_FOR: Duration = Duration::from_mins(5);
/// How long a scheduler must refuse a cordon or an uncordon before an alert fires.
const FAILING_FOR: Duration = Duration::from_secs(30);
/// How long a scheduler may know none of the nodes, which may be about to join.
const UNKNOWN_FOR: Duration = Duration::from_mins(5);

pub(crate) struct SchedulerProblems(pub(crate) Schedulers);

impl ProblemSource for SchedulerProblems {
    fn problems(&self, fleet: &FleetState, now_ms: u64) -> Vec<Problem> {
        let mut all = Vec::new();
        // A group that has been taken over polls no scheduler.
        for spec in schedulers(fleet).into_iter().filter(|_| fleet.superseded().is_none()) {
            all.extend(self.unusable(fleet, spec, now_ms));
            let Some(view) = self.0.matched(spec, now_ms) else { continue };
            for (id, evicted) in &view.evicted {
                let Some((node, why)) = fleet.node(id).zip(evicted.refusal.as_ref()) else {
                    continue;
                };
                if self.differs(fleet, node, now_ms) {
                    all.push(refused(node, view.name, why));
                }
            }
        }
        // A new leader learns of a refusal only with its second poll.
        all.extend(last_known(fleet, ProblemKind::NotDelivered).filter(|one| {
            let node = one.nodes.first().and_then(|id| fleet.node(id.as_str()));
            node.is_some_and(|node| {
                refused(node, "", "").key == one.key && self.differs(fleet, node, now_ms)
            })
        }));
        all
    }
}

impl SchedulerProblems {
    fn unusable(&self, fleet: &FleetState, spec: &NotifierSpec, now_ms: u64) -> Option<Problem> {
        let users = [None].into_iter().chain(fleet.pools().map(|pool| Some(&pool.name)));
        let users: Vec<_> = users.filter(|pool| fleet.notifier_of(*pool) == Some(spec)).collect();
        let id = users.first()?.map_or("", PoolName::as_str);
        let mut problem = Problem::new(ProblemKind::Scheduler, id, "", "navarch config get");
        for pool in &users {
            match self.0.of_any(fleet, *pool, now_ms) {
                SchedulerAnswer::NotYet => return last_known_problem(fleet, &problem.key),
                SchedulerAnswer::Silent(why) => {
                    problem.text = format!(
                        "Navarch cannot use the scheduler, so drains wait, and jobs can start on \
                         faulty nodes unless it still accepts cordons: {why}"
                    );
                    problem.pools.extend(pool.map(PoolName::to_string));
                }
                SchedulerAnswer::NoScheduler | SchedulerAnswer::Fresh(_) => {}
            }
        }
        if let [Some(only)] = users[..] {
            problem = problem.about("pool", only.as_str());
        }
        (!problem.text.is_empty()).then(|| match self.0.recent(spec, now_ms) {
            Some(_) => problem.confirm_after(UNKNOWN_FOR),
            None => problem.alert_after(UNUSABLE_FOR),
        })
    }

    /// Returns whether the node may be cordoned in only one of Navarch and its scheduler.
    fn differs(&self, fleet: &FleetState, node: &Node, now_ms: u64) -> bool {
        match self.0.of_any(fleet, node.pool.as_ref(), now_ms) {
            // The scheduler's answer about a lost node is a problem of its own.
            _ if node.is_gone() || node.is_lost() => false,
            SchedulerAnswer::NoScheduler => false,
            SchedulerAnswer::NotYet | SchedulerAnswer::Silent(_) => true,
            SchedulerAnswer::Fresh(view) => view.node(node.id.as_str()).is_some_and(|seen| {
                seen.cordoned_by_others.is_none()
                    && seen.cordoned_by_us.is_some() != is_cordoned(node)
            }),
        }
    }
}

fn is_cordoned(node: &Node) -> bool {
    node.scheduling_state != navarch_fleet::SchedulingState::Active
}

/// Returns the problem of a node whose cordon or uncordon a workload system has not accepted.
pub(crate) fn refused(node: &Node, system: &str, why: &str) -> Problem {
    let (change, effect) = match is_cordoned(node) {
        true => ("cordon", "jobs can still start there"),
        false => ("uncordon", "no jobs start there"),
    };
    let text =
        format!("{system} has not accepted the {change} of node {}, so {effect}: {why}", node.id);
    let problem = Problem::of_node(ProblemKind::NotDelivered, node, text);
    Problem { key: format!("{}/{change}", problem.key), ..problem }.alert_after(FAILING_FOR)
}
