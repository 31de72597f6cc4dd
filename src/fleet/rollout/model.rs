//! The records of a rollout and its nodes.

use std::{collections::BTreeSet, sync::Arc};

use imbl::{OrdMap, OrdSet};
use navarch_proto::fleet::RolloutSpec;

use super::id::RolloutId;
use crate::{
    ids::{InstanceId, NodeId, PoolName},
    limits::MAX_REASON_BYTES,
    node::model::Node,
    operation::{model::Step, repair_action::RepairAction},
    text::stored,
    time::LogTime,
};

named_enum! {
    /// Whether a rollout is under way, and how it ended.
    RolloutState {
        /// The rollout starts on further nodes as its limits allow.
        Running = "running",
        /// The action starts on no further node until an operator resumes the rollout.
        Paused = "paused",
        /// Every node has succeeded or was skipped.
        Succeeded = "succeeded",
        /// The rollout has processed every node, and at least one has failed.
        Failed = "failed",
        /// The rollout was ended early.
        Canceled = "canceled",
    }
}

named_enum! {
    /// The progress of a rollout on one node.
    MemberState {
        /// The rollout has not started on the node yet.
        Pending = "pending",
        /// The rollout's operation is running on the node, or the replacement is not verified yet.
        InProgress = "in-progress",
        /// The rollout's action succeeded on the node.
        Succeeded = "succeeded",
        /// The action, or the verification after it, has failed.
        Failed = "failed",
        /// The rollout leaves the node out.
        Skipped = "skipped",
    }
}

/// The record of one node in a rollout.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Member {
    /// The node's pool when the rollout started.
    pub pool: Option<PoolName>,
    /// The rollout's progress on the node.
    pub state: MemberState,
    /// The reason for the node's current rollout state.
    pub message: Arc<str>,
    /// When the node entered its current rollout state.
    pub since: LogTime,
    /// The last instance that was launched to replace the node's machine.
    pub successor: Option<InstanceId>,
    /// Whether this attempt began while the node was still cordoned after a failed attempt.
    pub is_retry: bool,
}

/// One action, such as a reboot, that is performed on a fixed set of nodes, a few at a time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rollout {
    /// The rollout's numeric ID.
    pub id: RolloutId,
    /// The rollout's action, such as a reboot, and its concurrency and failure limits.
    pub spec: RolloutSpec,
    /// The operator or component that started the rollout.
    pub actor: Arc<str>,
    /// Whether the rollout is under way.
    pub state: RolloutState,
    /// Why the rollout is paused, or how it ended.
    pub message: Arc<str>,
    /// When the rollout started.
    pub created_at: LogTime,
    /// When the rollout ended.
    pub finished_at: Option<LogTime>,
    /// Whether the first (canary) node has succeeded. Until then, nodes are handled one at a time.
    pub has_passed_canary: bool,
    /// How many nodes have failed since the rollout was started or last resumed.
    pub failures: u32,
    members: OrdMap<NodeId, Member>,
    /// The following fields are derived from `members`.
    in_progress: OrdSet<NodeId>,
    counts: [usize; MemberState::ALL.len()],
    pools: BTreeSet<Option<PoolName>>,
}

impl Rollout {
    /// Creates a running rollout without nodes.
    pub fn new(id: RolloutId, spec: RolloutSpec, actor: Arc<str>, now: LogTime) -> Self {
        Self {
            id,
            spec,
            actor,
            state: RolloutState::Running,
            message: Arc::default(),
            created_at: now,
            finished_at: None,
            has_passed_canary: false,
            failures: 0,
            members: OrdMap::new(),
            in_progress: OrdSet::new(),
            counts: [0; MemberState::ALL.len()],
            pools: BTreeSet::new(),
        }
    }

    /// Adds a node to the rollout in the `Pending` state.
    pub fn add(&mut self, node: &Node) {
        let (pool, state, since) = (node.pool.clone(), MemberState::Pending, self.created_at);
        let message = Arc::default();
        let member = Member { pool, state, message, since, successor: None, is_retry: false };
        self.put(node.id.clone(), member);
    }

    pub(crate) fn put(&mut self, id: NodeId, member: Member) {
        match member.state {
            MemberState::InProgress => self.in_progress.insert(id.clone()),
            _ => self.in_progress.remove(&id),
        };
        self.pools.insert(member.pool.clone());
        self.counts[member.state as usize] += 1;
        if let Some(earlier) = self.members.insert(id, member) {
            self.counts[earlier.state as usize] -= 1;
        }
    }

    /// Moves a node to `state`. If the node is to be retried, its link to a replacement is cleared.
    pub(crate) fn set(&mut self, id: &NodeId, state: MemberState, message: &str, now: LogTime) {
        let Some(member) = self.members.get(id) else { return };
        let successor = member.successor.clone().filter(|_| state > MemberState::InProgress);
        let (pool, message) = (member.pool.clone(), stored(message, MAX_REASON_BYTES));
        self.put(
            id.clone(),
            Member { pool, state, message, since: now, successor, is_retry: false },
        );
    }

    /// Returns all nodes, sorted by id.
    pub fn members(&self) -> impl Iterator<Item = (&NodeId, &Member)> {
        self.members.iter()
    }

    /// Returns the rollout's record for one node.
    pub fn member(&self, id: &str) -> Option<&Member> {
        self.members.get(id)
    }

    /// Returns the nodes that are in progress, without scanning the others.
    pub fn in_progress(&self) -> impl Iterator<Item = (&NodeId, &Member)> {
        self.in_progress.iter().filter_map(|id| Some((id, self.members.get(id)?)))
    }

    /// Returns the number of nodes in `state`.
    pub fn count(&self, state: MemberState) -> usize {
        self.counts[state as usize]
    }

    /// Returns the pools of the rollout's nodes. `None` stands for nodes without a pool.
    pub fn pools(&self) -> impl Iterator<Item = Option<&PoolName>> {
        self.pools.iter().map(Option::as_ref)
    }

    /// Returns the pool of the rollout's nodes, if they are all in the same pool.
    pub fn only_pool(&self) -> Option<&PoolName> {
        self.pools().next().flatten().filter(|_| self.pools.len() == 1)
    }

    /// Returns whether any of the rollout's nodes is in `pool`.
    pub fn has_pool(&self, pool: &str) -> bool {
        self.pools().flatten().any(|name| name.as_str() == pool)
    }

    /// Returns whether the rollout is running or paused.
    pub fn is_open(&self) -> bool {
        self.finished_at.is_none()
    }

    /// Returns whether so many nodes have failed that the rollout pauses.
    pub fn has_too_many_failures(&self) -> bool {
        self.failures >= if self.has_passed_canary { self.spec.max_failures } else { 1 }
    }

    /// Returns whether the rollout is running, paused, or canceled with nodes still in progress.
    pub fn is_at_work(&self) -> bool {
        self.is_open() || !self.in_progress.is_empty()
    }

    /// Returns whether the rollout is working on the node, or is going to.
    pub fn claims(&self, node_id: &str) -> bool {
        self.member(node_id).is_some_and(|member| match member.state {
            MemberState::InProgress => true,
            MemberState::Pending | MemberState::Failed => self.is_open(),
            MemberState::Succeeded | MemberState::Skipped => false,
        })
    }

    /// Returns the operation step, such as a reboot, that performs the rollout's action.
    pub fn goal(&self) -> Step {
        RepairAction::named(&self.spec.action).map_or(Step::Run, Step::of_repair)
    }

    /// Describes the action, such as `run:upgrade-driver, then reboot`.
    pub fn action(&self) -> String {
        let RolloutSpec { action, program, then_reboot, .. } = &self.spec;
        let then = if *then_reboot { ", then reboot" } else { "" };
        if self.goal() == Step::Run { format!("{action}:{program}{then}") } else { action.clone() }
    }
}
