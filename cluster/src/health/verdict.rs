use std::time::Duration;

use navarch_host::Instant;
use navarch_proto::api;

use super::{PeerRecord, own::LONGEST_SYNC, own_problem};
use crate::{
    context::Context,
    replica_id::ReplicaId,
    status::{GroupStatus, ReplicaStatus, contact_limit},
};

/// A replica may lack this many committed entries and still be live. One append closes that gap.
pub(crate) const MAX_MISSING_ENTRIES: u64 = 256;
/// How long a follower that lacks entries may store none of them.
const STALL_LIMIT: Duration = Duration::from_secs(5);
/// A replica takes over from an unhealthy leader only if its syncs are this many times faster than
/// the limit. Leadership would otherwise circulate among equally slow replicas.
const SUCCESSOR_SPEEDUP: u32 = 4;

/// The health of one replica. Only the leader knows that of other replicas.
#[derive(Clone, Copy, Debug, PartialEq, Eq, strum::EnumString, strum::IntoStaticStr)]
#[strum(serialize_all = "kebab-case")]
pub enum ReplicaState {
    /// The replica can be reached, stores writes, and has nearly all committed entries.
    Live,
    /// The replica responds, but cannot acknowledge a write until it has caught up.
    Behind,
    /// The replica runs, but has a problem with its disk, its state or its connections.
    Unhealthy,
    /// The replica has not responded to the leader within the contact limit.
    Unreachable,
    /// The reporting replica is not the leader, or was just elected.
    Unknown,
}

impl ReplicaState {
    /// Returns a replica's reported state. A state that only a later release knows is read as
    /// unknown.
    pub fn of(replica: &api::ReplicaInfo) -> Self {
        replica.state.parse().unwrap_or(Self::Unknown)
    }

    /// Returns the state's name in the API.
    pub fn as_str(self) -> &'static str {
        self.into()
    }
}

/// Sets the state and the problem of each replica in `status`.
pub(crate) fn assess(context: &Context, status: &mut GroupStatus) {
    let now = context.clock.now();
    let mut impaired_links = Vec::new();
    for position in 0..status.replicas.len() {
        let replica = &status.replicas[position];
        let record = context.health.record(replica.id.0);
        let (state, problem) = state_without_links(context, status, replica, &record);
        // An old error must not explain a later outage.
        if state == ReplicaState::Live && !record.raft_error.is_empty() {
            context.health.peers().entry(replica.id.0).or_default().raft_error.clear();
        }
        if state == ReplicaState::Live
            && let Some(problem) = link_problem(status, replica, &record, now)
        {
            impaired_links.push((position, problem));
        }
        (status.replicas[position].state, status.replicas[position].problem) = (state, problem);
    }
    // A bad link is the leader's fault if too few of its links work, and another voter's do.
    let voters = || status.replicas.iter().enumerate().filter(|(_, replica)| replica.voter);
    let is_impaired = |position| impaired_links.iter().any(|(other, _)| *other == position);
    let working = voters().filter(|(position, replica)| {
        let responds = matches!(replica.state, ReplicaState::Live | ReplicaState::Behind);
        Some(replica.id) == status.local || responds && !is_impaired(*position)
    });
    if !impaired_links.is_empty()
        && 2 * working.count() <= voters().count()
        && successor(context, status).is_some()
    {
        let own = status.replicas.iter().position(|replica| Some(replica.id) == status.local);
        let problem = "its connections to the other replicas work in one direction only, or drop \
            large packets";
        impaired_links = Vec::from_iter(own.map(|position| (position, problem)));
    }
    for (position, problem) in impaired_links {
        let replica = &mut status.replicas[position];
        (replica.state, replica.problem) = (ReplicaState::Unhealthy, problem.to_owned());
    }
}

fn state_without_links(
    context: &Context,
    status: &GroupStatus,
    replica: &ReplicaStatus,
    record: &PeerRecord,
) -> (ReplicaState, String) {
    let reported = match Some(replica.id) == status.local {
        true => own_problem(context),
        false => record.current_report(context.clock.now()).map(|report| report.problem.clone()),
    };
    if let Some(problem) = reported.filter(|problem| !problem.is_empty()) {
        return (ReplicaState::Unhealthy, problem);
    }
    let missing = status.committed.saturating_sub(replica.matched.unwrap_or(0));
    let state = match replica.last_contact {
        _ if Some(replica.id) == status.leader => ReplicaState::Live,
        Some(ago) if ago > contact_limit(context) => {
            return (ReplicaState::Unreachable, record.raft_error.clone());
        }
        Some(_) if missing > MAX_MISSING_ENTRIES => ReplicaState::Behind,
        Some(_) if replica.matched.is_some() => ReplicaState::Live,
        Some(_) | None => ReplicaState::Unknown,
    };
    (state, String::new())
}

/// Returns what is wrong between this replica, if it leads, and a follower that answers heartbeats.
fn link_problem(
    status: &GroupStatus,
    replica: &ReplicaStatus,
    record: &PeerRecord,
    now: Instant,
) -> Option<&'static str> {
    let leader = status.leader.filter(|id| Some(*id) == status.local && *id != replica.id)?;
    let is_stalled = record.waiting.is_some_and(|(matched, since)| {
        matched == replica.matched && now.since(since) > STALL_LIMIT
    });
    if record.current_report(now).is_some_and(|report| report.uncallable_leader == leader.0) {
        Some(
            "it receives the leader's heartbeats, but cannot call the leader; check name resolution, firewalls and the MTU",
        )
    } else if record.is_one_way() {
        Some(
            "it answers the leader's heartbeats, but not larger calls; check firewalls and the MTU",
        )
    } else {
        is_stalled.then_some("it answers the leader's heartbeats, but stores no new entries")
    }
}

/// Records which followers lack entries, so that a later assessment can detect a stall.
pub(super) fn sample_progress(context: &Context, status: &GroupStatus) {
    let now = context.clock.now();
    for (id, record) in context.health.peers().iter_mut() {
        let lacking = status.replicas.iter().find(|replica| {
            let responds = replica.last_contact.is_some_and(|ago| ago <= context.lease());
            replica.id.0 == *id && responds && replica.lag.is_some_and(|lag| lag > 0)
        });
        let unchanged = |matched| record.waiting.filter(|(earlier, _)| *earlier == matched);
        record.waiting = lacking.map(|one| unchanged(one.matched).unwrap_or((one.matched, now)));
    }
}

/// Returns the best voter to take over from this replica: one that is live, has a fast disk, and
/// reaches a majority without this replica.
pub(super) fn successor(context: &Context, status: &GroupStatus) -> Option<ReplicaId> {
    let voters = || status.replicas.iter().filter(|replica| replica.voter);
    let others = || voters().filter(|replica| Some(replica.id) != status.local);
    let is_fit = |replica: &&ReplicaStatus| {
        let Some(report) = context.health.report(replica.id.0, context.clock.now()) else {
            return false;
        };
        let reached = others().filter(|other| report.reachable.contains(&other.id.0)).count();
        Duration::from_micros(report.sync_us) < LONGEST_SYNC / SUCCESSOR_SPEEDUP
            && 2 * (1 + reached) > voters().count()
    };
    let live = others().filter(|replica| replica.state == ReplicaState::Live);
    live.filter(is_fit).max_by_key(|replica| replica.matched).map(|replica| replica.id)
}
