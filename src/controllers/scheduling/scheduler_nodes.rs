use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use async_trait::async_trait;
use futures::{StreamExt as _, stream};
use navarch_fleet::{EventKind, FleetState, Node, SchedulerStatus, SchedulingState};
use navarch_host::{Instant, SharedRng};
use navarch_proto::fleet::{
    NotifierSpec, RecordSchedulerNodes, SchedulerNodeRecord, proposal::Kind,
};
use navarch_scheduler::{Scheduler, SchedulerError, Snapshot};
use navarch_store::leader::{Controller, LeaderSession, Report};

use super::{
    health_conditions::HealthConditions,
    matching,
    node_steps::{Call, NodePlan, plan},
    schedulers::{SchedulerView, Schedulers},
};
use crate::{
    Notifiers,
    notify::{
        drainer::{accept, finish},
        keyed_calls::{BusyKeys, KeyedCalls},
        notifiers::schedulers,
    },
    periods::{BUSY_PERIOD, IDLE_PERIOD},
    retries::Retries,
};

pub(crate) const NAME: &str = "scheduler-nodes";
/// Interval between polls of a scheduler. A change on either side reaches the other within two
/// polls.
const POLL_INTERVAL: Duration = Duration::from_secs(4);
/// How long one run of the controller waits for schedulers to respond. The next run handles
/// responses that arrive later.
const PASS_TIMEOUT: Duration = Duration::from_secs(1);
/// Maximum number of concurrent calls to one scheduler.
const CALLS: usize = 16;
/// How long a draining node must be unknown to its scheduler to count as drained. The node may be
/// about to join, or a listing may be incomplete.
const UNKNOWN_FOR: Duration = Duration::from_secs(30);
/// Maximum number of node records per proposal.
const RECORDS: usize = 1_000;
/// Event kinds that trigger an immediate sync, because they determine whether jobs may start on a
/// node.
const CHANGES: &[EventKind] = &[
    EventKind::NodeCordoned,
    EventKind::NodeUncordoned,
    EventKind::NodeDraining,
    EventKind::NodeHealthChanged,
    EventKind::NodeLost,
    EventKind::NodeFound,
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
}

/// The state that is carried from one poll of a scheduler to the next.
#[derive(Default)]
struct Memory {
    /// Since when each draining node has been unknown to the scheduler.
    unknown: BTreeMap<String, Instant>,
    /// See [`SchedulerView::note_unresponsive`].
    unresponsive_since_ms: BTreeMap<String, u64>,
    health: HealthConditions,
    /// The index of the latest fleet event at the time of the last poll.
    event_index: u64,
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
        }
    }

    /// Sets the source of the jitter between polls, so that a simulation is reproducible.
    pub(crate) fn with_rng(self, rng: SharedRng) -> Self {
        Self { polls: Retries::with_rng(rng), ..self }
    }

    fn begin(&mut self, leader: &LeaderSession, fleet: &Arc<FleetState>, now: Instant) {
        for spec in schedulers(fleet) {
            let lane = lane(spec);
            let has_changes = self.memories.get(&lane).is_some_and(|memory| {
                let mut events = fleet.events_since(memory.event_index, usize::MAX);
                events.any(|event| CHANGES.iter().any(|kind| kind.as_str() == event.kind))
            });
            if self.calls.is_busy(&lane) || !(has_changes || self.polls.is_due(&lane, now)) {
                continue;
            }
            if spec.kubernetes.is_some() && self.errors.contains_key(&lane) {
                // The client is rebuilt after an error, because the kubeconfig may have been
                // renewed.
                self.notifiers.forget_scheduler(spec);
            }
            let pass = Pass {
                leader: leader.clone(),
                spec: spec.clone(),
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

/// One poll of one scheduler and the sync that follows it.
struct Pass {
    leader: LeaderSession,
    spec: NotifierSpec,
    scheduler: Result<Arc<dyn Scheduler>, SchedulerError>,
    schedulers: Schedulers,
    memory: Memory,
}

impl Pass {
    async fn run(mut self) -> (Report, Memory) {
        let mut report = Report::default();
        let at_ms = self.leader.now_ms();
        let polled = self.look().await;
        let fleet = self.leader.view().fleet;
        self.memory.event_index = fleet.last_event_index();
        let named = schedulers(&fleet);
        let view = match polled {
            Ok((name, snapshot)) => {
                let view = matching::view(&fleet, &self.spec, name, snapshot);
                let mut view = SchedulerView { at_ms, ..view };
                view.note_unresponsive(&fleet, &self.memory.unresponsive_since_ms);
                self.memory.unresponsive_since_ms.clone_from(&view.unresponsive_since_ms);
                Ok(Arc::new(view))
            }
            Err(why) => {
                report.fail(why.clone());
                Err(why)
            }
        };
        self.schedulers.record_poll(&self.spec, &named, at_ms, view.clone());
        if let (Ok(view), Ok(scheduler)) = (view, self.scheduler.clone()) {
            self.follow(&fleet, &view, &*scheduler, &mut report).await;
        }
        (report, self.memory)
    }

    async fn look(&self) -> Result<(&'static str, Snapshot), String> {
        let scheduler = self.scheduler.as_ref();
        let scheduler = scheduler.map_err(|error| format!("{}: {error}", self.spec.r#type))?;
        let name = scheduler.name();
        let polled = scheduler.snapshot().await.map(|snapshot| (name, snapshot));
        polled.map_err(|error| format!("{name}: {error}"))
    }

    async fn follow(
        &mut self,
        fleet: &FleetState,
        view: &SchedulerView,
        scheduler: &dyn Scheduler,
        report: &mut Report,
    ) {
        let now_ms = self.leader.now_ms();
        let mut calls = Vec::new();
        for id in view.indexes.keys() {
            if let (Some(node), Some(seen)) = (fleet.node(id), view.node(id)) {
                let plan = plan(fleet, node, seen, view.name, now_ms);
                calls.push(apply_plan(&self.leader, scheduler, &seen.name, plan));
            }
        }
        let carried: Vec<_> = stream::iter(calls).buffer_unordered(CALLS).collect().await;
        let (mut steps, mut node_records) = (Vec::new(), Vec::new());
        for (name, plan, refused) in carried {
            let NodePlan { call, step, mut record } = plan;
            match refused {
                None => {
                    report.steps += u32::from(matches!(call, Some(Call::Hold(_) | Call::Release)));
                    steps.extend(step);
                }
                Some(why) => {
                    report.fail(format!("{} node {name}: {why}", view.name));
                    // The drain counts as accepted by the scheduler even if an eviction must wait.
                    // The evictions must succeed only for the drain to finish.
                    let begun = fleet.node(&record.node_id).filter(|node| matches!(node.administrative, SchedulingState::Draining(drain) if !drain.accepted));
                    steps.extend(
                        begun
                            .filter(|_| matches!(call, Some(Call::Evict(_))))
                            .map(|node| accept(node)),
                    );
                    if record.waits_for.is_empty() {
                        record.waits_for = why.to_string();
                    }
                }
            }
            node_records.push(record);
        }
        steps.extend(self.unknown_to(fleet, view, &mut node_records));
        steps.extend(records(fleet, node_records));
        let _ = self.leader.apply_steps(steps, report).await;
        self.forget(view, scheduler, report).await;
        if self.leader.check_lease().is_ok() {
            self.memory.health.update(fleet, view, scheduler, report).await;
        }
    }

    /// Finishes the drains of nodes that the scheduler does not know, and clears the recorded
    /// scheduler status of unknown nodes.
    fn unknown_to(
        &mut self,
        fleet: &FleetState,
        view: &SchedulerView,
        node_records: &mut Vec<SchedulerNodeRecord>,
    ) -> Vec<Kind> {
        let now = self.leader.store().clock().now();
        let is_unknown = |node: &&Arc<Node>| {
            !view.indexes.contains_key(node.id.as_str())
                && fleet.notifier_of(node.pool.as_ref()) == Some(&self.spec)
        };
        let mut before = std::mem::take(&mut self.memory.unknown);
        let mut steps = Vec::new();
        for node in fleet.inactive_nodes().filter(is_unknown) {
            if !matches!(node.administrative, SchedulingState::Draining(drain) if !drain.drained) {
                continue;
            }
            let id = node.id.as_str();
            let since = before.remove(id).unwrap_or(now);
            self.memory.unknown.insert(id.to_owned(), since);
            let pool = node.pool.as_ref().map_or("", |pool| pool.as_str());
            if let Some(unmatched) = view.unmatched_busy_node(fleet, pool) {
                let waits_for = format!(
                    "{} is running jobs on a node named {}, which matches no machine of the \
                     fleet by ID or name",
                    view.name, unmatched.name
                );
                node_records.push(SchedulerNodeRecord {
                    node_id: id.to_owned(),
                    waits_for,
                    ..SchedulerNodeRecord::default()
                });
            } else if now.since(since) >= UNKNOWN_FOR {
                steps.push(finish(node, &format!("{} has no such node", view.name)));
            }
        }
        let recorded: BTreeSet<String> =
            node_records.iter().map(|record| record.node_id.clone()).collect();
        let stale = fleet.nodes().filter(|node| node.scheduler.is_some()).filter(is_unknown);
        let stale = stale.filter(|node| !recorded.contains(node.id.as_str()));
        node_records.extend(stale.map(|node| SchedulerNodeRecord {
            node_id: node.id.as_str().to_owned(),
            ..SchedulerNodeRecord::default()
        }));
        steps
    }

    /// Removes dynamic nodes whose machine is gone from the scheduler, which would otherwise keep
    /// waiting for them.
    async fn forget(&self, view: &SchedulerView, scheduler: &dyn Scheduler, report: &mut Report) {
        let gone = view.gone.iter().filter_map(|index| view.snapshot.nodes.get(*index));
        for seen in gone.filter(|seen| seen.is_dynamic) {
            let removed = match self.leader.check_lease() {
                Ok(()) => scheduler.remove(&seen.name).await,
                Err(doubt) => Err(SchedulerError::Failed(doubt.to_string())),
            };
            match removed {
                Ok(()) => report.steps += 1,
                Err(why) => {
                    let (name, node) = (view.name, &seen.name);
                    report.fail(format!(
                        "cannot remove {name} node {node}, whose machine is gone: {why}"
                    ));
                }
            }
        }
    }
}

/// Makes the plan's scheduler call, if any, and returns the plan together with the call's error.
async fn apply_plan<'a>(
    leader: &LeaderSession,
    scheduler: &dyn Scheduler,
    name: &'a str,
    plan: NodePlan,
) -> (&'a str, NodePlan, Option<SchedulerError>) {
    let refused = call_scheduler(leader, scheduler, name, plan.call.as_ref()).await.err();
    (name, plan, refused)
}

async fn call_scheduler(
    leader: &LeaderSession,
    scheduler: &dyn Scheduler,
    node: &str,
    call: Option<&Call>,
) -> Result<(), SchedulerError> {
    let Some(call) = call else { return Ok(()) };
    leader.check_lease().map_err(|doubt| SchedulerError::Failed(doubt.to_string()))?;
    match call {
        Call::Hold(reason) | Call::UpdateReason(reason) => scheduler.hold(node, reason).await,
        Call::Release => scheduler.release(node).await,
        Call::Evict(eviction) => scheduler.evict(node, *eviction).await,
    }
}

/// Returns proposals for the node records that have changed, in batches of up to `RECORDS`.
fn records(fleet: &FleetState, node_records: Vec<SchedulerNodeRecord>) -> Vec<Kind> {
    let is_news = |record: &SchedulerNodeRecord| {
        fleet
            .node(&record.node_id)
            .is_some_and(|node| node.scheduler != SchedulerStatus::of_record(record))
    };
    let news: Vec<SchedulerNodeRecord> = node_records.into_iter().filter(is_news).collect();
    let entries = news.chunks(RECORDS);
    entries
        .map(|nodes| Kind::RecordSchedulerNodes(RecordSchedulerNodes { nodes: nodes.to_vec() }))
        .collect()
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

    async fn reconcile(&mut self, leader: &LeaderSession) -> Report {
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
            self.memories.insert(lane.clone(), memory);
            // After a change, the scheduler is polled again sooner to confirm it.
            let pause = if passed.steps > 0 { BUSY_PERIOD } else { POLL_INTERVAL };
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
