use std::{collections::BTreeMap, sync::Arc, time::Duration};

use async_trait::async_trait;
use navarch_fleet::{EventKind, FleetState};
use navarch_host::{Instant, SharedRng};
use navarch_proto::fleet::NotifierSpec;
use navarch_store::leader::{Controller, LeaderSession, Report};

use super::{
    gpu_clients,
    pass::{Memory, Pass},
    schedulers::Schedulers,
};
use crate::{
    keyed_calls::{BusyKeys, KeyedCalls},
    notify::notifiers::{Notifiers, schedulers},
    periods::{BUSY_PERIOD, IDLE_PERIOD},
    retries::Retries,
};

pub(crate) const NAME: &str = "scheduler-nodes";
/// How long one run of the controller waits for schedulers to respond. The next run handles
/// responses that arrive later.
const PASS_TIMEOUT: Duration = Duration::from_secs(1);
/// Event kinds that trigger an immediate sync, because they determine whether jobs may start on a
/// node, or count toward demand.
const CHANGES: &[EventKind] = &[
    EventKind::NodeCordoned,
    EventKind::NodeUncordoned,
    EventKind::NodeDraining,
    EventKind::NodeHealthChanged,
    EventKind::NodeLost,
    EventKind::NodeFound,
    EventKind::LaunchGroupChanged,
];

/// The controller that polls each scheduler, applies the fleet's cordons and drains to it, and
/// records changes that operators make in the scheduler.
pub(crate) struct SchedulerNodes {
    notifiers: Arc<Notifiers>,
    schedulers: Schedulers,
    calls: KeyedCalls<String, (Report, Memory)>,
    polls: Retries<String>,
    memories: BTreeMap<String, Memory>,
    /// The error from each scheduler's last poll. Every run of the controller reports the error, so
    /// that `navarch status` also shows it between polls.
    errors: BTreeMap<String, String>,
    cluster_id: String,
}

impl SchedulerNodes {
    pub(crate) fn new(notifiers: Arc<Notifiers>, schedulers: Schedulers) -> Self {
        Self {
            notifiers,
            schedulers,
            calls: KeyedCalls::new(BusyKeys::default()),
            polls: Retries::new(),
            memories: BTreeMap::new(),
            errors: BTreeMap::new(),
            cluster_id: String::new(),
        }
    }

    /// Sets the source of the jitter between polls, so that a simulation is reproducible.
    pub(crate) fn with_rng(self, rng: SharedRng) -> Self {
        Self { polls: Retries::with_rng(rng), ..self }
    }

    /// Sets the ID that distinguishes this fleet from others in the same scheduler.
    pub(crate) fn with_cluster_id(self, cluster_id: &str) -> Self {
        Self { cluster_id: cluster_id.to_owned(), ..self }
    }

    fn begin(&mut self, leader: &LeaderSession, fleet: &Arc<FleetState>, now: Instant) {
        for spec in schedulers(fleet) {
            let lane = lane(spec);
            let has_changes = self.memories.get(&lane).is_some_and(|memory| {
                let mut events = fleet.events_since(memory.event_index, usize::MAX);
                // A provider's word that a machine is off counts only for a few seconds.
                let off_at = self.schedulers.liveness.witnesses().last_powered_off();
                off_at.is_some_and(|at| at.as_ms() > memory.polled_ms)
                    || events.any(|event| CHANGES.iter().any(|kind| kind.as_str() == event.kind))
            });
            if self.calls.is_busy(&lane) || !(has_changes || self.polls.is_due(&lane, now)) {
                continue;
            }
            let pass = Pass {
                leader: leader.clone(),
                spec: spec.clone(),
                tag: gpu_clients::tag(&self.cluster_id),
                scheduler: self.notifiers.scheduler(fleet, spec),
                schedulers: self.schedulers.clone(),
                memory: self.memories.remove(&lane).unwrap_or_default(),
            };
            self.calls.begin(lane, pass.run());
        }
    }
}

/// Returns a key that identifies a scheduler within this process.
fn lane(spec: &NotifierSpec) -> String {
    format!("{:?} {:?}", spec.slurm, spec.kubernetes)
}

#[async_trait]
impl Controller for SchedulerNodes {
    fn name(&self) -> &'static str {
        NAME
    }

    fn period(&self, fleet: &FleetState, _: u64) -> Duration {
        if schedulers(fleet).is_empty() { IDLE_PERIOD } else { BUSY_PERIOD }
    }

    fn trigger_events(&self) -> &'static [EventKind] {
        CHANGES
    }

    fn works_while_adopting(&self) -> bool {
        true
    }

    async fn reconcile(&mut self, leader: &LeaderSession) -> Report {
        if let Some(summary) = leader.store().superseded() {
            return Report { summary, ..Report::default() };
        }
        let mut report = Report::default();
        let fleet = leader.view().fleet;
        let clock = leader.store().clock().clone();
        let until = clock.now() + PASS_TIMEOUT;
        self.begin(leader, &fleet, clock.now());
        while let Some((lane, (passed, memory))) = self.calls.next(&clock, until).await {
            report.steps += passed.steps;
            self.errors.remove(&lane);
            if passed.failed > 0 {
                self.errors.insert(lane.clone(), passed.last_error);
            }
            // After a sync that changed something, the next poll comes sooner to confirm the
            // change.
            let pause = if passed.steps > 0 { BUSY_PERIOD } else { memory.poll_interval };
            self.memories.insert(lane.clone(), memory);
            self.polls.rest(lane, clock.now() + pause);
        }
        let lanes: Vec<String> = schedulers(&fleet).into_iter().map(lane).collect();
        self.memories.retain(|known, _| lanes.contains(known));
        self.errors.retain(|known, _| lanes.contains(known));
        self.errors.values().for_each(|error| report.fail(error.clone()));
        self.polls.retain(|known| lanes.contains(known));
        report
    }
}
