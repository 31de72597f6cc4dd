use std::collections::BTreeMap;

use navarch_analysis::{
    Clearance, Decision, Obstacle, Wait, clear_step, decide, due_changes, is_reset_refused,
    may_replace_reset, needs_refresh,
};
use navarch_fleet::{
    Cause, FleetState, Gate, Instance, LogTime, Node, Observed, Occupancy, Operation, RepairScope,
    Step, limits::MAX_REFRESHED, process_jobs,
};
use navarch_proto::api::JobRecord;
use navarch_proto::fleet::{
    AdvanceOperation, HoldReplacement, PoolSpec, RefreshNodes, RequestInstance, Witness,
    advance_operation::Change, proposal::Kind, refresh_nodes::Entry,
};
use navarch_provider::launch::PlacementState;
use navarch_rollout::window_wait;
use navarch_scaling::LaunchHold;
use navarch_store::liveness::Liveness;

use super::{drain::drains::gave_up, hand_overs};
use crate::{
    breaker::breaker_check::BreakerCheck,
    instance::launch::launch_planner::LaunchPlanner,
    pool::spares::lender,
    reasons::truncate_reason,
    scheduler::schedulers::{SchedulerAnswer, Schedulers},
};

/// Plans the next step of every node operation, such as a repair or a replacement.
pub(super) struct Planner<'a, N> {
    fleet: &'a FleetState,
    now: LogTime,
    /// The time for maintenance windows.
    calendar: LogTime,
    gate: Gate<'a>,
    launches: &'a LaunchPlanner<'a>,
    breakers: &'a BreakerCheck<'a>,
    schedulers: &'a Schedulers,
    liveness: &'a Liveness,
    /// Generates instance IDs for launch requests.
    new_id: N,
    /// For each pool, the placement of the launches planned so far, and the room left below
    /// `max_nodes`.
    placements: BTreeMap<&'a str, (PlacementState, u32)>,
    steps: Vec<Kind>,
}

/// Builds the proposal that changes an operation's current step.
pub(super) fn advance(operation: &Operation, change: Change, reason: &str) -> AdvanceOperation {
    AdvanceOperation {
        operation_id: operation.id.0,
        node_id: operation.node_id.to_string(),
        step: operation.step().map_or("", Step::name).to_owned(),
        change: change.into(),
        reason: reason.to_owned(),
        ..AdvanceOperation::default()
    }
}

impl<'a, N: FnMut() -> String> Planner<'a, N> {
    pub(super) fn new(
        launches: &'a LaunchPlanner<'a>,
        breakers: &'a BreakerCheck<'a>,
        schedulers: &'a Schedulers,
        liveness: &'a Liveness,
        calendar: LogTime,
        new_id: N,
    ) -> Self {
        let (fleet, now) = (launches.fleet, launches.now);
        let (gate, placements, steps) = (fleet.gate(now), BTreeMap::new(), Vec::new());
        Self {
            fleet,
            now,
            calendar,
            gate,
            launches,
            breakers,
            schedulers,
            liveness,
            new_id,
            placements,
            steps,
        }
    }

    pub(super) fn plan(mut self) -> Vec<Kind> {
        let (fleet, now) = (self.fleet, self.now);
        let entry =
            |node: &Node, waits_for: String| Entry { node_id: node.id.to_string(), waits_for };
        let (due, current): (Vec<_>, Vec<_>) =
            fleet.tracked_nodes().partition(|node| needs_refresh(fleet, node, now));
        let changes = due_changes(fleet, due.into_iter().map(|node| node.id.as_str()), now);
        let mut refreshed = Vec::new();
        let mut operations: Vec<_> =
            current.into_iter().filter_map(|node| Some((node, node.operation()?))).collect();
        // The disruption budget is limited, so urgent operations go first, then older machines.
        operations.sort_by_key(|(node, operation)| {
            let age = fleet.instance_of(node).map(|instance| instance.created_at);
            (fleet.rank(node, operation.cause, now), age)
        });
        let mut holds = BTreeMap::new();
        for (node, operation) in operations {
            let wait = self.advance(node, operation).err();
            let is_remedy = !matches!(
                operation.cause,
                Cause::ScaleDown
                    | Cause::Orphan
                    | Cause::Preflight
                    | Cause::NotJoined
                    | Cause::Planned
            );
            if let Some((pool, hold)) = node
                .pool
                .as_ref()
                .zip(wait.as_ref().and_then(|wait| wait.pool_hold(self.fleet, node)))
                && is_remedy
            {
                holds.entry(pool.as_str()).or_insert(hold);
            }
            let waits_for =
                truncate_reason(wait.as_ref().map_or("", Obstacle::logged_text).to_owned());
            if waits_for != *operation.waits_for {
                refreshed.push(entry(node, waits_for));
            }
        }
        let refresh = |nodes: &[Entry]| Kind::RefreshNodes(RefreshNodes { nodes: nodes.to_vec() });
        self.steps.extend(changes);
        self.steps.extend(refreshed.chunks(MAX_REFRESHED).map(refresh));
        for pool in fleet.pools() {
            let reason = truncate_reason(holds.remove(pool.name.as_str()).unwrap_or_default());
            if reason != *pool.replacement_held {
                self.steps.push(Kind::HoldReplacement(HoldReplacement {
                    pool: pool.name.to_string(),
                    reason,
                }));
            }
        }
        self.steps
    }

    /// Plans the operation's next step, or returns why the step must wait.
    fn advance(&mut self, node: &'a Node, operation: &Operation) -> Result<(), Obstacle> {
        // `Step::Check` is started by the active checks controller, on all nodes of a check run
        // together.
        let Some(step) = operation.step().filter(|step| *step != Step::Check) else {
            return Ok(());
        };
        if self.is_being_exchanged(node, operation) {
            return Err(Obstacle::Exchange);
        }
        if operation.cause == Cause::Unreachable
            && operation.started_at.is_none()
            && self.liveness.refused_agents().is_expected(node.id.as_str(), self.now.as_ms())
        {
            return Err(Obstacle::Registration);
        }
        let launch =
            if self.fleet.wants_replacement(node) { self.launch(node, operation) } else { Ok(()) };
        match step {
            Step::LaunchReplacement => return launch,
            Step::Drain if operation.started_at.is_some() => {
                self.steps.extend(self.give_up(node, operation).map(Kind::AdvanceOperation));
                return Ok(());
            }
            _ if operation.started_at.is_some() => return Ok(()),
            // The orphans controller terminates the machine after the provider lists it again.
            Step::Terminate if operation.cause == Cause::Orphan => {
                return Err(Obstacle::Listing);
            }
            _ => {}
        }
        let mut start = self.check(node, operation, step)?;
        start.node_revision = node.revision.0;
        if let (Step::ResetGpu, RepairScope::Gpu(uuid)) = (step, self.fleet.scope(node)) {
            start.gpu_uuid = uuid;
        }
        if (operation.cause, step) == (Cause::ScaleDown, Step::Terminate) && start.jobs.is_empty() {
            start.jobs = self.idle_processes(node);
        }
        self.await_readiness(node, operation).map_err(Obstacle::Witness)?;
        if let Some(reason) = self.skip_reason(node, step, start.witness()) {
            self.steps.push(Kind::AdvanceOperation(advance(operation, Change::Skip, reason)));
            return Ok(());
        }
        self.await_gpu_clients(node, step)?;
        self.gate.charge(node);
        self.steps.push(Kind::AdvanceOperation(start));
        Ok(())
    }

    /// Returns the processes that a scale-down ends although they do not count as work, so that their
    /// owners can learn of it.
    fn idle_processes(&self, node: &Node) -> Vec<JobRecord> {
        let report = self
            .liveness
            .witnesses()
            .processes(node.number)
            .filter(|(report, _)| report.in_use && self.fleet.has_agent_witness(node));
        report.map_or_default(|(report, _)| process_jobs(&report.processes))
    }

    /// Returns why a repair is impossible, so that the next one must be tried.
    fn skip_reason(&self, node: &Node, step: Step, witness: Witness) -> Option<&'static str> {
        let fleet = self.fleet;
        let provider = fleet.instance_of(node).map(|instance| instance.provider.as_str());
        if step == Step::Restart
            && provider.is_some_and(|one| !self.launches.restarts_machines(one))
        {
            return Some("the node's provider does not support restarts");
        }
        let was_refused = || is_reset_refused(fleet, node);
        // Without a witness, the process that has the GPU open may be a job.
        let is_free = witness == Witness::Idle
            && (fleet.has_system_witness(node) || fleet.has_agent_witness(node));
        if is_free && fleet.may_skip_reset(node) && was_refused() {
            return Some("the node has no work, but a process keeps its GPUs open");
        }
        // A reset ends no process, so only the next repair can end a job whose time is up.
        let is_over = matches!(witness, Witness::Busy | Witness::Dead)
            || (!node.reports_gpu_processes() && fleet.is_past_deadline(node, self.now));
        (is_over && may_replace_reset(fleet, node) && was_refused())
            .then_some("the driver refuses the reset while a job has the GPUs open")
    }

    /// Delays a drain whose safety depends on which nodes the scheduler can use, until that is known.
    fn await_readiness(&self, node: &Node, operation: &Operation) -> Result<(), String> {
        let is_replaced =
            operation.cause == Cause::Operator && operation.has_done(Step::LaunchReplacement);
        if operation.step() != Some(Step::Drain)
            || !(operation.cause == Cause::Planned || is_replaced)
        {
            return Ok(());
        }
        match self.schedulers.of_any(self.fleet, node.pool.as_ref(), self.now.as_ms()) {
            SchedulerAnswer::NoScheduler | SchedulerAnswer::Fresh(_) => Ok(()),
            SchedulerAnswer::NotYet => {
                Err("waiting for the first poll of the workload scheduler".to_owned())
            }
            SchedulerAnswer::Silent(error) => {
                Err(format!("it is unknown which nodes the scheduler can use ({error})"))
            }
        }
    }

    /// Delays a GPU reset until the scheduler's daemons have closed the GPUs.
    fn await_gpu_clients(&self, node: &Node, step: Step) -> Result<(), Obstacle> {
        if step == Step::ResetGpu
            && let SchedulerAnswer::Fresh(view) =
                self.schedulers.of_any(self.fleet, node.pool.as_ref(), self.now.as_ms())
            && let Some(wait) = view.reset_wait(node)
        {
            return Err(Obstacle::GpuClients(wait));
        }
        Ok(())
    }

    /// Returns whether the node's pool is about to borrow a spare from another pool. The failed
    /// machine then moves to the lending pool, whose rules apply to it.
    fn is_being_exchanged(&self, node: &Node, operation: &Operation) -> bool {
        let pool = node.pool.as_ref().and_then(|pool| self.fleet.pool(pool.as_str()));
        matches!(operation.cause, Cause::Fault | Cause::Unreachable)
            && pool.is_some_and(|pool| lender(self.fleet, pool, self.now.as_ms()).is_some())
    }

    /// Returns the proposal that ends a drain whose remaining work the operation may end, or does not
    /// disturb.
    fn give_up(&self, node: &Node, operation: &Operation) -> Option<AdvanceOperation> {
        let scope = self.fleet.scope(node);
        let seen = self.schedulers.observe_within(self.fleet, node, &scope, self.now);
        let is_accepted =
            node.scheduling_state.unfinished_drain().is_some_and(|drain| drain.accepted);
        let clearance = clear_step(self.fleet, node, &seen, self.now).ok()?;
        let reason = match clearance.witness() {
            Witness::Busy => gave_up(&seen.occupancy),
            Witness::Dead => format!("only dead work is left: {}", seen.occupancy.work()),
            Witness::Idle
                if scope != RepairScope::Node
                    && is_accepted
                    && self.schedulers.leaves_work(self.fleet, node, self.now) =>
            {
                "the reset does not disturb the work that is left".to_owned()
            }
            Witness::Idle | Witness::Unspecified => return None,
        };
        let skip = with_evidence(advance(operation, Change::Skip, &reason), &clearance);
        Some(AdvanceOperation { jobs: Vec::new(), ..skip })
    }

    /// Checks whether the safety rules and the leader's own observations allow `step`. Returns the
    /// proposal that starts it.
    fn check(
        &mut self,
        node: &Node,
        operation: &Operation,
        step: Step,
    ) -> Result<AdvanceOperation, Obstacle> {
        let seen = self.observe(node, step);
        let clearance = match decide(&mut self.gate, node, Some(&seen)) {
            Decision::Wait(Wait { on: Obstacle::Work(why), .. }) => {
                self.await_scheduler(node, operation)?;
                let is_busy = matches!(seen.occupancy, Occupancy::Busy(_));
                return Err(if is_busy { Obstacle::Work(why) } else { Obstacle::Witness(why) });
            }
            Decision::Act { clearance, .. } => clearance,
            Decision::Wait(wait) => return Err(wait.on),
            Decision::Nothing => return Err(Obstacle::Result),
        };
        let start = self.start(node, operation, step, &seen)?;
        let start = match clearance {
            Some(clearance) => with_evidence(start, &clearance),
            None => start,
        };
        self.await_safeguards(node, operation).map(|()| start)
    }

    /// Delays a step outside its maintenance window, or while a breaker is about to open.
    fn await_safeguards(&self, node: &Node, operation: &Operation) -> Result<(), Obstacle> {
        let may_be_outage = matches!(operation.cause, Cause::Fault | Cause::Unreachable);
        // A rollout that has already modified a machine finishes that machine even if the
        // maintenance window has closed.
        let rollout = self.fleet.rollout_of(operation).filter(|_| !operation.has_acted());
        let (fleet, pool) = (self.fleet, node.pool.as_ref());
        if let Some(wait) = rollout.and_then(|one| window_wait(fleet, one, pool, self.calendar)) {
            return Err(Obstacle::Window(wait));
        }
        let about_to_open = may_be_outage.then(|| self.breakers.imminent(node)).flatten();
        about_to_open.map_or(Ok(()), |reason| Err(Obstacle::Outage(reason)))
    }

    /// Observes the node's work. A drain has not asked the witnesses before it starts, so for a step
    /// that ends no work, a node is also free if it seems idle and no job is known.
    fn observe(&self, node: &Node, step: Step) -> Observed {
        let seen =
            self.schedulers.observe_within(self.fleet, node, &self.fleet.scope(node), self.now);
        if step.ends_work() {
            return seen;
        }
        let is_idle = self.schedulers.is_busy(self.fleet, node, self.now.as_ms()) == Some(false);
        let occupancy = match seen.occupancy {
            Occupancy::Free | Occupancy::Unknown(_) if is_idle => Occupancy::Free,
            Occupancy::Free => Occupancy::Unknown("the node's GPUs may be in use".to_owned()),
            other => other,
        };
        Observed { occupancy, ..seen }
    }

    /// Delays every step for a lost node whose scheduler may still run jobs on it.
    fn await_scheduler(&self, node: &Node, operation: &Operation) -> Result<(), Obstacle> {
        let protection = self.schedulers.protection(self.fleet, node, self.now.as_ms());
        match protection.filter(|_| operation.cause == Cause::Unreachable) {
            Some(one) if one.is_brief() => Err(Obstacle::Witness(one.describe(node))),
            Some(one) => Err(Obstacle::Work(one.describe(node))),
            None => Ok(()),
        }
    }

    /// Returns the proposal that starts `step`, or what it waits for that only the leader knows.
    fn start(
        &self,
        node: &Node,
        operation: &Operation,
        step: Step,
        seen: &Observed,
    ) -> Result<AdvanceOperation, Obstacle> {
        let (fleet, now_ms) = (self.fleet, self.now.as_ms());
        self.await_scheduler(node, operation)?;
        let mut start = advance(operation, Change::Start, "");
        if step == Step::HandOver {
            let machine = hand_overs::identify(fleet, self.schedulers, node, now_ms);
            start.hand_over = Some(machine.map_err(Obstacle::Witness)?);
        }
        if step == Step::Preflight && fleet.external_pool_of(node).is_some() {
            return self.start_preflight(node, operation);
        }
        // A job would make the check fail, which condemns the machine.
        if step == Step::Preflight && self.schedulers.is_busy(fleet, node, now_ms) == Some(true) {
            return Err(Obstacle::Work(
                "the preflight check waits for the node's jobs to end".to_owned(),
            ));
        }
        let is_idle = seen.is_free() || operation.cause == Cause::Unreachable;
        let witness = if is_idle { Witness::Idle } else { Witness::Unspecified };
        Ok(AdvanceOperation { witness: witness.into(), ..start })
    }

    /// Starts the preflight check of an external pool's new member, or skips it if the node has work.
    fn start_preflight(
        &self,
        node: &Node,
        operation: &Operation,
    ) -> Result<AdvanceOperation, Obstacle> {
        let Self { fleet, schedulers, now, .. } = *self;
        let uncordoned =
            || Obstacle::Witness("waiting for the scheduler to cordon the node".to_owned());
        // An earlier poll may not know the node, and would attribute another node's jobs to it.
        let poll = schedulers.of_any(fleet, node.pool.as_ref(), now.as_ms());
        if matches!(poll, SchedulerAnswer::Fresh(view) if view.at_ms <= operation.created_at.as_ms())
        {
            return Err(uncordoned());
        }
        let in_use = "the preflight check was skipped, because the node already runs jobs";
        match schedulers.observe(fleet, node, now).occupancy {
            Occupancy::Busy(_) => Ok(advance(operation, Change::Skip, in_use)),
            Occupancy::Unknown(why) => Err(Obstacle::Witness(why)),
            Occupancy::Free if schedulers.stays_idle(fleet, node, now) == Some(true) => {
                Ok(advance(operation, Change::Start, ""))
            }
            Occupancy::Free => Err(uncordoned()),
        }
    }

    /// Launches a node's replacement. If none is needed or possible, a machine that is broken or
    /// that an operator wants replaced is removed without waiting for one.
    fn launch(&mut self, node: &'a Node, operation: &Operation) -> Result<(), Obstacle> {
        let permit = self.gate.check(node, Step::LaunchReplacement, Witness::Idle);
        permit.map_err(Obstacle::Gate)?;
        self.await_scheduler(node, operation)?;
        self.await_safeguards(node, operation)?;
        let fleet = self.fleet;
        let Some(instance) = fleet.instance_of(node) else { return Ok(()) };
        let Some(spec) = fleet.pool_spec(instance.pool.as_str()) else { return Ok(()) };
        let is_current = operation.step() == Some(Step::LaunchReplacement);
        // A machine that is being terminated ahead of its replacement is already subtracted from
        // the pool's surplus, so it is added back here.
        let is_leaving = i64::from(!is_current && operation.goal == Step::Terminate);
        let is_needed = self.gate.surplus(node) + is_leaving < 1;
        let outcome = match is_needed {
            true => self
                .request(spec, instance, operation)
                .map_err(|hold| Obstacle::Launch(hold.to_string()))?,
            false => Err("the pool is above its target, and needs no replacement"),
        };
        let surges = fleet.rollout_of(operation).is_some_and(|one| one.spec.max_surge.is_some());
        // A machine that maintenance keeps must not count as leaving its pool.
        let is_kept = operation.cause != Cause::Operator && fleet.is_kept(node, self.now);
        let must_wait = operation.cause == Cause::Interruption || is_kept || (surges && is_needed);
        match outcome {
            Ok(request) => {
                self.gate.add_surplus(node, is_leaving);
                self.steps.push(Kind::RequestInstance(RequestInstance {
                    replaces: instance.id.to_string(),
                    reason: format!("replaces {}: {}", instance.id, operation.reason),
                    ..request
                }));
            }
            Err(reason) if is_current && !must_wait => {
                self.gate.add_surplus(node, -1);
                self.steps.push(Kind::AdvanceOperation(advance(operation, Change::Skip, reason)));
            }
            Err(reason) => return Err(Obstacle::Launch(reason.to_owned())),
        }
        self.gate.charge(node);
        Ok(())
    }

    /// Builds a launch request for a pool. The inner error means that a machine must be terminated
    /// first. The outer error means that launches are on hold for now.
    fn request(
        &mut self,
        spec: &'a PoolSpec,
        instance: &Instance,
        operation: &Operation,
    ) -> Result<Result<RequestInstance, &'static str>, LaunchHold> {
        let (fleet, now) = (self.fleet, self.now);
        let (placement, room) = self.placements.entry(&spec.name).or_insert_with(|| {
            let room = spec.max_nodes.saturating_sub(fleet.pool_counts(&spec.name).occupancy());
            (PlacementState::first(fleet, spec, now), room)
        });
        // Rollouts must leave enough room below `max_nodes` to replace the pool's lost machines.
        let lost = match operation.cause {
            Cause::Planned => fleet.pool(&spec.name).map_or(0, |pool| {
                let wanted = pool.grown_to.min(fleet.wanted_size(pool));
                wanted.saturating_sub(fleet.pool_counts(&spec.name).size())
            }),
            _ => 0,
        };
        let is_sold_out = self.launches.is_sold_out(spec, placement);
        // With no provider capacity, a healthy machine is kept unless its replacement could use the
        // capacity that terminating it frees.
        let is_futile = is_sold_out
            && operation.cause == Cause::Planned
            && !self.launches.could_reuse(spec, instance, placement);
        if *room <= lost && !is_futile {
            return Ok(Err("the pool is at max_nodes, so no replacement can be launched first"));
        }
        if is_sold_out && !is_futile {
            return Ok(Err("the pool's providers have no capacity for a replacement"));
        }
        let request = self.launches.request(spec, &(self.new_id)(), placement)?;
        *room = room.saturating_sub(1);
        Ok(Ok(request))
    }
}

/// Adds a clearance to a proposal.
fn with_evidence(proposal: AdvanceOperation, clearance: &Clearance) -> AdvanceOperation {
    AdvanceOperation {
        witness: clearance.witness().into(),
        observed_ms: clearance.observed_at().as_ms(),
        jobs: clearance.jobs().to_vec(),
        ..proposal
    }
}
