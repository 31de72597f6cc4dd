//! Slurm's quality of service (QOS) limits on jobs, CPUs and generic resources. Slurm reports such
//! a limit as a job's pending reason only once there are enough nodes for the job.
//!
//! Sources: `qos` in Slurm's OpenAPI specification, and "Resource Limits", Slurm documentation.

use std::collections::{BTreeMap, HashMap};

use serde::Deserialize;
use serde_json::Value;

use super::job::{Job, Number};
use crate::Quota;

/// The pseudo-resource for limits on the number of jobs. Each job uses one unit.
const JOBS: &str = "jobs";

/// The scope of a limit: one job, one user, one account or the whole QOS.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
enum Scope {
    Job,
    User,
    Account,
    Group,
}

impl Scope {
    /// Returns the name of the limit in sacctmgr(1).
    fn limit_name(self, resource: &str) -> String {
        let kind = if resource == JOBS { "Jobs" } else { "TRES" };
        let name = match self {
            Self::Job => format!("Max{kind}PerJob"),
            Self::User => format!("Max{kind}PerUser"),
            Self::Account => format!("Max{kind}PerAccount"),
            Self::Group => format!("Grp{kind}"),
        };
        if resource == JOBS { name } else { format!("{name}={resource}") }
    }

    /// Returns the suffix of the quota's name, which identifies the job's user or account.
    fn owner(self, job: &Job) -> String {
        match self {
            Self::Job | Self::Group => String::new(),
            Self::User => format!(" for user {}", job.user()),
            Self::Account => format!(" for account {}", job.account),
        }
    }
}

/// A quality of service.
#[derive(Clone, Deserialize)]
#[serde(from = "Listed")]
pub(super) struct Qos {
    name: String,
    overrides_partition: bool,
    /// The limits by scope and resource. `None` means that a limit is set but its amount is
    /// unknown.
    limits: BTreeMap<(Scope, String), Option<u64>>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Listed {
    name: String,
    flags: Vec<String>,
    limits: Value,
}

#[derive(Deserialize)]
struct Tres {
    r#type: String,
    #[serde(default)]
    name: String,
    count: Number,
}

impl From<Listed> for Qos {
    fn from(listed: Listed) -> Self {
        let has = |flag: &str| listed.flags.iter().any(|one| one == flag);
        let at = |path: &str| listed.limits.pointer(path).unwrap_or(&Value::Null);
        let mut limits = BTreeMap::new();
        for (scope, path) in [
            (Scope::User, "/max/jobs/active_jobs/per/user"),
            (Scope::Account, "/max/jobs/active_jobs/per/account"),
            (Scope::Group, "/max/active_jobs/count"),
        ] {
            if let Ok(Number(Some(count))) = Number::deserialize(at(path)) {
                limits.insert((scope, JOBS.to_owned()), Some(count));
            }
        }
        for (scope, path) in [
            (Scope::Job, "/max/tres/per/job"),
            (Scope::User, "/max/tres/per/user"),
            (Scope::Account, "/max/tres/per/account"),
            (Scope::Group, "/max/tres/total"),
        ] {
            for tres in Vec::<Tres>::deserialize(at(path)).unwrap_or_default() {
                let resource = match tres.r#type.as_str() {
                    "gres" => format!("gres/{}", tres.name),
                    "cpu" => tres.r#type,
                    // Only per-job node limits are used. Node counts cannot be summed across jobs,
                    // because jobs may share a node.
                    "node" if scope == Scope::Job => tres.r#type,
                    _ => continue,
                };
                // A relative limit is treated as unknown, because it is a percentage of the
                // cluster's size, which changes with each launch.
                limits.insert((scope, resource), tres.count.0.filter(|_| !has("RELATIVE")));
            }
        }
        Self { overrides_partition: has("OVERRIDE_PARTITION_QOS"), name: listed.name, limits }
    }
}

/// The QOS of a cluster, and how much of their limits the running jobs use.
#[derive(Default)]
pub(super) struct QosUsage {
    all: HashMap<String, Qos>,
    /// The amount that running jobs use, by quota name.
    used: HashMap<String, u64>,
}

/// A QOS limit and the amount that one job counts against it.
struct Share {
    scope: Scope,
    name: String,
    limit: u64,
    request: u64,
}

impl QosUsage {
    pub(super) fn new(all: &[Qos]) -> Self {
        let all = all.iter().map(|qos| (qos.name.clone(), qos.clone())).collect();
        Self { all, used: HashMap::new() }
    }

    /// Counts a running job towards its own QOS and that of its partition.
    pub(super) fn add_running(&mut self, job: &Job, partition_qos: &str) {
        let applied = self.applied(job, partition_qos);
        let shares =
            applied.iter().flat_map(|qos| qos.limits.keys().map(|key| share(qos, key, job)));
        let shares: Vec<Share> = shares.flatten().filter(|one| one.scope != Scope::Job).collect();
        for Share { name, request, .. } in shares {
            let used = self.used.entry(name).or_default();
            *used = used.saturating_add(request);
        }
    }

    /// Returns the quotas of a pending job.
    pub(super) fn quotas(&self, job: &Job, partition_qos: &str) -> Vec<Quota> {
        // No limit is applied unless the job names exactly one known QOS, because a job that names
        // several may run in any of them.
        if !self.all.contains_key(&job.qos) {
            return Vec::new();
        }
        let mut shares = BTreeMap::new();
        for qos in self.applied(job, partition_qos) {
            for key in qos.limits.keys() {
                shares.entry(key).or_insert_with(|| share(qos, key, job));
            }
        }
        let quota = |Share { scope, name, limit, request }| {
            // A limit that running jobs already exceed is ignored, because Slurm may not be
            // enforcing it.
            let free = limit.checked_sub(self.used.get(&name).copied().unwrap_or(0))?;
            (scope != Scope::Job || request > free).then_some(Quota {
                name,
                free,
                per_job: request,
            })
        };
        shares.into_values().flatten().filter_map(quota).collect()
    }

    /// Returns the QOS of the job and of its partition, in order of precedence.
    fn applied(&self, job: &Job, partition_qos: &str) -> Vec<&Qos> {
        let own = self.all.get(&job.qos);
        let partition = self.all.get(partition_qos).filter(|qos| qos.name != job.qos);
        let order = match own.is_some_and(|qos| qos.overrides_partition) {
            true => [own, partition],
            false => [partition, own],
        };
        order.into_iter().flatten().collect()
    }
}

fn share(qos: &Qos, key: &(Scope, String), job: &Job) -> Option<Share> {
    let (scope, resource) = (key.0, key.1.as_str());
    let limit = (*qos.limits.get(key)?)?;
    let request = if resource == JOBS { 1 } else { job.trackable(resource)? };
    let (name, owner) = (scope.limit_name(resource), scope.owner(job));
    let name = format!("room under {name}={limit} of QOS {}{owner}", qos.name);
    Some(Share { scope, name, limit, request })
}
