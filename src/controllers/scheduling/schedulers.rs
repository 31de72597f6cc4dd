use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex, PoisonError},
};

use navarch_fleet::{
    Clearance, FleetState, Instance, LogTime, Node, Observed, Permit, PoolName, Step,
};
use navarch_notify::is_scheduler;
use navarch_proto::fleet::{NotReady, NotifierSpec, PoolDemand};
use navarch_provider::ProviderError;
use navarch_scheduler::{SchedulerNode, Snapshot};
use navarch_store::{leader::LeaderSession, liveness::Liveness};

use super::{evictions::Evicted, testimony};

/// Age in milliseconds after which a scheduler poll result is stale. A result reaches this age only
/// if several later polls have failed or hung.
pub(super) const MAX_AGE_MS: u64 = 30_000;

/// Each scheduler's latest poll result. Not kept across leader sessions, so a new leader polls
/// before it acts.
#[derive(Clone)]
pub(crate) struct Schedulers {
    polls: Polls,
    liveness: Arc<Liveness>,
}

type Polls = Arc<Mutex<Vec<(NotifierSpec, PollResult)>>>;

#[derive(Clone)]
pub(super) struct PollResult {
    /// When the scheduler poll ended, in milliseconds.
    pub(super) at_ms: u64,
    pub(super) what: Result<Arc<SchedulerView>, String>,
}

/// The latest information from a pool's scheduler.
#[derive(Clone, Debug)]
pub(crate) enum SchedulerAnswer {
    /// The pool has no scheduler integration.
    NoScheduler,
    /// No poll has finished in this leader session.
    NotYet,
    /// The last poll failed or is stale, for the given reason.
    Silent(String),
    /// The result of a recent successful poll.
    Fresh(Arc<SchedulerView>),
}

/// A scheduler snapshot with its nodes matched to fleet nodes.
#[derive(Debug, Default)]
pub(crate) struct SchedulerView {
    /// The scheduler's display name.
    pub(super) name: &'static str,
    pub(super) snapshot: Snapshot,
    /// When the poll started, in milliseconds on the replicated clock.
    pub(crate) at_ms: u64,
    /// The lost nodes that also do not respond to the scheduler, with the time this leader first
    /// observed that.
    pub(super) unresponsive_since_ms: BTreeMap<String, u64>,
    /// The position of each matched fleet node in the scheduler's node list, by node ID.
    pub(super) indexes: BTreeMap<String, usize>,
    /// Positions in the scheduler's node list of nodes whose machine has been terminated.
    pub(super) gone: Vec<usize>,
    /// Positions in the scheduler's node list of busy nodes that match no fleet node.
    pub(super) unmatched_busy: Vec<usize>,
    /// The pools whose nodes have joined the scheduler, and are all missing from it now.
    pub(super) unknown_pools: BTreeSet<String>,
    /// Whether the scheduler lists no fleet node at all, although several had joined it.
    pub(super) knows_no_node: bool,
    /// The nodes that the scheduler cannot use, by node ID.
    pub(super) not_ready: BTreeMap<String, NotReady>,
    /// The nodes that have joined the scheduler, unless the fleet state records that.
    pub(super) joined: BTreeSet<String>,
    /// What Navarch has asked the scheduler to evict, by node ID.
    pub(super) evicted: BTreeMap<String, Evicted>,
    /// The job demand of each pool that autoscales on scheduler demand, by pool name.
    pub(crate) demands: BTreeMap<String, PoolDemand>,
}

impl SchedulerView {
    /// Returns an error message if the scheduler no longer lists any node of the pool or of
    /// the fleet, in which case their jobs are unknown.
    pub(super) fn doubt(&self, pool: Option<&str>) -> Option<String> {
        let of = match pool.filter(|pool| self.unknown_pools.contains(*pool)) {
            Some(pool) => format!("pool {pool}"),
            None => self.knows_no_node.then(|| "the fleet".to_owned())?,
        };
        Some(format!("{} knows no node of {of}; check the `notifier` settings", self.name))
    }

    /// Returns the scheduler node that matches a fleet node, if there is one.
    pub(super) fn node(&self, node_id: &str) -> Option<&SchedulerNode> {
        self.snapshot.nodes.get(*self.indexes.get(node_id)?)
    }
}

impl Default for Schedulers {
    fn default() -> Self {
        Self::new(Arc::default())
    }
}

impl Schedulers {
    /// Creates an empty set of poll results, and makes it a witness in `liveness`.
    pub(crate) fn new(liveness: Arc<Liveness>) -> Self {
        let polls = Polls::default();
        let shared = Arc::clone(&polls);
        liveness.witnesses().set_scheduler(Arc::new(move |fleet, node, now| {
            let spec = fleet.notifier_of(node.pool.as_ref());
            let all = shared.lock().unwrap_or_else(PoisonError::into_inner);
            let poll =
                all.iter().find(|(known, _)| Some(known) == spec).map(|(_, one)| one.clone());
            drop(all);
            testimony::of(fleet, node, poll, now)
        }));
        Self { polls, liveness }
    }

    /// Returns whether a node has work, according to all of its witnesses.
    pub(crate) fn observe(&self, fleet: &FleetState, node: &Node, now: LogTime) -> Observed {
        self.liveness.observe(fleet, node, now)
    }

    /// Repeats the safety checks and the check for work just before a provider call, which may be a
    /// retry or may have waited for the rate limit.
    pub(crate) fn permit(
        &self,
        leader: &LeaderSession,
        instance: &Instance,
        step: Step,
    ) -> Result<(Permit, Clearance), ProviderError> {
        let (fleet, now) = (leader.view().fleet, LogTime::from_ms(leader.now_ms()));
        let permit = fleet.gate(now).check_call(instance, step).map_err(|denial| denial.reason);
        let clearance =
            || fleet.clear_call(instance, step, |node| self.observe(&fleet, node, now), now);
        permit.and_then(|permit| Ok((permit, clearance()?))).map_err(ProviderError::Unreachable)
    }

    /// Stores a scheduler's poll result, and drops the results of schedulers that are no longer
    /// configured.
    pub(super) fn record_poll(
        &self,
        spec: &NotifierSpec,
        named: &[&NotifierSpec],
        at_ms: u64,
        what: Result<Arc<SchedulerView>, String>,
    ) {
        let mut all = self.polls.lock().unwrap_or_else(PoisonError::into_inner);
        all.retain(|(known, _)| known != spec && named.contains(&known));
        all.push((spec.clone(), PollResult { at_ms, what }));
    }

    /// Returns the latest information from the pool's scheduler.
    pub(crate) fn of(&self, fleet: &FleetState, pool: &PoolName, now_ms: u64) -> SchedulerAnswer {
        self.of_any(fleet, Some(pool), now_ms)
    }

    /// Returns the result of a scheduler's last poll, if it is recent and lists any fleet node.
    pub(super) fn matched(&self, spec: &NotifierSpec, now_ms: u64) -> Option<Arc<SchedulerView>> {
        let all = self.polls.lock().unwrap_or_else(PoisonError::into_inner);
        let (_, poll) = all.iter().find(|(known, _)| known == spec)?;
        let is_recent = now_ms <= poll.at_ms.saturating_add(MAX_AGE_MS);
        poll.what.as_ref().ok().filter(|view| is_recent && !view.indexes.is_empty()).cloned()
    }

    /// Returns whether the node's scheduler reports work on it, or `None` without a recent report.
    pub(crate) fn is_busy(&self, fleet: &FleetState, node: &Node, now_ms: u64) -> Option<bool> {
        match self.of_any(fleet, node.pool.as_ref(), now_ms) {
            SchedulerAnswer::Fresh(view) => Some(view.may_have_work(fleet, node)),
            _ => None,
        }
    }

    /// Returns the latest information from the pool's scheduler, or from the fleet-wide scheduler
    /// if `pool` is `None`.
    pub(crate) fn of_any(
        &self,
        fleet: &FleetState,
        pool: Option<&PoolName>,
        now_ms: u64,
    ) -> SchedulerAnswer {
        let Some(spec) = fleet.notifier_of(pool).filter(|spec| is_scheduler(spec)) else {
            return SchedulerAnswer::NoScheduler;
        };
        let all = self.polls.lock().unwrap_or_else(PoisonError::into_inner);
        let Some((_, poll)) = all.iter().find(|(known, _)| known == spec) else {
            return SchedulerAnswer::NotYet;
        };
        match &poll.what {
            Err(why) => SchedulerAnswer::Silent(why.clone()),
            Ok(_) if poll.at_ms.saturating_add(MAX_AGE_MS) < now_ms => {
                SchedulerAnswer::Silent(format!("{} has not responded recently", spec.r#type))
            }
            Ok(view) => match view.doubt(pool.map(PoolName::as_str)) {
                Some(why) => SchedulerAnswer::Silent(why),
                None => SchedulerAnswer::Fresh(Arc::clone(view)),
            },
        }
    }
}
