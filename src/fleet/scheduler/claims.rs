//! The claims of jobs on machines. The leader decides on them, and the log lets its successor continue.

use std::sync::Arc;

use imbl::{OrdMap, OrdSet};
use navarch_proto::{
    api::JobRecord,
    fleet::{JobClaim, job_claim::Basis},
};

use crate::{access::scope::Scope, node::model::Node, state::FleetState};

/// A job's pool and ID.
type Key = (String, String);

fn key(job: &JobRecord) -> Key {
    (job.pool.clone(), job.id.clone())
}

#[derive(Clone, Default)]
pub(crate) struct ClaimTable {
    by_job: OrdMap<Key, Arc<JobClaim>>,
    by_node: OrdSet<(String, Key)>,
}

impl ClaimTable {
    /// Adds a claim, or replaces that of the same job.
    pub(crate) fn put(&mut self, claim: JobClaim) {
        let Some(job) = &claim.job else { return };
        self.remove(job);
        self.by_node.extend(claim.node_ids.iter().map(|id| (id.clone(), key(job))));
        self.by_job.insert(key(job), Arc::new(claim));
    }

    pub(crate) fn remove(&mut self, job: &JobRecord) {
        let Some(claim) = self.by_job.remove(&key(job)) else { return };
        for id in &claim.node_ids {
            self.by_node.remove(&(id.clone(), key(job)));
        }
    }

    pub(crate) fn has(&self, job: &JobRecord) -> bool {
        self.by_job.contains_key(&key(job))
    }

    pub(crate) fn count(&self) -> usize {
        self.by_job.len()
    }

    pub(crate) fn all(&self) -> impl Iterator<Item = &JobClaim> {
        self.by_job.values().map(|claim| &**claim)
    }

    /// Returns the claims of the jobs in `scope`'s pools.
    pub(crate) fn within(&self, scope: &Scope) -> Self {
        let mut within = Self::default();
        for (_, claim) in self.by_job.iter().filter(|((pool, _), _)| scope.has(pool)) {
            within.put(JobClaim::clone(claim));
        }
        within
    }
}

impl FleetState {
    /// Returns the claims of all jobs.
    #[doc(hidden)]
    pub fn job_claims(&self) -> impl Iterator<Item = &JobClaim> {
        self.claims.all()
    }

    /// Returns the claim on a node that has not expired, and is or is not of a job that `names` it.
    fn claim_on(&self, node: &Node, names: bool) -> Option<&JobClaim> {
        let (table, id) = (&self.claims, node.id.as_str());
        if table.by_node.is_empty() {
            return None;
        }
        let keys = table.by_node.range((id.to_owned(), Key::default())..);
        let claims =
            keys.take_while(|(own, _)| own == id).filter_map(|(_, key)| table.by_job.get(key));
        claims.map(|claim| &**claim).find(|claim| {
            self.log_time.as_ms() < claim.until_ms && (claim.basis() == Basis::Named) == names
        })
    }

    /// Returns the job for which the node is kept. No other job starts there.
    #[doc(hidden)]
    pub fn kept_for(&self, node: &Node) -> Option<&JobRecord> {
        self.claim_on(node, false)?.job.as_ref()
    }

    /// Returns a waiting job that asks for the node by its name. Such a node is no spare.
    #[doc(hidden)]
    pub fn named_by(&self, node: &Node) -> Option<&JobRecord> {
        self.claim_on(node, true)?.job.as_ref()
    }
}
