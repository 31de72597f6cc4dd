//! Replaces a member that has lost its data directory, without an operator.
//!
//! The empty replica first becomes a learner beside the old member, under the same name. Once it has
//! caught up, one membership change swaps the two. The membership alone shows how far that has got,
//! so any leader can continue, and the old member stays until it is no longer needed.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use openraft::ChangeMembers;

use crate::{
    context::{Context, GroupIdentity},
    formation,
    health::ReplicaState,
    levels::decode_build,
    membership::{Membership, stored},
    replica_error::MembershipError,
    status::{ReplicaStatus, status},
    types::ReplicaInfo,
};

const INTERVAL: Duration = Duration::from_secs(1);
/// How long an empty replica must answer at a member's address before it replaces that member.
const STABLE_FOR: Duration = Duration::from_secs(5);
/// The timeout for one step.
const STEP_TIMEOUT: Duration = Duration::from_secs(10);

/// A membership change that this replica has made for a rejoin.
#[doc(hidden)]
#[derive(Clone, Debug)]
pub struct RejoinChange {
    /// The name of the replica that rejoins.
    pub replica: String,
    /// Whether a member was added. Otherwise one was removed.
    pub is_addition: bool,
    /// Why the change was made.
    pub reason: String,
}

/// A member, as far as it matters for a rejoin.
#[derive(Clone, Debug)]
struct Member {
    id: u64,
    name: String,
    is_voter: bool,
    state: ReplicaState,
    /// Whether the member still sends health checks, perhaps from another address.
    reports: bool,
    waiting: Option<WaitingStore>,
}

/// The data directory of a replica without a group that answers at a member's address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum WaitingStore {
    /// The member's own: it was added, but has not been invited.
    Same,
    /// Another one, which appeared only just now or cannot run at the group's feature level.
    Unready,
    /// Another one, which may replace the member.
    Ready,
}

#[derive(Debug, PartialEq, Eq)]
enum Step {
    /// Add the replica that waits at this member's address as a learner.
    AddBeside(u64),
    Invite(u64),
    /// Remove a learner whose rejoin is obsolete.
    Abandon(u64),
    Swap {
        old: u64,
        new: u64,
    },
}

/// Takes the steps of rejoins whenever this replica leads, until it stops.
pub(crate) async fn rejoin_replicas(context: Arc<Context>, membership: Arc<Membership>) {
    let steps = async {
        let mut last_error = None;
        loop {
            context.clock.sleep(INTERVAL).await;
            let error = advance(&context, &membership).await.err();
            match &error {
                None | Some(MembershipError::NotLeader { .. } | MembershipError::Stopping) => {}
                Some(_) if error == last_error => {}
                Some(error) => tracing::warn!(%error, "a replica cannot rejoin yet"),
            }
            last_error = error;
        }
    };
    context.stop.run_until_cancelled(steps).await;
}

async fn advance(context: &Context, membership: &Membership) -> Result<(), MembershipError> {
    let running = membership.leading()?;
    let deadline = context.clock.now() + STEP_TIMEOUT;
    let Ok(_turn) = membership.turn(deadline).await else { return Ok(()) };
    let (stored, status) = (stored(running), status(context));
    let members: Vec<_> = status.replicas.iter().map(|one| member(context, one)).collect();
    let may_change = status.superseded.is_none() && stored.get_joint_config().len() == 1;
    let Some(step) = next_step(&members).filter(|_| may_change) else { return Ok(()) };
    let (Step::AddBeside(id) | Step::Invite(id) | Step::Abandon(id) | Step::Swap { old: id, .. }) =
        step;
    let Some(info) = stored.get_node(&id) else { return Ok(()) };
    let (is_addition, reason) = match step {
        Step::AddBeside(old) => {
            let Some(newcomer) = context.health.newcomer(old) else { return Ok(()) };
            let store_id = newcomer.store_id().to_owned();
            let info = ReplicaInfo {
                store_id,
                public_address: newcomer.hello.public_address,
                ..info.clone()
            };
            let id = membership.add_member(&stored, &info, deadline).await?;
            (true, format!("member {old} has lost its data, and rejoins as learner {id}"))
        }
        Step::Invite(replica_id) => {
            let identity =
                GroupIdentity { cluster_id: running.identity.cluster_id.clone(), replica_id };
            let invited = formation::invite(context, &identity, info).await;
            return invited.map_err(|reason| MembershipError::Unknown { reason });
        }
        Step::Abandon(id) => {
            membership.change(&stored, ChangeMembers::RemoveNodes([id].into()), deadline).await?;
            (false, format!("learner {id} is removed, because its rejoin is obsolete"))
        }
        Step::Swap { old, new } => {
            let mut voters: BTreeSet<u64> = stored.voter_ids().collect();
            let change = if voters.remove(&old) {
                voters.insert(new);
                membership.require_majority(running, &voters, deadline).await?;
                ChangeMembers::ReplaceAllVoters(voters)
            } else {
                ChangeMembers::RemoveNodes([old].into())
            };
            membership.change(&stored, change, deadline).await?;
            (false, format!("member {old} is removed, because it has rejoined as member {new}"))
        }
    };
    tracing::warn!(replica = info.name, "{reason}");
    // Sending fails only if there is no subscriber.
    let _ =
        membership.rejoins.send(RejoinChange { replica: info.name.clone(), is_addition, reason });
    Ok(())
}

fn member(context: &Context, replica: &ReplicaStatus) -> Member {
    let (id, now) = (replica.id.0, context.clock.now());
    let waiting = context.health.newcomer(id).map(|newcomer| {
        let refusal = context.levels.refusal(&decode_build(newcomer.hello.build.clone()));
        if newcomer.store_id() == replica.store_id {
            WaitingStore::Same
        } else if refusal.is_none() && now.since(newcomer.since) >= STABLE_FOR {
            WaitingStore::Ready
        } else {
            WaitingStore::Unready
        }
    });
    Member {
        id,
        name: replica.name.clone(),
        is_voter: replica.voter,
        state: replica.state,
        reports: context.health.report(id, now).is_some(),
        waiting,
    }
}

/// Returns the next step for `members`, which are ordered by ID. One replica rejoins at a time, and
/// only while a majority of the voters is live.
fn next_step(members: &[Member]) -> Option<Step> {
    let voters = || members.iter().filter(|member| member.is_voter);
    if 2 * voters().filter(|voter| voter.state == ReplicaState::Live).count() <= voters().count() {
        return None;
    }
    let is_gone = |member: &Member| member.state == ReplicaState::Unreachable && !member.reports;
    let in_progress = members.iter().filter(|new| !new.is_voter).find_map(|new| {
        members.iter().find(|old| old.id < new.id && old.name == new.name).zip(Some(new))
    });
    let Some((old, new)) = in_progress else {
        let is_replaceable =
            |old: &&Member| is_gone(old) && old.waiting == Some(WaitingStore::Ready);
        return members.iter().find(is_replaceable).map(|old| Step::AddBeside(old.id));
    };
    match new.waiting {
        _ if old.state == ReplicaState::Live => Some(Step::Abandon(new.id)),
        Some(WaitingStore::Same) => Some(Step::Invite(new.id)),
        Some(WaitingStore::Ready) => Some(Step::Abandon(new.id)),
        Some(WaitingStore::Unready) => None,
        None => (is_gone(old) && new.state == ReplicaState::Live)
            .then_some(Step::Swap { old: old.id, new: new.id }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use ReplicaState::{Behind, Live, Unhealthy, Unknown, Unreachable};

    fn voter(id: u64, state: ReplicaState, waiting: Option<WaitingStore>) -> Member {
        Member { id, name: format!("r{id}"), is_voter: true, state, reports: false, waiting }
    }

    #[test]
    fn only_a_silent_member_is_replaced_and_only_while_a_majority_is_live() {
        let step =
            |second, third| next_step(&[voter(1, Live, None), voter(2, second, None), third]);
        let lost = voter(3, Unreachable, Some(WaitingStore::Ready));
        assert_eq!(step(Live, lost.clone()), Some(Step::AddBeside(3)));
        for second in [Behind, Unhealthy, Unreachable, Unknown] {
            assert_eq!(step(second, lost.clone()), None, "{second:?}");
        }
        for state in [Live, Behind, Unhealthy, Unknown] {
            assert_eq!(step(Live, Member { state, ..lost.clone() }), None, "{state:?}");
        }
        assert_eq!(step(Live, Member { reports: true, ..lost }), None);
        assert_eq!(step(Live, voter(3, Unreachable, Some(WaitingStore::Unready))), None);
    }

    #[test]
    fn rejoin_in_progress_is_finished_or_abandoned_before_another_starts() {
        for (old, new, waiting, expected) in [
            (Unreachable, Unknown, Some(WaitingStore::Same), Some(Step::Invite(20))),
            (Unreachable, Behind, None, None),
            (Unknown, Live, None, None),
            (Unreachable, Live, None, Some(Step::Swap { old: 4, new: 20 })),
            (Unreachable, Unreachable, Some(WaitingStore::Ready), Some(Step::Abandon(20))),
            (Live, Unreachable, None, Some(Step::Abandon(20))),
        ] {
            let mut members = Vec::from([1, 2, 3].map(|id| voter(id, Live, None)));
            members.extend([
                voter(4, old, None),
                voter(5, Unreachable, Some(WaitingStore::Ready)),
                Member { id: 20, is_voter: false, ..voter(4, new, waiting) },
            ]);
            assert_eq!(next_step(&members), expected, "{old:?} {new:?} {waiting:?}");
        }
    }
}
