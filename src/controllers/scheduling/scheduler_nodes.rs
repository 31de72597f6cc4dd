use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use async_trait::async_trait;
use futures::{StreamExt as _, stream};
use navarch_fleet::{FleetState, Node, SchedulerStatus, SchedulingState};
use navarch_host::Instant;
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
/// Between two looks at a scheduler. What somebody does on either side is seen on the other within two of them.
const LOOK_EVERY: Duration = Duration::from_secs(4);
/// How long one pass waits for schedulers; a later answer is taken up by the next pass.
const PATIENCE: Duration = Duration::from_secs(1);
/// Calls to one scheduler at once.
const CALLS: usize = 16;
/// A node that its scheduler does not know is empty after this long: it may be about to join, or the list was not whole.
const UNKNOWN_FOR: Duration = Duration::from_secs(30);
/// Records of nodes in one proposal.
const RECORDS: usize = 1_000;
/// Events that reach the scheduler at once, because jobs start or wait by them.
const CHANGES: &[&str] = &[
    "node-cordoned",
    "node-uncordoned",
    "node-draining",
    "node-health-changed",
    "node-lost",
    "node-found",
];

/// Looks at every scheduler again and again, has its nodes follow the fleet's, and tells the fleet what people do there.
pub(crate) struct SchedulerNodes {
    notifiers: Arc<Notifiers>,
    schedulers: Schedulers,
    calls: KeyedCalls<String, (Report, Memory)>,
    looks: Retries<String>,
    memories: BTreeMap<String, Memory>,
    /// The error of each scheduler's last look. Every pass reports it, so that `navarch status` shows it between two looks.
    errors: BTreeMap<String, String>,
}

/// What one look at a scheduler leaves for the next.
#[derive(Default)]
struct Memory {
    /// Since when the scheduler does not know a node that is to be drained.
    unknown: BTreeMap<String, Instant>,
    /// See [`SchedulerView::note_unresponsive`].
    unresponsive_since_ms: BTreeMap<String, u64>,
    health: HealthConditions,
    /// The newest event that the last look knew of.
    event_index: u64,
}

impl SchedulerNodes {
    pub(crate) fn new(notifiers: Arc<Notifiers>, schedulers: Schedulers) -> Self {
        Self {
            notifiers,
            schedulers,
            calls: KeyedCalls::new(BusyKeys::default()),
            looks: Retries::new(),
            memories: BTreeMap::new(),
            errors: BTreeMap::new(),
        }
    }

    fn begin(&mut self, leader: &LeaderSession, fleet: &Arc<FleetState>, now: Instant) {
        for spec in schedulers(fleet) {
            let lane = lane(spec);
            let has_changes = self.memories.get(&lane).is_some_and(|memory| {
                let mut events = fleet.events_since(memory.event_index, usize::MAX);
                events.any(|event| CHANGES.contains(&event.kind.as_str()))
            });
            if self.calls.is_busy(&lane) || !(has_changes || self.looks.is_due(&lane, now)) {
                continue;
            }
            if spec.kubernetes.is_some() && self.errors.contains_key(&lane) {
                // Somebody may have renewed the kubeconfig.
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

/// Tells schedulers apart, in this process.
fn lane(spec: &NotifierSpec) -> String {
    format!("{:?} {:?}", spec.slurm, spec.kubernetes)
}

/// One look at one scheduler, and what follows.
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
        let looked = self.look().await;
        let fleet = self.leader.view().fleet;
        self.memory.event_index = fleet.last_event_index();
        let named = schedulers(&fleet);
        let view = match looked {
            Ok((name, snapshot)) => {
                let view = matching::view(&fleet, (&self.spec, name), snapshot);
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
        self.schedulers.hear((&self.spec, &named), at_ms, view.clone());
        if let (Ok(view), Ok(scheduler)) = (view, self.scheduler.clone()) {
            self.follow(&fleet, &view, &*scheduler, &mut report).await;
        }
        (report, self.memory)
    }

    async fn look(&self) -> Result<(&'static str, Snapshot), String> {
        let scheduler = self.scheduler.as_ref();
        let scheduler = scheduler.map_err(|error| format!("{}: {error}", self.spec.r#type))?;
        let name = scheduler.name();
        let looked = scheduler.look().await.map(|snapshot| (name, snapshot));
        looked.map_err(|error| format!("{name}: {error}"))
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
        for id in view.places.keys() {
            if let (Some(node), Some(seen)) = (fleet.node(id), view.node(id)) {
                let plan = plan(fleet, node, seen, (view.name, now_ms));
                calls.push(carry_out(&self.leader, scheduler, &seen.name, plan));
            }
        }
        let carried: Vec<_> = stream::iter(calls).buffer_unordered(CALLS).collect().await;
        let (mut steps, mut words) = (Vec::new(), Vec::new());
        for (name, plan, refused) in carried {
            let NodePlan { call, step, mut word } = plan;
            match refused {
                None => {
                    report.steps += u32::from(matches!(call, Some(Call::Hold(_) | Call::Release)));
                    steps.extend(step);
                }
                Some(why) => {
                    report.fail(format!("{} node {name}: {why}", view.name));
                    // The drain has begun although an eviction has to wait; only its end needs success.
                    let begun = fleet.node(&word.node_id).filter(|node| matches!(node.administrative, SchedulingState::Draining(drain) if !drain.accepted));
                    steps.extend(
                        begun
                            .filter(|_| matches!(call, Some(Call::Evict(_))))
                            .map(|node| accept(node)),
                    );
                    if word.waits_for.is_empty() {
                        word.waits_for = why.to_string();
                    }
                }
            }
            words.push(word);
        }
        steps.extend(self.unknown_to(fleet, view, &mut words));
        steps.extend(records(fleet, words));
        let _ = self.leader.carry_out(steps, report).await;
        self.forget(view, scheduler, report).await;
        if self.leader.check_lease().is_ok() {
            self.memory.health.update((fleet, view), scheduler, report).await;
        }
    }

    /// Ends the drains of machines that the scheduler does not know, and forgets what was said of others.
    fn unknown_to(
        &mut self,
        fleet: &FleetState,
        view: &SchedulerView,
        words: &mut Vec<SchedulerNodeRecord>,
    ) -> Vec<Kind> {
        let now = self.leader.store().clock().now();
        let is_unknown = |node: &&Arc<Node>| {
            !view.places.contains_key(node.id.as_str())
                && fleet.notifier_of(node.pool.as_ref()) == Some(&self.spec)
        };
        let mut before = std::mem::take(&mut self.memory.unknown);
        let mut steps = Vec::new();
        for node in fleet.nodes_wanting_attention().filter(is_unknown) {
            if !matches!(node.administrative, SchedulingState::Draining(drain) if !drain.drained) {
                continue;
            }
            let id = node.id.as_str();
            let since = before.remove(id).unwrap_or(now);
            self.memory.unknown.insert(id.to_owned(), since);
            let pool = node.pool.as_ref().map_or("", |pool| pool.as_str());
            if let Some(stranger) = view.stranger_at_work(fleet, pool) {
                let waits_for = format!(
                    "{} runs work on its node {}, which is none of the fleet's machines as far as their ids and names tell",
                    view.name, stranger.name
                );
                words.push(SchedulerNodeRecord {
                    node_id: id.to_owned(),
                    waits_for,
                    ..SchedulerNodeRecord::default()
                });
            } else if now.since(since) >= UNKNOWN_FOR {
                steps.push(finish(node, &format!("{} has no such node", view.name)));
            }
        }
        let told: BTreeSet<String> = words.iter().map(|word| word.node_id.clone()).collect();
        let stale = fleet.nodes().filter(|node| node.scheduler.is_some()).filter(is_unknown);
        let stale = stale.filter(|node| !told.contains(node.id.as_str()));
        words.extend(stale.map(|node| SchedulerNodeRecord {
            node_id: node.id.as_str().to_owned(),
            ..SchedulerNodeRecord::default()
        }));
        steps
    }

    /// Removes nodes whose machine is gone, which the scheduler would go on waiting for.
    async fn forget(&self, view: &SchedulerView, scheduler: &dyn Scheduler, report: &mut Report) {
        let gone = view.gone.iter().filter_map(|place| view.snapshot.nodes.get(*place));
        for seen in gone.filter(|seen| seen.is_dynamic) {
            let removed = match self.leader.check_lease() {
                Ok(()) => scheduler.remove(&seen.name).await,
                Err(doubt) => Err(SchedulerError::Failed(doubt.to_string())),
            };
            match removed {
                Ok(()) => report.steps += 1,
                Err(why) => {
                    let (name, node) = (view.name, &seen.name);
                    report.fail(format!("{name} node {node}, whose machine is gone: {why}"));
                }
            }
        }
    }
}

/// What a scheduler is asked by a plan; and why it did not do it, if it did not.
async fn carry_out<'a>(
    leader: &LeaderSession,
    scheduler: &dyn Scheduler,
    name: &'a str,
    plan: NodePlan,
) -> (&'a str, NodePlan, Option<SchedulerError>) {
    let refused = ask(leader, scheduler, name, plan.call.as_ref()).await.err();
    (name, plan, refused)
}

async fn ask(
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

/// What is news of nodes, some hundreds in one entry of the log.
fn records(fleet: &FleetState, words: Vec<SchedulerNodeRecord>) -> Vec<Kind> {
    let is_news = |word: &SchedulerNodeRecord| {
        fleet
            .node(&word.node_id)
            .is_some_and(|node| node.scheduler != SchedulerStatus::of_record(word))
    };
    let news: Vec<SchedulerNodeRecord> = words.into_iter().filter(is_news).collect();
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

    fn wakes_on(&self) -> &'static [&'static str] {
        CHANGES
    }

    async fn reconcile(&mut self, leader: &LeaderSession) -> Report {
        let mut report = Report::default();
        let fleet = leader.view().fleet;
        let clock = leader.store().clock().clone();
        let until = clock.now() + PATIENCE;
        self.begin(leader, &fleet, clock.now());
        while let Some((lane, (passed, memory))) = self.calls.next(&clock, until).await {
            report.steps += passed.steps;
            self.errors.remove(&lane);
            if passed.failed > 0 {
                self.errors.insert(lane.clone(), passed.last_error);
            }
            self.memories.insert(lane.clone(), memory);
            // What was changed there is looked at soon.
            let pause = if passed.steps > 0 { BUSY_PERIOD } else { LOOK_EVERY };
            self.looks.rest(lane, clock.now() + pause);
        }
        let lanes: Vec<String> = schedulers(&fleet).into_iter().map(lane).collect();
        self.memories.retain(|known, _| lanes.contains(known));
        self.errors.retain(|known, _| lanes.contains(known));
        self.errors.values().for_each(|error| report.fail(error.clone()));
        self.looks.retain(|known| lanes.contains(known));
        report
    }
}
