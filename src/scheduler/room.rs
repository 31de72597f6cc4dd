//! Finds places for replicas on a scheduler's present nodes.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, HashMap, HashSet},
};

use crate::{
    Requirement, Resources, SchedulerNode, Snapshot, WaitingWork, Work,
    waiting::{add, subtract},
};

/// The ID of a Pod, and what it needs.
type Guest<'a> = (&'a str, &'a WaitingWork);

/// A node that accepts work, with the Pods that are planned for it.
struct Place<'a> {
    node: &'a SchedulerNode,
    guests: Vec<Guest<'a>>,
    /// What the guests take.
    taken: Resources,
    is_vacated: bool,
}

impl Place<'_> {
    fn holds(&self, work: &WaitingWork) -> bool {
        let Some(shape) = self.node.shape.as_ref().filter(|_| !self.is_vacated) else {
            return false;
        };
        let amount = |all: &Resources, name: &String| all.get(name).copied().unwrap_or(0);
        let used = |name| amount(&self.node.used, name).saturating_add(amount(&self.taken, name));
        work.per_node.iter().all(|(name, needed)| {
            amount(&shape.resources, name).saturating_sub(used(name)) >= *needed
        }) && work.spread.iter().all(|(group, most)| used(group) < *most)
            && shape.taints.iter().all(|taint| work.tolerations.iter().any(|one| one.covers(taint)))
            && self.node.matches(&work.node_selector)
    }
}

/// The free resources of a snapshot's nodes. Each place is given away once, on the fullest node that has one.
pub struct Room<'a> {
    places: Vec<Place<'a>>,
    /// The index of each place, by its node's name.
    indexes: HashMap<&'a str, usize>,
    /// For each kind of Pod, the places before this index are too small. That keeps the run time linear.
    first: BTreeMap<&'a WaitingWork, usize>,
}

impl<'a> Room<'a> {
    /// Returns the room that is left once the [arriving](Snapshot::arriving) Pods have theirs. The nodes
    /// named in `closing` are about to be cordoned.
    pub fn new(snapshot: &'a Snapshot, closing: &HashSet<&str>) -> Self {
        let is_open = |node: &&SchedulerNode| {
            [&node.cordoned_by_us, &node.cordoned_by_others, &node.not_ready, &node.maintenance]
                .iter()
                .all(|one| one.is_none())
                && !closing.contains(node.name.as_str())
        };
        let place =
            |node| Place { node, guests: Vec::new(), taken: Resources::new(), is_vacated: false };
        let mut places: Vec<_> = snapshot.nodes.iter().filter(is_open).map(place).collect();
        places.sort_by_cached_key(|one| Reverse(one.node.used_gpus()));
        let indexes =
            places.iter().enumerate().map(|(at, one)| (one.node.name.as_str(), at)).collect();
        let mut room = Self { places, indexes, first: BTreeMap::new() };
        snapshot.arriving.iter().for_each(|work| room.reserve(work));
        room
    }

    /// Gives places to as many of the pending Pods as have one.
    pub fn reserve(&mut self, work: &'a WaitingWork) {
        for _ in 0..work.count {
            if self.place((&work.id, work), None).is_none() {
                return;
            }
        }
    }

    /// Gives a place to the successor of a replica on a cordoned node, and returns whether it has one.
    pub fn take(&mut self, replica: &'a Work) -> bool {
        match replica.successor.as_deref() {
            Some(successor) => self.place((&replica.id, successor), None).is_some(),
            None => replica.fits_elsewhere,
        }
    }

    /// Moves a node's replicas and its guests to other nodes, and gives no more places on it.
    ///
    /// # Errors
    ///
    /// Returns the ID of a Pod that has no other place, or whose room is in [doubt](Work::doubt). Nothing is moved then.
    pub fn vacate(&mut self, node: &'a SchedulerNode) -> Result<(), &'a str> {
        let own = self.indexes.get(node.name.as_str()).copied();
        let mut leaving = own.map_or_default(|at| self.places[at].guests.clone());
        for replica in node.replicas() {
            match replica.successor.as_deref() {
                Some(successor) => leaving.push((replica.id.as_str(), successor)),
                None if replica.fits_elsewhere => {}
                None => return Err(&replica.id),
            }
        }
        let mut used = Vec::new();
        for guest in leaving {
            let Some(at) = self.place(guest, own) else {
                used.into_iter().for_each(|at| self.remove_last_guest(at));
                return Err(guest.0);
            };
            used.push(at);
        }
        if let Some(at) = own {
            self.places[at].is_vacated = true;
        }
        Ok(())
    }

    fn place(&mut self, guest: Guest<'a>, except: Option<usize>) -> Option<usize> {
        let (work, places) = (guest.1, &mut self.places);
        let first = self.first.entry(work).or_default();
        *first += places[*first..].iter().take_while(|one| !one.holds(work)).count();
        let at =
            (*first..places.len()).find(|at| Some(*at) != except && places[*at].holds(work))?;
        add(&mut places[at].taken, &work.takes());
        places[at].guests.push(guest);
        Some(at)
    }

    fn remove_last_guest(&mut self, at: usize) {
        let place = &mut self.places[at];
        if let Some((_, work)) = place.guests.pop() {
            subtract(&mut place.taken, &work.takes(), 1);
        }
        self.first.values_mut().for_each(|first| *first = at.min(*first));
    }
}

impl SchedulerNode {
    /// Returns whether the node matches a [selector](WaitingWork::node_selector).
    pub(crate) fn matches(&self, selector: &[Vec<Requirement>]) -> bool {
        let allows = |one: &Requirement| match &*one.key {
            "metadata.name" => one.allows(Some(&self.name)),
            key => one.allows(self.labels.get(key).map(String::as_str)),
        };
        selector.is_empty() || selector.iter().any(|term| term.iter().all(allows))
    }

    /// Returns the number of whole GPUs that the node's work holds.
    pub fn used_gpus(&self) -> u32 {
        self.work.iter().map(|job| job.gpus).fold(0, u32::saturating_add)
    }

    /// Returns the work that [needs a place](Work::needs_place) elsewhere before it leaves, largest first.
    pub fn replicas(&self) -> Vec<&Work> {
        let mut all: Vec<_> = self.work.iter().filter(|job| job.needs_place()).collect();
        all.sort_by_key(|job| Reverse(job.gpus));
        all
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::fit_test::{GPU, shape, work};

    fn node(name: &str, replicas: &[u32]) -> SchedulerNode {
        let replica = |gpus: &u32| Work {
            id: format!("{name}-{gpus}"),
            gpus: *gpus,
            is_movable: true,
            successor: Some(Arc::new(work(1, &[(GPU, u64::from(*gpus))]))),
            ..Work::default()
        };
        SchedulerNode {
            name: name.to_owned(),
            shape: Some(shape()),
            used: [(GPU.to_owned(), replicas.iter().sum::<u32>().into())].into(),
            work: replicas.iter().map(replica).collect(),
            ..SchedulerNode::default()
        }
    }

    fn vacate_all(nodes: Vec<SchedulerNode>, arriving: Vec<WaitingWork>) -> Vec<String> {
        let snapshot = Snapshot { nodes, arriving, ..Snapshot::default() };
        let mut room = Room::new(&snapshot, &HashSet::new());
        snapshot.nodes.iter().map(|one| room.vacate(one).err().unwrap_or("").to_owned()).collect()
    }

    #[test]
    fn replicas_that_were_moved_to_a_node_leave_it_with_its_own() {
        let nodes = vec![node("a", &[2]), node("b", &[3]), node("c", &[4]), node("d", &[1])];
        assert_eq!(vacate_all(nodes, Vec::new()), ["", "", "c-4", "b-3"]);
    }

    #[test]
    fn node_that_cannot_be_vacated_takes_no_room() {
        let cordoned = SchedulerNode { cordoned_by_us: Some(String::new()), ..node("b", &[4]) };
        let nodes = vec![node("a", &[4, 3]), cordoned, node("c", &[4])];
        assert_eq!(vacate_all(nodes, Vec::new()), ["a-3", "", "b-4"]);
    }

    #[test]
    fn arriving_pods_keep_only_the_idle_nodes_that_they_need() {
        let nodes = || vec![node("a", &[]), node("b", &[]), node("c", &[7])];
        assert_eq!(vacate_all(nodes(), vec![work(1, &[(GPU, 1)])])[..2], ["", ""]);
        assert_eq!(vacate_all(nodes(), vec![work(1, &[(GPU, 8)])])[..2], ["", "job"]);
    }

    #[test]
    fn replicas_that_must_be_apart_share_no_node() {
        let apart = |name| {
            let mut node = node(name, &[1]);
            let spread = Resources::from([("model".to_owned(), 1)]);
            node.used.extend(spread.clone());
            node.work[0].successor = Some(Arc::new(WaitingWork { spread, ..work(1, &[(GPU, 1)]) }));
            node
        };
        assert_eq!(vacate_all(vec![apart("a"), apart("b")], Vec::new()), ["a-1", "b-1"]);
    }
}
