use std::sync::Arc;

use navarch_fleet::{
    BreakerKey, Drain, FleetState, Instance, InstanceState, LogTime, Node, Repair, RepairAction,
    RepairStep, SchedulingState,
};
use navarch_proto::fleet::{
    HoldReplacement, KeepInstance, PoolSpec, RequestInstance, proposal::Kind,
};

use crate::{
    breaker::{breaker_check::BreakerCheck, failure_ratios::FEW},
    provisioning::shortage::{PAUSED, PlacementState, PurchasePlanner, above_target, as_noted},
    replacement::{
        candidate::{ReplacementCandidate, assess, retire},
        repairs,
    },
};

/// Of a pool's target, what may be out of service for replacement at once, percent, at least one machine.
const AT_ONCE_PERCENT: u32 = 20;
/// Of a pool's target, what may be replaced an hour, percent, at least one machine.
const PER_HOUR_PERCENT: u32 = 10;
const HOUR_MS: u64 = 3_600_000;

/// One look at all pools: what is replaced now, and why what should be is not.
pub(crate) struct ReplacementPlanner<'a, 's, N> {
    pub(crate) planner: &'a PurchasePlanner<'a>,
    pub(crate) breaker_check: &'a BreakerCheck<'s>,
    pub(crate) now_ms: u64,
    /// Mints the ids of orders.
    pub(crate) new_id: N,
    pub(crate) steps: Vec<Kind>,
}

/// What a pool may still begin.
struct Budget {
    at_once: usize,
    /// The same for lost machines, which are out of service already: drains of others do not hold them up.
    lost_at_once: usize,
    per_hour: usize,
    /// Machines that the maximum leaves room for.
    room: u32,
}

impl Budget {
    /// What may still go out of service at once.
    fn at_once_of(&self, case: &ReplacementCandidate<'_>) -> usize {
        if case.is_lost() { self.lost_at_once } else { self.at_once }
    }
}

/// How far a case has come.
enum Stage<'a> {
    /// Nothing was done.
    Fresh,
    /// Another machine is on its way in its place.
    Ordered(&'a Instance),
    /// It was drained for it, without a replacement that runs, because there was no room for one.
    Leaving,
    /// It stays, and its agent repairs it.
    Repairing(Repair),
    /// Its provider restarts it.
    Restarting,
}

impl<N: FnMut() -> String> ReplacementPlanner<'_, '_, N> {
    /// Plans for one pool, whose machines that should be replaced are `cases`.
    pub(crate) fn pool(&mut self, spec: &PoolSpec, mut cases: Vec<ReplacementCandidate<'_>>) {
        let fleet = self.planner.fleet;
        if fleet.pool(&spec.name).is_some_and(|pool| pool.paused) {
            // What has begun waits, too.
            let held = if cases.is_empty() { String::new() } else { PAUSED.to_owned() };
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
                    repairs::next_step(fleet, (case.node, *repair), self.now_ms)
                }
                Stage::Ordered(new) if serves(fleet, new) || case.leaves_soon(self.now_ms) => {
                    retire(case, self.now_ms)
                }
                Stage::Ordered(_) | Stage::Restarting => None,
            };
            // What has begun waits, too: the machine may be well.
            let is_checked = step.is_some() && !case.is_requested(self.now_ms);
            match is_checked.then(|| self.breaker_check.reason(case.node)).flatten() {
                Some(reason) => stopped = stopped.or(Some(reason)),
                None => self.steps.extend(step),
            }
        }
        let begun = cases.iter().zip(&stages).filter(|(case, stage)| {
            !matches!(stage, Stage::Fresh) && !waits_long(fleet, case.node, self.now_ms)
        });
        let lost = begun.clone().filter(|(case, _)| case.is_lost()).count();
        let budget = budget(fleet, spec, (begun.count(), lost), self.now_ms);
        let held = self.begin(spec, &fresh, budget);
        let held = stopped.or((!held.is_empty()).then_some(held));
        self.hold(spec, held.or_else(|| protected(&cases)).unwrap_or_default());
    }

    /// Begins what the budgets allow, and what an operator asked for; answers why the rest has to wait, or nothing.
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
                // It is given back, or another is. One that was ordered for it would be given back first, and ordered again.
                surplus -= 1;
                stopped =
                    "the pool is above its target: what it has too many of goes first".to_owned();
                continue;
            }
            if budget.at_once_of(case) == 0 {
                return "as many machines as may be at once are out of service".to_owned();
            }
            if budget.per_hour == 0 {
                return "as many machines as may be in an hour were replaced".to_owned();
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

    /// Drains a machine for its repair, orders another in its place, or, where there is no room for that, has it leave.
    fn begin_one<'p>(
        &mut self,
        spec: &'p PoolSpec,
        case: &ReplacementCandidate<'_>,
        placement: &mut PlacementState<'p>,
        budget: &mut Budget,
    ) -> Result<(), String> {
        let provider = case.instance.provider.as_str();
        if case.restart == Some(RepairStep::Due) && self.planner.restarts_machines(provider) {
            self.steps.push(repairs::restart(case.node, self.now_ms));
        } else if repairs::may_report_host(self.planner.fleet, case.node) {
            self.steps.push(repairs::faulty_host(self.planner.fleet, case.node));
        } else if !spec.auto_replace && case.restart.is_some() {
            // Its provider does not restart it, and nothing else is allowed.
        } else if case.repair.is_some_and(|repair| repair.action != RepairAction::Replace) {
            self.steps.push(repairs::drain(case.node, self.now_ms));
        } else if budget.room > 0 && !self.planner.is_sold_out(spec, placement) {
            let id = (self.new_id)();
            let order = self.planner.order(spec, &id, placement)?;
            self.steps.push(in_place_of(case, order));
            budget.room -= 1;
        } else {
            // Its own place is the one that can be had.
            self.steps.extend(retire(case, self.now_ms));
        }
        budget.at_once = budget.at_once.saturating_sub(1);
        budget.lost_at_once = budget.lost_at_once.saturating_sub(1);
        budget.per_hour = budget.per_hour.saturating_sub(1);
        Ok(())
    }

    /// Notes why machines of a pool are not replaced, once a reason, and that they are again.
    fn hold(&mut self, spec: &PoolSpec, reason: String) {
        let reason = as_noted(reason);
        let noted = self.planner.fleet.pool(&spec.name).map(|pool| &pool.replacement_held);
        if noted.is_some_and(|noted| **noted != *reason) {
            let pool = spec.name.clone();
            self.steps.push(Kind::HoldReplacement(HoldReplacement { pool, reason }));
        }
    }
}

/// Describes the first machine that its scheduler's report protects for more than a moment.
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
        // An operator's own drain begins nothing: budgets and a pause hold for it as for any other.
        SchedulingState::Draining(_) | SchedulingState::Active | SchedulingState::Cordoned => {
            Stage::Fresh
        }
    }
}

/// Whether a provider has been repairing the node's host for over an hour. That may take days, and must not use up the budgets.
fn waits_long(fleet: &FleetState, node: &Node, now_ms: u64) -> bool {
    let mut open = fleet.open_commands_of(node.id.as_str());
    open.any(|one| one.is_host_repair() && one.issued_at.plus_ms(HOUR_MS).as_ms() <= now_ms)
}

/// Whether a new machine can take the work of the one that it replaces.
fn serves(fleet: &FleetState, new: &Instance) -> bool {
    let node = fleet.node_of_instance(new.id.as_str());
    new.state == InstanceState::Running && node.is_none_or(|node| !node.awaits_preflight)
}

fn budget(
    fleet: &FleetState,
    spec: &PoolSpec,
    (begun, begun_lost): (usize, usize),
    now_ms: u64,
) -> Budget {
    let counts = fleet.pool_counts(&spec.name);
    let pool = fleet.pool(&spec.name);
    let target = pool.map_or(0, |pool| fleet.wanted_size(pool));
    let part = |percent: u32, default| {
        let percent = if percent == 0 { default } else { percent };
        (u64::from(target) * u64::from(percent) / 100).max(1)
    };
    // A machine that is gone before its successor runs is counted once, whatever of the two is seen.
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

/// Why so much of a pool is unhealthy, since whenever, that a person has to look first: one crashed job, or one bad rule,
/// can make a whole pool unhealthy, and that a new machine would not mend. Whoever forced the breaker of the pool or of
/// the fleet closed has looked.
fn mass(fleet: &FleetState, spec: &PoolSpec, now: LogTime) -> Option<String> {
    let breakers = [BreakerKey::pool(&spec.name), BreakerKey::fleet()];
    if breakers.iter().filter_map(|key| fleet.breaker(key)).any(|one| one.is_forced_closed(now)) {
        return None;
    }
    let unhealthy = |node: &&Arc<Node>| {
        let of_pool = node.pool.as_ref().is_some_and(|pool| pool.as_str() == spec.name);
        of_pool && node.stands_unhealthy()
    };
    let count = fleet.nodes_wanting_attention().filter(unhealthy).count();
    if count <= FEW {
        return None;
    }
    let all = fleet.nodes_in_pool(&spec.name).filter(|node| !node.is_gone()).count();
    let percent = fleet.settings().breaker_open_percent as usize;
    (count * 100 > all * percent).then(|| {
        format!(
            "more than {percent} % of the pool's nodes are unhealthy, which a new machine would \
             hardly mend: look, and uncordon the nodes that are well"
        )
    })
}

/// Machines whose replacement is ordered, and whose node is well again.
fn recovered(fleet: &FleetState, spec: &PoolSpec, now_ms: u64) -> Vec<Kind> {
    let well = |instance: &&Arc<Instance>| {
        let node = fleet.node_of_instance(instance.id.as_str());
        instance.is_being_replaced()
            && node.is_none_or(|node| assess(fleet, node, now_ms).is_none())
    };
    let keep = |instance: &Arc<Instance>| {
        Kind::KeepInstance(KeepInstance {
            instance_id: instance.id.as_str().to_owned(),
            reason: "its node is well again".to_owned(),
            instance_revision: instance.revision.0,
        })
    };
    fleet.instances_in_pool(&spec.name).filter(well).map(keep).collect()
}

fn in_place_of(case: &ReplacementCandidate<'_>, order: RequestInstance) -> Kind {
    Kind::RequestInstance(RequestInstance {
        replaces: case.instance.id.as_str().to_owned(),
        reason: format!("takes the place of {}: {}", case.instance.id, case.reason),
        ..order
    })
}
