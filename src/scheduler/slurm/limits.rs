//! The limits that keep a pending job from starting however many machines there are. Sources:
//! `partition_info`, `license` and `reservation_info` in Slurm's OpenAPI specification.

use serde::Deserialize;

use super::{
    job::{Job, Number},
    resources,
};
use crate::WaitingWork;

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Partition {
    name: String,
    maximums: Maximums,
    minimums: Minimums,
    partition: State,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Maximums {
    nodes: Number,
    time: Number,
    oversubscribe: Oversubscribe,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Minimums {
    nodes: Number,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Oversubscribe {
    /// 0 with `OverSubscribe=EXCLUSIVE`.
    jobs: Number,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct State {
    state: Vec<String>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct License {
    #[serde(rename = "LicenseName")]
    name: String,
    #[serde(rename = "Free")]
    free: Number,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Reservation {
    name: String,
    node_list: String,
    flags: Vec<String>,
}

/// A cluster's limits. What could not be read is empty.
#[derive(Default)]
pub(super) struct Limits {
    pub(super) partitions: Vec<Partition>,
    pub(super) licenses: Vec<License>,
    pub(super) reservations: Vec<Reservation>,
}

impl Partition {
    /// Returns which of the partition's limits the job exceeds, if any. A QOS can lift them, in which
    /// case Slurm gives another reason than the partition.
    fn obstacle(&self, job: &Job, work: &WaitingWork) -> Option<String> {
        let (name, nodes) = (&self.name, u64::from(work.nodes));
        let is_blamed = work.reason.starts_with("Partition") || work.partitions.len() > 1;
        let exceeds = |value: Option<u64>, limit: Option<u64>| {
            is_blamed && value.zip(limit).is_some_and(|(value, limit)| value > limit)
        };
        if self.partition.state.iter().any(|state| state == "DOWN" || state == "INACTIVE") {
            Some(format!("partition {name}, which is not up"))
        } else if exceeds(Some(nodes), self.maximums.nodes.0) {
            Some(format!("more nodes than MaxNodes of partition {name}"))
        } else if exceeds(self.minimums.nodes.0, work.max_nodes.map(u64::from)) {
            Some(format!("fewer nodes than MinNodes of partition {name}"))
        } else if exceeds(job.least_minutes(), self.maximums.time.0) {
            Some(format!("more time than MaxTime of partition {name}"))
        } else {
            None
        }
    }
}

impl Limits {
    /// Applies the limits to a pending job, and takes the licenses that it will use. Returns the
    /// tasks that get no license as separate work.
    pub(super) fn apply(&mut self, job: &Job, work: &mut WaitingWork) -> Option<WaitingWork> {
        if work.not_for_machines.is_none() {
            work.not_for_machines = self.reservation(job).or_else(|| self.restrict(job, work));
        }
        if work.not_for_machines.is_some() {
            return None;
        }
        let licensed = self.take_licenses(job, work.count);
        let not_for_machines = Some("Licenses".to_owned());
        let rest = WaitingWork { count: work.count - licensed, not_for_machines, ..work.clone() };
        if licensed == 0 {
            *work = rest;
            return None;
        }
        work.count = licensed;
        Some(rest).filter(|rest| rest.count > 0)
    }

    /// Returns the reservation to whose nodes the job is confined. Source: `Flags` in "Reservations",
    /// scontrol(1).
    fn reservation(&self, job: &Job) -> Option<String> {
        let allows_others = |name: &str| {
            self.reservations.iter().filter(|one| one.name == name).any(|one| {
                one.node_list.is_empty()
                    || one.flags.iter().any(|flag| flag == "FLEX" || flag == "ANY_NODES")
            })
        };
        let is_confined = !job.resv_name.is_empty() && !job.resv_name.split(',').any(allows_others);
        is_confined.then(|| format!("reservation {}", job.resv_name))
    }

    /// Removes the partitions that cannot run the job. Returns why if none is left.
    fn restrict(&self, job: &Job, work: &mut WaitingWork) -> Option<String> {
        let find = |name: &String| self.partitions.iter().find(|one| one.name == *name);
        let obstacle = |name: &String| find(name)?.obstacle(job, work);
        let open: Vec<String> =
            work.partitions.iter().filter(|name| obstacle(name).is_none()).cloned().collect();
        if open.is_empty() {
            return work.partitions.iter().find_map(obstacle);
        }
        let limit =
            |name: &String| find(name).and_then(|one| one.maximums.nodes.0).unwrap_or(u64::MAX);
        if let Some(most) = open.iter().map(limit).max().and_then(|most| u32::try_from(most).ok()) {
            work.max_nodes = Some(work.max_nodes.map_or(most, |own| own.min(most)));
        }
        work.is_exclusive |= open
            .iter()
            .all(|name| find(name).is_some_and(|one| one.maximums.oversubscribe.jobs.0 == Some(0)));
        work.partitions = open;
        None
    }

    /// Returns how many of the job's `tasks` get their licenses.
    fn take_licenses(&mut self, job: &Job, tasks: u32) -> u32 {
        let free = |name: &str| self.licenses.iter().find(|one| one.name == name)?.free.0;
        let times = resources::licenses(&job.licenses)
            .filter_map(|(name, count)| free(name)?.checked_div(count));
        let tasks = times.fold(u64::from(tasks), u64::min);
        for (name, count) in resources::licenses(&job.licenses) {
            for license in self.licenses.iter_mut().filter(|one| one.name == name) {
                license.free.0 =
                    license.free.0.map(|free| free.saturating_sub(count.saturating_mul(tasks)));
            }
        }
        u32::try_from(tasks).unwrap_or(u32::MAX)
    }
}
