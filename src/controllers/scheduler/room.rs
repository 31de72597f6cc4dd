//! The rule for every eviction that Navarch itself plans: a working replica leaves only if it has room elsewhere.

use std::{
    cell::LazyCell,
    collections::{BTreeMap, BTreeSet, HashSet},
};

use navarch_fleet::{Cause, FleetState, JobRule, Node, SchedulingState};
use navarch_scheduler::{Room, SchedulerNode, Work};

use super::{occupation::Availability, view::SchedulerView};

/// Which of a pool's machines could be emptied together.
#[derive(Default)]
pub(crate) struct Vacancies<'a> {
    /// The IDs of the busy nodes that have only replicas, all with room on the machines that stay.
    pub(crate) movable: BTreeSet<&'a str>,
    /// The nodes that have or are about to get a Pod without room elsewhere, with that Pod's ID.
    pub(crate) crowded: BTreeMap<&'a str, &'a str>,
    /// The number of machines that the pool's Pods need.
    pub(crate) needed: u32,
}

/// Returns whether a pool's surplus is the autoscaler's decision, and not an operator's.
pub(crate) fn shrinks_by_itself(fleet: &FleetState, pool: &str) -> bool {
    !fleet.is_retiring(pool) && fleet.pool(pool).is_some_and(|pool| pool.scaled_down_at.is_none())
}

/// Returns whether the replicas of a node stay until they have room.
pub(super) fn needs_room(fleet: &FleetState, node: &Node) -> bool {
    JobRule::Room.is_enforced()
        && node.operator_hold().is_none_or(|hold| hold.drain.is_none())
        && node.operation().is_some_and(|operation| match operation.cause {
            Cause::Planned => true,
            Cause::ScaleDown => {
                node.pool.as_ref().is_some_and(|pool| shrinks_by_itself(fleet, pool.as_str()))
            }
            _ => false,
        })
}

/// Returns whether a node's replicas are on their way out.
fn is_leaving(node: &Node, seen: &SchedulerNode) -> bool {
    matches!(node.scheduling_state, SchedulingState::Draining(_))
        && seen.work.iter().any(|job| job.is_movable)
}

/// Returns whether an eviction loses nothing of a Pod. A Job would lose its progress.
fn is_replica(job: &Work) -> bool {
    job.is_movable
        && !job.has_returned
        && job.owner.as_ref().is_none_or(|owner| owner.kind != "Job")
}

impl SchedulerView {
    fn room(&self, fleet: &FleetState) -> Room<'_> {
        let closing = fleet
            .inactive_nodes()
            .filter_map(|node| Some(self.node(node.id.as_str())?.name.as_str()));
        Room::new(&self.snapshot, &closing.collect())
    }

    /// Notes which replicas of the draining nodes have room. Pods that are waiting already go first, and
    /// then those that leave even without room.
    pub(super) fn note_room(&mut self, fleet: &FleetState) {
        let mut leaving: Vec<_> =
            self.matched(fleet).filter(|(node, seen)| is_leaving(node, seen)).collect();
        if leaving.is_empty() {
            return;
        }
        leaving.sort_by_key(|(node, _)| needs_room(fleet, node));
        let assessed = leaving.iter().map(|(node, _)| node.id.to_string()).collect();
        let (mut room, mut placed, mut largest) = (self.room(fleet), HashSet::new(), 0);
        let waiting = self.snapshot.waiting.iter().filter(|work| work.not_for_machines.is_none());
        waiting.for_each(|work| room.reserve(work));
        for (node, seen) in leaving {
            let is_held_up =
                self.evicted.get(node.id.as_str()).is_some_and(|one| one.refusal.is_some());
            let evicts_now =
                needs_room(fleet, node) && seen.cordoned_by_us.is_some() && !is_held_up;
            for job in seen.replicas().into_iter().filter(|job| room.take(job)) {
                placed.insert(job.id.clone());
                largest = largest.max(if evicts_now { job.gpus } else { 0 });
            }
        }
        (self.largest_leaving, self.room_assessed) = (largest, assessed);
        for job in self.snapshot.nodes.iter_mut().flat_map(|seen| &mut seen.work) {
            job.fits_elsewhere |= placed.contains(&job.id);
        }
    }

    /// Returns a replica that keeps a node's drain from ending, because it has no room.
    pub(crate) fn lacks_room(&self, fleet: &FleetState, node: &Node) -> Option<&Work> {
        let seen = self
            .node(node.id.as_str())
            .filter(|seen| is_leaving(node, seen) && needs_room(fleet, node))?;
        // The drain may have begun after this poll.
        self.room_assessed.get(node.id.as_str())?;
        seen.work.iter().find(|job| job.needs_place() && !job.fits_elsewhere)
    }

    /// Says that a replica has no room, unless a machine of its pool is about to offer some.
    pub(super) fn room_obstacle(&self, fleet: &FleetState, node: &Node) -> Option<String> {
        let replica = self.lacks_room(fleet, node)?;
        if let Some(doubt) = &replica.doubt {
            // `navarch drain` would put the node into maintenance, which a rollout skips.
            let (id, name) = (&replica.id, replica.handle.replacen('/', " ", 1));
            return Some(format!(
                "{id} may not start on another node, because it {doubt}; to evict it anyway, run \
                 `kubectl delete pod -n {name}`"
            ));
        }
        let mut machines = node.pool.iter().flat_map(|pool| fleet.instances_in_pool(pool.as_str()));
        let is_coming = machines.any(|one| {
            one.is_live() && self.availability(fleet, one) == Some(Availability::Starting)
        });
        (!is_coming).then(|| {
            format!(
                "{} has no room on another node; add a machine, or lower the number of replicas",
                replica.id
            )
        })
    }

    /// Empties a pool's machines on paper, from the least used one up. The replicas of draining nodes
    /// get their room first.
    pub(crate) fn vacancies<'a>(&'a self, fleet: &'a FleetState, pool: &'a str) -> Vacancies<'a> {
        let listed = |node: &'a Node| Some((node, self.node(node.id.as_str())?));
        let nodes = fleet.nodes_in_pool(pool).filter(|node| !node.is_gone());
        let mut own: Vec<_> = nodes.filter_map(|node| listed(node)).collect();
        let mut found = Vacancies::default();
        // The successor of a Pod needs a machine too. A Slurm job or a bare Pod has none.
        let has_pods = |seen: &SchedulerNode| seen.work.iter().any(|job| job.owner.is_some());
        let draining = fleet
            .inactive_nodes()
            .filter_map(|node| listed(node))
            .filter(|(node, seen)| is_leaving(node, seen));
        let mut room = LazyCell::new(|| self.room(fleet));
        let mut results: BTreeMap<_, _> =
            draining.map(|(node, seen)| (&node.id, room.vacate(seen))).collect();
        if results.is_empty()
            && self.snapshot.arriving.is_empty()
            && !own.iter().any(|(_, seen)| has_pods(seen))
        {
            return found;
        }
        own.sort_by_cached_key(|(_, seen)| (!seen.work.is_empty(), seen.used_gpus()));
        for (node, seen) in own {
            let id = node.id.as_str();
            let can_leave = seen.protection.is_none()
                && node.operator_hold().is_none()
                && seen.work.iter().all(is_replica);
            let result = results.remove(&node.id).or_else(|| can_leave.then(|| room.vacate(seen)));
            // A rollout's node returns to service, and is then the room for the next one.
            let returns = node.operation().is_some_and(|one| one.cause == Cause::Planned);
            found.crowded.extend(result.and_then(Result::err).map(|pod| (id, pod)));
            if result == Some(Ok(())) && can_leave && !returns && !seen.work.is_empty() {
                found.movable.insert(id);
            }
            let is_needed =
                found.crowded.contains_key(id) || (has_pods(seen) && !found.movable.contains(id));
            found.needed += u32::from(is_needed || returns);
        }
        found
    }
}
