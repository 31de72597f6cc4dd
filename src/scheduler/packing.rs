//! First-fit bin packing of jobs onto a pool's empty nodes.

use crate::{Resources, fit::Placement};

/// The maximum number of groups of partly used nodes to search, which keeps the run time linear.
const MAX_OPEN: usize = 256;

/// The nodes that a pool needs for the jobs that were placed so far.
#[derive(Clone, Default)]
pub(crate) struct Packing {
    pub(crate) nodes: u32,
    open: Vec<Group>,
}

/// Interchangeable sets of partly used nodes, with equal size and equal free resources. A set is
/// the nodes that one job spans, and only jobs with the same node count can share it.
#[derive(Clone)]
struct Group {
    sets: u32,
    nodes_per_set: u32,
    free: Resources,
}

impl Packing {
    /// Places up to `count` jobs without exceeding `limit` nodes. Returns the number placed.
    pub(crate) fn place(&mut self, job: &Placement, count: u32, limit: u32) -> u32 {
        if count == 0 {
            return 0;
        }
        let mut left = count;
        let mut filled = Vec::new();
        for group in self.open.iter_mut().filter(|group| group.nodes_per_set == job.nodes) {
            let times = job.times_in(&group.free);
            if times > 0 && left > 0 {
                group.sets -= fill(group, job, times, &mut left, &mut filled);
            }
        }
        let sets = limit.saturating_sub(self.nodes) / job.nodes;
        let empty = Group { sets, nodes_per_set: job.nodes, free: job.capacity.clone() };
        let used = fill(&empty, job, job.per_node(), &mut left, &mut filled);
        self.nodes = self.nodes.saturating_add(used.saturating_mul(job.nodes));
        for new in filled {
            let is_same =
                |one: &&mut Group| one.nodes_per_set == new.nodes_per_set && one.free == new.free;
            match self.open.iter_mut().find(is_same) {
                Some(same) => same.sets = same.sets.saturating_add(new.sets),
                None => self.open.push(new),
            }
        }
        self.open.retain(|group| group.sets > 0);
        self.open.drain(..self.open.len().saturating_sub(MAX_OPEN));
        count - left
    }
}

/// Packs `times` copies of a job onto each of several identical node sets, until no job or set is
/// left. Adds the used sets to `filled`, and returns their number.
fn fill(
    group: &Group,
    job: &Placement,
    times: u32,
    left: &mut u32,
    filled: &mut Vec<Group>,
) -> u32 {
    let used = left.div_ceil(times).min(group.sets);
    let placed = used.saturating_mul(times).min(*left);
    *left -= placed;
    let rest = placed % times;
    for (sets, jobs) in [(placed / times, times), (u32::from(rest > 0), rest)] {
        if sets > 0 {
            let mut free = group.free.clone();
            job.take_from(&mut free, jobs);
            filled.push(Group { sets, nodes_per_set: group.nodes_per_set, free });
        }
    }
    used
}
