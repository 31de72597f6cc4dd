use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, PoisonError},
};

use navarch_fleet::{FleetState, PoolName};
use navarch_notify::is_scheduler;
use navarch_proto::fleet::NotifierSpec;
use navarch_scheduler::{SchedulerNode, Snapshot};

/// What was said longer ago, in milliseconds, is no longer taken for what is. Several looks have failed or hang by then.
const HOLDS_FOR_MS: u64 = 30_000;

/// What each scheduler said last. Dies with the session: a new leader looks first.
#[derive(Clone, Default)]
pub(crate) struct Schedulers(Arc<Mutex<Vec<(NotifierSpec, Said)>>>);

struct Said {
    at_ms: u64,
    what: Result<Arc<SchedulerView>, String>,
}

/// What is known of a pool's work.
#[derive(Clone, Debug)]
pub(crate) enum SchedulerAnswer {
    /// Nobody can be asked.
    NoScheduler,
    /// This session has not asked yet, or waits for the first answer.
    NotYet,
    /// The scheduler does not answer, and why.
    Silent(String),
    /// What it says.
    Said(Arc<SchedulerView>),
}

/// A snapshot, and which of its nodes are the fleet's.
#[derive(Debug, Default)]
pub(crate) struct SchedulerView {
    /// What people call the scheduler.
    pub(super) name: &'static str,
    pub(super) snapshot: Snapshot,
    /// When the poll began, in milliseconds of `LogTime`.
    pub(super) at_ms: u64,
    /// The lost nodes that do not respond to the scheduler either, and when this leader first saw that.
    pub(super) unresponsive_since_ms: BTreeMap<String, u64>,
    /// Where in the snapshot a node of the fleet is, by its id.
    pub(super) places: BTreeMap<String, usize>,
    /// Where those are whose machine is gone.
    pub(super) gone: Vec<usize>,
    /// Where those are that run work on a machine which the fleet does not know.
    pub(super) strangers: Vec<usize>,
}

impl SchedulerView {
    /// What the scheduler says of a node of the fleet; none: it does not know the machine.
    pub(super) fn node(&self, node_id: &str) -> Option<&SchedulerNode> {
        self.snapshot.nodes.get(*self.places.get(node_id)?)
    }
}

impl Schedulers {
    /// Takes up what a scheduler said, or why it did not. What the configuration no longer names is forgotten.
    pub(super) fn hear(
        &self,
        (spec, named): (&NotifierSpec, &[&NotifierSpec]),
        at_ms: u64,
        what: Result<Arc<SchedulerView>, String>,
    ) {
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        all.retain(|(known, _)| known != spec && named.contains(&known));
        all.push((spec.clone(), Said { at_ms, what }));
    }

    /// What the scheduler of a pool's machines says now.
    pub(crate) fn of(&self, fleet: &FleetState, pool: &PoolName, now_ms: u64) -> SchedulerAnswer {
        self.of_any(fleet, Some(pool), now_ms)
    }

    /// The same for a node or machine that may have no pool, and then has the fleet's scheduler.
    pub(super) fn of_any(
        &self,
        fleet: &FleetState,
        pool: Option<&PoolName>,
        now_ms: u64,
    ) -> SchedulerAnswer {
        let Some(spec) = fleet.notifier_of(pool).filter(|spec| is_scheduler(spec)) else {
            return SchedulerAnswer::NoScheduler;
        };
        let all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let Some((_, said)) = all.iter().find(|(known, _)| known == spec) else {
            return SchedulerAnswer::NotYet;
        };
        match &said.what {
            Err(why) => SchedulerAnswer::Silent(why.clone()),
            Ok(_) if said.at_ms.saturating_add(HOLDS_FOR_MS) < now_ms => {
                SchedulerAnswer::Silent(format!("{} has not answered lately", spec.r#type))
            }
            Ok(view) => SchedulerAnswer::Said(Arc::clone(view)),
        }
    }
}
