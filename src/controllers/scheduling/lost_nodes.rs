//! The scheduler as a second witness. A missing heartbeat shows that the agent is gone, and says nothing about the machine's jobs.

use std::{collections::BTreeMap, fmt, time::Duration};

use navarch_fleet::{FleetState, Liveness, Node, PoolName};
use navarch_scheduler::SchedulerNode;

use super::{
    occupation::describe_work,
    schedulers::{SchedulerAnswer, SchedulerView, Schedulers},
};
use crate::notify::alert_rules::{AlertSource, Condition};

/// How long work may stay on a node that does not respond to its scheduler. Slurm's `SlurmdTimeout` and Kubernetes' default toleration
/// of an unreachable node are 5 minutes, and jobs end some time later.
const WORK_ENDS_WITHIN_MS: u64 = 900_000;
/// A failed poll, or a cordon that is not set yet, raises an alert only after this time.
const BRIEF: Duration = Duration::from_secs(60);

/// Why the machine of a lost node is neither restarted nor replaced now.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Protection {
    /// The scheduler has not been polled since the loss.
    NotPolled,
    /// The scheduler does not respond, with the error.
    NoResponse(String),
    /// The node responds to the scheduler and runs this work.
    Busy { scheduler: &'static str, work: String },
    /// The node is alive and idle, but a job could start there at any moment.
    NotCordoned { scheduler: &'static str },
    /// The node does not respond to the scheduler, which has not given up this work yet.
    WorkEnding { scheduler: &'static str, work: String },
    /// The scheduler does not know the node, but runs work on this unidentified one, which may be the same machine.
    Unidentified { scheduler: &'static str, name: String },
}

impl Protection {
    /// Whether it normally ends with the next poll.
    pub(crate) fn is_brief(&self) -> bool {
        matches!(self, Self::NotPolled | Self::NotCordoned { .. })
    }

    /// The last part of its alert's key, and how long it must last; none: it ends by itself and raises no alert.
    fn alert(&self) -> Option<(&'static str, Duration)> {
        match self {
            Self::Busy { .. } => Some(("busy", Duration::ZERO)),
            Self::Unidentified { .. } => Some(("unidentified", Duration::ZERO)),
            Self::NoResponse(_) => Some(("unknown", BRIEF)),
            Self::NotCordoned { .. } => Some(("not-cordoned", BRIEF)),
            Self::NotPolled | Self::WorkEnding { .. } => None,
        }
    }

    /// A sentence for the operator.
    pub(crate) fn describe(&self, node: &Node) -> String {
        format!(
            "node {} sends no heartbeats, and is neither restarted nor replaced: {self}",
            node.id
        )
    }
}

impl fmt::Display for Protection {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NotPolled => formatter.write_str("its scheduler has not been polled yet"),
            Self::NoResponse(error) => write!(formatter, "its jobs are unknown ({error})"),
            Self::Busy { scheduler, work } => write!(
                formatter,
                "{scheduler} reports it as alive and running {work}; check the agent on the machine"
            ),
            Self::NotCordoned { scheduler } => write!(
                formatter,
                "{scheduler} reports it as alive, and has not accepted its cordon; `navarch status` shows the error"
            ),
            Self::WorkEnding { scheduler, work } => write!(
                formatter,
                "it does not respond to {scheduler} either, which gets {} minutes to end {work}",
                WORK_ENDS_WITHIN_MS / 60_000
            ),
            Self::Unidentified { scheduler, name } => write!(
                formatter,
                "{scheduler} runs work on its node {name}, which matches no node of the fleet and may be this machine"
            ),
        }
    }
}

/// Whether Navarch would restart or replace a lost node's machine. Such a node gets no new jobs.
pub(super) fn is_acted_on(fleet: &FleetState, node: &Node) -> bool {
    let Some(instance) = fleet.instance_of(node).filter(|_| node.is_lost()) else { return false };
    let pool = instance.pool.as_str();
    fleet.pool(pool).is_some_and(|pool| !pool.paused)
        && fleet.pool_spec(pool).is_some_and(|spec| spec.auto_replace || !spec.repair.is_empty())
}

impl SchedulerView {
    /// Continues `before`, the times of the previous poll, with this poll's lost and unresponsive nodes.
    pub(super) fn note_unresponsive(&mut self, fleet: &FleetState, before: &BTreeMap<String, u64>) {
        let lost = fleet.nodes_wanting_attention().filter(|node| node.is_lost());
        let ids = lost.map(|node| node.id.as_str());
        let unresponsive = ids.filter(|id| self.node(id).is_some_and(|seen| !seen.is_responding));
        let since = |id: &str| (id.to_owned(), before.get(id).copied().unwrap_or(self.at_ms));
        self.unresponsive_since_ms = unresponsive.map(since).collect();
    }

    fn protection(&self, fleet: &FleetState, node: &Node) -> Option<Protection> {
        let (scheduler, id) = (self.name, node.id.as_str());
        let Some(seen) = self.node(id) else {
            let stranger = self.stranger_at_work(fleet, node.pool.as_ref()?.as_str())?;
            return Some(Protection::Unidentified { scheduler, name: stranger.name.clone() });
        };
        let is_cordoned = seen.cordoned_by_us.is_some() || seen.cordoned_by_others.is_some();
        match (seen.is_responding, seen.work.is_empty()) {
            (true, false) => Some(Protection::Busy { scheduler, work: describe_work(&seen.work) }),
            (true, true) => (!is_cordoned && is_acted_on(fleet, node))
                .then_some(Protection::NotCordoned { scheduler }),
            (false, false) => {
                let since_ms = self.unresponsive_since_ms.get(id).copied().unwrap_or(self.at_ms);
                (self.at_ms < since_ms.saturating_add(WORK_ENDS_WITHIN_MS))
                    .then(|| Protection::WorkEnding { scheduler, work: describe_work(&seen.work) })
            }
            (false, true) => None,
        }
    }
}

impl Schedulers {
    /// Why a lost node's machine must be left alone; none: it need not be, or the node is not lost.
    pub(crate) fn protection(
        &self,
        fleet: &FleetState,
        node: &Node,
        now_ms: u64,
    ) -> Option<Protection> {
        let Liveness::Lost(loss) = &node.liveness else { return None };
        match self.of_any(fleet, node.pool.as_ref(), now_ms) {
            SchedulerAnswer::NoScheduler => None,
            SchedulerAnswer::Silent(error) => Some(Protection::NoResponse(error)),
            SchedulerAnswer::Said(view) if view.at_ms >= loss.at.as_ms() => {
                view.protection(fleet, node)
            }
            SchedulerAnswer::NotYet | SchedulerAnswer::Said(_) => Some(Protection::NotPolled),
        }
    }

    /// Why a machine without a node in the fleet may be running work. `names` are its ids and names.
    pub(crate) fn work_without_node(
        &self,
        fleet: &FleetState,
        pool: &str,
        names: &[&str],
        now_ms: u64,
    ) -> Option<String> {
        let view = match self.of_any(fleet, PoolName::new(pool).ok().as_ref(), now_ms) {
            SchedulerAnswer::NoScheduler => return None,
            SchedulerAnswer::NotYet => return Some(Protection::NotPolled.to_string()),
            SchedulerAnswer::Silent(error) => {
                return Some(Protection::NoResponse(error).to_string());
            }
            SchedulerAnswer::Said(view) => view,
        };
        let is_it = |seen: &&SchedulerNode| {
            let mut known = seen.machine_ids.iter().chain(&seen.hosts).chain([&seen.name]);
            seen.is_responding && known.any(|one| !one.is_empty() && names.contains(&one.as_str()))
        };
        let mut busy = view.strangers.iter().filter_map(|place| view.snapshot.nodes.get(*place));
        let work = describe_work(&busy.find(is_it)?.work);
        Some(Protection::Busy { scheduler: view.name, work }.to_string())
    }
}

impl AlertSource for Schedulers {
    fn conditions(&self, fleet: &FleetState, now_ms: u64) -> Vec<Condition> {
        let mut conditions = Vec::new();
        for node in fleet.nodes_wanting_attention().filter(|node| !node.is_gone()) {
            let Some(protection) = self.protection(fleet, node, now_ms) else { continue };
            let prefix = format!("agent-lost/{}/", node.number.0);
            if let Some((cause, lasting)) = protection.alert() {
                let (key, subject) = (format!("{prefix}{cause}"), format!("node/{}", node.id));
                conditions.push(Condition {
                    key,
                    subject,
                    text: protection.describe(node),
                    lasting,
                });
            }
            // While nothing newer is known, as after a change of leader, an alert is not resolved.
            if matches!(protection, Protection::NotPolled | Protection::NoResponse(_)) {
                conditions.extend(Condition::still_firing(fleet, &prefix));
            }
        }
        conditions
    }
}
