use std::{collections::BTreeMap, fmt};

use async_trait::async_trait;

use super::SchedulerError;

/// How the reasons begin that Navarch gives a scheduler. What begins otherwise is somebody else's, and stays.
pub const OWN_REASON: &str = "navarch: ";

/// Who places work on nodes. Each call may be made again although it succeeded.
#[async_trait]
pub trait Scheduler: Send + Sync {
    /// What people call it: `Slurm`.
    fn name(&self) -> &'static str;

    /// Its nodes, what runs there and what waits. Nodes are read first and work afterwards: whatever began on a node before it
    /// was held is then there to be seen.
    ///
    /// # Errors
    ///
    /// If any part of that is missing: half a picture would show busy nodes as idle.
    async fn look(&self) -> Result<Snapshot, SchedulerError>;

    /// Has a node take no new work, for a reason that people can read there. Where somebody else has seen to that, their
    /// reason stays, and this succeeds.
    ///
    /// # Errors
    ///
    /// If the node may still take work.
    async fn hold(&self, node: &str, reason: &str) -> Result<(), SchedulerError>;

    /// Has a node take work again that only we held. What somebody else holds, stays held, and this succeeds.
    ///
    /// # Errors
    ///
    /// If the node may still be held by us.
    async fn release(&self, node: &str) -> Result<(), SchedulerError>;

    /// Takes work off a node that is held.
    ///
    /// # Errors
    ///
    /// What keeps it there, or why it could not be asked.
    async fn evict(&self, node: &str, eviction: Eviction) -> Result<(), SchedulerError>;

    /// Forgets a node whose machine is gone. One that it does not know is forgotten.
    ///
    /// # Errors
    ///
    /// If it may still know the node.
    async fn remove(&self, node: &str) -> Result<(), SchedulerError>;

    /// Tells what Navarch thinks of a node's health. `why` is empty for one that is healthy.
    ///
    /// # Errors
    ///
    /// If it may not have heard.
    async fn tell_health(&self, _node: &str, _why: &str) -> Result<(), SchedulerError> {
        Ok(())
    }
}

/// What may be done to the work on a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Eviction {
    /// Work that starts again elsewhere by itself leaves; what would be lost may end.
    Graceful,
    /// The deadline has passed: everything leaves.
    Everything,
}

/// What a scheduler says at one moment.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Snapshot {
    /// Its nodes.
    pub nodes: Vec<SchedulerNode>,
    /// Work that has no node yet.
    pub waiting: Vec<WaitingWork>,
}

/// A node as the scheduler knows it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SchedulerNode {
    /// Its name there, by which calls name it.
    pub name: String,
    /// Ids that say which machine it is: those that a machine brings when it joins, and the cloud's own.
    pub machine_ids: Vec<String>,
    /// Names and addresses of its host, which other hosts may have, too.
    pub hosts: Vec<String>,
    /// The partitions that it is in.
    pub partitions: Vec<String>,
    /// Its labels.
    pub labels: BTreeMap<String, String>,
    /// A machine stands behind it. Otherwise it is a place for one that may come.
    pub is_there: bool,
    /// The scheduler's own daemon on the machine (kubelet, slurmd) responds, so the machine is alive.
    pub is_responding: bool,
    /// Its machine joined by itself, so that the node may be removed with it. False: it stands in a file of the scheduler.
    pub is_dynamic: bool,
    /// Why we have it take no work; none: we do not.
    pub cordoned_by_us: Option<String>,
    /// Why somebody else has it take no work; none: nobody does.
    pub cordoned_by_others: Option<String>,
    /// What runs there, or is ending. What belongs to each node, like a daemon, is no work.
    pub work: Vec<Work>,
}

/// A job that runs on a node, or a Pod.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Work {
    /// What kind of work and which: `job 17`.
    pub id: String,
    /// Who wants it; may be empty.
    pub user: String,
    /// What they call it; may be empty.
    pub name: String,
    /// When it will have ended at the latest, in milliseconds since the Unix epoch, if that is known.
    pub ends_by_ms: Option<u64>,
}

impl fmt::Display for Work {
    /// `job 17 (ann, train.sh)`.
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.id)?;
        match (self.user.as_str(), self.name.as_str()) {
            ("", "") => Ok(()),
            ("", one) | (one, "") => write!(formatter, " ({one})"),
            (user, name) => write!(formatter, " ({user}, {name})"),
        }
    }
}

/// Work that has no node yet.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct WaitingWork {
    /// What kind of work and which: `job 17`.
    pub id: String,
    /// The partition that it will most likely run in; empty: there are none.
    pub partition: String,
    /// Labels that its node must have.
    pub node_labels: BTreeMap<String, String>,
    /// How many of this kind wait and could run at the same time, like the tasks of an array.
    pub count: u32,
    /// Nodes that each of them needs; at least 1.
    pub nodes: u32,
    /// GPUs that each of them needs on each node; 0: it does not say, and takes whole nodes.
    pub gpus: u32,
    /// It waits for something else than machines, and what that is.
    pub not_for_machines: Option<String>,
}
