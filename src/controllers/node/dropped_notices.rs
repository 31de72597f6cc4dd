//! Reports the cordons and uncordons that a workload system's webhook has not accepted.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use navarch_fleet::{FleetState, LogTime, Node, Problem, ProblemKind};

use crate::{
    alert::sources::{ProblemSource, last_known},
    scheduler::problems::refused,
};

/// How long such a problem lasts, unless the node changes again. Navarch cannot see whether an
/// operator has made the change in the workload system.
const LASTS_MS: u64 = 3_600_000;

/// The problems of the notifications that this leader has given up on, by key.
#[derive(Clone, Default)]
pub(crate) struct DroppedNotices(Arc<Mutex<BTreeMap<String, Problem>>>);

impl DroppedNotices {
    pub(super) fn record(&self, node: &Node, error: &str, now: LogTime) {
        let problem =
            refused(node, "the workload system", error).since(now).alert_after(Duration::ZERO);
        self.0.lock().unwrap_or_else(PoisonError::into_inner).insert(problem.key.clone(), problem);
    }
}

impl ProblemSource for DroppedNotices {
    fn problems(&self, fleet: &FleetState, now_ms: u64) -> Vec<Problem> {
        let is_current = |one: &Problem| {
            let node = one.nodes.first().and_then(|id| fleet.node(id.as_str()));
            let node = node.filter(|node| !node.is_gone() && !fleet.has_scheduler(node));
            node.is_some_and(|node| refused(node, "", "").key == one.key)
                && one.since.is_some_and(|at| now_ms < at.plus_ms(LASTS_MS).as_ms())
        };
        let mut own = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        own.retain(|_, one| is_current(one));
        let earlier = last_known(fleet, ProblemKind::NotDelivered).filter(is_current);
        own.values().cloned().chain(earlier).collect()
    }
}
