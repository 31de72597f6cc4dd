//! Attributes the results of finished work to nodes.

use std::{cmp::Reverse, collections::BTreeMap};

use navarch_proto::fleet::record_job_results::{Entry, Failure};

/// The share of the blame for a failed job, in thousandths, of a node that is solely responsible.
const FULL_SHARE: u32 = 1_000;
/// The maximum number of users whose job failures are counted per node and day.
const MAX_USERS: usize = 16;

/// A job that succeeded or failed. Canceled and evicted jobs are not included.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FinishedWork {
    /// The owner: a Slurm user or a Kubernetes namespace.
    pub user: String,
    /// The scheduler's names of the nodes that ran the work, each only once.
    pub nodes: Vec<String>,
    /// When the work ended, in milliseconds since the Unix epoch.
    pub ended_ms: u64,
    /// How the work ended.
    pub result: WorkResult,
}

/// How work ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum WorkResult {
    /// The work succeeded.
    Succeeded,
    /// The work failed, and any of its nodes may be the cause.
    Failed,
    /// The work ended because the node with this name failed.
    NodeFailed(String),
}

/// Counts the jobs and failures of each node. `node_id` receives a node's name in the scheduler and
/// a job's end time, and returns the node's ID if the job should count for that node.
pub fn count_results<'a>(
    finished: &[FinishedWork],
    node_id: impl Fn(&str, u64) -> Option<&'a str>,
) -> Vec<Entry> {
    let mut counts: BTreeMap<&str, (u32, BTreeMap<u32, u32>)> = BTreeMap::new();
    for work in finished {
        for (name, share) in work.shares() {
            let Some(id) = node_id(name, work.ended_ms) else { continue };
            let (jobs, shares) = counts.entry(id).or_default();
            *jobs = jobs.saturating_add(1);
            if share > 0 {
                // Each user counts against a node only once per day. Of the user's failed jobs,
                // keep the one that is most strongly attributed to this node.
                let largest = shares.entry(user_hash(&work.user)).or_default();
                *largest = share.max(*largest);
            }
        }
    }
    let entry = |(id, (jobs, shares)): (&str, (u32, BTreeMap<u32, u32>))| {
        let mut failures: Vec<_> =
            shares.into_iter().map(|(user, thousandths)| Failure { user, thousandths }).collect();
        failures.sort_by_key(|failure| Reverse(failure.thousandths));
        failures.truncate(MAX_USERS);
        Entry { node_id: id.to_owned(), jobs, failures }
    };
    counts.into_iter().map(entry).collect()
}

impl FinishedWork {
    /// Returns each of the job's nodes with its share of the blame for a failure, in thousandths.
    fn shares(&self) -> impl Iterator<Item = (&str, u32)> {
        let count = u32::try_from(self.nodes.len()).unwrap_or(u32::MAX).max(1);
        let (named, share) = match &self.result {
            WorkResult::Succeeded => (None, 0),
            WorkResult::Failed => (None, FULL_SHARE / count),
            WorkResult::NodeFailed(name) => (Some(name.as_str()), 0),
        };
        let others = self.nodes.iter().map(String::as_str).filter(move |name| Some(*name) != named);
        others.map(move |name| (name, share)).chain(named.map(|name| (name, FULL_SHARE)))
    }
}

/// Hashes a user name with 32-bit FNV-1a, which is stable across replicas and releases. The result
/// is never 0, which is reserved.
fn user_hash(user: &str) -> u32 {
    let step = |hash: u32, byte: u8| (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193);
    user.bytes().fold(0x811c_9dc5, step).max(1)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn work(user: &str, nodes: &str, result: WorkResult) -> FinishedWork {
        let nodes = nodes.split(' ').map(str::to_owned).collect();
        FinishedWork { user: user.to_owned(), nodes, ended_ms: 1, result }
    }

    /// Returns the job counts and failure shares of nodes `a`, `b` and `c`. Others are unknown.
    fn counted(finished: &[FinishedWork]) -> Vec<(u32, Vec<u32>)> {
        let entries =
            count_results(finished, |name, _| ["a", "b", "c"].into_iter().find(|id| *id == name));
        let shares = |entry: &Entry| entry.failures.iter().map(|one| one.thousandths).collect();
        entries.iter().map(|entry| (entry.jobs, shares(entry))).collect()
    }

    #[test]
    fn blame_for_a_failed_job_is_split_among_its_nodes_unless_the_scheduler_names_one_node() {
        let finished = [
            work("ann", "a b foreign other", WorkResult::Failed),
            work("bob", "a b", WorkResult::NodeFailed("b".into())),
            work("cy", "a", WorkResult::NodeFailed("c".into())),
            work("di", "c", WorkResult::Succeeded),
        ];
        assert_eq!(counted(&finished), [(3, vec![250]), (2, vec![1_000, 250]), (2, vec![1_000])]);
    }

    #[test]
    fn repeated_job_failures_of_one_user_count_only_once_against_each_node() {
        let finished = ["a b", "a", "a b"].map(|nodes| work("ann", nodes, WorkResult::Failed));
        assert_eq!(counted(&finished), [(3, vec![1_000]), (2, vec![500])]);
    }

    #[test]
    fn user_names_are_hashed_with_32_bit_fnv_1a() {
        assert_eq!([user_hash(""), user_hash("a")], [0x811c_9dc5, 0xe40c_292c]);
    }
}
