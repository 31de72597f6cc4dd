//! Rollouts that replace the machines of an external pool. An owner does not say which machine
//! replaces which, so the new nodes are counted.

use super::{
    expected_driver,
    model::{Member, MemberState},
};
use crate::{
    ids::NodeId,
    operation::{
        hand_over::ReplaceMethod,
        model::{Operation, OperationState, Step},
    },
    state::FleetState,
    time::LogTime,
};

/// How long a rollout waits for the owner's new machine: one hour.
const NEW_NODE_MS: u64 = 3_600_000;

impl Operation {
    /// Returns whether another node should follow this hand-over. Karpenter launches machines only
    /// for pending Pods.
    pub(crate) fn expects_new_node(&self) -> bool {
        self.replace_method().is_some_and(|one| one != ReplaceMethod::Karpenter)
            && !self.has_done(Step::Verify)
    }
}

impl FleetState {
    /// Returns the operation in which an owner removed the machine of a rollout's node.
    pub(crate) fn removal_by_owner(&self, id: &NodeId, member: &Member) -> Option<&Operation> {
        self.external_pool(member.pool.as_ref()?.as_str())?;
        self.planned_removals().find(|one| one.node_id == *id && one.created_at >= member.since)
    }

    /// Returns the rollout's result for a removed machine, or `None` while its replacement is due.
    pub(super) fn owner_result(
        &self,
        removal: &Operation,
        now: LogTime,
    ) -> Option<(MemberState, String)> {
        let (rollout, pool) = (self.rollout_of(removal)?, removal.pool.as_ref()?);
        let is_due = |one: &&Operation| {
            let state = rollout.member(one.node_id.as_str()).map(|member| member.state);
            (one.rollout, &one.pool) == (removal.rollout, &removal.pool)
                && (one.finished_at, one.id) <= (removal.finished_at, removal.id)
                && matches!(state, Some(MemberState::InProgress | MemberState::Succeeded))
        };
        let new = self.nodes_in_pool(pool.as_str()).filter(|node| {
            node.pool_since > rollout.created_at
                && self.is_serving(node)
                && !node.awaits_preflight
                && (node.joined_scheduler || !self.has_scheduler(node))
        });
        let (mut verified, mut mismatch) = (0, None);
        for node in new {
            match expected_driver::compare(rollout, Some(&**node), node.pool_since, now) {
                Some(Ok(())) => verified += 1,
                Some(Err(why)) if node.pool_since > removal.created_at => {
                    mismatch = Some(format!("new node {} failed: {why}", node.id));
                }
                Some(Err(_)) | None => {}
            }
        }
        if verified >= self.planned_removals().filter(is_due).count() {
            return Some((MemberState::Succeeded, "a new node has joined the pool".to_owned()));
        }
        if let Some(message) = mismatch {
            return Some((MemberState::Failed, message));
        }
        let message = "the machine was removed, but no working node joined the pool within an hour";
        (removal.finished_at?.plus_ms(NEW_NODE_MS) <= now)
            .then(|| (MemberState::Failed, message.to_owned()))
    }

    fn planned_removals(&self) -> impl Iterator<Item = &Operation> {
        self.finished_operations().rev().map(|one| &**one).filter(|one| {
            one.rollout.is_some()
                && one.state == OperationState::Succeeded
                && one.expects_new_node()
        })
    }
}
