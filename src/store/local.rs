use std::{collections::VecDeque, sync::Arc, time::Duration};

use async_trait::async_trait;
use bytes::Bytes;
use navarch_cluster::{
    Applied, GroupStatus, Leadership, MembershipError, ProposeError, ReadError, ReplicaId,
    StateMachine,
};
use navarch_host::{Clock, Instant, Mutex, MutexGuard};
use tokio::sync::watch;

use super::Consensus;

/// An in-memory consensus group without Raft, for tests, simulations and applications that embed
/// the control plane. All replicas live in one process and share one state machine.
///
/// Proposals are applied immediately and in call order, so callers behave deterministically. There
/// is no leader until [`LocalGroup::elect`] is called.
#[derive(Clone)]
pub struct LocalGroup {
    core: Arc<Mutex<Core>>,
    clock: Clock,
}

/// A fault to inject into a proposal to the leader of a [`LocalGroup`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LocalFault {
    /// The proposal never enters the log, and the caller receives a definite error.
    Refuse,
    /// The proposal is never applied, and the caller sees an unknown outcome.
    Lose,
    /// The proposal is applied immediately, but the caller sees an unknown outcome.
    DropAnswer,
    /// The caller times out, and the proposal is applied just before the next proposal.
    Delay,
}

struct Core {
    machine: Box<dyn StateMachine>,
    last_index: u64,
    term: u64,
    leader: Option<ReplicaId>,
    /// Whether a quorum has confirmed the leader.
    confirmed: bool,
    /// The replicas, ordered by ID starting at 1.
    members: Vec<Member>,
    /// Faults to inject into the next proposals, one per proposal.
    faults: VecDeque<LocalFault>,
    delayed: Vec<Bytes>,
    /// Set when the state machine fails to apply an entry. All later proposals fail.
    failed: bool,
    /// The status that every replica reports.
    status: Option<GroupStatus>,
}

struct Member {
    leadership: watch::Sender<Leadership>,
    cut_off: bool,
}

impl LocalGroup {
    /// Creates a group of `replicas` members, with IDs starting at 1, that share `machine`. The
    /// state machine must be empty.
    pub fn new(machine: Box<dyn StateMachine>, replicas: u64, clock: Clock) -> Self {
        let member = |_| Member { leadership: watch::Sender::default(), cut_off: false };
        let core = Core {
            machine,
            last_index: 0,
            term: 0,
            leader: None,
            confirmed: true,
            members: (0..replicas).map(member).collect(),
            faults: VecDeque::new(),
            delayed: Vec::new(),
            failed: false,
            status: None,
        };
        Self { core: Arc::new(Mutex::new(core)), clock }
    }

    /// Returns a handle to replica `id`. A replica that is not in the group never becomes leader.
    pub fn replica(&self, id: ReplicaId) -> Arc<dyn Consensus> {
        Arc::new(LocalReplica { id, group: self.clone() })
    }

    /// Makes the replicas report `status`, as those of a real group do.
    #[cfg(any(test, feature = "testing"))]
    #[doc(hidden)]
    pub fn report_status(&self, status: GroupStatus) {
        self.lock().status = Some(status);
    }

    /// Starts a new term with the given leader, or with no leader. Partitioned replicas are not
    /// notified.
    pub fn elect(&self, leader: Option<ReplicaId>) {
        self.set_leader(leader, true);
    }

    /// Starts a new term whose leader has no quorum acknowledgement until it is
    /// [confirmed](Self::confirm).
    pub fn elect_unconfirmed(&self, leader: ReplicaId) {
        self.set_leader(Some(leader), false);
    }

    /// Marks the leader as acknowledged by a quorum.
    pub fn confirm(&self) {
        let mut core = self.lock();
        core.confirmed = true;
        core.publish_leadership();
    }

    fn set_leader(&self, leader: Option<ReplicaId>, confirmed: bool) {
        let mut core = self.lock();
        core.term += 1;
        core.leader = leader;
        core.confirmed = confirmed;
        core.publish_leadership();
    }

    /// Returns the current leader.
    pub fn leader(&self) -> Option<ReplicaId> {
        self.lock().leader
    }

    /// Partitions a replica from the group. The replica keeps its last known leader, and its
    /// proposals are never applied.
    pub fn cut_off(&self, id: ReplicaId) {
        self.set_cut_off(id, true);
    }

    /// Reconnects a partitioned replica and notifies it of the current leader.
    pub fn reconnect(&self, id: ReplicaId) {
        self.set_cut_off(id, false);
    }

    /// Injects `faults` into the leader's next proposals, one per proposal.
    pub fn fault(&self, faults: impl IntoIterator<Item = LocalFault>) {
        self.lock().faults.extend(faults);
    }

    fn set_cut_off(&self, id: ReplicaId, cut_off: bool) {
        let mut core = self.lock();
        if let Some(member) = core.member(id) {
            member.cut_off = cut_off;
        }
        core.publish_leadership();
    }

    fn lock(&self) -> MutexGuard<'_, Core> {
        self.core.lock()
    }
}

impl Core {
    fn member(&mut self, id: ReplicaId) -> Option<&mut Member> {
        let index = usize::try_from(id.0.checked_sub(1)?).ok()?;
        self.members.get_mut(index)
    }

    /// Notifies every connected replica of the current leader.
    fn publish_leadership(&self) {
        for (id, member) in (1..).map(ReplicaId).zip(&self.members) {
            let leads = self.leader == Some(id);
            let (local, just_elected) = (leads && self.confirmed, leads && !self.confirmed);
            let (term, leader, cut_off) = (self.term, self.leader, false);
            let now = Leadership { term, leader, local, just_elected, cut_off };
            if !member.cut_off {
                member.leadership.send_if_modified(|seen| std::mem::replace(seen, now) != now);
            }
        }
    }

    /// Returns the leadership as last seen by replica `id`, and whether that replica is
    /// partitioned.
    fn leadership_state(&mut self, id: ReplicaId) -> (Leadership, bool) {
        self.member(id).map_or((Leadership::default(), true), |member| {
            (*member.leadership.borrow(), member.cut_off)
        })
    }

    fn apply(&mut self, payload: &Bytes) -> Result<Applied, ProposeError> {
        if self.failed {
            return Err(ProposeError::Stopping);
        }
        let index = self.last_index + 1;
        match self.machine.apply(index, payload) {
            Ok(answer) => {
                self.last_index = index;
                self.machine.batch_applied(index);
                Ok(Applied { index, answer })
            }
            Err(fault) => {
                tracing::error!(%fault, "cannot apply a log entry; stopping the local group");
                self.failed = true;
                Err(ProposeError::Stopping)
            }
        }
    }

    /// Handles a proposal from replica `id`. Returns `None` if the caller must time out without a
    /// response.
    fn propose(&mut self, id: ReplicaId, payload: Bytes) -> Option<Result<Applied, ProposeError>> {
        let (believed, cut_off) = self.leadership_state(id);
        if !believed.local {
            return Some(Err(ProposeError::NotLeader { leader: believed.leader }));
        }
        if cut_off {
            return None;
        }
        for delayed in std::mem::take(&mut self.delayed) {
            // The caller of a delayed proposal has already timed out, so the result is dropped.
            let _ = self.apply(&delayed);
        }
        match self.faults.pop_front() {
            None => Some(self.apply(&payload)),
            Some(LocalFault::Refuse) => Some(Err(ProposeError::Overloaded { limit: 0 })),
            Some(LocalFault::Lose) => Some(Err(unknown())),
            Some(LocalFault::DropAnswer) => Some(self.apply(&payload).and_then(|_| Err(unknown()))),
            Some(LocalFault::Delay) => {
                self.delayed.push(payload);
                None
            }
        }
    }
}

fn unknown() -> ProposeError {
    ProposeError::Unknown { reason: "the response to the write was lost".to_owned() }
}

/// One replica of a [`LocalGroup`].
struct LocalReplica {
    id: ReplicaId,
    group: LocalGroup,
}

#[async_trait]
impl Consensus for LocalReplica {
    async fn propose(&self, payload: Bytes, deadline: Instant) -> Result<Applied, ProposeError> {
        let answered = self.group.lock().propose(self.id, payload);
        match answered {
            Some(answer) => answer,
            None => {
                self.group.clock.sleep_until(deadline).await;
                Err(unknown())
            }
        }
    }

    async fn read_index(&self, deadline: Instant) -> Result<u64, ReadError> {
        let read = {
            let mut core = self.group.lock();
            let (_, cut_off) = core.leadership_state(self.id);
            (core.leader.is_some() && !cut_off).then_some(core.last_index)
        };
        match read {
            Some(index) => Ok(index),
            None => {
                self.group.clock.sleep_until(deadline).await;
                Err(ReadError::NoLeader { reason: "no leader is responding".to_owned() })
            }
        }
    }

    fn leadership(&self) -> watch::Receiver<Leadership> {
        let mut core = self.group.lock();
        core.member(self.id)
            .map_or_else(|| watch::Sender::default().subscribe(), |one| one.leadership.subscribe())
    }

    fn group_status(&self) -> Option<GroupStatus> {
        self.group.lock().status.clone()
    }

    fn quorum_acknowledged_within(&self, _: Duration) -> bool {
        let (believed, cut_off) = self.group.lock().leadership_state(self.id);
        believed.local && !cut_off
    }

    async fn majority_wall_clock(&self, deadline: Instant) -> Result<u64, ReadError> {
        self.read_index(deadline).await?;
        Ok(self.group.clock.wall_ms())
    }

    async fn hand_over(&self, _: Instant) -> Result<ReplicaId, MembershipError> {
        let mut core = self.group.lock();
        let (believed, cut_off) = core.leadership_state(self.id);
        if !believed.local || cut_off {
            return Err(MembershipError::NotLeader { leader: believed.leader });
        }
        let own = self.id;
        let others = (1..).map(ReplicaId).zip(&core.members);
        let successor =
            others.filter(|(id, member)| *id != own && !member.cut_off).map(|(id, _)| id);
        let Some(successor) = successor.min() else {
            let reason = "no other voter answers".to_owned();
            return Err(MembershipError::BadTarget { id: own, reason });
        };
        core.term += 1;
        core.leader = Some(successor);
        core.publish_leadership();
        Ok(successor)
    }
}

#[cfg(test)]
#[path = "local_test.rs"]
mod tests;
