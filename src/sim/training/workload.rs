use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    sync::Arc,
};

use navarch_analysis::{dead_work_permission, permissions};
use navarch_fleet::{FleetState, InstanceState, LogTime, Node, RepairAction, Step};
use navarch_host::SharedRng;
use navarch_proto::{api::AckCommandRequest, fleet::UncordonNode};

use super::{
    failures::{DrawnFailure, draw, replay},
    jobs::Jobs,
    scheduler::JobScheduler,
};
use crate::{
    losses::{Cause, Losses},
    scenario::{
        Scenario,
        step::Failure,
        training_plan::{Symptom, TrainingPlan},
    },
    world::{
        agents::{Agents, acknowledgement},
        hardware::{Hardware, SharedHardware},
    },
};

/// After a fleet event, simulated time advances in one-second steps for this long. The period
/// exceeds the controllers' delay between two actions, so that their reaction is not skipped.
const SETTLE_MS: u64 = 7_000;
/// Maximum time step while the control plane waits on a timer that the simulation cannot see, such
/// as a backoff.
const PENDING_STEP_MS: u64 = 30_000;
/// Maximum time step while the control plane is idle.
const IDLE_STEP_MS: u64 = 1_800_000;
/// The simulation treats a pool whose reservation has no free host as idle once its hardware has
/// not changed for this long. By then its controllers can only retry launches, which fail until a
/// host is repaired.
const EXHAUSTED_MS: u64 = 1_800_000;
/// The name of the health check that a [`Symptom::Check`] fails.
const MACHINE_CHECK: &str = "machine";
/// The name of the failing health check that simulates an operator reporting a fault that
/// monitoring missed.
const OPERATOR_CHECK: &str = "operator";

/// What agents and operators do when repairs begin and end.
#[derive(Default)]
pub(crate) struct Requests {
    pub(crate) acknowledgments: Vec<AckCommandRequest>,
    pub(crate) uncordons: Vec<UncordonNode>,
}

/// Injects machine failures, performs repairs and runs the jobs. Times are milliseconds since the
/// Unix epoch.
pub(crate) struct Workload {
    plan: TrainingPlan,
    start_ms: u64,
    failures: VecDeque<DrawnFailure>,
    hardware: SharedHardware,
    agents: Arc<Agents>,
    jobs: Jobs,
    pub(crate) scheduler: Arc<JobScheduler>,
    /// The symptom that each faulty machine shows until it is repaired.
    symptoms: BTreeMap<String, Failure>,
    /// The faults that health checks miss, as the time at which an operator finds each one and its
    /// machine ID, earliest first.
    invisible: VecDeque<(u64, String)>,
    /// Completion time and machine ID of each manual repair, earliest first.
    by_hand: VecDeque<(u64, String)>,
    /// Machines whose manual repair waits for a free host.
    awaiting_host: BTreeSet<String>,
    /// Index of the newest processed event.
    event_index: u64,
    changed_ms: u64,
    /// The time of the last failure, repair or return of a host.
    hardware_changed_ms: u64,
    failed_ms: u64,
}

impl Workload {
    pub(crate) fn new(
        scenario: &Scenario,
        plan: &TrainingPlan,
        hardware: SharedHardware,
        agents: Arc<Agents>,
        rngs: &[SharedRng; 2],
    ) -> Self {
        let pool = scenario.config.fleet.pools.iter().find(|pool| pool.name == plan.pool);
        let (least, most) = pool.map_or((0, 0), |pool| (pool.min_nodes, pool.max_nodes));
        Self {
            failures: match &plan.trace {
                Some(trace) => replay(trace, least as usize, scenario.duration_ms, &rngs[0]),
                None => draw(plan, most as usize, scenario.duration_ms, rngs),
            },
            jobs: Jobs::new(&plan.jobs, scenario.start_ms),
            scheduler: JobScheduler::new(&plan.pool, Arc::clone(&agents)),
            plan: plan.clone(),
            start_ms: scenario.start_ms,
            hardware,
            agents,
            symptoms: BTreeMap::new(),
            invisible: VecDeque::new(),
            by_hand: VecDeque::new(),
            awaiting_host: BTreeSet::new(),
            event_index: 0,
            changed_ms: scenario.start_ms,
            hardware_changed_ms: scenario.start_ms,
            failed_ms: 0,
        }
    }

    pub(crate) fn losses(&self) -> Losses {
        self.jobs.losses
    }

    /// Processes everything that is due at `now_ms`.
    pub(crate) fn advance(&mut self, fleet: &FleetState, now_ms: u64) -> Requests {
        let shared = self.hardware.clone();
        let hardware = &mut *shared.lock();
        self.jobs.count_until(
            now_ms,
            fleet.ready_spares(&self.plan.pool).map(|node| u64::from(node.gpu_count)).sum(),
        );
        let mut evicted = self.scheduler.take_evicted();
        // A job also ends when Navarch repairs or terminates the machine that it hangs on.
        let is_down = |id: &&String| {
            hardware.repair_of(id).is_some() || fleet.node(id).is_none_or(|node| node.is_gone())
        };
        evicted.extend(self.jobs.hung_nodes().filter(is_down).cloned());
        if self.next_change_ms(hardware) <= now_ms || !evicted.is_empty() {
            self.hardware_changed_ms = now_ms;
            self.jobs.end(&evicted);
        }
        if self.hardware_changed_ms == now_ms || self.event_index != fleet.last_event_index() {
            (self.event_index, self.changed_ms) = (fleet.last_event_index(), now_ms);
        }
        while let Some(failure) =
            self.failures.pop_front_if(|one| self.start_ms + one.at_ms <= now_ms)
        {
            self.fail(fleet, hardware, failure, now_ms);
        }
        while let Some((_, node)) = self.invisible.pop_front_if(|(at_ms, _)| *at_ms <= now_ms) {
            if hardware.is_faulty(&node) {
                self.jobs.reveal(&node);
                self.show(fleet, node, Failure::Check(OPERATOR_CHECK.to_owned()), now_ms);
            }
        }
        let begun = self.begin_repairs(fleet, hardware, now_ms);
        let mut requests = self.end_repairs(fleet, hardware, now_ms);
        requests.acknowledgments.extend(begun);
        self.symptoms.retain(|id, _| hardware.is_faulty(id));
        if self.changed_ms == now_ms {
            self.jobs.schedule(fleet, &self.plan.pool, hardware);
            self.agents.set_busy(&self.plan.pool, &self.jobs.nodes());
            self.scheduler.set_jobs(self.jobs.placements());
        }
        self.jobs.start(fleet, |node| cause(fleet, hardware, node));
        requests
    }

    /// Returns for how many milliseconds no activity is expected.
    pub(crate) fn idle_ms(&self, fleet: &FleetState, now_ms: u64) -> u64 {
        let hardware = self.hardware.lock();
        let unnoticed = self
            .symptoms
            .keys()
            .filter_map(|id| fleet.node(id))
            .any(|node| !node.health.latched && !node.is_lost());
        // Do not fast-forward the simulation until the control plane detects an injected failure.
        // Wait at most two heartbeat timeouts, because the health policy may never react to it.
        let awaits_notice =
            unnoticed && now_ms < self.failed_ms + 2 * fleet.settings().heartbeat_timeout_ms;
        let settles =
            self.event_index != fleet.last_event_index() || now_ms < self.changed_ms + SETTLE_MS;
        // Do not fast-forward the simulation while a repair is being verified. Verification needs
        // health reports, and agents send none during a fast-forward.
        let verifies = fleet.operations().any(|(_, one)| one.step() == Some(Step::Verify));
        if !self.plan.skips_idle_time || settles || awaits_notice || verifies {
            return 0;
        }
        let deadline_ms = fleet.next_command_deadline().map_or(u64::MAX, |at| at.as_ms());
        let deadline_ms = deadline_ms.min(self.next_eviction_ms(fleet, now_ms));
        let next_ms = self.next_change_ms(&hardware).min(deadline_ms).saturating_sub(now_ms);
        let is_exhausted =
            !hardware.has_free_host() && now_ms >= self.hardware_changed_ms + EXHAUSTED_MS;
        let is_pending = self.is_pending(fleet, is_exhausted);
        next_ms.min(if is_pending { PENDING_STEP_MS } else { IDLE_STEP_MS })
    }

    /// Returns the earliest deadline of a job that Navarch may not have acted on yet.
    fn next_eviction_ms(&self, fleet: &FleetState, now_ms: u64) -> u64 {
        let now = LogTime::from_ms(now_ms);
        let mut gate = fleet.gate(now);
        let busy = fleet.inactive_nodes().filter(|node| self.scheduler.has_job(node.id.as_str()));
        busy.flat_map(|node| {
            permissions(fleet, node, now).chain(dead_work_permission(&mut gate, node))
        })
        .map(|permission| permission.deadline().as_ms())
        .filter(|at_ms| now_ms < at_ms.saturating_add(SETTLE_MS))
        .min()
        .unwrap_or(u64::MAX)
    }

    /// Returns whether a controller may act when one of its timers expires.
    fn is_pending(&self, fleet: &FleetState, is_exhausted: bool) -> bool {
        let waits = |node: &Arc<Node>| {
            let has_failed = !node.is_gone() && (node.health.latched || node.is_lost());
            has_failed
                && self.by_hand.is_empty()
                && fleet.open_commands_of(node.id.as_str()).next().is_none()
        };
        (!is_exhausted && fleet.inactive_nodes().any(waits))
            || self
                .agents
                .any_faulty(|id| fleet.node(id).is_some_and(|node| !node.wants_attention()))
            || fleet.pools().any(|pool| {
                let (name, wanted) = (pool.name.as_str(), fleet.wanted_size(pool));
                let counts = fleet.pool_counts(name);
                let scales = fleet.pool_spec(name).is_some_and(|spec| spec.autoscaling.is_some());
                let resizes = counts.running != wanted || counts.occupancy() != wanted;
                scales || (resizes && !(is_exhausted && counts.occupancy() <= wanted))
            })
    }

    fn next_change_ms(&self, hardware: &Hardware) -> u64 {
        let failure = self.failures.front().map(|failure| self.start_ms + failure.at_ms);
        let [by_hand, found] =
            [&self.by_hand, &self.invisible].map(|queue| queue.front().map(|(at_ms, _)| *at_ms));
        [failure, by_hand, found, self.jobs.next_exit_ms(), hardware.next_change_ms()]
            .into_iter()
            .flatten()
            .min()
            .unwrap_or(u64::MAX)
    }

    fn fail(
        &mut self,
        fleet: &FleetState,
        hardware: &mut Hardware,
        drawn: DrawnFailure,
        now_ms: u64,
    ) {
        let breaks_machine = drawn.kind.symptom != Symptom::JobCrash;
        let node = match drawn.slot.checked_sub(self.jobs.slot_count()) {
            None => self.jobs.fail(drawn.slot, breaks_machine),
            Some(nth) => {
                let taken = self.jobs.nodes();
                let well = fleet
                    .nodes_in_pool(&self.plan.pool)
                    .filter(|node| !node.wants_attention() || node.is_ready_spare());
                well.map(|node| node.id.as_str())
                    .filter(|id| !taken.contains(id) && !hardware.is_faulty(id))
                    .nth(nth)
                    .map(str::to_owned)
            }
        };
        let Some(node) = node.filter(|_| breaks_machine) else { return };
        hardware.fail(&node, drawn.kind.fixed_by, drawn.host_repair_ms);
        let failure = match drawn.kind.symptom {
            Symptom::Xid(code) => Failure::Xid(code, None),
            Symptom::Check => Failure::Check(MACHINE_CHECK.to_owned()),
            Symptom::Silent => Failure::Silent,
            Symptom::Invisible | Symptom::JobCrash => {
                return self.invisible.push_back((now_ms + self.plan.time_to_find_ms, node));
            }
        };
        self.show(fleet, node, failure, now_ms);
    }

    /// Makes a machine's fault visible to the control plane.
    fn show(&mut self, fleet: &FleetState, node: String, failure: Failure, now_ms: u64) {
        self.agents.fail(&node, &failure, now_ms);
        self.failed_ms = now_ms;
        self.symptoms.insert(node.clone(), failure);
        if fleet
            .pool_spec(&self.plan.pool)
            .is_some_and(|spec| !spec.auto_replace && spec.repair.is_empty())
        {
            self.by_hand.push_back((now_ms + self.plan.by_hand_ms, node));
        }
    }

    /// Starts the repairs that agents were commanded to perform. All other commands succeed
    /// immediately.
    fn begin_repairs(
        &self,
        fleet: &FleetState,
        hardware: &mut Hardware,
        now_ms: u64,
    ) -> Vec<AckCommandRequest> {
        let mut acknowledgments = Vec::new();
        let nodes = fleet.inactive_nodes().map(|node| node.id.as_str());
        for id in nodes.filter(|id| self.agents.is_responsive(id)) {
            for command in fleet.commands_for_agent(id) {
                match command.repair() {
                    Some(action) => hardware.begin(id, action, now_ms),
                    None => acknowledgments.push(acknowledgement(command, true)),
                }
            }
            if hardware.repair_of(id) >= Some(RepairAction::Reboot)
                && !self.awaiting_host.contains(id)
            {
                self.agents.fail(id, &Failure::Silent, now_ms);
            }
        }
        acknowledgments
    }

    fn end_repairs(
        &mut self,
        fleet: &FleetState,
        hardware: &mut Hardware,
        now_ms: u64,
    ) -> Requests {
        let (mut requests, mut fixed_by_hand) = (Requests::default(), Vec::new());
        while let Some((_, id)) = self.by_hand.pop_front_if(|(at_ms, _)| *at_ms <= now_ms) {
            if hardware.fix_by_hand(&id, now_ms) {
                fixed_by_hand.push(id);
            } else {
                self.awaiting_host.insert(id);
            }
        }
        for (id, action) in hardware.finish(now_ms) {
            if self.awaiting_host.remove(&id) {
                fixed_by_hand.push(id);
                continue;
            }
            let helped = !hardware.is_faulty(&id);
            let remaining = self.symptoms.get(&id).filter(|_| !helped);
            if remaining == Some(&Failure::Silent) {
                continue;
            }
            if action >= RepairAction::Reboot {
                self.agents.reboot(&id, now_ms);
            }
            if let Some(check @ Failure::Check(_)) = remaining {
                self.agents.fail(&id, check, now_ms);
            }
            self.agents.report_now(&id, now_ms);
            requests.acknowledgments.extend(
                fleet.commands_for_agent(&id).map(|command| acknowledgement(command, helped)),
            );
        }
        for node_id in fixed_by_hand {
            self.agents.revive(&node_id, now_ms);
            if fleet.node(&node_id).is_some_and(|node| node.has_unhealthy_verdict()) {
                requests.uncordons.push(UncordonNode {
                    node_id,
                    reason: "repaired manually".to_owned(),
                    ..UncordonNode::default()
                });
            }
        }
        requests
    }
}

/// Returns what a job is waiting for while its node `id` is out of service.
fn cause(fleet: &FleetState, hardware: &Hardware, id: &str) -> Cause {
    let failed = fleet.node(id).filter(|node| node.wants_attention());
    let stays = failed
        .and_then(|node| fleet.instance_of(node))
        .is_some_and(|one| one.state == InstanceState::Running && !one.is_being_replaced());
    match hardware.repair_of(id) {
        Some(RepairAction::Reboot) => Cause::Boot,
        None if stays && fleet.open_commands_of(id).next().is_none() => Cause::Decision,
        None if !stays && fleet.instance_count_in_state(InstanceState::PendingRegistration) > 0 => {
            Cause::Boot
        }
        Some(_) | None => Cause::PurchaseOrRepair,
    }
}
