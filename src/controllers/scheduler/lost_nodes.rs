//! Checks with the scheduler before acting on a lost node. Missing heartbeats show only that the
//! agent is down; the machine's jobs may still be running.

use std::{collections::BTreeMap, fmt, time::Duration};

use navarch_analysis::{Problem, ProblemKind, last_known_problem};
use navarch_fleet::{FleetState, Instance, Liveness, LogTime, Node, PoolName, shell_command};
use navarch_scheduler::SchedulerNode;

use super::{
    occupation::describe_work,
    schedulers::{SchedulerAnswer, Schedulers},
    testimony::{WORK_ENDS_WITHIN_MS, is_acted_on},
    view::SchedulerView,
};
use crate::alert::sources::ProblemSource;

/// How long a poll must fail, or a cordon stay unapplied, before an alert fires.
const BRIEF: Duration = Duration::from_secs(60);

/// The reason a lost node's machine must not be restarted or replaced yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Protection {
    /// The scheduler has not been polled since the node was lost.
    NotPolled,
    /// Polling the scheduler failed with this error.
    NoResponse(String),
    /// The node responds to the scheduler and runs this work.
    Busy { scheduler: &'static str, work: String },
    /// The node is alive and idle, but a job could start there at any moment.
    NotCordoned { scheduler: &'static str },
    /// The node does not respond to the scheduler, which still lists this work on it.
    WorkEnding { scheduler: &'static str, work: String },
    /// The scheduler has no matching node, but runs work on this unidentified node, which may be
    /// the same machine.
    Unidentified { scheduler: &'static str, name: String },
}

impl Protection {
    /// Returns whether this reason for leaving the machine untouched normally clears with the next
    /// scheduler poll.
    pub(crate) fn is_brief(&self) -> bool {
        matches!(self, Self::NotPolled | Self::NotCordoned { .. })
    }

    /// Returns the suffix of the alert key and the delay before the alert fires. Returns `None` if
    /// this reason for leaving the machine untouched clears without an operator.
    fn alert(&self) -> Option<(&'static str, Duration)> {
        match self {
            Self::Busy { .. } => Some(("busy", Duration::ZERO)),
            Self::Unidentified { .. } => Some(("unidentified", Duration::ZERO)),
            Self::NoResponse(_) => Some(("unknown", BRIEF)),
            Self::NotCordoned { .. } => Some(("not-cordoned", BRIEF)),
            Self::NotPolled | Self::WorkEnding { .. } => None,
        }
    }

    /// Returns a sentence that explains to an operator why the machine is not restarted or replaced
    /// yet.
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
            Self::NotPolled => formatter
                .write_str("the workload scheduler has not been polled for the node's jobs yet"),
            Self::NoResponse(error) => write!(formatter, "the node's jobs are unknown ({error})"),
            Self::Busy { scheduler, work } => write!(
                formatter,
                "{scheduler} reports the node as alive and running {work}; check the agent on \
                 the machine"
            ),
            Self::NotCordoned { scheduler } => write!(
                formatter,
                "{scheduler} reports the node as alive, and has not accepted the request to \
                 cordon it; `navarch status` shows the error"
            ),
            Self::WorkEnding { scheduler, work } => write!(
                formatter,
                "the node is not responding to {scheduler} either; waiting up to {} minutes for \
                 the scheduler to end {work}",
                WORK_ENDS_WITHIN_MS / 60_000
            ),
            Self::Unidentified { scheduler, name } => write!(
                formatter,
                "{scheduler} is running jobs on a node named {name}, which matches no node of \
                 the fleet and may be this machine"
            ),
        }
    }
}

impl SchedulerView {
    /// Records since when each lost node, and each busy node without an agent, has not responded to
    /// the scheduler, keeping the times in `before` from the previous poll.
    pub(super) fn note_unresponsive(&mut self, fleet: &FleetState, before: &BTreeMap<String, u64>) {
        let lost = fleet.inactive_nodes().filter(|node| node.is_lost());
        let ids = lost.map(|node| node.id.as_str());
        let unresponsive = ids.filter(|id| self.node(id).is_some_and(|seen| !seen.is_responding));
        let unmatched = self.unmatched_busy_nodes().filter(|seen| !seen.is_responding);
        let keys = unresponsive.map(str::to_owned).chain(unmatched.map(unmatched_key));
        let since = |key: String| {
            let since_ms = before.get(&key).copied().unwrap_or(self.at_ms);
            (key, since_ms)
        };
        self.unresponsive_since_ms = keys.map(since).collect();
    }

    /// Returns what protects the work of a scheduler node, whose silence is recorded under `key`.
    /// The silence cannot be older than `contact_ms`, even if the scheduler was down at that time.
    fn protection_of_work(
        &self,
        seen: &SchedulerNode,
        key: &str,
        contact_ms: u64,
    ) -> Option<Protection> {
        let (scheduler, work) = (self.name, describe_work(&seen.work));
        if seen.is_responding {
            return Some(Protection::Busy { scheduler, work });
        }
        let since_ms = self.unresponsive_since_ms.get(key).copied().unwrap_or(self.at_ms);
        (self.at_ms < since_ms.max(contact_ms).saturating_add(WORK_ENDS_WITHIN_MS))
            .then_some(Protection::WorkEnding { scheduler, work })
    }

    fn protection(&self, fleet: &FleetState, node: &Node) -> Option<Protection> {
        let (scheduler, id) = (self.name, node.id.as_str());
        let Some(seen) = self.node(id) else {
            let unmatched = self.unmatched_busy_node(fleet, node)?;
            return Some(Protection::Unidentified { scheduler, name: unmatched.name.clone() });
        };
        let is_cordoned = seen.cordoned_by_us.is_some() || seen.cordoned_by_others.is_some();
        match seen.work.is_empty() {
            false => self.protection_of_work(seen, id, fleet.last_contact(node).as_ms()),
            true => (seen.is_responding && !is_cordoned && is_acted_on(fleet, node))
                .then_some(Protection::NotCordoned { scheduler }),
        }
    }
}

/// Returns a key for a scheduler node that cannot be the ID of a fleet node.
fn unmatched_key(seen: &SchedulerNode) -> String {
    format!("\n{}", seen.name)
}

impl Schedulers {
    /// Returns why a lost node's machine must not be disrupted, or `None` if it may be or the node
    /// is not lost.
    pub(crate) fn protection(
        &self,
        fleet: &FleetState,
        node: &Node,
        now_ms: u64,
    ) -> Option<Protection> {
        let Liveness::Lost(loss) = &node.liveness else { return None };
        if self.liveness.witnesses().is_powered_off(node, LogTime::from_ms(now_ms)) {
            return None;
        }
        match self.of_any(fleet, node.pool.as_ref(), now_ms) {
            SchedulerAnswer::NoScheduler => None,
            SchedulerAnswer::Silent(error) => Some(Protection::NoResponse(error)),
            SchedulerAnswer::Fresh(view) if view.at_ms >= loss.at.as_ms() => {
                view.protection(fleet, node)
            }
            SchedulerAnswer::NotYet | SchedulerAnswer::Fresh(_) => Some(Protection::NotPolled),
        }
    }

    /// Returns evidence that a machine with no registered node may be running work, or `None` if
    /// there is no such evidence. `names` are the machine's IDs and names.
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
            SchedulerAnswer::Fresh(view) => view,
        };
        let mut named = view.unmatched_busy_named(names);
        let protection =
            named.find_map(|seen| view.protection_of_work(seen, &unmatched_key(seen), 0));
        protection.map(|one| one.to_string())
    }

    /// Returns evidence that an instance whose agent has not registered may be running work.
    pub(crate) fn work_without_agent(
        &self,
        fleet: &FleetState,
        instance: &Instance,
        now_ms: u64,
    ) -> Option<String> {
        let names = [instance.id.as_str(), instance.provider_ref.as_ref()?.as_str()];
        let answer = self.of(fleet, &instance.pool, now_ms);
        if instance.adopted && instance.is_live() && matches!(answer, SchedulerAnswer::NoScheduler)
        {
            let terminate = shell_command("instance terminate", instance.id.as_str());
            return Some(format!(
                "the machine was adopted, and may be running jobs; start its agent, or run `{terminate}`"
            ));
        }
        self.work_without_node(fleet, instance.pool.as_str(), &names, now_ms).or_else(|| {
            let SchedulerAnswer::Fresh(view) = answer else { return None };
            let name = view.busy_alias(fleet, instance)?.name.clone();
            Some(Protection::Unidentified { scheduler: view.name, name }.to_string())
        })
    }
}

impl ProblemSource for Schedulers {
    fn problems(&self, fleet: &FleetState, now_ms: u64) -> Vec<Problem> {
        let mut problems = Vec::new();
        for node in fleet.inactive_nodes().filter(|node| !node.is_gone()) {
            let Some(protection) = self.protection(fleet, node, now_ms) else { continue };
            let problem = Problem::of_node(ProblemKind::AgentLost, node, protection.describe(node));
            let key = |cause: &str| format!("{}/{cause}", problem.key);
            if let Some((cause, lasting)) = protection.alert() {
                problems
                    .push(Problem { key: key(cause), ..problem.clone() }.confirm_after(lasting));
            }
            // A problem lasts while there is no fresh poll result, for example after a leader change.
            if matches!(protection, Protection::NotPolled | Protection::NoResponse(_)) {
                let causes = ["busy", "unidentified", "unknown", "not-cordoned"].into_iter();
                problems.extend(causes.filter_map(|cause| last_known_problem(fleet, &key(cause))));
            }
        }
        problems
    }
}
