//! The invariants about states that must not occur, or must not persist.

use navarch_analysis::{Problem, ProblemKind};
use navarch_fleet::{FleetState, LogTime, RolloutState, Step};
use navarch_proto::api::NodeStatus;

use super::{
    Finding, Invariant, Oracle, REACTION,
    displays::Displays,
    queries::{
        above_minimum, has_losses, is_stopped, may_change, may_cordon, status, target, wanted,
    },
    rollouts::is_in_turn,
};
use crate::swarm::{
    scenario::{Defect, Remedy},
    setup::{Preflight, Workloads, pool_name},
    time::{HOUR, MINUTE},
    world::{ANNOUNCEMENT, Machine, Symptom, World},
};

/// How long a machine may be unused, or a pool below its target size, without a valid reason before
/// that counts as an invariant violation.
const PATIENCE: u64 = 45 * MINUTE;

impl Oracle {
    /// Returns whether the machine has a job that was known when its drain began. A stray job can
    /// start or be reported later.
    fn had_job_before_drain(&self, machine: &Machine, world: &World, fleet: &FleetState) -> bool {
        let began = fleet.node(&machine.id).and_then(|node| node.drain_requested_at());
        let has_just_begun = began.is_some_and(|at| at.as_ms() >= world.now);
        machine.job.is_some_and(|job| {
            !job.is_stray || (has_just_begun && self.is_witnessed(machine, job, world))
        })
    }

    pub(super) fn judge_states(
        &mut self,
        world: &World,
        fleet: &FleetState,
        displays: &Displays<'_>,
    ) -> Vec<Finding> {
        let mut findings: Vec<_> = quarantined(world, fleet).collect();
        findings.extend(world.live().filter_map(|one| self.is_falsely_drained(one, world)));
        let mut lasting = Vec::new();
        if fleet.adoption().is_none() {
            for machine in &world.machines {
                lasting.extend(self.judge_display(machine, world, displays));
            }
            lasting.extend(
                world.live().filter_map(|one| self.waits_silently(one, world, fleet, displays)),
            );
            lasting.extend(super::alerts::missing(world, fleet, displays));
        }
        if !self.is_impaired(world) {
            for machine in world.live() {
                if may_cordon(machine, world) {
                    findings.extend(takes_work_despite_fault(machine, world));
                    findings.extend(takes_work_untested(machine, world));
                    findings.extend(is_not_drained(machine, world, fleet));
                }
                if self.had_job_before_drain(machine, world, fleet) {
                    findings.extend(is_drained_early(machine, world, fleet));
                }
                findings.extend(lacks_backoff(machine, world));
                lasting.extend(super::jobs::keeps_dead_job(machine, world, fleet));
                lasting.extend(is_unused(machine, world, fleet));
                lasting.extend(is_kept_idle(machine, world, fleet));
            }
            lasting.extend(
                world.ended.iter().filter_map(|one| super::restarts::is_left(one, world, fleet)),
            );
            lasting.extend(is_needlessly_open(world, fleet));
            for machine in &world.machines {
                lasting.extend(super::external::leftover(machine, world, fleet));
            }
            for pool in (0..world.pools.len()).filter(|pool| !is_stopped(world, fleet, *pool)) {
                findings.extend(self.exceeds_budget(world, fleet, pool));
                lasting.extend(has_surplus(world, fleet, pool, displays));
                lasting.extend(is_short(world, fleet, pool));
                lasting.extend(ignores_queue(world, fleet, pool));
                lasting.extend(super::rollouts::is_stalled(world, fleet, pool));
            }
        }
        self.since.retain(|finding, _| lasting.contains(finding));
        for finding in lasting {
            let patience = patience(finding.0);
            if *self.since.entry(finding.clone()).or_insert(world.now) + patience <= world.now {
                findings.push((finding.0, format!("{} for {} min", finding.1, patience / MINUTE)));
            }
        }
        findings
    }

    /// Checks the disruption budget against the machines that are drained only because of a fault.
    fn exceeds_budget(&self, world: &World, fleet: &FleetState, pool: usize) -> Option<Finding> {
        let setup = &world.setup.pools[pool];
        let limit = (self.largest.get(&pool)? * setup.at_once_percent as usize / 100).max(1);
        let drained = world.members(pool).filter(|machine| {
            let active_at = self.active_at.get(&machine.number).copied().unwrap_or(0);
            let has_other_cause = machine.silent_at.max(machine.held_at) >= active_at
                || self.surplus_at.get(&pool).is_some_and(|at| *at >= active_at)
                || machine.disk_full_until > 0
                || !machine.notices.is_empty()
                || is_in_turn(machine, fleet)
                || is_left_to_owner(machine, fleet)
                || super::rollouts::was_taken_over(machine, fleet)
                || world.join_defect(machine).is_some()
                || awaits_operator(machine, world);
            // A blocked operation does not use the budget (docs/repairs.md).
            let operation = fleet.node(&machine.id).and_then(|node| node.operation());
            !machine.faults.is_empty()
                && !has_other_cause
                && operation.is_none_or(|one| one.attempts < 5 && !one.has_tried_repair())
                && status(machine, fleet) == NodeStatus::Draining
        });
        let (drained, name) = (drained.count(), pool_name(pool));
        let message = || {
            format!("{name} is draining {drained} faulty nodes; its disruption budget is {limit}")
        };
        (drained > limit).then(|| (Invariant::SafeguardsApply, message()))
    }
}

/// Returns how long a finding must last to be a violation.
fn patience(invariant: Invariant) -> u64 {
    match invariant {
        Invariant::DeadJobsLeave => 3 * REACTION,
        Invariant::CrashedJobsRestart => 2 * REACTION,
        Invariant::WaitsAreAlerted => HOUR + 5 * REACTION,
        Invariant::StatesAreTrue
        | Invariant::FaultsHaveIncidents
        | Invariant::RemovalsAreNotFailures
        | Invariant::ObserveModeOnlyObserves => 5 * REACTION,
        Invariant::OutagesAreListed => 25 * MINUTE,
        Invariant::OutagesPage => 10 * MINUTE,
        Invariant::OperationsProgress | Invariant::ProblemsAreAlerted => HOUR + 10 * REACTION,
        _ => PATIENCE,
    }
}

/// Returns whether the machine is drained and only its hand-over is left, which has its own limit.
fn is_left_to_owner(machine: &Machine, fleet: &FleetState) -> bool {
    let operation = fleet.node(&machine.id).and_then(|node| node.operation());
    operation.is_some_and(|one| one.goal == Step::HandOver && one.step() != Some(Step::Drain))
}

/// Finds a breaker that is open although at most one machine is in trouble. While it is, the other
/// invariants expect nothing of its pools.
fn is_needlessly_open(world: &World, fleet: &FleetState) -> Option<Finding> {
    let now = LogTime::from_ms(world.now);
    let (key, _) =
        fleet.breakers().find(|(_, one)| one.is_open(now) && one.force(now).is_none())?;
    let is_troubled = |one: &&Machine| match one.terminated_at {
        Some(_) => fleet.node(&one.id).is_some_and(|node| !node.is_gone()),
        None => {
            !one.is_sound(world.now)
                || one.is_fixed_unseen
                || one.has_stale_record
                || one.defect.is_some()
                || one.disk_full_until > world.now
        }
    };
    let message = || format!("the breaker of {key} has been open although the machines work");
    (world.machines.iter().filter(is_troubled).count() <= 1)
        .then(|| (Invariant::BreakersClose, message()))
}

fn quarantined(world: &World, fleet: &FleetState) -> impl Iterator<Item = Finding> {
    fleet.quarantined_gpus().filter_map(|(uuid, _)| {
        let (id, _) = uuid.strip_prefix("GPU-")?.rsplit_once('-')?;
        let machine = world.machines.iter().find(|machine| machine.id == id)?;
        let message = format!("{uuid} is quarantined, although {id} never had a hardware fault");
        (machine.faulty_at == 0).then_some((Invariant::QuarantineNeedsFault, message))
    })
}

fn takes_work_despite_fault(machine: &Machine, world: &World) -> Option<Finding> {
    if machine.has_lost_site_drain {
        let message =
            format!("Navarch ended the site's drain of {}, whose cause is still there", machine.id);
        return Some((Invariant::FaultsStopWork, message));
    }
    let is_new = has_taken_job(machine, world);
    let mut faults = machine.faults.iter().filter(|fault| is_new && !fault.is_overridden);
    let fault =
        faults.find(|fault| fault.reported_at.is_some_and(|at| at + REACTION <= world.now))?;
    let name = match fault.symptom {
        Symptom::Xid(code) => format!("XID {code}"),
        Symptom::FailingCheck => "a failing check".to_owned(),
        Symptom::Hidden { .. } => "an operator's finding".to_owned(),
    };
    let message = format!("{} took a job, although it had reported {name}", machine.id);
    Some((Invariant::FaultsStopWork, message))
}

/// Slurm stores one drain per node, so Navarch needs time to drain a faulty node after an operator's
/// drain has ended.
fn has_taken_job(machine: &Machine, world: &World) -> bool {
    machine.job.is_some_and(|job| job.since == world.now && !job.is_stray)
        && machine.held_in_scheduler_at + REACTION < world.now
}

fn takes_work_untested(machine: &Machine, world: &World) -> Option<Finding> {
    // A fault that ends in observe mode needs no test.
    let is_untested = world.setup.tests_returns
        && machine.owes_test
        && machine.is_tracked
        && world.pools[machine.pool].observed_at < machine.event_at
        && machine.event_at + REACTION <= world.now
        && has_taken_job(machine, world);
    let message = || format!("{} took a job before it had passed its test", machine.id);
    is_untested.then(|| (Invariant::TestsComeFirst, message()))
}

fn is_not_drained(machine: &Machine, world: &World, fleet: &FleetState) -> Option<Finding> {
    let now = world.now;
    // Only its agent can report a notice to a restored fleet.
    let is_forgotten = fleet.node(&machine.id).is_none_or(|node| node.is_unconfirmed());
    let mut notices =
        machine.notices.iter().filter(|_| !is_forgotten || machine.has_live_agent(now));
    let notice = notices.find(|notice| {
        let is_known = notice.reported_at.is_some_and(|at| at + REACTION <= now);
        let is_near = now < notice.at && notice.at <= now + HOUR;
        is_known && is_near && notice.is_active(now) && !notice.is_overridden
    })?;
    let is_cordoned = world.setup.workloads == Workloads::Absent
        || machine.cordon.is_some()
        || machine.hold.is_some()
        // A node that the scheduler rejected already has the scheduler's own cordon.
        || world.join_defect(machine) == Some(Defect::IsRejected)
        || now < machine.held_at.max(machine.held_in_scheduler_at).max(machine.mark_lost_at) + REACTION;
    let is_draining =
        matches!(status(machine, fleet), NodeStatus::Draining | NodeStatus::Terminated);
    let minutes = (notice.at - now).div_ceil(MINUTE);
    let message = format!("{} is not drained {minutes} min before its interruption", machine.id);
    (!is_cordoned || !is_draining).then_some((Invariant::InterruptionsAreDrained, message))
}

fn is_drained_early(machine: &Machine, world: &World, fleet: &FleetState) -> Option<Finding> {
    let dates = machine.notices.iter().filter(|one| one.is_expected(world.now)).map(|one| one.at);
    let is_far = dates.min()? > world.now + 70 * MINUTE;
    let node = fleet.node(&machine.id)?;
    let is_early = is_far
        && !awaits_operator(machine, world)
        && node.status() == NodeStatus::Draining
        && node.scheduling_reason.contains(ANNOUNCEMENT);
    let message = || format!("busy node {} is draining long before its interruption", machine.id);
    is_early.then(|| (Invariant::JobsSurvive, message()))
}

/// Detects retries without backoff. After an operation's first attempts, a step that cannot run
/// should be retried only every ten minutes.
fn lacks_backoff(machine: &Machine, world: &World) -> Option<Finding> {
    let attempts = u64::from(machine.attempts_not_run);
    // Each attempt of a test has three runs.
    let runs = if world.setup.tests_returns { 3 } else { 1 };
    let limit = 40 + runs * (world.now - machine.launched_at) / (10 * MINUTE);
    let message = || {
        format!("a repair or check of {} was tried {attempts} times without backoff", machine.id)
    };
    (attempts > limit).then(|| (Invariant::SafeguardsApply, message()))
}

/// Returns whether a cloud's interruption notice keeps the machine out of service.
fn is_interrupted(machine: &Machine, now: u64) -> bool {
    let mut notices = machine.notices.iter();
    notices.any(|notice| notice.is_expected(now) && notice.at <= now + 24 * HOUR)
}

/// Returns whether the machine is out of service for a reason that the operator must resolve.
fn awaits_operator(machine: &Machine, world: &World) -> bool {
    let is_misspelled = world.setup.pools[machine.pool].preflight == Some(Preflight::Misspelled);
    machine.hold.is_some()
        || machine.request.is_some()
        || machine.has_stale_record
        || machine.awaits_reboot
        || machine.site_drain.is_some()
        || machine.disk_full_until > world.now
        || is_misspelled
        || (machine.is_external() && machine.has_failed_preflight)
}

/// Returns whether the machine is drained for a rollout that is paused.
fn awaits_resume(machine: &Machine, world: &World, fleet: &FleetState) -> bool {
    let rollout = world.pools[machine.pool].rollout.as_ref().and_then(|one| fleet.rollout(one.id));
    rollout.is_some_and(|one| one.state == RolloutState::Paused) && is_in_turn(machine, fleet)
}

/// Returns whether the node is out of service for an XID error that was fixed without Navarch's
/// knowledge.
fn has_stale_fault(machine: &Machine, fleet: &FleetState) -> bool {
    machine.is_fixed_unseen && status(machine, fleet) == NodeStatus::Unhealthy
}

/// Returns whether the machine counts as one that "has only disappeared from the scheduler", because
/// it is adopted (docs/workload-system.md). Navarch then raises an alert.
fn seems_to_have_left(machine: &Machine, world: &World, fleet: &FleetState) -> bool {
    world.join_defect(machine) == Some(Defect::NeverJoins)
        && fleet.find_instance(&machine.id).is_some_and(|instance| instance.adopted)
}

fn is_unused(machine: &Machine, world: &World, fleet: &FleetState) -> Option<Finding> {
    let is_idle = machine.is_sound(world.now) && machine.job.is_none();
    // With more than three orphans, Navarch may wait for an operator to approve their termination
    // (docs/providers.md, "Orphaned machines").
    let is_held =
        machine.is_orphan && world.machines.iter().filter(|one| one.is_orphan).count() > 3;
    let is_unused = is_idle
        && !is_held
        && may_change(machine, world)
        && !has_stale_fault(machine, fleet)
        && (machine.is_orphan || !world.accepts_work(machine, fleet))
        && !awaits_operator(machine, world)
        && !awaits_resume(machine, world, fleet)
        && !seems_to_have_left(machine, world, fleet)
        && !is_interrupted(machine, world.now)
        && !is_stopped(world, fleet, machine.pool)
        && fleet.node(&machine.id).is_none_or(|node| node.spare_since.is_none());
    let message = || format!("{} has been healthy, idle and out of service", machine.id);
    is_unused.then(|| (Invariant::MachinesAreUsed, message()))
}

/// Returns whether the pool is currently autoscaled by its job queue.
pub(super) fn follows_queue(world: &World, fleet: &FleetState, pool: usize) -> bool {
    let is_manual = world.now < world.pools[pool].scaled_at + HOUR;
    world.setup.pools[pool].has_queue() && !is_manual && !is_stopped(world, fleet, pool)
}

/// Finds a machine that a pool above its minimum keeps although no job can use it.
fn is_kept_idle(machine: &Machine, world: &World, fleet: &FleetState) -> Option<Finding> {
    // An idle machine may be reserved for a job that is about to lose its node. With spares, it may
    // also cover for a machine that is faulty or that an operator has taken out of service.
    let has_spares = world.setup.pools[machine.pool].spares > 0;
    let is_covered = |one: &Machine| {
        (one.job.is_some() && !world.accepts_work(one, fleet))
            || (has_spares && (one.hold.is_some() || one.awaits_reboot || !one.faults.is_empty()))
    };
    let is_idle =
        |one: &Machine| !one.is_orphan && one.job.is_none() && world.accepts_work(one, fleet);
    let count = |applies: &dyn Fn(&Machine) -> bool| {
        world.members(machine.pool).filter(|one| applies(one)).count()
    };
    // Without `auto_replace`, the pool may keep one extra machine per announced interruption.
    let setup = &world.setup.pools[machine.pool];
    let stand_ins = || count(&|one| !setup.auto_replace && is_interrupted(one, world.now));
    // The limit on waste covers the new machines that wait for a multi-node job. Such a job also
    // keeps the target high in a pool that has no machine to release.
    let awaits_gang = world.has_waiting_gang(machine.pool)
        && (machine.jobs == 0 || above_minimum(world, machine.pool) == 0);
    let is_kept = follows_queue(world, fleet, machine.pool)
        && is_idle(machine)
        && !awaits_gang
        && count(&is_covered) == 0
        && count(&is_idle) > stand_ins()
        && target(fleet, machine.pool) > setup.min_nodes as usize + stand_ins();
    let message = || format!("{} has been idle in a pool that scales by demand", machine.id);
    is_kept.then(|| (Invariant::MachinesAreUsed, message()))
}

/// Detects a pool that does not raise its target although runnable jobs are waiting.
fn ignores_queue(world: &World, fleet: &FleetState, pool: usize) -> Option<Finding> {
    // A job that keeps waiting beside nodes that its scheduler shows as idle "no longer counts"
    // (docs/autoscaling.md).
    let busy = world.members(pool).filter(|one| one.listed_job(world.now).is_some()).count();
    // With a misspelled preflight check no new machine can run a job, so the backoff for "machines
    // that are never used" is right.
    let waste = fleet.pool(&pool_name(pool)).and_then(|one| one.backoffs.waste);
    let is_futile = world.setup.pools[pool].preflight == Some(Preflight::Misspelled)
        && waste.is_some_and(|one| world.now < one.until_ms);
    let is_ignored = follows_queue(world, fleet, pool)
        && !is_futile
        && world.pools[pool].queue > 0
        && target(fleet, pool) <= busy
        && target(fleet, pool) < world.setup.pools[pool].max_nodes as usize;
    let message = || format!("{} has not grown for its waiting jobs", pool_name(pool));
    is_ignored.then(|| (Invariant::PoolsRecover, message()))
}

/// Finds a pool above its target. If nothing keeps new work away, a working machine may stay, but then
/// a problem must say so.
fn has_surplus(
    world: &World,
    fleet: &FleetState,
    pool: usize,
    displays: &Displays<'_>,
) -> Option<Finding> {
    let is_idle = |machine: &&Machine| machine.job.is_none();
    let usable = world.members(pool).filter(|machine| {
        // A machine does not count as surplus once a rollout has launched its replacement.
        let has_surge = world.pools[pool].rollout.is_some()
            && fleet.find_instance(&machine.id).is_some_and(|one| one.is_being_replaced());
        machine.is_sound(world.now)
            && !has_surge
            && !awaits_operator(machine, world)
            && !is_interrupted(machine, world.now)
            && (is_idle(machine) || world.accepts_work(machine, fleet))
    });
    let message = || format!("{} has had more machines in service than it needs", pool_name(pool));
    let usable: Vec<_> = usable.collect();
    let is_surplus = usable.len() > wanted(world, fleet, pool);
    let is_explained = || {
        let subject = format!("pool/{}", pool_name(pool));
        let is_listed = |one: &Problem| one.kind == ProblemKind::Waiting && one.subject == subject;
        world.setup.workloads == Workloads::Absent
            && usable.iter().filter(|one| is_idle(one)).count()
                <= world.setup.pools[pool].spares as usize
            && displays.problems().iter().any(is_listed)
    };
    (is_surplus && !is_explained()).then(|| (Invariant::MachinesAreUsed, message()))
}

fn is_short(world: &World, fleet: &FleetState, pool: usize) -> Option<Finding> {
    let (now, setup, name) = (world.now, &world.setup.pools[pool], pool_name(pool));
    let state = fleet.pool(&name)?;
    // A failed launch starts a backoff, which grows to at most two hours.
    let cannot_launch = now < world.pools[pool].launch_failed_at + 2 * HOUR
        || setup.preflight == Some(Preflight::Misspelled)
        || (!state.held_reason.is_empty() && (setup.has_cost_budget || has_losses(world, pool)));
    // Other broken machines, or those of the last hour, can use up the disruption budget.
    let is_troubled =
        |one: &&Machine| !one.is_sound(now) || now < one.faulty_at.max(one.silent_at) + HOUR;
    let may_lack_budget =
        has_losses(world, pool) || world.members(pool).filter(is_troubled).count() > 1;
    // Without a scheduler, nothing shows that the job of a silent machine has ended. Its owner wants it
    // kept, and the payer wants no substitute beyond `max_nodes`.
    let is_full = world.members(pool).count() >= setup.max_nodes as usize;
    let may_have_job = |one: &Machine| {
        !world.has_scheduler()
            && !one.has_live_agent(now)
            && (one.reported_process || one.has_blind_agent)
    };
    let is_accounted_for = |machine: &&Machine| {
        let is_broken = !machine.is_sound(now) || is_interrupted(machine, now);
        let is_kept = !setup.auto_replace
            || may_lack_budget
            || machine.job.is_some()
            || (is_full && may_have_job(machine))
            || machine.up_at > now
            || machine.attempts_not_run > 0
            || is_interrupted(machine, now)
            || machine.faults.iter().any(|fault| fault.is_overridden)
            || (setup.repairs.contains(&Remedy::RepairHost) && machine.crash.is_some());
        // A job that came past the cordon delays the preflight check, and `max_nodes` allows no substitute.
        let is_occupied = is_full && machine.job.is_some_and(|job| job.is_stray);
        // "The test waits until the node has no jobs" (docs/active-checks.md).
        let awaits_test =
            machine.job.is_some() && fleet.node(&machine.id).is_some_and(|one| one.awaits_test());
        // A machine with a command in progress counts toward the target, because a repair may take
        // longer than the time for which a pool may stay below its target.
        awaits_operator(machine, world)
            || fleet.open_commands_of(&machine.id).next().is_some()
            || has_stale_fault(machine, fleet)
            || seems_to_have_left(machine, world, fleet)
            || is_in_turn(machine, fleet)
            || is_occupied
            || awaits_test
            || if is_broken { is_kept } else { world.accepts_work(machine, fleet) }
    };
    let is_short = world.members(pool).filter(is_accounted_for).count() < target(fleet, pool);
    let message = || format!("{name} has been below its target size for no valid reason");
    (is_short && !cannot_launch).then(|| (Invariant::PoolsRecover, message()))
}
