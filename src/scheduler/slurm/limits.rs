//! The limits that keep a pending job from starting however many machines there are. Sources:
//! `partition_info`, `license` and `reservation_info` in Slurm's OpenAPI specification.

use std::{collections::HashMap, sync::Arc};

use serde::Deserialize;

use super::{
    job::{Job, Number, Placement},
    qos::{Qos, QosUsage},
    resources,
};
use crate::{Quota, WaitingWork};

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Partition {
    name: String,
    maximums: Maximums,
    minimums: Minimums,
    partition: State,
    qos: PartitionQos,
}

#[derive(Default, Deserialize, PartialEq)]
#[serde(default)]
struct PartitionQos {
    assigned: String,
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
    /// The maximum number of jobs that share a resource, which is 0 with `OverSubscribe=EXCLUSIVE`.
    /// From API v0.0.45 on, it is always 0.
    jobs: Number,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct State {
    state: Vec<String>,
    /// The partition's exclusivity mode, present from API v0.0.45 on. Source: `PARTITION_INFO` in
    /// that version's `parsers.c`.
    exclusive: Option<String>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct License {
    #[serde(rename = "LicenseName")]
    name: String,
    #[serde(rename = "Free")]
    free: Number,
    #[serde(rename = "Used")]
    used: Number,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Reservation {
    name: String,
    node_list: String,
    flags: Vec<String>,
}

/// A cluster's partition, license, reservation and QOS limits. A list that has never been read
/// successfully is empty.
#[derive(Default)]
pub(super) struct Limits {
    pub(super) partitions: Arc<[Partition]>,
    pub(super) licenses: Arc<[License]>,
    pub(super) reservations: Arc<[Reservation]>,
    pub(super) qos: QosUsage,
    /// The number of licenses that running jobs use, by name. Slurm's own count is not used,
    /// because it could include a job that started after it was listed as pending.
    pub(super) used_licenses: HashMap<String, u64>,
}

impl Partition {
    fn is_exclusive(&self) -> bool {
        match self.partition.exclusive.as_deref() {
            Some(mode) => matches!(mode, "NODE" | "TOPO"),
            None => self.maximums.oversubscribe.jobs.0 == Some(0),
        }
    }

    /// Returns which of the partition's limits the job exceeds, if any. A QOS can override the
    /// limits, in which case Slurm's pending reason does not refer to the partition.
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
    /// Sets the QOS limits, and counts the running jobs towards them and towards the licenses.
    pub(super) fn count_running(&mut self, all: &[Qos], jobs: &[Job]) {
        let mut usage = QosUsage::new(all);
        for job in jobs.iter().filter(|job| matches!(job.placement(), Placement::On(_))) {
            for (name, count) in resources::licenses(&job.licenses) {
                let used = self.used_licenses.entry(name.to_owned()).or_default();
                *used = used.saturating_add(count);
            }
            // A running job's first listed partition is the one in which it runs.
            usage.add_running(job, self.qos_of(job.partition.split(',').take(1)).unwrap_or(""));
        }
        self.qos = usage;
    }

    /// Applies Slurm's partition, reservation, license and QOS limits to a pending job.
    pub(super) fn apply(&self, job: &Job, work: &mut WaitingWork) {
        if work.not_for_machines.is_none() {
            work.not_for_machines = self.reservation(job).or_else(|| self.restrict(job, work));
        }
        if work.not_for_machines.is_none() {
            work.quotas = self.quotas(job, work);
            let exhausted = work.quotas.iter().find(|quota| quota.free < quota.per_job);
            work.not_for_machines = exhausted.map(|quota| quota.name.clone());
        }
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
        work.is_exclusive |=
            open.iter().all(|name| find(name).is_some_and(Partition::is_exclusive));
        work.partitions = open;
        None
    }

    /// Returns the QOS name that all the partitions share, or `None` if they differ. The name is
    /// empty if they have no QOS.
    fn qos_of<'a>(&self, mut partitions: impl Iterator<Item = &'a str>) -> Option<&str> {
        let qos = |name| self.partitions.iter().find(|one| one.name == name).map(|one| &one.qos);
        let first = qos(partitions.next()?)?;
        partitions.all(|name| qos(name) == Some(first)).then_some(&first.assigned)
    }

    fn quotas(&self, job: &Job, work: &WaitingWork) -> Vec<Quota> {
        let license = |(name, per_job): (&str, u64)| {
            let listed = self.licenses.iter().find(|one| one.name == name)?;
            let total = listed.free.0?.saturating_add(listed.used.0.unwrap_or(0));
            let free = total.saturating_sub(self.used_licenses.get(name).copied().unwrap_or(0));
            Some(Quota { name: format!("license {name}"), free, per_job })
        };
        let partition_qos = self.qos_of(work.partitions.iter().map(String::as_str));
        let qos = partition_qos.map(|name| self.qos.quotas(job, name)).unwrap_or_default();
        resources::licenses(&job.licenses).filter_map(license).chain(qos).collect()
    }
}
