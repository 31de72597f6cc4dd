//! The simulated operator. Its commands call the API's handlers.

mod drains;
mod rollouts;

use navarch_fleet::{FleetState, InstanceState};
use navarch_proto::{
    api::{
        CancelOperationRequest, IssueCommandRequest, NodeCommandType, NodeStatus,
        OverrideBreakerRequest, PauseFleetRequest, PausePoolRequest, RepairNodeRequest,
        ReportFaultRequest, RetryOperationRequest, ScalePoolRequest,
    },
    fleet::{EndAdoption, proposal::Kind},
};
use navarch_store::View;

use super::{
    control_plane::ControlPlane,
    error::SwarmError,
    scenario::{Command, Defect, Maintenance, Remedy},
    setup::{Mode, Workloads, pool_name},
    time::{MINUTE, NEVER, SECOND, after},
    world::{DryRun, GpuFault, Hold, Machine, Request, Symptom, World},
};

const REASON: &str = "by the scenario";

#[derive(Default)]
pub(crate) struct Operator {
    /// The simulated operator's scheduled follow-up actions, each with its due time.
    plans: Vec<(u64, Plan)>,
    /// Whether a restore is under way. The operator gives no other command meanwhile, because the
    /// restore would lose it.
    is_restoring: bool,
}

enum Plan {
    Release(usize),
    /// Ends the maintenance after a canceled operation with `--clear-faults`, or it would start again.
    Override(usize),
    Resume(usize),
    ResumeFleet,
    ResumeRollout(usize),
    StopObserving,
    /// Restores the snapshot. The list has the machines that Navarch was acting on when it was
    /// saved.
    Restore(View, Vec<usize>),
    EndAdoption,
}

/// The state that an operator's command reads and changes.
struct Context<'a> {
    world: &'a mut World,
    plane: &'a mut ControlPlane,
    plans: &'a mut Vec<(u64, Plan)>,
}

impl Operator {
    /// Runs an operator command if it is applicable, and returns the number of the affected
    /// machine, if any.
    pub(crate) fn command(
        &mut self,
        command: &Command,
        target: usize,
        world: &mut World,
        plane: &mut ControlPlane,
    ) -> Result<Option<usize>, SwarmError> {
        if self.is_restoring {
            return Ok(None);
        }
        self.is_restoring |= matches!(command, Command::Restore { .. });
        let mut context = Context { world, plane, plans: &mut self.plans };
        context.fleet_command(command, target)?;
        context.rollout_command(command, target);
        Ok(context.node_command(command, target))
    }

    pub(crate) fn follow_up(
        &mut self,
        world: &mut World,
        plane: &mut ControlPlane,
    ) -> Result<(), SwarmError> {
        while let Some(index) = self.plans.iter().position(|plan| self.due(plan) <= world.now) {
            let (_, plan) = self.plans.remove(index);
            self.is_restoring &= !matches!(plan, Plan::EndAdoption);
            Context { world, plane, plans: &mut self.plans }.perform(plan)?;
        }
        if !self.is_restoring {
            Context { world, plane, plans: &mut self.plans }.attend_to_rollouts();
        }
        Ok(())
    }

    pub(crate) fn next_plan(&self) -> u64 {
        self.plans.iter().map(|plan| self.due(plan)).min().unwrap_or(NEVER)
    }

    fn due(&self, (at, plan): &(u64, Plan)) -> u64 {
        let waits = self.is_restoring && !matches!(plan, Plan::Restore(..) | Plan::EndAdoption);
        if waits { NEVER } else { *at }
    }
}

impl Context<'_> {
    /// Returns whether a call of the API succeeds.
    fn accepts<T, E>(&self, call: impl Future<Output = Result<T, E>>) -> bool {
        self.plane.finish(call).is_ok()
    }

    /// Cordons, drains or uncordons a node. A deadline of 0 means none.
    fn issue(&self, number: usize, command: NodeCommandType, deadline: Option<u32>) -> bool {
        let deadline = deadline.map(|seconds| ("deadline".to_owned(), format!("{seconds}s")));
        self.accepts(self.plane.api().issue_command(IssueCommandRequest {
            node_id: self.world.machines[number].id.clone(),
            command_type: command.into(),
            parameters:
                deadline.into_iter().chain([("reason".to_owned(), REASON.to_owned())]).collect(),
        }))
    }

    fn apply(&mut self) -> Result<(), SwarmError> {
        self.world.applied_at = self.world.now;
        self.plane.apply(&self.world.setup)
    }

    fn fleet_command(&mut self, command: &Command, target: usize) -> Result<(), SwarmError> {
        let (now, pool) = (self.world.now, target % self.world.pools.len());
        let setup = &mut self.world.setup;
        match *command {
            Command::Pause { lasts } if self.world.pools[pool].paused_since.is_none() => {
                self.pause(pool, true);
                self.plans.push((after(now, lasts), Plan::Resume(pool)));
            }
            Command::PauseFleet { lasts, expires } => self.pause_fleet(lasts, expires),
            Command::SetMode { mode } => {
                let pool = self.world.external_pool(target).unwrap_or(pool);
                if let Some(external) = &mut self.world.setup.pools[pool].external {
                    external.mode = mode;
                    self.apply()?;
                }
            }
            Command::OpenBreaker { lasts } => self.open_breaker(pool, after(now, lasts)),
            Command::Scale { by } => self.scale(pool, by),
            Command::Observe { lasts } if !setup.observe => {
                setup.observe = true;
                self.plans.push((after(now, lasts), Plan::StopObserving));
                self.apply()?;
            }
            Command::SetSpares { spares } => {
                let pool = &mut setup.pools[pool];
                pool.spares = spares.min(pool.max_nodes.saturating_sub(pool.nodes));
                self.apply()?;
            }
            Command::ToggleAutoReplace => {
                setup.pools[pool].auto_replace ^= true;
                self.apply()?;
            }
            Command::SetDrainDeadline { deadline } => {
                setup.pools[pool].drain_deadline = deadline;
                self.apply()?;
            }
            Command::Restore { age } => {
                let view = self.plane.view();
                let is_affected = |one: &&Machine| {
                    view.fleet.node(&one.id).is_some_and(|node| {
                        node.wants_attention() && (one.hold.is_none() || !one.is_sound(now))
                    })
                };
                let affected = self.world.live().filter(is_affected).map(|one| one.number);
                let affected = affected.collect();
                self.plans.push((after(now, age), Plan::Restore(view, affected)));
            }
            _ => {}
        }
        Ok(())
    }

    /// Selects a machine on which an operator could give the command.
    fn select_for(&self, command: &Command, target: usize) -> Option<usize> {
        let (now, fleet) = (self.world.now, self.plane.fleet());
        let is_free = |one: &Machine| one.hold.is_none() && is_managed(one, &fleet);
        self.world.select(target, |machine| match command {
            Command::Uncordon => is_free(machine) && is_unhealthy(machine, &fleet),
            Command::PlainUncordon => {
                machine.hold.is_none_or(|hold| !hold.is_in_scheduler && hold.drain.is_none())
                    && machine.driver_unloaded_until <= now
                    && is_unhealthy(machine, &fleet)
            }
            Command::RepeatDrain { .. } => {
                machine.hold.and_then(|hold| hold.drain).is_some_and(|one| !one.terminates)
            }
            Command::Repair { .. } => is_managed(machine, &fleet),
            // An operator finds no fault in a machine that is down.
            Command::Report { .. } => is_managed(machine, &fleet) && machine.up_at <= now,
            Command::CancelOperation { .. } | Command::RetryOperation => {
                is_free(machine) && operation_of(machine, &fleet).is_some()
            }
            _ => is_free(machine),
        })
    }

    fn node_command(&mut self, command: &Command, target: usize) -> Option<usize> {
        let (now, fleet) = (self.world.now, self.plane.fleet());
        let hold = Hold { since: now, is_in_scheduler: false, drain: None };
        let number = self.select_for(command, target)?;
        let (node_id, reason) = (self.world.machines[number].id.clone(), REASON.to_owned());
        let is_done = match *command {
            Command::Cordon { lasts, work } => {
                self.issue(number, NodeCommandType::Cordon, None)
                    && self.hold(number, hold, lasts, work)
            }
            Command::SchedulerCordon { lasts, work } => {
                let defect = self.world.join_defect(&self.world.machines[number]);
                let is_listed =
                    self.world.scheduler_down_until <= now && defect != Some(Defect::NeverJoins);
                let hold = Hold { is_in_scheduler: true, ..hold };
                self.world.has_scheduler() && is_listed && self.hold(number, hold, lasts, work)
            }
            Command::Drain { lasts, deadline } => self.drain(number, lasts, deadline, false),
            Command::Terminate { deadline } => {
                self.drain(number, deadline + 3_600, Some(deadline), true)
            }
            Command::RepeatDrain { deadline } => self.repeat_drain(number, deadline),
            Command::Uncordon => self.clear_faults(number),
            Command::PlainUncordon => self.uncordon_early(number),
            Command::Repair { action } => self.repair(number, action),
            Command::Report { fixed_by, names_gpu, names_repair } => {
                self.report(number, fixed_by, names_gpu, names_repair)
            }
            Command::CancelOperation { lasts } => {
                let operation_id = operation_of(&self.world.machines[number], &fleet)?;
                let cancel = CancelOperationRequest { operation_id, reason };
                let is_canceled = self.accepts(self.plane.api().cancel_operation(cancel));
                if self.plane.fleet().node(&node_id)?.operator_hold().is_some() {
                    self.world.machines[number].hold = Some(hold);
                    self.plans.push((after(now, lasts), Plan::Override(number)));
                }
                is_canceled
            }
            Command::RetryOperation => {
                let operation_id = operation_of(&self.world.machines[number], &fleet)?;
                self.accepts(
                    self.plane.api().retry_operation(RetryOperationRequest { operation_id }),
                )
            }
            _ => false,
        };
        is_done.then_some(number)
    }

    /// Records an operator's cordon or drain and starts the maintenance `work`, which ends two
    /// minutes before the node is released.
    fn hold(&mut self, number: usize, hold: Hold, lasts: u32, work: Option<Maintenance>) -> bool {
        let (until, machine) = (after(hold.since, lasts), &mut self.world.machines[number]);
        machine.hold = Some(hold);
        match work {
            Some(Maintenance::DriverUpgrade) => machine.driver_unloaded_until = until - 2 * MINUTE,
            Some(Maintenance::FirmwareUpdate) => machine.reboot_unseen(until - 2 * MINUTE),
            None => {}
        }
        self.plans.push((until, Plan::Release(number)));
        true
    }

    /// Runs a plain uncordon, which takes the place of the one that the operator had planned.
    fn uncordon_early(&mut self, number: usize) -> bool {
        self.plans.retain(
            |(_, plan)| !matches!(plan, Plan::Release(one) | Plan::Override(one) if *one == number),
        );
        self.world.machines[number].hold = None;
        self.issue(number, NodeCommandType::Uncordon, None)
    }

    fn clear_faults(&mut self, number: usize) -> bool {
        let parameters = [("reason", REASON), ("clear_faults", "true")];
        let request = IssueCommandRequest {
            node_id: self.world.machines[number].id.clone(),
            command_type: NodeCommandType::Uncordon.into(),
            parameters: parameters.map(|(name, value)| (name.to_owned(), value.to_owned())).into(),
        };
        let shows_test = |plane: &ControlPlane, id: &str| {
            plane.fleet().node(id).is_some_and(|node| node.awaits_test())
        };
        let (id, was_shown) = (request.node_id.clone(), shows_test(self.plane, &request.node_id));
        if !self.accepts(self.plane.api().issue_command(request)) {
            return false;
        }
        // The operator has returned the node untested.
        self.world.machines[number].owes_test &= !was_shown || shows_test(self.plane, &id);
        self.world.machines[number].override_findings();
        // With that flag, the operator states that the owner will not act (docs/owners.md).
        self.world.machines[number].custody.repair_at = None;
        true
    }

    fn repair(&mut self, number: usize, action: Remedy) -> bool {
        let machine = &self.world.machines[number];
        let request = RepairNodeRequest {
            node_id: machine.id.clone(),
            action: action.name().to_owned(),
            reason: REASON.to_owned(),
            dry_run: false,
        };
        if machine.request.is_some() || !self.accepts(self.plane.api().repair_node(request)) {
            return false;
        }
        self.world.machines[number].request = Some(Request { action, at: self.world.now });
        true
    }

    fn report(
        &mut self,
        number: usize,
        fixed_by: Remedy,
        is_of_gpu: bool,
        names_repair: bool,
    ) -> bool {
        // Only a GPU's fault is of the kind that its reset can end.
        let fixed_by = if is_of_gpu { fixed_by } else { fixed_by.max(Remedy::Reboot) };
        let request = ReportFaultRequest {
            node_id: self.world.machines[number].id.clone(),
            reason: REASON.to_owned(),
            gpu_index: is_of_gpu.then_some(0),
            needs: if names_repair { fixed_by.name() } else { "" }.to_owned(),
        };
        if !self.accepts(self.plane.api().report_fault(request)) {
            return false;
        }
        let (now, machine) = (self.world.now, &mut self.world.machines[number]);
        let fault = GpuFault::new(Symptom::Hidden { is_of_gpu }, fixed_by, NEVER);
        machine.add_fault(GpuFault { reported_at: Some(now), ..fault }, now);
        (machine.owes_test, machine.event_at) = (true, now);
        // Without a test, nothing can show that a repair for another reason has ended the fault.
        let mode = self.world.setup.mode(machine.pool);
        machine.is_fixed_unseen |= !self.world.setup.tests_returns || mode == Mode::Observe;
        true
    }

    fn pause(&mut self, pool: usize, paused: bool) {
        let (name, reason) = (pool_name(pool), REASON.to_owned());
        let pause = PausePoolRequest { name, paused, reason, duration_ms: 0 };
        if self.accepts(self.plane.api().pause_pool(pause)) {
            self.world.pools[pool].paused_since = paused.then_some(self.world.now);
        }
    }

    fn pause_fleet(&mut self, lasts: u32, expires: bool) {
        let (now, duration_ms) =
            (self.world.now, if expires { u64::from(lasts) * SECOND } else { 0 });
        let pause = PauseFleetRequest { paused: true, reason: REASON.to_owned(), duration_ms };
        if !self.world.is_fleet_paused() && self.accepts(self.plane.api().pause_fleet(pause)) {
            self.world.fleet_pause = (now, if expires { after(now, lasts) } else { NEVER });
            self.plans.extend((!expires).then_some((after(now, lasts), Plan::ResumeFleet)));
        }
    }

    fn open_breaker(&mut self, pool: usize, until: u64) {
        let open = OverrideBreakerRequest {
            scope: "pool".to_owned(),
            name: pool_name(pool),
            open: true,
            duration_ms: until - self.world.now,
            reason: REASON.to_owned(),
        };
        if self.accepts(self.plane.api().override_breaker(open)) {
            self.world.pools[pool].breaker_open = (self.world.now, until);
        }
    }

    fn scale(&mut self, pool: usize, by: i32) {
        let (name, setup) = (pool_name(pool), &self.world.setup.pools[pool]);
        let target = self.plane.fleet().pool(&name).map_or(0, |pool| pool.target);
        let nodes = target.saturating_add_signed(by).clamp(setup.min_nodes, setup.max_nodes);
        let scale = ScalePoolRequest { name, nodes, ..ScalePoolRequest::default() };
        let dry_run = ScalePoolRequest { dry_run: true, ..scale.clone() };
        let preview = self.plane.finish(self.plane.api().scale_pool(dry_run)).ok();
        if self.accepts(self.plane.api().scale_pool(scale)) {
            let surplus = preview.map(|answer| answer.surplus).unwrap_or_default();
            let members = || self.world.members(pool);
            let named = members().filter(|one| surplus.iter().any(|line| line.node_id == one.id));
            // The dry run cannot know that a job has ended since the last heartbeat.
            let fleet = self.plane.fleet();
            let seemed_busy = |machine: &Machine| {
                let number = fleet.node(&machine.id)?.number;
                Some(self.plane.liveness().last_seen(&fleet, number)?.utilization? > 0)
            };
            let busy = members()
                .filter(|one| one.all_jobs().next().is_some() || seemed_busy(one) == Some(true));
            let (named, busy) =
                (named.map(|one| one.number).collect(), busy.map(|one| one.number).collect());
            let at = self.world.now;
            self.world.pools[pool].dry_run = Some(DryRun { at, target: nodes, named, busy });
            self.world.pools[pool].scaled_at = self.world.now;
            if nodes < target {
                self.world.pools[pool].lowered_at = self.world.now;
            }
        }
    }

    fn perform(&mut self, plan: Plan) -> Result<(), SwarmError> {
        match plan {
            Plan::Release(number) | Plan::Override(number) => {
                let machine = &mut self.world.machines[number];
                if std::mem::take(&mut machine.awaits_reboot) {
                    machine.driver_unloaded_until = 0;
                }
                let hold = machine.hold.take();
                if hold.is_some_and(|hold| !hold.is_in_scheduler) {
                    match matches!(plan, Plan::Release(_)) {
                        true => self.issue(number, NodeCommandType::Uncordon, None),
                        false => self.clear_faults(number),
                    };
                }
            }
            Plan::Resume(pool) => self.pause(pool, false),
            Plan::ResumeFleet => {
                self.accepts(self.plane.api().pause_fleet(PauseFleetRequest::default()));
                self.world.fleet_pause.1 = self.world.now;
            }
            Plan::ResumeRollout(pool) => self.resume_rollout(pool),
            Plan::StopObserving => {
                self.world.setup.observe = false;
                self.apply()?;
            }
            Plan::Restore(backup, affected) => self.restore(&backup, &affected)?,
            Plan::EndAdoption => {
                self.plane.require("end adopt mode", Kind::EndAdoption(EndAdoption {}))?;
            }
        }
        Ok(())
    }

    fn restore(&mut self, backup: &View, affected: &[usize]) -> Result<(), SwarmError> {
        self.plane.restore(backup)?;
        let has_webhook = self.world.setup.workloads == Workloads::Webhook;
        for machine in &mut self.world.machines {
            // Cordons made after the backup are forgotten on restore, because Navarch cannot read
            // them back from a webhook (docs/runbook.md, "Adopt mode").
            let is_cordon_forgotten = has_webhook
                && machine.cordon.is_some()
                && backup.fleet.node(&machine.id).is_none_or(|node| !node.wants_attention());
            let node = backup.fleet.node(&machine.id);
            let has_rebooted = node.is_some_and(|node| node.boot_id() != machine.boots.to_string());
            // No agent knows of a hand-over.
            let is_hand_over_forgotten =
                machine.is_with_owner() && node.is_none_or(|node| node.hand_over().is_none());

            let has_memo = !machine.memo.0.is_empty() && backup.fleet.records_machines();
            let is_outdated =
                is_cordon_forgotten || has_rebooted || affected.contains(&machine.number);
            machine.has_stale_record |= is_hand_over_forgotten || (is_outdated && !has_memo);
            // No orphans remain after a restore, because Navarch adopts every machine that has the
            // cluster's label.
            (machine.is_orphan, machine.is_tracked) = (false, false);
            machine.has_news = true;
            if !has_memo {
                machine.override_findings();
            }
            // An operator's report reaches the agent's memo with its next health report.
            for fault in machine
                .faults
                .iter_mut()
                .filter(|one| matches!(one.symptom, Symptom::Hidden { .. }))
            {
                fault.is_overridden |= fault.reported_at >= Some(machine.reported_at);
            }
        }
        self.plans.push((self.world.now + 3 * MINUTE, Plan::EndAdoption));
        Ok(())
    }
}

impl Machine {
    /// Records that Navarch need no longer act on the faults and interruption notices reported so
    /// far.
    fn override_findings(&mut self) {
        self.is_failure_overridden = self.reported_failure;
        for fault in &mut self.faults {
            fault.is_overridden = fault.reported_at.is_some();
        }
        for notice in &mut self.notices {
            notice.is_overridden = notice.reported_at.is_some();
        }
    }
}

/// Returns whether the machine is in an external pool, or has a running instance.
fn is_managed(machine: &Machine, fleet: &FleetState) -> bool {
    let instance = fleet.node(&machine.id).and_then(|node| fleet.instance_of(node));
    machine.is_external()
        || instance.is_some_and(|instance| instance.state == InstanceState::Running)
}

fn operation_of(machine: &Machine, fleet: &FleetState) -> Option<String> {
    Some(fleet.node(&machine.id)?.operation()?.id.to_string())
}

fn is_unhealthy(machine: &Machine, fleet: &FleetState) -> bool {
    let is_out = |status| matches!(status, NodeStatus::Unhealthy | NodeStatus::Draining);
    machine.faulty_at > 0 && fleet.node(&machine.id).is_some_and(|node| is_out(node.status()))
}
