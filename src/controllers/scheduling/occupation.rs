use navarch_fleet::{FleetState, Instance, Node};
use navarch_scheduler::{SchedulerNode, Work};

use super::{demand::pool_work, drain_reasons::is_by_hand, schedulers::SchedulerView};

/// Maximum number of jobs listed by name for one node.
const NAMED: usize = 3;

/// How a machine is being used, according to its scheduler. Variants are ordered from first to last
/// for removal.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Occupation {
    /// The machine runs no work.
    Idle,
    /// The machine runs work.
    Busy,
    /// An operator has cordoned the machine and may want to inspect it.
    CordonedByOthers,
    /// The machine runs no work, but the scheduler protects it from scale-down.
    Protected,
}

impl SchedulerView {
    /// Returns how an instance's machine is being used. A machine unknown to the scheduler counts
    /// as idle, unless an unidentified busy node could be that machine.
    pub(crate) fn occupation(&self, fleet: &FleetState, instance: &Instance) -> Occupation {
        let node = fleet.node_of_instance(instance.id.as_str());
        match node.and_then(|node| self.node(node.id.as_str())) {
            Some(seen) if !seen.work.is_empty() => Occupation::Busy,
            Some(seen) if seen.protection.is_some() => Occupation::Protected,
            Some(seen) if seen.cordoned_by_others.is_some() => Occupation::CordonedByOthers,
            Some(_) if node.is_some_and(|node| is_by_hand(fleet, node)) => {
                Occupation::CordonedByOthers
            }
            Some(_) => Occupation::Idle,
            None if self.unmatched_busy_node(fleet, instance.pool.as_str()).is_some() => {
                Occupation::Busy
            }
            None => Occupation::Idle,
        }
    }

    /// Describes why a scale-down must keep an instance, or returns `None` if it need not.
    pub(crate) fn scale_down_protection(
        &self,
        fleet: &FleetState,
        instance: &Instance,
    ) -> Option<String> {
        let seen = self.node(fleet.node_of_instance(instance.id.as_str())?.id.as_str())?;
        let why = seen.protection.as_ref()?;
        Some(format!("{} node {} is protected, because {why}", self.name, seen.name))
    }

    /// Returns whether a node runs work, or could be an unidentified node that does.
    pub(crate) fn may_have_work(&self, fleet: &FleetState, node: &Node) -> bool {
        let pool = node.pool.as_ref().map_or("", |pool| pool.as_str());
        match self.node(node.id.as_str()) {
            Some(seen) => !seen.work.is_empty(),
            None => self.unmatched_busy_node(fleet, pool).is_some(),
        }
    }

    /// Returns a busy scheduler node that belongs to the pool's partition or labels but matches no
    /// fleet node.
    pub(super) fn unmatched_busy_node(
        &self,
        fleet: &FleetState,
        pool: &str,
    ) -> Option<&SchedulerNode> {
        let spec = fleet.pool_spec(pool)?;
        let work = pool_work(fleet, spec);
        let unmatched_busy =
            self.unmatched_busy.iter().filter_map(|index| self.snapshot.nodes.get(*index));
        unmatched_busy.into_iter().find(|seen| {
            let has = |(name, value)| seen.labels.get(name) == Some(value);
            // Without partitions, only labels associate a node with a pool.
            match seen.partitions.is_empty() {
                true => !work.node_labels.is_empty() && work.node_labels.iter().all(has),
                false => seen.partitions.iter().any(|one| one == work.partition),
            }
        })
    }
}

/// Formats a list of work, such as `job 17 (ann, train.sh), job 18 and 2 more`.
pub(super) fn describe_work(work: &[Work]) -> String {
    let named: Vec<String> = work.iter().take(NAMED).map(ToString::to_string).collect();
    match work.len().saturating_sub(NAMED) {
        0 => named.join(", "),
        more => format!("{} and {more} more", named.join(", ")),
    }
}
