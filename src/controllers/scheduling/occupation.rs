use navarch_fleet::{FleetState, Instance};
use navarch_scheduler::{SchedulerNode, Work};

use super::{demand::pool_work, drain_reasons::is_by_hand, schedulers::SchedulerView};

/// Jobs that are named, where a node has more of them.
const NAMED: usize = 3;

/// What a scheduler says of a machine, what may go first before what should stay longest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Occupation {
    /// Nothing runs there.
    Idle,
    /// Work runs there.
    Busy,
    /// Somebody holds it, who may want to look at it.
    CordonedByOthers,
}

impl SchedulerView {
    /// What the scheduler says of a machine. One that it does not know is idle, unless it could be the one on which a node runs
    /// work that no machine was found for.
    pub(crate) fn occupation(&self, fleet: &FleetState, instance: &Instance) -> Occupation {
        let node = fleet.node_of_instance(instance.id.as_str());
        match node.and_then(|node| self.node(node.id.as_str())) {
            Some(seen) if !seen.work.is_empty() => Occupation::Busy,
            Some(seen) if seen.cordoned_by_others.is_some() => Occupation::CordonedByOthers,
            Some(_) if node.is_some_and(|node| is_by_hand(node)) => Occupation::CordonedByOthers,
            Some(_) => Occupation::Idle,
            None if self.stranger_at_work(fleet, instance.pool.as_str()).is_some() => {
                Occupation::Busy
            }
            None => Occupation::Idle,
        }
    }

    /// A node of a pool's partition that has work and is no machine that the fleet knows.
    pub(super) fn stranger_at_work(
        &self,
        fleet: &FleetState,
        pool: &str,
    ) -> Option<&SchedulerNode> {
        let spec = fleet.pool_spec(pool)?;
        let work = pool_work(fleet, spec);
        let strangers = self.strangers.iter().filter_map(|place| self.snapshot.nodes.get(*place));
        strangers.into_iter().find(|seen| {
            let has = |(name, value)| seen.labels.get(name) == Some(value);
            // A cluster without partitions has nodes of all kinds, and tells them by labels alone.
            match seen.partitions.is_empty() {
                true => !work.node_labels.is_empty() && work.node_labels.iter().all(has),
                false => seen.partitions.iter().any(|one| one == work.partition),
            }
        })
    }
}

/// Work in words: `job 17 (ann, train.sh), job 18 and 2 more`.
pub(super) fn describe_work(work: &[Work]) -> String {
    let named: Vec<String> = work.iter().take(NAMED).map(ToString::to_string).collect();
    match work.len().saturating_sub(NAMED) {
        0 => named.join(", "),
        more => format!("{} and {more} more", named.join(", ")),
    }
}
