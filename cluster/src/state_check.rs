//! Periodic proof that the replicas have the same state.
//!
//! The leader names a log index in its health checks. Each replica hashes its state at that index,
//! on another thread, and reports the hash to all others. Each replica then judges itself. Nothing
//! is written to the log, so the check works at every feature level.

pub(crate) mod hashes;

use std::{
    collections::BTreeMap,
    sync::{Arc, atomic::Ordering},
};

use bytes::Bytes;
use navarch_host::Instant;

use crate::{context::Context, state_machine::Applier, status::GroupStatus};

/// Hashes the state when it is at `index`. Does nothing if it is already past that index.
pub(crate) fn request(context: &Arc<Context>, index: u64) {
    let check = &context.state_check;
    if index == 0 || check.requested.swap(index, Ordering::Relaxed) == index {
        return;
    }
    check.pending.store(index, Ordering::Relaxed);
    let Some(raft) = context.running().map(|running| running.raft.clone()) else { return };
    context.raft_tasks.spawn("state check", async move {
        // The state may be at that index already. The call fails only if Raft has stopped.
        let _ = raft
            .with_state_machine(|applier: &mut Applier| {
                applier.hash_if_requested();
                Box::pin(async {})
            })
            .await;
    });
}

/// Starts the checks while this replica leads.
#[derive(Default)]
pub(crate) struct Schedule {
    last_started: Option<Instant>,
    /// The end of the log at the previous call.
    last_log: u64,
}

impl Schedule {
    pub(crate) fn advance(&mut self, context: &Arc<Context>, status: &GroupStatus) {
        let growth =
            status.last_log.saturating_sub(std::mem::replace(&mut self.last_log, status.last_log));
        let now = context.clock.now();
        let last_started = *self.last_started.get_or_insert(now);
        let leads = context.leadership.borrow().local && status.replicas.len() > 1;
        if leads && now.since(last_started) >= context.config.timings.state_check {
            // A growing log must not pass the index before the request has reached the followers.
            request(context, status.last_log + growth);
            self.last_started = Some(now);
        }
    }
}

/// The result of comparing this replica's hash with those of the others.
#[derive(Debug, PartialEq, Eq)]
enum Comparison {
    /// A majority of the voters has this replica's hash.
    Confirmed,
    /// A majority of the voters has one other hash.
    Outvoted,
    /// The hashes differ, and none has a majority.
    Undecided,
    /// The hashes are equal, but too few.
    Incomplete,
}

/// Compares the latest hashes, and withdraws this replica if a majority has another state. Only
/// replicas of the same build are compared, because another build may encode a state differently.
pub(crate) fn compare(context: &Context) {
    let (Some((index, own)), Some(stored), Some(running)) =
        (context.state_check.latest(), context.membership(), context.running())
    else {
        return;
    };
    let hash_of = |id: u64| {
        if id == running.identity.replica_id {
            return Some(own.clone());
        }
        let report = context.health.report(id, context.clock.now())?;
        let is_comparable = report.state_hash_index == index
            && context.levels.of(id)?.is_same_as(context.levels.own());
        is_comparable.then_some(report.state_hash)
    };
    let hashes: Vec<_> = stored.voter_ids().map(hash_of).collect();
    let mismatch = match judge(&own, &hashes) {
        Comparison::Incomplete => return,
        Comparison::Confirmed => None,
        Comparison::Outvoted => {
            let reason = format!(
                "its state at log index {index} differs from that of a majority; keep its data \
                 directory for a bug report, and replace the replica"
            );
            context.health.diverged.set(&reason, &*context.raft_tasks);
            None
        }
        Comparison::Undecided => Some(format!(
            "the states of the replicas differ at log index {index}, and no majority is equal; \
             see \"The replicas disagree\" in docs/runbook.md"
        )),
    };
    let mut known = context.state_check.mismatch.lock();
    if let (None, Some(mismatch)) = (&*known, &mismatch) {
        tracing::error!("{mismatch}");
    }
    *known = mismatch;
}

/// `voters` has the hash of each voter, if it is known.
fn judge(own: &Bytes, voters: &[Option<Bytes>]) -> Comparison {
    let mut counts = BTreeMap::<&Bytes, usize>::new();
    voters.iter().flatten().for_each(|hash| *counts.entry(hash).or_default() += 1);
    match counts.iter().find(|(_, count)| 2 * **count > voters.len()) {
        Some((hash, _)) if *hash == own => Comparison::Confirmed,
        Some(_) => Comparison::Outvoted,
        None if counts.keys().any(|hash| *hash != own) => Comparison::Undecided,
        None => Comparison::Incomplete,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replica_is_outvoted_only_by_a_majority_of_all_voters_with_one_hash() {
        for (voters, expected) in [
            ("aaa", Comparison::Confirmed),
            ("aab", Comparison::Confirmed),
            ("aa?", Comparison::Confirmed),
            ("abb", Comparison::Outvoted),
            ("abc", Comparison::Undecided),
            ("ab?", Comparison::Undecided),
            ("ab", Comparison::Undecided),
            ("abb??", Comparison::Undecided),
            ("aabb", Comparison::Undecided),
            ("a??", Comparison::Incomplete),
        ] {
            let hash = |letter: u8| (letter != b'?').then(|| Bytes::from(vec![letter]));
            let hashes: Vec<_> = voters.bytes().map(hash).collect();
            assert_eq!(judge(&Bytes::from("a"), &hashes), expected, "{voters}");
        }
    }
}
