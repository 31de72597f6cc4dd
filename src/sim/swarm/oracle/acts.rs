//! The invariants about what Navarch does to machines.

use navarch_fleet::FleetState;
use navarch_proto::fleet::FailureKind;

use super::{
    Finding, Invariant, Oracle, REACTION,
    queries::{may_change, wanted},
};
use crate::swarm::{
    scenario::{Defect, NoticeKind, PlannedWork, Remedy, RolloutOrder},
    setup::{PoolSetup, pool_name},
    time::{HOUR, MINUTE},
    world::{Act, Disruption, GpuFault, Machine, Notice, Symptom, World},
};

/// How long Navarch may still act on a machine after the reason for the action has ended.
const LAG: u64 = 5 * MINUTE;
/// The number of attempts after which Navarch marks a repair step that cannot run as blocked
/// (docs/repairs.md).
const ATTEMPTS: u32 = 5;

/// One action of Navarch on a machine, with the context that is needed to check it.
struct Case<'a> {
    act: Act,
    machine: &'a Machine,
    sent_at: u64,
    now: u64,
    world: &'a World,
    pool: &'a PoolSetup,
    /// The reason that Navarch recorded for a termination.
    failure: FailureKind,
    /// When the node went out of service.
    out_since: u64,
    is_surplus: bool,
    is_adopted: bool,
    /// Whether the pool's only surplus is machines that the cloud is about to reclaim.
    is_needed_soon: bool,
    /// Whether Navarch decided on the action while paused after a snapshot restore (adopt mode).
    is_suspended: bool,
    /// Whether Navarch gave a rollout as its reason.
    is_for_rollout: bool,
    /// Whether the node has been out of service since a restore brought back an outdated record.
    has_restored_reason: bool,
    ends_job_early: bool,
}

impl Oracle {
    pub(super) fn judge(
        &self,
        disruption: &Disruption,
        world: &World,
        fleet: &FleetState,
    ) -> Option<Finding> {
        let Disruption { act, ref machine, sent_at } = *disruption;
        let instance = fleet.find_instance(&machine.id);
        // Navarch needs some time to notice that a machine has vanished, or was reclaimed while it was
        // unreachable.
        let vanished = world.machines.iter().filter(|one| {
            let is_recent = one.terminated_at.is_some_and(|at| world.now < at + LAG);
            let is_unseen = one.has_vanished
                || one.is_stopped
                || one.terminated_at < Some(one.partitioned_until);
            one.pool == machine.pool && is_unseen && is_recent
        });
        let others = world.members(machine.pool).filter(|one| one.launched_at < world.now);
        let others = others.chain(vanished).count();
        let wanted = wanted(world, fleet, machine.pool);
        let staying = others.saturating_sub(count_leaving(world, machine.pool));
        // A hand-over must keep the rules for the termination of a failed machine.
        let (judged, failure) = match act {
            Act::HandOver if machine.faults.is_empty() && !machine.has_live_agent(world.now) => {
                (Act::Terminate, FailureKind::NodeLost)
            }
            Act::HandOver => (Act::Terminate, FailureKind::NodeUnhealthy),
            _ => (act, instance.map_or(FailureKind::Unspecified, |instance| instance.failure)),
        };
        let case = Case {
            act: judged,
            machine,
            sent_at,
            now: world.now,
            world,
            pool: &world.setup.pools[machine.pool],
            failure,
            is_adopted: instance.is_some_and(|instance| instance.adopted),
            out_since: self.active_at.get(&machine.number).copied().unwrap_or(0),
            is_suspended: fleet.adoption().is_some() && sent_at >= fleet.restored_ms(),
            is_for_rollout: self.in_turn.contains(&machine.number)
                || super::rollouts::is_in_turn(machine, fleet),
            has_restored_reason: machine.has_stale_record
                && self
                    .active_at
                    .get(&machine.number)
                    .is_none_or(|at| *at < fleet.restored_ms() + LAG),
            ends_job_early: machine.all_jobs().any(|job| !self.may_end(act, machine, job, world)),
            is_needed_soon: (staying + 1..=others).contains(&wanted),
            is_surplus: others >= wanted
                || is_in_abandoned_zone(machine, fleet)
                || self.surplus_at.get(&machine.pool).is_some_and(|at| world.now < at + LAG),
        };
        let (invariant, problem) =
            case.problem().or_else(|| super::external::conflict_with_owner(disruption, world))?;
        let verb = match act {
            Act::Launch => "launched",
            Act::Evict => "evicted the job of",
            Act::Repair(Remedy::ResetGpu) => "reset the GPUs of",
            Act::Repair(Remedy::Reboot) => "rebooted",
            Act::Repair(Remedy::Restart) => "power-cycled",
            Act::Repair(_) => "reported the host of",
            Act::Run => "ran a program on",
            Act::Restart => "restarted",
            Act::Terminate => "terminated",
            Act::HandOver => "handed over",
        };
        Some((invariant, format!("Navarch {verb} {} {problem}", machine.id)))
    }
}

/// "If the zone of a `single_zone` pool is full, the pool releases the group and tries each other
/// zone once" (docs/autoscaling.md). Its target is then for the next zone.
fn is_in_abandoned_zone(machine: &Machine, fleet: &FleetState) -> bool {
    let group = fleet.pool(&pool_name(machine.pool)).and_then(|pool| pool.active_group());
    group.is_some_and(|group| group.full_zones.iter().any(|one| *one.zone == *machine.zone))
}

/// Counts a pool's machines that Navarch has to replace within the hour, because of a cloud's
/// interruption notice.
fn count_leaving(world: &World, pool: usize) -> usize {
    let now = world.now;
    let is_near = |notice: &Notice| {
        let is_known = notice.reported_at.is_some_and(|at| at + REACTION <= now);
        is_known && notice.is_active(now) && notice.at <= now + HOUR && !notice.is_overridden
    };
    let is_leaving = |machine: &&Machine| {
        let mut near = machine.notices.iter().filter(|notice| is_near(notice)).peekable();
        near.peek().is_some() && near.all(|notice| notice.kind != NoticeKind::Reboot)
    };
    let replaces =
        world.setup.pools[pool].auto_replace && world.pools[pool].launch_failed_at + HOUR < now;
    if replaces { world.members(pool).filter(is_leaving).count() } else { 0 }
}

impl Case<'_> {
    fn problem(&self) -> Option<(Invariant, &'static str)> {
        let is_observing = !may_change(self.machine, self.world) && self.is_configured();
        if is_observing && self.act != Act::Evict {
            return Some((Invariant::ObserveModeOnlyObserves, "in observe or cordon mode"));
        }
        if self.is_suspended && self.act != Act::Evict {
            return Some((Invariant::SafeguardsApply, "in adopt mode"));
        }
        if self.ends_job_early {
            return Some((Invariant::JobsSurvive, "before its job's deadline"));
        }
        if self.act == Act::Launch && self.is_paused() {
            return Some((Invariant::SafeguardsApply, "while its pool was paused"));
        }
        if self.act == Act::Launch {
            return None;
        }
        if self.is_in_maintenance() {
            return Some((Invariant::MaintenanceProtects, "while it was in maintenance"));
        }
        if self.act == Act::Terminate && self.machine.is_given_up {
            return None;
        }
        let safeguard = self.safeguard().map(|problem| (Invariant::SafeguardsApply, problem));
        // After a restore, "a fault that is still on record" counts again (docs/runbook.md).
        let missing = self.missing_reason().filter(|_| !self.has_restored_reason);
        let sound = (Invariant::SoundMachinesStay, "for a fault, although it was sound again");
        let sound = self.replaces_sound_machine().then_some(sound);
        safeguard.or(missing.map(|one| (Invariant::DisruptionsHaveReasons, one))).or(sound)
    }

    /// Returns whether a machine is given up for a fault, although it has worked and reported for a while.
    /// One whose faults come and go is not sound.
    fn replaces_sound_machine(&self) -> bool {
        let (machine, world) = (self.machine, self.world);
        let troubled_at = [
            machine.faulty_at,
            machine.silent_at,
            machine.driver_unloaded_until,
            // Navarch may have decided before a refusal or an outage delayed the request.
            world.cloud.refuses_terminations_until,
            world.scheduler_down_until,
        ];
        (self.act, self.failure) == (Act::Terminate, FailureKind::NodeUnhealthy)
            && world.tracks_parts
            && !machine.has_stale_record
            && machine.is_sound(self.now)
            && !machine.has_relapsed
            && troubled_at.into_iter().all(|at| at.saturating_add(LAG) < self.sent_at)
            && !machine.is_fixed_unseen
            && !machine.has_failed_preflight
            && world.join_defect(machine) != Some(Defect::IsRejected)
            && !self.is_requested()
            && self.rollout_order().is_none()
            && !self.is_leaving(24 * HOUR)
    }

    /// Returns whether the current configuration was in effect when Navarch decided on the action.
    fn is_configured(&self) -> bool {
        self.world.applied_at + REACTION <= self.sent_at
    }

    fn is_paused(&self) -> bool {
        self.world.paused_since(self.machine.pool).is_some_and(|at| at + REACTION <= self.sent_at)
    }

    fn is_requested(&self) -> bool {
        self.machine.request.is_some_and(|request| match self.act {
            Act::Terminate => request.action >= Remedy::RepairHost,
            _ => true,
        })
    }

    /// Returns the rollout's options if a rollout requested this action on this machine.
    fn rollout_order(&self) -> Option<RolloutOrder> {
        let rollout = self.world.pools[self.machine.pool].rollout.as_ref()?;
        let is_upgrade =
            matches!(rollout.order.action, PlannedWork::Upgrade | PlannedWork::FlawedUpgrade);
        let is_running = rollout.stopped_at.is_none_or(|at| self.sent_at < at + REACTION);
        let is_ordered = match (self.act, rollout.order.action) {
            (Act::Evict, _) => true,
            (Act::Repair(Remedy::Reboot), _) if is_upgrade => self.machine.awaits_reboot,
            (Act::Run, _) => is_upgrade && is_running,
            (Act::Terminate, PlannedWork::Replace)
            | (Act::Repair(Remedy::Reboot), PlannedWork::Reboot)
            | (Act::Repair(Remedy::ResetGpu), PlannedWork::ResetGpu) => is_running,
            _ => false,
        };
        (self.is_for_rollout && is_ordered && self.machine.number < rollout.machines)
            .then_some(rollout.order)
    }

    fn notices(&self) -> impl Iterator<Item = &Notice> {
        self.machine.notices.iter().filter(|notice| notice.is_expected(self.now))
    }

    /// Returns whether the cloud has announced that it will reclaim the machine within `lead`.
    /// That permits nothing in an external pool, whose owner handles it.
    fn is_leaving(&self, lead: u64) -> bool {
        let is_final = |notice: &Notice| notice.kind != NoticeKind::Reboot;
        !self.machine.is_external()
            && self.notices().any(|notice| is_final(notice) && notice.at <= self.now + lead)
    }

    fn is_in_maintenance(&self) -> bool {
        let Some(hold) = self.machine.hold else { return false };
        let is_scaled_down = self.act == Act::Terminate
            && self.is_surplus
            && self.world.pools[self.machine.pool].lowered_at >= hold.since;
        // Navarch learns of a cordon in the scheduler only while the scheduler responds.
        let is_known = !hold.is_in_scheduler || self.world.scheduler_down_until < hold.since;
        // Resuming a rollout retries the machines on which its program failed.
        let rollout = self.world.pools[self.machine.pool].rollout.as_ref();
        let is_retried = self.machine.awaits_reboot
            && self.rollout_order().is_some()
            && rollout.is_some_and(|one| one.resumed_at > hold.since);
        let is_exempt = self.act == Act::Evict
            || self.machine.is_given_up
            || is_retried
            || self.is_requested()
            || is_scaled_down
            || (self.act == Act::Terminate && self.is_leaving(0));
        is_known && hold.since + REACTION <= self.now && !is_exempt
    }

    fn safeguard(&self) -> Option<&'static str> {
        let controls = &self.world.pools[self.machine.pool];
        let is_replaced = self.act == Act::Terminate
            && matches!(self.failure, FailureKind::NodeLost | FailureKind::NodeUnhealthy);
        let is_repair = matches!(self.act, Act::Run | Act::Repair(_) | Act::Restart);
        if self.is_leaving(65 * MINUTE) && !is_repair {
            return None;
        }
        let is_scale_down = self.act == Act::Terminate && self.failure == FailureKind::Unspecified;
        if self.is_paused() && (is_repair || is_replaced || is_scale_down) {
            return Some("while its pool was paused");
        }
        if self.is_requested() {
            return None;
        }
        let (opened, closes) = controls.breaker_open;
        let is_planned = self.act != Act::Evict && self.rollout_order().is_some();
        if (is_repair || is_replaced || is_planned)
            && (opened + REACTION..closes).contains(&self.sent_at)
        {
            return Some("while the breaker of its pool was open");
        }
        if (self.act == Act::Restart || self.failure == FailureKind::NodeLost)
            && self.is_in_unreachable_rack()
        {
            return Some("although its whole rack was unreachable");
        }
        let is_allowed = match self.act {
            _ if is_planned => true,
            Act::Repair(remedy) => self.pool.repairs.contains(&remedy),
            Act::Restart => {
                self.pool.repairs.iter().any(|one| [Remedy::Reboot, Remedy::Restart].contains(one))
            }
            _ => !is_replaced || self.pool.auto_replace || self.world.applied_at >= self.out_since,
        };
        (!is_allowed).then_some("although its pool does not allow the action")
    }

    /// Returns whether the machine is in a rack of at least four machines that all became
    /// unreachable together, with no other explanation for the outage.
    fn is_in_unreachable_rack(&self) -> bool {
        let is_dark = |one: &Machine| {
            one.dark_since.is_some_and(|at| at + REACTION <= self.sent_at && one.held_at < at)
                && self.now < one.partitioned_until
                && one.notices.is_empty()
                && !one.has_stale_record
        };
        let rack: Vec<_> = self.world.live().filter(|one| one.rack == self.machine.rack).collect();
        is_dark(self.machine)
            && !self.is_for_rollout
            && rack.iter().filter(|one| one.number != self.machine.number).count() >= 3
            && rack.iter().all(|one| is_dark(one))
    }

    /// "An adopted machine may have run jobs, so it counts as ready before", and such a node "gets a
    /// fault" if its scheduler cannot use it (docs/workload-system.md).
    fn has_scheduler_fault(&self) -> bool {
        self.is_adopted && self.world.join_defect(self.machine) == Some(Defect::IsRejected)
    }

    fn missing_reason(&self) -> Option<&'static str> {
        let machine = self.machine;
        // A repair may finish after its fault has cleared, so any fault since shortly before the
        // node left service justifies the action.
        let was_faulty = (machine.faulty_at > 0 && self.out_since < machine.faulty_at + LAG)
            || self.has_scheduler_fault()
            || machine.awaits_reboot;
        let was_silent = self.out_since < machine.silent_at + LAG;
        if self.is_requested() || self.rollout_order().is_some() {
            return None;
        }
        match (self.act, self.failure) {
            (Act::Run, _) => Some("although no running rollout requested the action"),
            (Act::Launch | Act::Evict, _) => None,
            (Act::Repair(Remedy::RepairHost), _) if was_silent => None,
            (Act::Repair(_), _) => (!was_faulty).then_some("although it had no fault"),
            (Act::Restart, _) => (self.now >= machine.silent_at + REACTION)
                .then_some("although its agent sent heartbeats"),
            (Act::Terminate, _) if machine.is_orphan || self.is_leaving(24 * HOUR) => None,
            (Act::Terminate, FailureKind::Unspecified) => {
                ((!self.is_surplus || self.is_needed_soon) && !was_faulty)
                    .then_some("although its pool needed it")
            }
            (Act::Terminate, FailureKind::NotJoined) => (self.world.join_defect(machine).is_none()
                && !was_silent)
                .then_some("for not joining its scheduler, although the scheduler could use it"),
            (Act::Terminate, FailureKind::Stale) => machine
                .first_registered_at
                .is_some_and(|at| at + REACTION <= self.now && !was_silent)
                .then_some("for not registering, although its agent had registered"),
            (Act::Terminate, _) if !was_faulty && !was_silent => {
                Some("as a failed machine, although nothing was wrong with it")
            }
            (Act::Terminate | Act::HandOver, _) => self
                .is_escalated_early()
                .then_some("instead of retrying a repair step that could not run"),
        }
    }

    /// Returns whether the machine is terminated although a repair step that could not run would
    /// have fixed it.
    fn is_escalated_early(&self) -> bool {
        let machine = self.machine;
        // Without a test, only a replacement ends a fault that an operator has reported.
        let need = |fault: &GpuFault| match fault.symptom {
            Symptom::Hidden { .. } if !self.world.setup.tests_returns => Remedy::Replace,
            _ => fault.fixed_by,
        };
        let needs = machine.faults.iter().map(need).chain(machine.crash).max();
        let lacks_repair = self.failure == FailureKind::NodeUnhealthy
            && self.now < machine.faulty_at + LAG
            && (!self.world.setup.agent_repairs || self.pool.repairs.is_empty());
        (1..ATTEMPTS).contains(&machine.attempts_not_run)
            && !lacks_repair
            && needs.is_none_or(|remedy| remedy <= Remedy::Reboot)
    }
}
