use std::sync::Arc;

use navarch_fleet::{
    BreakerKey, Drain, FleetState, HOUR_MS, Instance, InstanceState, LogTime, Node, Repair,
    RepairAction, RepairStep, SchedulingState,
};
use navarch_proto::fleet::{HoldReplacement, PoolSpec, RequestInstance, proposal::Kind};
use navarch_provider::launch::PlacementState;

use super::{
    candidate::{ReplacementCandidate, assess, retire},
    repairs,
};
use crate::{
    breaker::{breaker_check::BreakerCheck, failure_ratios::FEW},
    compat::corrections,
    instance::launch::{launch_planner::LaunchPlanner, shortage::above_target},
    reasons::truncate_reason,
};

/// Default percentage of a pool's target that may be out of service for replacement concurrently.
/// At least one machine always may.
const AT_ONCE_PERCENT: u32 = 20;
/// Default percentage of a pool's target that may be replaced per hour. At least one machine always
/// may.
const PER_HOUR_PERCENT: u32 = 10;

/// Plans the next replacement steps for all pools, and records why any replacements are on hold.
pub(crate) struct ReplacementPlanner<'a, 's, N> {
    pub(crate) planner: &'a LaunchPlanner<'a>,
    pub(crate) breaker_check: &'a BreakerCheck<'s>,
    pub(crate) now_ms: u64,
    /// Generates instance IDs for launch requests.
    pub(crate) new_id: N,
    pub(crate) steps: Vec<Kind>,
}

/// A pool's remaining disruption budget.
struct Budget {
    at_once: usize,
    /// How many more lost machines may be replaced concurrently. Lost machines are already out of
    /// service, so drains of other machines do not count against this limit.
    lost_at_once: usize,
    per_hour: usize,
    /// The number of instances that can be launched before `max_nodes` is reached.
    room: u32,
}

impl Budget {
    /// Returns how many more replacements of this candidate's kind may start concurrently.
    fn at_once_of(&self, case: &ReplacementCandidate<'_>) -> usize {
        if case.is_lost() { self.lost_at_once } else { self.at_once }
    }
}

/// The progress of a candidate's repair or replacement.
enum Stage<'a> {
    /// No repair or replacement has started.
    Fresh,
    /// A replacement instance has been requested.
    Ordered(&'a Instance),
    /// The machine is being drained without a replacement, because the pool had no room for one.
    Leaving,
    /// The machine is being repaired in place.
    Repairing(Repair),
    /// The provider is restarting the machine.
    Restarting,
}

impl<N: FnMut() -> String> ReplacementPlanner<'_, '_, N> {
    /// Plans the repair or replacement of one pool's lost and unhealthy machines (`cases`).
    pub(crate) fn pool(&mut self, spec: &PoolSpec, mut cases: Vec<ReplacementCandidate<'_>>) {
        let fleet = self.planner.fleet;
        if let Some(pause) = fleet.pause_of(&spec.name) {
            // Pausing the pool also suspends replacements that are in progress.
            let held = if cases.is_empty() { String::new() } else { pause.cause().to_owned() };
            return self.hold(spec, held);
        }
        let counts = fleet.pool_counts(&spec.name);
        if counts.being_replaced > 0 {
            self.steps.extend(recovered(fleet, spec, self.now_ms));
        }
        cases.sort_by_key(ReplacementCandidate::urgency);
        let stages: Vec<_> = cases.iter().map(|case| stage(fleet, case)).collect();
        let (mut fresh, mut stopped) = (Vec::new(), None);
        let unprotected = cases.iter().zip(&stages).filter(|(case, _)| case.protection.is_none());
        for (case, stage) in unprotected {
            let step = match stage {
                Stage::Fresh if case.is_requested(self.now_ms) => {
                    fresh.push(case);
                    None
                }
                Stage::Fresh => {
                    match self.breaker_check.recorded(case.node) {
                        Some(reason) => stopped = stopped.or(Some(reason)),
                        None => fresh.push(case),
                    }
                    None
                }
                Stage::Leaving => retire(case, self.now_ms),
                Stage::Repairing(repair) => {
                    repairs::next_step(fleet, case.node, *repair, self.now_ms)
                }
                Stage::Ordered(new) if serves(fleet, new) || case.leaves_soon(self.now_ms) => {
                    retire(case, self.now_ms)
                }
                Stage::Ordered(_) | Stage::Restarting => None,
            };
            // An open breaker also suspends replacements that are in progress, because the machine
            // may be healthy.
            let is_checked = step.is_some() && !case.is_requested(self.now_ms);
            match is_checked.then(|| self.breaker_check.reason(case.node)).flatten() {
                Some(reason) => stopped = stopped.or(Some(reason)),
                None => self.steps.extend(step),
            }
        }
        let begun = cases.iter().zip(&stages).filter(|(case, stage)| {
            !matches!(stage, Stage::Fresh) && !is_long_repair(fleet, case.node, self.now_ms)
        });
        let lost = begun.clone().filter(|(case, _)| case.is_lost()).count();
        let budget = budget(fleet, spec, begun.count(), lost, self.now_ms);
        let held = self.begin(spec, &fresh, budget);
        let held = stopped.or((!held.is_empty()).then_some(held));
        self.hold(spec, held.or_else(|| protected(&cases)).unwrap_or_default());
    }

    /// Starts requested replacements and those that the disruption budget allows. Returns why the
    /// rest must wait, or an empty string.
    fn begin(
        &mut self,
        spec: &PoolSpec,
        fresh: &[&ReplacementCandidate<'_>],
        mut budget: Budget,
    ) -> String {
        if fresh.is_empty() {
            return String::new();
        }
        let fleet = self.planner.fleet;
        let mut placement = PlacementState::first(fleet, spec, self.planner.now);
        let now_ms = self.now_ms;
        let (requested, others): (Vec<_>, Vec<_>) =
            fresh.iter().partition(|case| case.is_requested(now_ms));
        for case in requested {
            if let Err(reason) = self.begin_one(spec, case, &mut placement, &mut budget) {
                return reason;
            }
        }
        if others.is_empty() {
            return String::new();
        }
        if let Some(mass) = mass(fleet, spec, LogTime::from_ms(self.now_ms)) {
            return mass;
        }
        let mut stopped = String::new();
        let mut surplus = above_target(fleet, spec);
        for case in others {
            if surplus > 0 {
                // The pool is above its target, so scale-down will remove a machine. A replacement
                // launched now would be the first machine removed, and would then be launched
                // again.
                surplus -= 1;
                stopped =
                    "the pool is above its target: surplus machines are removed first".to_owned();
                continue;
            }
            if budget.at_once_of(case) == 0 {
                return "disruption budget reached: too many machines are unavailable".to_owned();
            }
            if budget.per_hour == 0 {
                return "disruption budget reached: too many replacements in the last hour"
                    .to_owned();
            }
            if let Some(reason) = self.breaker_check.reason(case.node) {
                stopped = reason;
                continue;
            }
            if let Err(reason) = self.begin_one(spec, case, &mut placement, &mut budget) {
                return reason;
            }
        }
        stopped
    }

    /// Starts remediation for one candidate: a restart, a drain for repair, a replacement launch,
    /// or removal if there is no room for a replacement.
    fn begin_one(
        &mut self,
        spec: &PoolSpec,
        case: &ReplacementCandidate<'_>,
        placement: &mut PlacementState,
        budget: &mut Budget,
    ) -> Result<(), String> {
        let provider = case.instance.provider.as_str();
        if case.restart == Some(RepairStep::Due) && self.planner.restarts_machines(provider) {
            self.steps.push(repairs::restart(case.node, self.now_ms));
        } else if repairs::may_report_host(self.planner.fleet, case.node) {
            self.steps.push(repairs::faulty_host(self.planner.fleet, case.node));
        } else if !spec.auto_replace && case.restart.is_some() {
            // The provider cannot restart the machine and `auto_replace` is off, so nothing can be
            // done.
        } else if case.repair.is_some_and(|repair| repair.action != RepairAction::Replace) {
            self.steps.push(repairs::drain(case.node, self.now_ms));
        } else if budget.room > 0 && !self.planner.is_sold_out(spec, placement) {
            let id = (self.new_id)();
            let order =
                self.planner.request(spec, &id, placement).map_err(|hold| hold.to_string())?;
            self.steps.push(in_place_of(case, order));
            budget.room -= 1;
        } else {
            // At `max_nodes` or without provider capacity, the old machine is removed first.
            self.steps.extend(retire(case, self.now_ms));
        }
        budget.at_once = budget.at_once.saturating_sub(1);
        budget.lost_at_once = budget.lost_at_once.saturating_sub(1);
        budget.per_hour = budget.per_hour.saturating_sub(1);
        Ok(())
    }

    /// Sets or clears the reason why the pool's replacements are blocked, if it has changed.
    fn hold(&mut self, spec: &PoolSpec, reason: String) {
        let reason = truncate_reason(reason);
        let noted = self.planner.fleet.pool(&spec.name).map(|pool| &pool.replacement_held);
        if noted.is_some_and(|noted| **noted != *reason) {
            let pool = spec.name.clone();
            self.steps.push(Kind::HoldReplacement(HoldReplacement { pool, reason }));
        }
    }
}

/// Describes the first machine whose replacement is blocked by what its scheduler reports, ignoring
/// blocks that are only brief.
fn protected(cases: &[ReplacementCandidate<'_>]) -> Option<String> {
    cases.iter().find_map(|case| {
        let protection = case.protection.as_ref().filter(|one| !one.is_brief())?;
        Some(protection.describe(case.node))
    })
}

fn stage<'a>(fleet: &'a FleetState, case: &ReplacementCandidate<'a>) -> Stage<'a> {
    if let Some(new) = case.instance.replaced_by.as_ref().and_then(|id| fleet.instance(id.as_str()))
    {
        return Stage::Ordered(new);
    }
    match case.restart {
        Some(RepairStep::Due) => return Stage::Fresh,
        Some(_) => return Stage::Restarting,
        None => {}
    }
    match case.repair {
        Some(Repair { step: RepairStep::Due, .. }) => return Stage::Fresh,
        Some(repair) => return Stage::Repairing(repair),
        None => {}
    }
    match case.node.administrative {
        SchedulingState::Draining(Drain { for_verdict: true, .. })
        | SchedulingState::Terminated => Stage::Leaving,
        // A drain by an operator does not count as a started replacement, so the disruption budget
        // and pauses still apply.
        SchedulingState::Draining(_) | SchedulingState::Active | SchedulingState::Cordoned => {
            Stage::Fresh
        }
    }
}

/// Returns whether a provider has been repairing the node's host for over an hour. Such a repair
/// may take days and must not consume the disruption budget.
fn is_long_repair(fleet: &FleetState, node: &Node, now_ms: u64) -> bool {
    let mut open = fleet.open_commands_of(node.id.as_str());
    open.any(|one| one.is_host_repair() && one.issued_at.plus_ms(HOUR_MS).as_ms() <= now_ms)
}

/// Returns whether a replacement instance is running and has passed its preflight check.
fn serves(fleet: &FleetState, new: &Instance) -> bool {
    let node = fleet.node_of_instance(new.id.as_str());
    new.state == InstanceState::Running && node.is_none_or(|node| !node.awaits_preflight)
}

fn budget(
    fleet: &FleetState,
    spec: &PoolSpec,
    begun: usize,
    begun_lost: usize,
    now_ms: u64,
) -> Budget {
    let counts = fleet.pool_counts(&spec.name);
    let pool = fleet.pool(&spec.name);
    let target = pool.map_or(0, |pool| fleet.wanted_size(pool));
    let part = |percent: u32, default| {
        let percent = if percent == 0 { default } else { percent };
        (u64::from(target) * u64::from(percent) / 100).max(1)
    };
    // A machine that is terminated before its replacement runs is counted both as terminating and
    // as missing capacity. The larger count is used, so that the machine is counted only once.
    let booting = counts.provisioning + counts.pending_registration;
    let short = target.saturating_sub(counts.size());
    let on_the_way = (booting + short).saturating_sub(counts.being_replaced);
    let going = counts.terminating + counts.failed_with_machine;
    let out = on_the_way.max(going) as usize;
    let an_hour_ago = |at: &&LogTime| at.plus_ms(HOUR_MS).as_ms() > now_ms;
    let replaced = pool.map_or(0, |pool| pool.replaced_at.iter().filter(an_hour_ago).count());
    let left =
        |limit: u64, used: usize| usize::try_from(limit).unwrap_or(usize::MAX).saturating_sub(used);
    let at_once = part(spec.replace_at_once_percent, AT_ONCE_PERCENT);
    Budget {
        at_once: left(at_once, out + begun),
        lost_at_once: left(at_once, out + begun_lost),
        per_hour: left(part(spec.replace_per_hour_percent, PER_HOUR_PERCENT), replaced + begun),
        room: spec.max_nodes.saturating_sub(counts.occupancy()),
    }
}

/// Returns a reason to block replacements if so many of a pool's nodes are unhealthy that an
/// operator should investigate first. One crashed job or bad rule can mark a whole pool unhealthy,
/// and new machines would not fix that. Forcing the pool or fleet breaker closed unblocks them.
fn mass(fleet: &FleetState, spec: &PoolSpec, now: LogTime) -> Option<String> {
    let breakers = [BreakerKey::pool(&spec.name), BreakerKey::fleet()];
    if breakers.iter().filter_map(|key| fleet.breaker(key)).any(|one| one.is_forced_closed(now)) {
        return None;
    }
    let unhealthy = |node: &&Arc<Node>| {
        let of_pool = node.pool.as_ref().is_some_and(|pool| pool.as_str() == spec.name);
        of_pool && node.has_unhealthy_verdict()
    };
    let count = fleet.inactive_nodes().filter(unhealthy).count();
    if count <= FEW {
        return None;
    }
    let all = fleet.nodes_in_pool(&spec.name).filter(|node| !node.is_gone()).count();
    let percent = fleet.settings().breaker_open_percent as usize;
    (count * 100 > all * percent).then(|| {
        format!(
            "more than {percent} % of the pool's nodes are unhealthy, which new machines are \
             unlikely to fix: investigate, and uncordon the healthy nodes"
        )
    })
}

/// Returns proposals that cancel the replacement of instances whose node has recovered.
fn recovered(fleet: &FleetState, spec: &PoolSpec, now_ms: u64) -> Vec<Kind> {
    let well = |instance: &&Arc<Instance>| {
        let node = fleet.node_of_instance(instance.id.as_str());
        instance.is_being_replaced()
            && node.is_none_or(|node| assess(fleet, node, now_ms).is_none())
    };
    fleet.instances_in_pool(&spec.name).filter(well).map(|one| corrections::keep(one)).collect()
}

fn in_place_of(case: &ReplacementCandidate<'_>, order: RequestInstance) -> Kind {
    Kind::RequestInstance(RequestInstance {
        replaces: case.instance.id.as_str().to_owned(),
        reason: format!("replaces {}: {}", case.instance.id, case.reason),
        ..order
    })
}
