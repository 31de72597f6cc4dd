//! Reports the cordons and uncordons that a workload system's webhook has not accepted.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use navarch_analysis::{Problem, ProblemKind};
use navarch_fleet::{FleetState, LogTime, Node};
use navarch_host::Mutex;

use crate::{
    alert::sources::{ProblemSource, last_known},
    scheduler::problems::refused,
};

/// How long such a problem lasts after the last attempt, unless the node changes again. Navarch
/// cannot see whether an operator has made the change in the workload system.
const LASTS_MS: u64 = 3_600_000;

/// This leader's last attempt for each problem key.
#[derive(Clone, Default)]
pub(crate) struct UndeliveredNotices(Arc<Mutex<BTreeMap<String, Attempt>>>);

struct Attempt {
    at: LogTime,
    /// `None` after a delivery, which ends the problem that the log may have.
    problem: Option<Problem>,
}

impl UndeliveredNotices {
    pub(super) fn record(&self, node: &Node, error: Option<&str>, now: LogTime) {
        let (key, mut attempts) = (key_of(node), self.0.lock());
        let since = attempts.get(&key).and_then(|one| one.problem.as_ref()?.since).unwrap_or(now);
        let problem = error.map(|error| {
            refused(node, "the workload system", error).since(since).alert_after(Duration::ZERO)
        });
        attempts.insert(key, Attempt { at: now, problem });
    }
}

fn key_of(node: &Node) -> String {
    refused(node, "", "").key
}

impl ProblemSource for UndeliveredNotices {
    fn problems(&self, fleet: &FleetState, now_ms: u64) -> Vec<Problem> {
        let is_recent = |at: LogTime| now_ms < at.plus_ms(LASTS_MS).as_ms();
        let is_current = |one: &Problem| {
            let node = one.nodes.first().and_then(|id| fleet.node(id.as_str()));
            let node = node.filter(|node| !node.is_gone() && !fleet.has_scheduler(node));
            node.is_some_and(|node| key_of(node) == one.key)
        };
        let mut own = self.0.lock();
        own.retain(|_, one| is_recent(one.at) && one.problem.as_ref().is_none_or(is_current));
        // A new leader repeats these notifications, so their problems last until its own attempts.
        let is_new = is_recent(fleet.session().opened_at);
        let earlier = last_known(fleet, ProblemKind::NotDelivered)
            .filter(|one| is_new && !own.contains_key(&one.key) && is_current(one));
        own.values().filter_map(|one| one.problem.clone()).chain(earlier).collect()
    }
}
