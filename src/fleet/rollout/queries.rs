//! Queries for rollouts.

use std::sync::Arc;

use super::{id::RolloutId, model::Rollout};
use crate::{operation::model::Operation, state::FleetState};

impl FleetState {
    /// Returns the retained rollouts, oldest first.
    pub fn rollouts(&self) -> impl DoubleEndedIterator<Item = &Arc<Rollout>> {
        self.rollouts.values()
    }

    /// Returns a rollout, unless it is no longer retained.
    pub fn rollout(&self, id: RolloutId) -> Option<&Arc<Rollout>> {
        self.rollouts.get(&id)
    }

    /// Returns the rollout that created the operation, if any.
    pub fn rollout_of(&self, operation: &Operation) -> Option<&Arc<Rollout>> {
        self.rollout(operation.rollout?)
    }

    /// Returns the pool's newest rollout that was started automatically to fix configuration drift.
    pub fn last_automatic_rollout(&self, pool: &str) -> Option<&Arc<Rollout>> {
        self.rollouts().rfind(|one| !one.spec.drift_digest.is_empty() && one.has_pool(pool))
    }

    /// Checks that none of the nodes is pending or in progress in a rollout other than `own`.
    ///
    /// # Errors
    ///
    /// Fails with a message that names the other rollout.
    pub fn check_unclaimed<'a>(
        &self,
        nodes: impl IntoIterator<Item = &'a str>,
        own: Option<RolloutId>,
    ) -> Result<(), String> {
        let others = self.rollouts().filter(|one| one.is_at_work() && Some(one.id) != own);
        let others: Vec<_> = others.collect();
        let claimed = |node| Some((node, others.iter().find(|one| one.claims(node))?));
        let Some((node, other)) = nodes.into_iter().find_map(claimed) else { return Ok(()) };
        let id = other.id;
        Err(match other.is_open() {
            true => format!(
                "node {node} is already part of rollout {id}, which is {}; wait for it to end, or \
                 run `navarch rollout cancel {id}`",
                other.state
            ),
            false => format!(
                "the canceled rollout {id} is still finishing node {node}; see `navarch rollout \
                 status {id}`"
            ),
        })
    }
}
