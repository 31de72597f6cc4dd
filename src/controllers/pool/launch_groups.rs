//! Gives a multi-node job all of its machines, or stops paying for some of them.
//!
//! A pool's free machines are assigned to the waiting jobs in the scheduler's order, so at most one
//! job has only a part of its machines. This controller launches and terminates nothing: a released
//! group lowers the pool's demand, and an ordinary scale-down follows.

use std::{sync::Arc, time::Duration};

use async_trait::async_trait;
use navarch_fleet::{
    EventKind, FleetState, Instance, LogTime, Pool, doubled_delay_ms, gang_timeout_ms,
    launch_group_cost, launch_group_deadline, scales_by_demand,
};
use navarch_proto::fleet::{
    GroupRelease, LaunchGroup, LaunchGroups, LaunchZone, PoolDemand, PoolSpec, RecordLaunchGroups,
    WaitingGang, proposal::Kind,
};
use navarch_store::leader::{Controller, LeaderSession, Report};

use crate::{
    instance::launch::launch_planner::LaunchPlanner,
    periods::{BUSY_PERIOD, IDLE_PERIOD},
    provider::providers::Providers,
    reasons::truncate_reason,
    scheduler::{
        demand::MAX_GANGS,
        occupation::{Availability, Occupation},
        schedulers::{SchedulerAnswer, Schedulers},
        view::SchedulerView,
    },
};

/// How long a group waits for its machines to leave a full zone, before it continues in that zone.
const MOVE_TIMEOUT_MS: u64 = 300_000;

/// The controller that fills, moves and releases each pool's launch group.
pub(crate) struct LaunchGroupController {
    pub(crate) providers: Arc<Providers>,
    pub(crate) schedulers: Schedulers,
}

/// Plans the next state of one pool's launch groups.
struct Planner<'a> {
    fleet: &'a FleetState,
    providers: &'a Providers,
    spec: &'a PoolSpec,
    pool: &'a Pool,
    view: &'a SchedulerView,
    demand: &'a PoolDemand,
    now: LogTime,
}

impl<'a> Planner<'a> {
    /// Returns the groups after one step, and the reason if that step releases or resumes one.
    fn plan(&self) -> (LaunchGroups, String) {
        let (active, deferred) = (self.pool.active_group(), self.pool.deferred_group());
        let deferred = match deferred.map(|group| (group, self.still_deferred(group))) {
            None => None,
            Some((group, None)) => {
                let reason = format!("{} no longer waits for machines", group.job);
                return (LaunchGroups { active: active.cloned(), deferred: None }, reason);
            }
            Some((_, Some(group))) if self.is_due(&group) => return next_attempt(group),
            Some((_, group)) => group,
        };
        if let Some(group) = active.filter(|group| group.release.is_some()) {
            let (group, reason) = self.continue_move(group);
            return (LaunchGroups { active: Some(group), deferred }, reason);
        }
        let Some(mut group) = self.fill(active) else {
            return (LaunchGroups { active: None, deferred }, String::new());
        };
        let has = format!("{} has {} of {} machines", group.job, group.members.len(), group.nodes);
        if let Some(zone) = self.zone_to_leave(&group) {
            let reason = format!("{has} in {}; releasing them to try another zone", group.zone);
            group.full_zones.push(zone);
            group.release = Some(self.release(&group, 1, MOVE_TIMEOUT_MS));
            return (LaunchGroups { active: Some(group), deferred }, reason);
        }
        if let Some(timeout_ms) = gang_timeout_ms(self.spec).filter(|_| self.is_overdue(&group)) {
            // The new limit is lower, so it also covers the jobs that were already deferred.
            group.attempt = group.attempt.max(deferred.map_or(0, |one| one.attempt));
            let delay_ms = doubled_delay_ms(timeout_ms, group.attempt.saturating_sub(1));
            group.release = Some(self.release(&group, member_count(&group), delay_ms));
            let reason = format!("{has} after workload.gang_timeout; releasing them");
            return (LaunchGroups { active: None, deferred: Some(group) }, reason);
        }
        (LaunchGroups { active: Some(group), deferred }, String::new())
    }

    fn release(&self, group: &LaunchGroup, gang_limit: u32, delay_ms: u64) -> GroupRelease {
        GroupRelease {
            gang_limit,
            obtained: member_count(group),
            until_ms: self.now.plus_ms(delay_ms).as_ms(),
            cause: self.pool.held_reason.to_string(),
        }
    }

    /// Returns the waiting multi-node jobs that count toward the demand, in the scheduler's order.
    fn counted_gangs(&self) -> impl Iterator<Item = &'a WaitingGang> + use<'a> {
        let limit = self.pool.gang_limit().unwrap_or(u32::MAX);
        self.demand.gangs.iter().filter(move |gang| gang.nodes <= limit)
    }

    /// Returns the waiting jobs that a released group keeps out of the demand.
    fn deferred_gangs(&self, group: &LaunchGroup) -> Vec<&'a WaitingGang> {
        let limit = group.release.as_ref().map_or(u32::MAX, |one| one.gang_limit);
        self.demand.gangs.iter().filter(|gang| gang.nodes > limit).collect()
    }

    fn live(&self) -> Vec<&'a Instance> {
        let all = self.fleet.instances_in_pool(&self.spec.name);
        all.map(|one| &**one).filter(|one| one.is_live()).collect()
    }

    fn members(&self, group: &LaunchGroup) -> Vec<&'a Instance> {
        group.members.iter().filter_map(|id| self.fleet.instance(id)).map(|one| &**one).collect()
    }

    /// Returns the machines that waiting jobs can use, with the ready ones first.
    fn free(&self) -> Vec<(Availability, &'a Instance)> {
        let rank = |one: &'a Instance| Some((self.view.availability(self.fleet, one)?, one));
        let mut free: Vec<_> = self.live().into_iter().filter_map(rank).collect();
        free.sort_by_key(|(availability, _)| *availability);
        free
    }

    /// Returns the group of the first job for which too few nodes are ready.
    fn fill(&self, before: Option<&LaunchGroup>) -> Option<LaunchGroup> {
        let free = self.free();
        let ready = free.iter().filter(|(one, _)| *one == Availability::Ready).count();
        let (mut gangs, mut taken) = (self.counted_gangs().peekable(), 0);
        while let Some(gang) = gangs.next_if(|gang| taken + gang.nodes as usize <= ready) {
            taken += gang.nodes as usize;
        }
        let gang = *gangs.peek()?;
        let members = free.iter().skip(taken).take(gang.nodes as usize);
        let members: Vec<&Instance> = members.map(|(_, one)| *one).collect();
        // A job that takes over another's idle machines also takes over their timeout.
        let before = before.filter(|group| {
            gangs.any(|gang| gang.job == group.job)
                || members.iter().any(|one| group.members.iter().any(|id| id == one.id.as_str()))
        });
        let new = LaunchGroup { attempt: 1, since_ms: self.now.as_ms(), ..LaunchGroup::default() };
        let mut group = self.with_members(before.unwrap_or(&new), &members);
        (group.job, group.nodes) = (gang.job.clone(), gang.nodes);
        group.zone = common_zone(&members).to_owned();
        // An earlier job that takes the idle machines may never start, so the timeout runs on.
        let has_lent = !free.is_empty() && gang_timeout_ms(self.spec).is_some();
        if (members.is_empty() && !has_lent) || self.is_suspended() {
            group.billed_since_ms = 0;
        } else if group.billed_since_ms == 0 && !members.is_empty() && !self.awaits_cooldown() {
            group.billed_since_ms = self.now.as_ms();
        }
        Some(group)
    }

    /// Returns the group with other members, and with the cost of the earlier ones added up.
    fn with_members(&self, group: &LaunchGroup, members: &[&Instance]) -> LaunchGroup {
        let mut ids: Vec<String> = members.iter().map(|one| one.id.to_string()).collect();
        ids.sort();
        // After a release, the machines that the pool keeps anyway are no longer the group's cost.
        let shrinks = self.fleet.pool_counts(&self.spec.name).size() > self.minimum_size();
        let leaves = |one: &Instance| !one.is_live() || (shrinks && !self.stays(one));
        let billed = members.iter().filter(|one| group.release.is_none() || leaves(one));
        let prices: Vec<_> = billed.map(|one| self.fleet.price_of(one)).collect();
        let dollars_an_hour = prices.iter().flatten().fold(0.0, |sum, price| sum + price.per_hour);
        if ids == group.members && f64::abs(dollars_an_hour - group.dollars_an_hour) < 0.005 {
            return group.clone();
        }
        LaunchGroup {
            members: ids,
            nano_dollars: launch_group_cost(group, self.now),
            counted_ms: self.now.as_ms(),
            dollars_an_hour,
            has_unknown_price: group.has_unknown_price || prices.iter().any(Option::is_none),
            ..group.clone()
        }
    }

    /// Returns a released group without the members that are gone or have found other work.
    fn with_remaining_members(&self, group: &LaunchGroup) -> LaunchGroup {
        let mut members = self.members(group);
        members.retain(|one| {
            one.may_have_machine() && self.view.occupation(self.fleet, one) != Occupation::Busy
        });
        self.with_members(group, &members)
    }

    /// Returns whether an operator keeps the pool's size from following its demand.
    fn is_suspended(&self) -> bool {
        self.fleet.is_paused(&self.spec.name)
            || self.fleet.pool_restriction(&self.spec.name).is_some()
            || self.pool.hold_until > Some(self.now)
    }

    /// Returns whether the missing machines have not been requested because of a cooldown.
    fn awaits_cooldown(&self) -> bool {
        self.pool.cooldown.up > Some(self.now)
            && self.pool.held_reason.is_empty()
            && self.pool.target < self.demand.nodes.unwrap_or(0).min(self.spec.max_nodes)
    }

    /// Returns whether the pool may launch a whole group, even after the time that a move takes.
    fn may_grow(&self) -> bool {
        let (name, times) = (&self.spec.name, [self.now, self.now.plus_ms(MOVE_TIMEOUT_MS)]);
        !self.is_suspended()
            && self.fleet.pool_stopped_by(name, self.now).is_none()
            && !times.into_iter().any(|at| self.fleet.is_held_by_cost(name, at))
    }

    /// Returns the number of machines that the pool keeps without any demand.
    fn minimum_size(&self) -> u32 {
        self.spec.min_nodes + self.fleet.wanted_spares(&self.spec.name, self.spec.min_nodes)
    }

    /// Returns whether releasing a group would not free the pool from this machine.
    fn stays(&self, instance: &Instance) -> bool {
        !instance.reservation.is_empty()
            || self.view.occupation(self.fleet, instance) >= Occupation::Busy
    }

    /// Returns the group's zone if it is full, only the group ties the pool to it, and another zone
    /// is untried. A launch with an unknown result is live but no member, so it prevents a move.
    fn zone_to_leave(&self, group: &LaunchGroup) -> Option<LaunchZone> {
        launch_group_deadline(group, self.spec).filter(|_| self.spec.single_zone)?;
        let live = self.live();
        let of_gangs = self.counted_gangs().map(|gang| gang.nodes).fold(0, u32::saturating_add);
        // Waiting single-node jobs would keep some of the machines.
        let has_small_jobs =
            self.demand.nodes > Some(of_gangs) && self.counted_gangs().count() < MAX_GANGS;
        let is_tied = self.minimum_size() > 0
            || live.len() > group.members.len()
            || live.iter().any(|one| self.stays(one))
            || has_small_jobs;
        let member = live.first().filter(|_| !is_tied && self.may_grow())?;
        let zone = LaunchZone {
            provider: member.provider.to_string(),
            region: member.region.to_string(),
            zone: member.zone.to_string(),
        };
        let planner = LaunchPlanner::new(self.fleet, self.providers, self.now);
        (!group.full_zones.contains(&zone) && planner.should_leave(self.spec, &zone))
            .then_some(zone)
    }

    /// Ends a move once the zone is empty, or once it is clear that it will not be.
    fn continue_move(&self, group: &LaunchGroup) -> (LaunchGroup, String) {
        let (mut group, live) = (self.with_remaining_members(group), self.live());
        let reason = if live.is_empty() {
            group = LaunchGroup { billed_since_ms: 0, ..self.with_members(&group, &[]) };
            format!("{} has left {}; launching in another zone", group.job, group.zone)
        } else if live.iter().any(|one| self.stays(one)) {
            // The group may try again when that machine is free.
            group.full_zones.pop();
            format!("{} stays in {}, where a machine is now in use", group.job, group.zone)
        } else if self.has_waited(&group) {
            format!("{} stays in {}, where the pool still has machines", group.job, group.zone)
        } else {
            return (group, String::new());
        };
        (LaunchGroup { release: None, ..group }, reason)
    }

    fn has_waited(&self, group: &LaunchGroup) -> bool {
        group.release.as_ref().is_none_or(|one| one.until_ms <= self.now.as_ms())
    }

    /// Returns whether a group has timed out, and releasing it would save anything.
    fn is_overdue(&self, group: &LaunchGroup) -> bool {
        let counts = self.fleet.pool_counts(&self.spec.name);
        let launched = counts.size().saturating_sub(counts.provisioning);
        let is_launching =
            self.pool.held_reason.is_empty() && launched < self.fleet.wanted_size(self.pool);
        launch_group_deadline(group, self.spec).is_some_and(|at| at <= self.now)
            && !is_launching
            && launched > self.minimum_size()
            && self.members(group).iter().any(|one| !self.stays(one))
    }

    /// Updates a deferred group. Returns `None` if no job waits for its next attempt.
    fn still_deferred(&self, group: &LaunchGroup) -> Option<LaunchGroup> {
        let gangs = self.deferred_gangs(group);
        let gang = gangs.iter().find(|gang| gang.job == group.job).or(gangs.first())?;
        let (job, nodes) = (gang.job.clone(), gang.nodes);
        Some(LaunchGroup { job, nodes, ..self.with_remaining_members(group) })
    }

    /// Returns whether a deferred group's delay is over, and nothing but capacity is in its way.
    fn is_due(&self, group: &LaunchGroup) -> bool {
        let in_use = |one: &&Instance| self.view.occupation(self.fleet, one) == Occupation::Busy;
        let busy = self.live().into_iter().filter(in_use).count();
        let fits = |gang: &WaitingGang| {
            gang.nodes.min(self.spec.max_nodes) as usize + busy <= self.spec.max_nodes as usize
        };
        (self.has_waited(group) || gang_timeout_ms(self.spec).is_none())
            && self.pool.active_group().is_none_or(|one| one.release.is_none())
            && self.may_grow()
            && self.deferred_gangs(group).into_iter().any(fits)
    }
}

fn next_attempt(group: LaunchGroup) -> (LaunchGroups, String) {
    let attempt = group.attempt.saturating_add(1);
    let reason = format!("attempt {attempt} to launch {} machines for {}", group.nodes, group.job);
    let group =
        LaunchGroup { attempt, release: None, billed_since_ms: 0, full_zones: Vec::new(), ..group };
    (LaunchGroups { active: Some(group), deferred: None }, reason)
}

fn member_count(group: &LaunchGroup) -> u32 {
    u32::try_from(group.members.len()).unwrap_or(u32::MAX)
}

/// Returns the zone, or else the region, that all machines are in. It is empty if they differ.
fn common_zone<'a>(machines: &[&'a Instance]) -> &'a str {
    let name = |one: &'a Instance| if one.zone.is_empty() { &*one.region } else { &*one.zone };
    let mut names = machines.iter().copied().map(name);
    names.next().filter(|first| names.all(|other| other == *first)).unwrap_or_default()
}

impl LaunchGroupController {
    /// Plans one pool. Its groups do not change while its scheduler does not respond.
    fn plan(&self, fleet: &FleetState, spec: &PoolSpec, now: LogTime) -> Option<Kind> {
        let pool = fleet.pool(&spec.name).filter(|_| scales_by_demand(spec))?;
        let SchedulerAnswer::Fresh(view) = self.schedulers.of(fleet, &pool.name, now.as_ms())
        else {
            return None;
        };
        let demand = view.demands.get(&spec.name)?;
        if demand.gangs.is_empty() && pool.launch_groups.is_none() {
            return None;
        }
        let planner =
            Planner { fleet, providers: &self.providers, spec, pool, view: &view, demand, now };
        let (groups, reason) = planner.plan();
        let is_same = groups.active.as_ref() == pool.active_group()
            && groups.deferred.as_ref() == pool.deferred_group();
        (!is_same).then(|| {
            Kind::RecordLaunchGroups(RecordLaunchGroups {
                pool: spec.name.clone(),
                pool_revision: pool.revision.0,
                groups: Some(groups),
                reason: truncate_reason(reason),
            })
        })
    }
}

#[async_trait]
impl Controller for LaunchGroupController {
    fn name(&self) -> &'static str {
        "launch-groups"
    }

    fn period(&self, fleet: &FleetState, _: u64) -> Duration {
        let is_busy = fleet.pools().any(|pool| pool.active_group().is_some());
        if is_busy { BUSY_PERIOD } else { IDLE_PERIOD }
    }

    fn trigger_events(&self) -> &'static [EventKind] {
        &[EventKind::PoolDemandReported, EventKind::CapacityBackoff]
    }

    async fn reconcile(&mut self, leader: &LeaderSession) -> Report {
        let mut report = Report::default();
        let (fleet, now) = (leader.view().fleet, LogTime::from_ms(leader.now_ms()));
        let pools = fleet.spec().map_or(&[][..], |spec| &spec.pools);
        let steps: Vec<_> = pools.iter().filter_map(|one| self.plan(&fleet, one, now)).collect();
        let _ = leader.apply_steps(steps, &mut report).await;
        report
    }
}

#[cfg(test)]
#[path = "launch_groups_test.rs"]
mod tests;
