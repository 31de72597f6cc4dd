//! Whether a node can run jobs: it is healthy, and its workload scheduler can use it.
//!
//! The leader records which nodes their scheduler cannot use. It does so for the nodes that must
//! join the scheduler, which are repaired or replaced if they do not, and for the nodes that have
//! joined it before, which only stop counting as [serving](FleetState::is_serving). A replacement
//! must join if the node that it replaces had.

use std::sync::Arc;

use navarch_proto::fleet::{NotReady, PoolSpec, not_ready::Verdict};

use crate::{
    ids::PoolName, level::needs_demand, node::model::Node, operation::model::Step,
    replay::feature::Feature, state::FleetState,
};

/// The rule name of the condition that a node has while its scheduler cannot use it.
pub const SCHEDULER_RULE: &str = "scheduler-not-ready";

/// Returns whether a pool autoscales on the job demand that its scheduler reports.
pub fn scales_by_demand(spec: &PoolSpec) -> bool {
    !spec.retiring && spec.autoscaling.as_ref().is_some_and(needs_demand)
}

impl Node {
    /// Returns why the node's scheduler cannot use it, if that is so.
    #[doc(hidden)]
    pub fn unusable(&self) -> Option<&NotReady> {
        self.scheduler.as_ref()?.not_ready.as_ref()
    }

    /// Returns why the node's scheduler cannot use it, once the leader has stopped waiting for that
    /// to change.
    pub fn unusable_for_good(&self) -> Option<&NotReady> {
        self.unusable().filter(|one| one.verdict() != Verdict::Unspecified)
    }

    /// Returns whether the node's operation is at its verification.
    #[doc(hidden)]
    pub fn is_being_verified(&self) -> bool {
        self.operation().is_some_and(|one| one.step() == Some(Step::Verify))
    }

    /// Returns whether the node is new, and its scheduler has not been able to use it yet.
    #[doc(hidden)]
    pub fn is_joining(&self) -> bool {
        self.unusable().is_some_and(|one| one.is_joining)
    }

    /// Returns whether the node's scheduler could ever use it, or the node that it replaces.
    #[doc(hidden)]
    pub fn has_joined_scheduler(&self) -> bool {
        self.joined_scheduler
    }

    /// Returns whether the node is cordoned in its scheduler by anyone other than Navarch.
    pub(crate) fn is_cordoned_by_others(&self) -> bool {
        self.scheduler.as_ref().is_some_and(|one| !one.cordoned_by_others.is_empty())
    }

    /// Returns whether the node is active, but its scheduler starts no jobs on it.
    pub(crate) fn is_withheld(&self) -> bool {
        !self.wants_attention() && (self.unusable().is_some() || self.is_cordoned_by_others())
    }
}

impl FleetState {
    /// Returns whether the node works: it is reachable and healthy, and its scheduler can use it.
    /// A serving node may still be cordoned, for example as a spare.
    #[doc(hidden)]
    pub fn is_serving(&self, node: &Node) -> bool {
        !node.is_gone()
            && !node.is_lost()
            && !node.health.latched
            && !self.is_in_outage(node)
            && node.unusable().is_none()
    }

    /// Returns how long a node may stay unusable for its scheduler, in milliseconds. Returns `None`
    /// if the pool is not required to join the scheduler, because a fleet-wide scheduler also
    /// covers pools whose machines do other work. Even there, a new machine must join if the one
    /// that it replaces had.
    pub fn join_timeout_ms(&self, node: &Node) -> Option<u64> {
        // The owner of an external pool may handle such nodes itself, so there is no default.
        if self.external_pool_of(node).is_some() {
            let ms = self.spec_of(node)?.workload.as_ref()?.join_timeout_ms;
            return (ms > 0 && self.has_scheduler(node)).then_some(ms);
        }
        let spec = self.pool_spec(self.instance_of(node)?.pool.as_str())?;
        let must_follow = node.joined_scheduler && node.is_joining();
        let must_join = spec.workload.is_some() || scales_by_demand(spec) || must_follow;
        (must_join && self.supports(Feature::SchedulerReadiness) && self.has_scheduler(node))
            .then(|| self.scheduler_wait_ms(node))
    }

    /// Returns the join timeout if the leader acts on it: the pool sets it, says which of the
    /// scheduler's nodes are its own, or scales by demand. Other keys for jobs, such as a deadline,
    /// do not show that its machines belong in the scheduler.
    #[doc(hidden)]
    pub fn enforced_join_timeout_ms(&self, node: &Node) -> Option<u64> {
        let timeout_ms = self.join_timeout_ms(node)?;
        let spec = self.instance_of(node).and_then(|one| self.pool_spec(one.pool.as_str()));
        let spec = spec.or(self.spec_of(node))?;
        let is_configured = spec.workload.as_ref().is_some_and(|one| {
            one.join_timeout_ms > 0 || !one.partition.is_empty() || !one.node_labels.is_empty()
        });
        let must_follow = node.joined_scheduler && node.is_joining();
        (is_configured || scales_by_demand(spec) || must_follow).then_some(timeout_ms)
    }

    /// Returns how long Navarch waits for the node's scheduler to use it, in milliseconds.
    #[doc(hidden)]
    pub fn scheduler_wait_ms(&self, node: &Node) -> u64 {
        let spec = self.instance_of(node).and_then(|one| self.pool_spec(one.pool.as_str()));
        let spec = spec.or(self.external_pool_of(node).and(self.spec_of(node)));
        let configured = spec.and_then(|spec| Some(spec.workload.as_ref()?.join_timeout_ms));
        let default_ms = self.settings.registration_timeout_ms.saturating_mul(2);
        configured.filter(|ms| *ms > 0).unwrap_or(default_ms)
    }

    /// Returns why the node's scheduler cannot use it, if the node must join that scheduler.
    pub fn not_ready<'a>(&self, node: &'a Node) -> Option<&'a NotReady> {
        node.unusable().filter(|_| self.join_timeout_ms(node).is_some())
    }

    /// Returns whether the node must join its scheduler, or has done so before.
    pub(crate) fn belongs_in_scheduler(&self, node: &Node) -> bool {
        self.join_timeout_ms(node).is_some() || (node.joined_scheduler && self.has_scheduler(node))
    }

    /// Returns the nodes whose place the node may have taken: the one that its instance was launched
    /// to replace, and those that a rollout is replacing in its pool. A rollout without a surge
    /// leaves the launches to the pool, so they name no predecessor.
    #[doc(hidden)]
    pub fn predecessors<'a>(&'a self, node: &'a Node) -> impl Iterator<Item = &'a Arc<Node>> {
        let instance = self.instance_of(node);
        let named = instance.and_then(|one| self.node_of_instance(one.replaces.as_ref()?.as_str()));
        let rollouts = self.rollouts().filter(move |rollout| {
            rollout.is_at_work()
                && rollout.goal() == Step::Terminate
                && instance.is_some_and(|one| {
                    rollout.created_at <= one.created_at && rollout.has_pool(one.pool.as_str())
                })
        });
        let members = rollouts.flat_map(|rollout| rollout.members());
        let members = members.filter(|(_, member)| member.pool == node.pool);
        named.into_iter().chain(members.filter_map(|(id, _)| self.node(id.as_str())))
    }

    /// Returns whether a pool has a new machine that has not joined its scheduler yet.
    pub(crate) fn has_joining_node(&self, pool: &PoolName) -> bool {
        self.nodes.inactive_or_withheld().any(|node| {
            node.pool.as_ref() == Some(pool) && !self.is_leaving(node) && node.is_joining()
        })
    }
}
