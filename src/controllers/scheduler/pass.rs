//! Polls one workload scheduler, and then syncs the fleet's cordons and drains with it.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use futures::{StreamExt as _, stream};
use navarch_analysis::awaits_plan;
use navarch_fleet::{
    FleetState, LogTime, Node, Occupancy, RepairScope, SchedulerStatus, SchedulingState,
};
use navarch_host::Instant;
use navarch_proto::fleet::{
    NotifierSpec, RecordSchedulerNodes, SchedulerNodeRecord, proposal::Kind,
};
use navarch_scheduler::{
    Ending, Eviction, Scheduler, SchedulerError, SchedulerNode, Snapshot, Spared,
};
use navarch_store::leader::{LeaderSession, Report};

use super::{
    automatic_cordons, dead_machines,
    demand::PoolMemories,
    device_plugins::DevicePlugins,
    evictions::{Evicted, Orders, Planner},
    failures,
    forgotten::Forgotten,
    gpu_clients,
    job_moves::JobMoves,
    job_notices::{self, JobNotices, Notice},
    kept_nodes::Candidate,
    matching,
    node_events::NodeEvents,
    node_marks,
    node_steps::{Call, Draining, NodePlan, plan},
    own_replicas::Hosted,
    readiness::{Joined, Observed},
    removals::Removals,
    restarts::{Restarts, Round},
    schedulers::Schedulers,
    vacated::Vacated,
    view::SchedulerView,
};
use crate::{
    notify::notifiers::schedulers,
    operation::drain::drains::{accept, conclude},
    periods::BUSY_PERIOD,
};

/// The interval between attempts to create a scheduler's client.
const RETRY_INTERVAL: Duration = Duration::from_secs(4);
/// Maximum number of concurrent calls to one scheduler.
pub(super) const CALLS: usize = 16;
/// How long a draining node must be unknown to its scheduler to count as drained. The node may be
/// about to join, or a listing may be incomplete.
const UNKNOWN_FOR: Duration = Duration::from_secs(30);
/// Maximum number of node records per proposal.
const RECORDS: usize = 1_000;

/// The state that is carried from one poll of a scheduler to the next.
#[derive(Default)]
pub(super) struct Memory {
    /// Since when each draining node has been unknown to the scheduler.
    unknown: BTreeMap<String, Instant>,
    /// Since when each lost node has not responded to the scheduler, by node ID.
    unresponsive_since_ms: BTreeMap<String, u64>,
    /// What the scheduler was asked to evict, by node ID.
    evicted: BTreeMap<String, Evicted>,
    /// The replicas of this group in the last poll, by the ID of their node.
    replicas: BTreeMap<String, Hosted>,
    moves: JobMoves,
    notices: JobNotices,
    restarts: Restarts,
    events: NodeEvents,
    removals: Removals,
    vacated: Vacated,
    forgotten: Forgotten,
    /// The proposals that remove the nodes that the current poll found to be gone.
    removed: Vec<Kind>,
    /// The index of the latest fleet event at the time of the last poll.
    pub(super) event_index: u64,
    /// When the last poll began, in milliseconds.
    pub(super) polled_ms: u64,
    pub(super) poll_interval: Duration,
    not_ready: Observed,
    joined: Joined,
    pools: PoolMemories,
    plugins: DevicePlugins,
}

pub(super) struct Pass {
    pub(super) leader: LeaderSession,
    pub(super) spec: NotifierSpec,
    pub(super) scheduler: Result<Arc<dyn Scheduler>, SchedulerError>,
    pub(super) schedulers: Schedulers,
    pub(super) memory: Memory,
    /// Marks the GPU daemons that this fleet has paused.
    pub(super) tag: String,
}

impl Pass {
    pub(super) async fn run(mut self) -> (Report, Memory) {
        let mut report = Report::default();
        let at_ms = self.leader.now_ms();
        let polled = self.poll().await;
        let fleet = self.leader.view().fleet;
        self.memory.pools.forget_changed(&fleet, self.memory.event_index);
        (self.memory.event_index, self.memory.polled_ms) = (fleet.last_event_index(), at_ms);
        self.memory.poll_interval =
            self.scheduler.as_ref().map_or(RETRY_INTERVAL, |one| one.poll_interval());
        let view =
            polled.map(|(scheduler, snapshot)| self.assess(&fleet, &scheduler, snapshot, at_ms));
        if let Err(why) = &view {
            report.fail(why.clone());
            self.memory.not_ready.clear();
            self.memory.pools.interrupt();
        }
        if fleet.adoption().is_some() {
            let steps = view.map_or_default(|view| observations(&fleet, &view));
            let _ = self.leader.apply_steps(steps, &mut report).await;
            let Memory { event_index, polled_ms, poll_interval, .. } = self.memory;
            return (report, Memory { event_index, polled_ms, poll_interval, ..Memory::default() });
        }
        self.schedulers.record_poll(
            &self.spec,
            &schedulers(&fleet),
            self.leader.now_ms(),
            view.clone(),
        );
        let polled = view.as_deref().map_err(String::as_str);
        let demands = self.memory.pools.records(&fleet, &self.spec, polled);
        // Updates of the pools' job demand are not counted in `report.steps`, because a nonzero
        // count makes the controller poll the scheduler again early.
        let _ = self.leader.apply_steps(demands, &mut report).await;
        if view.is_err() {
            let _ = self.leader.apply_steps(self.reopened_drains(&fleet), &mut report).await;
            self.cordon_without_snapshot(&fleet).await;
        }
        report.steps = 0;
        if let (Ok(view), Ok(scheduler)) = (view, self.scheduler.clone()) {
            self.follow(&fleet, &view, &*scheduler, &mut report).await;
            self.memory.pools.find_short_jobs(&fleet, &view, &*scheduler).await;
            let changes = view.client_changes(&fleet, &self.spec, &self.tag);
            gpu_clients::apply(&self.leader, &*scheduler, &changes, &self.tag, &mut report).await;
            self.memory.plugins.restart(&self.leader, &view, &*scheduler, &mut report).await;
        }
        (report, self.memory)
    }

    /// Continues the finished drains of nodes whose agent reports work, which needs no scheduler.
    fn reopened_drains(&self, fleet: &FleetState) -> Vec<Kind> {
        let now = LogTime::from_ms(self.leader.now_ms());
        let drained = fleet.inactive_nodes().filter(|node| {
            matches!(node.scheduling_state, SchedulingState::Draining(drain) if drain.drained)
                && fleet.notifier_of(node.pool.as_ref()) == Some(&self.spec)
        });
        let reopen = |node: &Arc<Node>| {
            conclude(fleet, node, &self.schedulers.observe(fleet, node, now), "")
        };
        drained.filter_map(reopen).collect()
    }

    /// Cordons the nodes that need it although their work cannot be read. The poll has reported the
    /// scheduler as failing already.
    async fn cordon_without_snapshot(&self, fleet: &FleetState) {
        let lacks_cordon = |node: &Arc<Node>| {
            fleet.notifier_of(node.pool.as_ref()) == Some(&self.spec)
                && !node.is_gone()
                && node.scheduler.as_ref().is_none_or(|status| !status.cordoned_by_us)
        };
        let Ok(scheduler) = &self.scheduler else { return };
        if !fleet.inactive_nodes().any(lacks_cordon) {
            return;
        }
        let Ok(nodes) = scheduler.nodes_only().await else { return };
        let snapshot = Snapshot { nodes, ..Snapshot::default() };
        let view = matching::view(fleet, &self.spec, scheduler.name(), snapshot);
        for node in fleet.inactive_nodes().filter(|node| lacks_cordon(node)) {
            let Some(seen) = view.node(node.id.as_str()) else { continue };
            let call = plan(fleet, node, seen, &view, None)
                .call
                .filter(|call| matches!(call, Call::Hold(_)));
            let how = (node_marks::protects(fleet, node, seen), &Spared::default());
            if call_scheduler(&self.leader, &**scheduler, &seen.name, call.as_ref(), how)
                .await
                .is_err()
            {
                return;
            }
        }
    }

    async fn poll(&self) -> Result<(Arc<dyn Scheduler>, Snapshot), String> {
        let scheduler = self.scheduler.clone();
        let scheduler = scheduler.map_err(|error| format!("{}: {error}", self.spec.r#type))?;
        let snapshot = scheduler.snapshot().await;
        let snapshot = snapshot.map_err(|error| format!("{}: {error}", scheduler.name()))?;
        Ok((scheduler, snapshot))
    }

    /// Matches a scheduler snapshot, requested at `at_ms`, to the fleet's nodes and evaluates it.
    fn assess(
        &mut self,
        fleet: &FleetState,
        scheduler: &Arc<dyn Scheduler>,
        snapshot: Snapshot,
        at_ms: u64,
    ) -> Arc<SchedulerView> {
        let view = matching::view(fleet, &self.spec, scheduler.name(), snapshot);
        let (client, evicted) = (Some(Arc::downgrade(scheduler)), self.memory.evicted.clone());
        let calendar = self.leader.store().now().calendar;
        let mut view = SchedulerView { client, at_ms, calendar, evicted, ..view };
        self.memory.removed =
            self.memory.removals.assess(fleet, &self.spec, &self.schedulers.liveness, &mut view);
        let witnesses = self.schedulers.liveness.witnesses();
        let report =
            |node: &Arc<Node>| Some((node.id.to_string(), witnesses.processes(node.number)?.0));
        view.processes = fleet.inactive_nodes().filter_map(report).collect();
        view.note_replicas(fleet, &self.leader.store().group_members(), &self.memory.replicas);
        self.memory.replicas.clone_from(&view.replicas);
        view.note_upgrades(fleet);
        view.note_sleep(fleet, &self.schedulers.liveness);
        view.note_odd_taints(fleet);
        view.note_unresponsive(fleet, &self.memory.unresponsive_since_ms);
        self.memory.unresponsive_since_ms.clone_from(&view.unresponsive_since_ms);
        self.memory.plugins.assess(fleet, &mut view);
        view.note_joined(fleet, &self.memory.joined);
        self.memory.joined.clone_from(&view.joined);
        view.assess_readiness(fleet, &self.spec, &mut self.memory.not_ready);
        view.note_room(fleet);
        view.note_occupied(fleet, &self.schedulers);
        view.demands =
            self.memory.pools.assess(fleet, &self.spec, &view, scheduler.placement_time());
        view.long_idle = self.memory.pools.long_idle(fleet, at_ms);
        let view = Arc::new(view);
        self.memory.moves.compare(&view);
        view
    }

    /// Plans each listed node. What happens to a job is recorded before it happens.
    async fn plan<'a>(
        &mut self,
        fleet: &'a FleetState,
        view: &'a SchedulerView,
        scheduler: &dyn Scheduler,
        report: &mut Report,
    ) -> Vec<Task<'a>> {
        let (now, ends_single_jobs) =
            (LogTime::from_ms(self.leader.now_ms()), scheduler.ends_single_jobs());
        let mut planner = Planner { fleet, view, gate: fleet.gate(now), now, ends_single_jobs };
        let (mut before, mut tasks, mut notices) =
            (std::mem::take(&mut self.memory.evicted), Vec::new(), Vec::new());
        for (node, seen) in view.matched(fleet) {
            let mut evicted = before.remove(node.id.as_str()).unwrap_or_default();
            let orders = planner.orders(node, seen, &mut evicted);
            let draining =
                matches!(node.scheduling_state, SchedulingState::Draining(_)).then(|| {
                    let observed = self.schedulers.observe(fleet, node, now);
                    let waits_for = match fleet.drain_scope(node) {
                        RepairScope::Node => observed.occupancy.work(),
                        part => {
                            self.schedulers.observe_within(fleet, node, &part, now).occupancy.work()
                        }
                    };
                    Draining {
                        observed,
                        waits_for,
                        keeps_services: orders.spared.services && !seen.used_by_services.is_empty(),
                        overdue: orders.overdue.clone(),
                    }
                });
            let evicted = if orders.has_deadline { evicted } else { Evicted::default() };
            let mut plan = plan(fleet, node, seen, view, draining);
            notices.extend(job_notices::of_node(
                &self.memory.moves,
                node,
                seen,
                &orders,
                plan.call.as_ref(),
                now,
            ));
            notices.extend(job_notices::of_dead_machine(fleet, node, seen));
            // The record of a narrower scope stays until the node's clock has started anew.
            let recorded = node.scheduler.as_ref().map(|status| status.spares_jobs_outside);
            let recorded = recorded
                .filter(|_| fleet.has_outgrown_scope(node) && awaits_plan(fleet, node, now));
            plan.record.set_spares_jobs_outside(recorded.unwrap_or(orders.spares_jobs_outside));
            let protects = node_marks::protects(fleet, node, seen);
            tasks.push(Task { seen, protects, plan, orders, evicted });
        }
        self.serve_jobs(&mut planner, &mut tasks, notices, scheduler, report).await;
        tasks
    }

    /// Sends the notices, helps the jobs that failures have hit to run again, and delays the uncordon of
    /// their spares.
    async fn serve_jobs<'a>(
        &mut self,
        planner: &mut Planner<'a>,
        tasks: &mut [Task<'a>],
        mut notices: Vec<Notice>,
        scheduler: &dyn Scheduler,
        report: &mut Report,
    ) {
        let (fleet, leader, spec) = (planner.fleet, &self.leader, &self.spec);
        let released = tasks.iter().filter(|task| task.plan.call == Some(Call::Release));
        let released = released.filter_map(|task| {
            Some(Candidate { node: fleet.node(&task.plan.record.node_id)?, seen: task.seen })
        });
        let released = released.collect();
        let hits = failures::find(planner, &self.memory.moves, &self.schedulers.liveness);
        notices.extend(job_notices::of_lost_machines(&hits));
        self.memory.notices.send(leader, scheduler, notices, report).await;
        let mut round = Round { leader, scheduler, spec, planner, report };
        dead_machines::end_jobs_of_gone(&mut round, &hits).await;
        let kept = self.memory.restarts.follow(round, &hits, released).await;
        for task in tasks.iter_mut().filter(|task| kept.contains(&task.seen.name)) {
            task.plan.call.take_if(|call| *call == Call::Release);
        }
        if self.memory.restarts.is_urgent(leader.now_ms()) {
            self.memory.poll_interval = self.memory.poll_interval.min(BUSY_PERIOD);
        }
    }

    async fn follow(
        &mut self,
        fleet: &FleetState,
        view: &Arc<SchedulerView>,
        scheduler: &dyn Scheduler,
        report: &mut Report,
    ) {
        if let Some(why) = view.doubt(view.unknown_pools.first().map(String::as_str)) {
            report.fail(why);
        }
        let tasks = self.plan(fleet, view, scheduler, report).await;
        let calls: Vec<_> =
            tasks.into_iter().map(|task| task.run(&self.leader, scheduler)).collect();
        let carried: Vec<_> = stream::iter(calls).buffer_unordered(CALLS).collect().await;
        let (mut steps, mut node_records) = (Vec::new(), Vec::new());
        for (Task { seen: SchedulerNode { name, .. }, plan, orders, evicted, .. }, refused) in
            carried
        {
            if orders.has_deadline || evicted.refusal.is_some() {
                self.memory.evicted.insert(plan.record.node_id.clone(), evicted);
            }
            let NodePlan { call, step, mut record } = plan;
            match refused {
                None => {
                    report.steps += u32::from(matches!(call, Some(Call::Hold(_) | Call::Release)));
                    steps.extend(step);
                }
                Some(why) => {
                    report.fail(format!("{} node {name}: {why}", view.name));
                    steps.extend(note_refusal(fleet, call.as_ref(), &why, &mut record));
                }
            }
            node_records.push(record);
        }
        automatic_cordons::take_over(
            &self.leader,
            fleet,
            view,
            scheduler,
            &mut node_records,
            report,
        )
        .await;
        steps.extend(self.unknown_to(fleet, view, &mut node_records));
        for record in &mut node_records {
            record.not_ready = view.not_ready.get(&record.node_id).cloned();
            record.activity = view.activity(fleet, &record.node_id).into();
        }
        steps.extend(joins(&view.joined));
        steps.extend(records(fleet, node_records));
        steps.append(&mut self.memory.removed);
        let _ = self.leader.apply_steps(steps, report).await;
        self.memory.vacated.close(&self.leader, fleet, view, scheduler, report).await;
        if self.leader.check_lease().is_ok() {
            let fleet = self.leader.view().fleet;
            dead_machines::update(&self.leader, &self.schedulers, view, scheduler, report).await;
            node_marks::update(&fleet, view, scheduler, report).await;
            self.memory.forgotten.unmark(&fleet, view, scheduler, report).await;
            self.memory.events.send(&fleet, view, scheduler, report).await;
        }
    }

    /// Finishes the drains of nodes that the scheduler does not list, and records the scheduler
    /// status of each such node that has one.
    fn unknown_to(
        &mut self,
        fleet: &FleetState,
        view: &SchedulerView,
        node_records: &mut Vec<SchedulerNodeRecord>,
    ) -> Vec<Kind> {
        let now = self.leader.store().clock().now();
        let log_now = LogTime::from_ms(self.leader.now_ms());
        let is_unknown = |node: &&Arc<Node>| {
            !view.indexes.contains_key(node.id.as_str())
                && fleet.notifier_of(node.pool.as_ref()) == Some(&self.spec)
        };
        let mut before = std::mem::take(&mut self.memory.unknown);
        let mut steps = Vec::new();
        for node in fleet.inactive_nodes().filter(is_unknown) {
            let SchedulingState::Draining(drain) = node.scheduling_state else { continue };
            let id = node.id.as_str();
            let since = before.remove(id).unwrap_or(now);
            self.memory.unknown.insert(id.to_owned(), since);
            let seen = self.schedulers.observe(fleet, node, log_now);
            if !drain.drained && seen.occupancy != Occupancy::Free {
                let (node_id, waits_for) = (id.to_owned(), seen.occupancy.work());
                node_records.push(SchedulerNodeRecord { node_id, waits_for, ..Default::default() });
            }
            if drain.drained || now.since(since) >= UNKNOWN_FOR {
                let why = format!("{} has no such node", view.name);
                steps.extend(conclude(fleet, node, &seen, &why));
            }
        }
        let recorded: BTreeSet<String> =
            node_records.iter().map(|record| record.node_id.clone()).collect();
        let has_status = |node: &&Arc<Node>| {
            node.scheduler.is_some()
                || view.not_ready.contains_key(node.id.as_str())
                || view.unlisted.contains(node.id.as_str())
        };
        let stale = fleet.nodes().filter(has_status).filter(is_unknown);
        let stale = stale.filter(|node| !recorded.contains(node.id.as_str()));
        node_records.extend(stale.map(|node| SchedulerNodeRecord {
            node_id: node.id.as_str().to_owned(),
            ..SchedulerNodeRecord::default()
        }));
        steps
    }
}

/// Notes a failed call in the node's record. A blocked eviction only delays the end of the drain, so
/// the drain is still accepted, by the returned proposal.
fn note_refusal(
    fleet: &FleetState,
    call: Option<&Call>,
    why: &SchedulerError,
    record: &mut SchedulerNodeRecord,
) -> Option<Kind> {
    let is_eviction = matches!(call, Some(Call::Evict(_)));
    record.waits_for = match (record.waits_for.as_str(), is_eviction) {
        ("", true) => format!("an eviction ({why})"),
        ("", false) => why.to_string(),
        (work, true) => format!("{work} (the eviction is held up: {why})"),
        (_, false) => return None,
    };
    let node = fleet.node(&record.node_id).filter(|_| is_eviction)?;
    matches!(node.scheduling_state, SchedulingState::Draining(drain) if !drain.accepted)
        .then(|| accept(node))
}

/// The scheduler calls for one node.
struct Task<'a> {
    seen: &'a SchedulerNode,
    plan: NodePlan,
    /// Whether a cordon also protects the node from autoscalers.
    protects: bool,
    orders: Orders,
    evicted: Evicted,
}

impl Task<'_> {
    /// Makes the calls, and returns the first error.
    async fn run(
        mut self,
        leader: &LeaderSession,
        scheduler: &dyn Scheduler,
    ) -> (Self, Option<SchedulerError>) {
        let (node, mut refused) = (&self.seen.name, None);
        for (job, ending, _) in &self.orders.endings {
            let ended = match leader.check_lease() {
                Ok(()) => scheduler.end(node, job, *ending).await,
                Err(doubt) => Err(SchedulerError::Failed(doubt.to_string())),
            };
            match ended {
                Ok(()) => self.evicted.record(job, *ending, leader.now_ms()),
                Err(why) => refused = refused.or(Some(why)),
            }
        }
        self.evicted.held_all_gpus |= refused.is_none() && self.orders.frees_all_gpus;
        let (call, spared) = (self.plan.call.as_ref(), &self.orders.spared);
        let called = call_scheduler(leader, scheduler, node, call, (self.protects, spared)).await;
        if called.is_ok() && matches!(call, Some(Call::Evict(Some(_)))) {
            for job in self.orders.drained(self.seen) {
                self.evicted.record(job, Ending::Overdue, leader.now_ms());
            }
        }
        let refused = refused.or(called.err());
        self.evicted.refusal = refused.as_ref().map(ToString::to_string);
        (self, refused)
    }
}

async fn call_scheduler(
    leader: &LeaderSession,
    scheduler: &dyn Scheduler,
    node: &str,
    call: Option<&Call>,
    (protects, spared): (bool, &Spared),
) -> Result<(), SchedulerError> {
    let Some(call) = call else { return Ok(()) };
    leader.check_lease().map_err(|doubt| SchedulerError::Failed(doubt.to_string()))?;
    match call {
        Call::Hold(reason) | Call::UpdateReason(reason) if protects => {
            scheduler.hold_protected(node, reason).await
        }
        Call::Hold(reason) | Call::UpdateReason(reason) => scheduler.hold(node, reason).await,
        Call::Release => scheduler.release(node).await,
        Call::Evict(None) => scheduler.evict(node, Eviction::Graceful, spared).await,
        Call::Evict(Some(_)) => scheduler.evict(node, Eviction::Everything, spared).await,
    }
}

/// Returns the records of what the scheduler shows, for adopt mode, in which nothing is changed there.
/// Whether Navarch has cordoned a node stays as it is, so that a node that has returned to
/// service since the snapshot is not cordoned before its agent has reported.
fn observations(fleet: &FleetState, view: &SchedulerView) -> Vec<Kind> {
    let record = |id: &String| {
        let node = fleet.node(id)?;
        Some(SchedulerNodeRecord {
            cordoned_by_us: node.scheduler.as_ref().is_some_and(|one| one.cordoned_by_us),
            not_ready: view.not_ready.get(id).cloned(),
            activity: view.activity(fleet, id).into(),
            ..plan(fleet, node, view.node(id)?, view, None).record
        })
    };
    records(fleet, view.indexes.keys().filter_map(record).collect())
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
        .map(|nodes| {
            Kind::RecordSchedulerNodes(RecordSchedulerNodes {
                nodes: nodes.to_vec(),
                joined: Vec::new(),
            })
        })
        .collect()
}

/// Returns proposals that record which nodes have joined the scheduler, in batches of up to
/// `RECORDS`.
fn joins(joined: &Joined) -> Vec<Kind> {
    let ids: Vec<_> = joined.iter().cloned().collect();
    let record = |ids: &[String]| RecordSchedulerNodes { nodes: Vec::new(), joined: ids.to_vec() };
    ids.chunks(RECORDS).map(record).map(Kind::RecordSchedulerNodes).collect()
}
