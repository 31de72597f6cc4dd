use std::sync::Arc;

use navarch_analysis::{Clearance, clear_call};
use navarch_fleet::{
    FleetState, Instance, LogTime, Node, Observed, Occupancy, Permit, PoolName, RepairScope, Step,
};
use navarch_host::Mutex;
use navarch_notify::is_scheduler;
use navarch_proto::fleet::NotifierSpec;
use navarch_store::{leader::LeaderSession, liveness::Liveness};

use super::{
    job_finder::PolledJobs,
    testimony,
    view::{PollResult, SchedulerView},
};

/// Each scheduler's latest poll result. Not kept across leader sessions, so a new leader polls
/// before it acts.
#[derive(Clone)]
pub(crate) struct Schedulers {
    polls: Polls,
    pub(crate) liveness: Arc<Liveness>,
}

#[derive(Clone, Default)]
pub(super) struct Polls(Arc<Mutex<Vec<(NotifierSpec, PollResult)>>>);

impl Polls {
    pub(super) fn last(&self, spec: &NotifierSpec) -> Option<PollResult> {
        self.0.lock().iter().find(|(known, _)| known == spec).map(|(_, poll)| poll.clone())
    }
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

#[cfg(test)]
impl Default for Schedulers {
    fn default() -> Self {
        Self::new(Arc::default())
    }
}

impl Schedulers {
    /// Creates an empty set of poll results, and makes it a witness in `liveness`.
    pub(crate) fn new(liveness: Arc<Liveness>) -> Self {
        let polls = Polls::default();
        let shared = polls.clone();
        liveness.witnesses().set_scheduler(Arc::new(move |fleet, node, scope, now| {
            let poll = fleet.notifier_of(node.pool.as_ref()).and_then(|spec| shared.last(spec));
            testimony::of(fleet, node, scope, poll, now)
        }));
        liveness.witnesses().set_job_finder(Arc::new(PolledJobs(polls.clone())));
        Self { polls, liveness }
    }

    /// Returns whether a node has work, according to all of its witnesses.
    pub(crate) fn observe(&self, fleet: &FleetState, node: &Node, now: LogTime) -> Observed {
        self.liveness.observe(fleet, node, now)
    }

    /// Returns whether a part of a node has work.
    pub(crate) fn observe_within(
        &self,
        fleet: &FleetState,
        node: &Node,
        scope: &RepairScope,
        now: LogTime,
    ) -> Observed {
        self.liveness.observe_within(fleet, node, scope, now)
    }

    /// Returns whether a drain for a repair with a narrow scope will leave anything on the node.
    pub(crate) fn leaves_work(&self, fleet: &FleetState, node: &Node, now: LogTime) -> bool {
        let has_services = match self.of_any(fleet, node.pool.as_ref(), now.as_ms()) {
            SchedulerAnswer::Fresh(view) => {
                view.node(node.id.as_str()).is_some_and(|seen| !seen.used_by_services.is_empty())
            }
            _ => false,
        };
        has_services || matches!(self.observe(fleet, node, now).occupancy, Occupancy::Busy(_))
    }

    /// Repeats the safety checks and the check for work just before a provider call, which may be a
    /// retry or may have waited for the rate limit.
    pub(crate) fn permit(
        &self,
        leader: &LeaderSession,
        instance: &Instance,
        step: Step,
    ) -> Result<(Permit, Clearance), String> {
        let (fleet, now) = (leader.view().fleet, LogTime::from_ms(leader.now_ms()));
        let permit = fleet.gate(now).check_call(instance, step).map_err(|denial| denial.reason);
        let clearance =
            || clear_call(&fleet, instance, step, |node| self.observe(&fleet, node, now), now);
        permit.and_then(|permit| Ok((permit, clearance()?)))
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
        let mut all = self.polls.0.lock();
        all.retain(|(known, _)| known != spec && named.contains(&known));
        all.push((spec.clone(), PollResult { at_ms, what }));
    }

    /// Returns the latest information from the pool's scheduler.
    pub(crate) fn of(&self, fleet: &FleetState, pool: &PoolName, now_ms: u64) -> SchedulerAnswer {
        self.of_any(fleet, Some(pool), now_ms)
    }

    /// Returns the result of a scheduler's last poll, if it is recent and lists any fleet node.
    pub(super) fn matched(&self, spec: &NotifierSpec, now_ms: u64) -> Option<Arc<SchedulerView>> {
        self.recent(spec, now_ms).filter(|view| !view.indexes.is_empty())
    }

    /// Returns the result of a scheduler's last poll, if it succeeded recently.
    pub(super) fn recent(&self, spec: &NotifierSpec, now_ms: u64) -> Option<Arc<SchedulerView>> {
        self.polls.last(spec).filter(|poll| poll.is_recent(now_ms))?.what.ok()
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
        let Some(poll) = self.polls.last(spec) else {
            return SchedulerAnswer::NotYet;
        };
        match &poll.what {
            Err(why) => SchedulerAnswer::Silent(why.clone()),
            Ok(_) if !poll.is_recent(now_ms) => {
                SchedulerAnswer::Silent(format!("{} has not responded recently", spec.r#type))
            }
            Ok(view) => match view.doubt(pool.map(PoolName::as_str)) {
                Some(why) => SchedulerAnswer::Silent(why),
                None => SchedulerAnswer::Fresh(Arc::clone(view)),
            },
        }
    }
}
