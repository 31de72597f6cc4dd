use navarch_fleet::{Cause, FleetState, Instance, Node, OperationState, PoolName, describe_jobs};
use navarch_scheduler::{SchedulerNode, Work};

use super::{capacity::partition, view::SchedulerView};

/// How a machine is being used, according to its scheduler. Variants are ordered from first to last
/// for removal.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Occupation {
    /// The machine runs no work, and the scheduler cannot use it.
    NotReady,
    /// The machine runs no work.
    Idle,
    /// The machine runs no jobs, but has Pods that a drain must evict, or GPU processes that have
    /// long been idle.
    Serving,
    /// The machine runs work.
    Busy,
    /// An operator has cordoned the machine and may want to inspect it.
    CordonedByOthers,
    /// The machine runs no work, but the scheduler protects it from scale-down.
    Protected,
}

/// When a waiting job can use a machine that is billed and runs no work.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Availability {
    Ready,
    /// The machine is booting, joining the scheduler or being checked.
    Starting,
}

impl SchedulerView {
    /// Returns when a waiting job can use a live instance. Returns `None` if it has no machine yet,
    /// or if the machine is in use, a spare, broken, blocked or leaving.
    pub(crate) fn availability(
        &self,
        fleet: &FleetState,
        instance: &Instance,
    ) -> Option<Availability> {
        instance.provider_ref.as_ref().filter(|_| !instance.is_being_replaced())?;
        let occupation = self.occupation(fleet, instance);
        if matches!(occupation, Occupation::Busy | Occupation::CordonedByOthers) {
            return None;
        }
        let Some(node) = fleet.node_of_instance(instance.id.as_str()) else {
            // A flex-start request waits for capacity, and is not billed until it boots.
            let is_queued = &*instance.market == "flex" && instance.booted_at.is_none();
            return (!is_queued).then_some(Availability::Starting);
        };
        let not_ready = self.not_ready.get(node.id.as_str());
        let is_out = node.spare_since.is_some()
            || node.health.latched
            || node.is_lost()
            || node.operation().is_some_and(|one| one.cause == Cause::ScaleDown)
            || node.operation().is_some_and(|one| one.state == OperationState::Blocked)
            || not_ready.is_some_and(|one| !one.is_joining);
        let is_open =
            |seen: &SchedulerNode| seen.cordoned_by_us.is_none() && seen.not_ready.is_none();
        let is_ready = not_ready.is_none() && self.node(node.id.as_str()).is_some_and(is_open);
        (!is_out).then_some(if is_ready { Availability::Ready } else { Availability::Starting })
    }

    /// Returns how an instance's machine is being used. A machine unknown to the scheduler counts
    /// as idle, unless an unidentified busy node could be that machine.
    pub(crate) fn occupation(&self, fleet: &FleetState, instance: &Instance) -> Occupation {
        let node = fleet.node_of_instance(instance.id.as_str());
        let is_not_ready = node.is_none_or(|node| {
            self.not_ready.contains_key(node.id.as_str()) && node.maintenance_since().is_none()
        });
        let is_alias = |seen| is_of_pool(fleet, instance.pool.as_str(), seen);
        match node.and_then(|node| self.node(node.id.as_str())) {
            Some(seen) if !seen.work.is_empty() => Occupation::Busy,
            Some(seen) if seen.protection.is_some() => Occupation::Protected,
            Some(_) if is_not_ready => Occupation::NotReady,
            Some(seen)
                if seen.liftable.is_some()
                    && node.is_some_and(|node| node.operator_hold().is_none()) =>
            {
                Occupation::NotReady
            }
            Some(seen) if seen.cordoned_by_others.is_some() => Occupation::CordonedByOthers,
            Some(_) if node.is_some_and(|node| node.operator_hold().is_some()) => {
                Occupation::CordonedByOthers
            }
            Some(seen) if !seen.used_by_services.is_empty() => Occupation::Serving,
            Some(_) => Occupation::Idle,
            None if node.is_some_and(|node| self.contested.contains_key(node.id.as_str())) => {
                Occupation::Busy
            }
            None if self.busy_since(fleet, Some(instance)).any(is_alias) => Occupation::Busy,
            None if is_not_ready => Occupation::NotReady,
            None => Occupation::Idle,
        }
    }

    /// Describes why a scale-down must keep an instance, or returns `None` if it need not.
    pub(crate) fn scale_down_protection(
        &self,
        fleet: &FleetState,
        instance: &Instance,
    ) -> Option<String> {
        if let Some(seen) = self.busy_without_agent(fleet, instance) {
            let (name, work) = (&seen.name, describe_work(&seen.work));
            return Some(format!("{} node {name} has no agent, and runs {work}", self.name));
        }
        let Some(node) = fleet.node_of_instance(instance.id.as_str()) else {
            let name = &self.busy_alias(fleet, instance)?.name;
            return Some(format!(
                "the busy {} node {name} may be instance {}, whose agent has not registered",
                self.name, instance.id
            ));
        };
        let seen = self.node(node.id.as_str())?;
        let why = seen.protection.as_ref()?;
        Some(format!("{} node {} is protected, because {why}", self.name, seen.name))
    }

    /// Returns an unidentified busy scheduler node that may be the instance's machine.
    pub(super) fn busy_alias(
        &self,
        fleet: &FleetState,
        instance: &Instance,
    ) -> Option<&SchedulerNode> {
        instance.provider_ref.as_ref()?;
        let is_other = |id: &String| {
            fleet.find_instance(id).is_some_and(|one| one.id != instance.id && one.is_live())
        };
        let pool = instance.pool.as_str();
        let of_pool = self.busy_since(fleet, Some(instance)).find(|seen| {
            seen.is_responding
                && is_of_pool(fleet, pool, seen)
                && !seen.machine_ids.iter().any(is_other)
        });
        of_pool.or_else(|| self.busy_anywhere(fleet, Some(pool), Some(instance)))
    }

    /// Returns the busy scheduler node of a machine whose agent has not registered.
    pub(super) fn busy_without_agent(
        &self,
        fleet: &FleetState,
        instance: &Instance,
    ) -> Option<&SchedulerNode> {
        let (id, machine) = (instance.id.as_str(), instance.provider_ref.as_ref());
        if self.unmatched_busy.is_empty()
            || !instance.is_live()
            || fleet.node_of_instance(id).is_some()
        {
            return None;
        }
        self.unmatched_busy_named(&[id, machine.map_or("", |one| one.as_str())])
            .find(|seen| seen.is_responding)
    }

    /// Returns the busy scheduler nodes that match no fleet node.
    pub(super) fn unmatched_busy_nodes(&self) -> impl Iterator<Item = &SchedulerNode> {
        self.unmatched_busy.iter().filter_map(|index| self.snapshot.nodes.get(*index))
    }

    /// Returns the busy scheduler nodes that match no fleet node and have one of `names`.
    pub(super) fn unmatched_busy_named(
        &self,
        names: &[&str],
    ) -> impl Iterator<Item = &SchedulerNode> {
        self.unmatched_busy_nodes().filter(move |seen| {
            let mut known = seen.machine_ids.iter().chain(&seen.hosts).chain([&seen.name]);
            known.any(|one| !one.is_empty() && names.contains(&one.as_str()))
        })
    }

    /// Returns whether a node runs work, or could be an unidentified node that does.
    pub(crate) fn may_have_work(&self, fleet: &FleetState, node: &Node) -> bool {
        match self.node(node.id.as_str()) {
            Some(seen) => !seen.work.is_empty(),
            None => self.unmatched_busy_node(fleet, node).is_some(),
        }
    }

    /// Returns the busy scheduler nodes that match no fleet node, and could be this node's machine.
    pub(super) fn possible_aliases(
        &self,
        fleet: &FleetState,
        node: &Node,
    ) -> impl Iterator<Item = &SchedulerNode> {
        self.busy_since(fleet, fleet.instance_of(node).map(|one| &**one))
    }

    /// Returns an unmatched busy scheduler node that could be this node's machine.
    pub(super) fn unmatched_busy_node(
        &self,
        fleet: &FleetState,
        node: &Node,
    ) -> Option<&SchedulerNode> {
        if let Some(index) = self.contested.get(node.id.as_str()) {
            return self.snapshot.nodes.get(*index);
        }
        let pool = node.pool.as_ref().map(PoolName::as_str);
        let of_pool = self
            .possible_aliases(fleet, node)
            .find(|seen| pool.is_some_and(|pool| is_of_pool(fleet, pool, seen)));
        // The name of such a node did match, until the scheduler removed it.
        let was_removed = self.unlisted.contains(node.id.as_str())
            || (node.has_joined_scheduler() && node.is_lost());
        if of_pool.is_some() || was_removed {
            return of_pool;
        }
        self.busy_anywhere(fleet, pool, fleet.instance_of(node).map(|one| &**one))
    }

    /// Returns any unidentified busy node that may have GPUs, unless `pool` has a partition or labels
    /// that narrow the search. Source of the scenario: SlinkyProject/slurm-operator#79.
    fn busy_anywhere(
        &self,
        fleet: &FleetState,
        pool: Option<&str>,
        instance: Option<&Instance>,
    ) -> Option<&SchedulerNode> {
        let found = self.busy_since(fleet, instance).find(|seen| {
            seen.is_responding
                && seen.gpus != Some(0)
                && !seen.machine_ids.iter().any(|id| fleet.find_instance(id).is_some())
        })?;
        let Some(spec) = pool.and_then(|pool| fleet.pool_spec(pool)) else { return Some(found) };
        let workload = spec.workload.iter().map(|one| (&one.partition, &one.node_labels));
        let external = spec.external.iter().map(|one| (&one.partition, &one.node_selector));
        let is_narrowed =
            workload.chain(external).any(|(name, labels)| !name.is_empty() || !labels.is_empty());
        // The default partition, which is the pool's name, may not exist.
        let has_default =
            || self.snapshot.nodes.iter().any(|one| is_of_pool(fleet, &spec.name, one));
        (!is_narrowed && !has_default()).then_some(found)
    }

    /// Returns the busy scheduler nodes that match no fleet node, except those that joined before
    /// the instance was created. Adopted machines and static hosts predate their instances, so none
    /// are excluded for them.
    fn busy_since(
        &self,
        fleet: &FleetState,
        instance: Option<&Instance>,
    ) -> impl Iterator<Item = &SchedulerNode> + use<'_> {
        let is_new = |one: &&Instance| {
            let mut providers = fleet.spec().into_iter().flat_map(|spec| &spec.providers);
            !one.adopted
                && providers.any(|spec| spec.name == one.provider.as_str() && spec.hosts.is_empty())
        };
        let created_ms = instance.filter(is_new).map_or(0, |one| one.created_at.as_ms());
        // One second is added, because schedulers round the join time down to a second.
        self.unmatched_busy_nodes().filter(move |seen| {
            seen.joined_ms.is_none_or(|ms| ms.saturating_add(1_000) > created_ms)
        })
    }
}

fn is_of_pool(fleet: &FleetState, pool: &str, seen: &SchedulerNode) -> bool {
    let Some(spec) = fleet.pool_spec(pool) else { return false };
    if spec.external.as_ref().is_some_and(|external| super::members::selects(external, seen)) {
        return true;
    }
    let labels = spec.workload.as_ref().map(|one| &one.node_labels).filter(|all| !all.is_empty());
    let has = |(name, value)| seen.labels.get(name) == Some(value);
    // A scheduler node that is in no Slurm partition is matched to a pool by its labels.
    match seen.partitions.is_empty() {
        true => labels.is_some_and(|labels| labels.iter().all(has)),
        false => seen.partitions.iter().any(|one| one == partition(fleet, spec)),
    }
}

/// Formats a list of work, such as `job 17 (ann, train.sh), job 18 and 2 more`.
pub(super) fn describe_work(work: &[Work]) -> String {
    describe_jobs(&work.iter().map(Work::to_record).collect::<Vec<_>>())
}
