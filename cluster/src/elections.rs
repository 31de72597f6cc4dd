//! Decides when this replica may start an election.
//!
//! openraft starts one after a fixed random wait, even if the running election is only slow, so a
//! group on slow disks would interrupt every election. Each election begins with a pre-vote, which
//! this replica withholds for as long as it should wait. Waiting longer never weakens the lease.

use std::time::Duration;

use navarch_host::{Instant, Mutex, MutexGuard};
use navarch_util::doubled;
use openraft::async_runtime::watch::WatchReceiver as _;

use crate::context::Context;

/// The timeout for a vote request. The voter syncs its vote before it responds, and openraft counts
/// a late response if its election is still running.
pub(crate) const VOTE_TIMEOUT: Duration = Duration::from_secs(10);
/// How many syncs an election may still need after a replica has synced its vote: the voter's, the
/// winner's, and one that was already in progress.
const SYNCS_PER_ELECTION: u32 = 3;
/// The longest wait for those syncs, so that one stalled sync does not delay elections for long.
const MAX_SYNC_WAIT: Duration = Duration::from_secs(10);
/// How often the wait after a failed election doubles.
const MAX_DOUBLINGS: u32 = 3;

/// What this replica remembers of recent elections.
#[derive(Debug, Default)]
pub(crate) struct Elections(Mutex<History>);

#[derive(Debug, Default)]
struct History {
    /// The last term that had a leader, or else the term in which this replica started.
    settled_term: Option<u64>,
    abstains_until: Option<Instant>,
}

impl Elections {
    /// Records the current term, and whether its leader is known.
    pub(crate) fn observe(&self, term: u64, has_leader: bool) {
        let mut history = self.history();
        if has_leader || history.settled_term.is_none() {
            history.settled_term = Some(term);
        }
    }

    /// Returns how many elections before that of `term` have ended without a leader.
    pub(crate) fn failed_before(&self, term: u64) -> u64 {
        self.history().settled_term.map_or(0, |settled| term.saturating_sub(settled + 1))
    }

    /// Leaves elections to the other replicas until `until`.
    pub(crate) fn abstain(&self, until: Instant) {
        self.history().abstains_until = Some(until);
    }

    fn history(&self) -> MutexGuard<'_, History> {
        self.0.lock()
    }
}

/// Returns whether this replica may start an election now.
pub(crate) fn may_campaign(context: &Context) -> bool {
    let Some(running) = context.running() else { return true };
    let now = context.clock.now();
    let abstains = context.elections.history().abstains_until.is_some_and(|until| now < until);
    let term = running.raft.server_metrics().borrow_watched().vote.leader_id.term;
    let failed = context.elections.failed_before(term);
    let is_early = context.syncs.last_vote().is_some_and(|vote| {
        now.since(vote.at) < wait_after_vote(vote.took, failed, context.lease())
    });
    !abstains && !is_early && context.withdrawal().is_none()
}

/// Returns how long an election gets to finish after this replica has synced its vote.
fn wait_after_vote(sync: Duration, failed: u64, lease: Duration) -> Duration {
    let backoff =
        doubled(lease, u32::try_from(failed).unwrap_or(u32::MAX).min(MAX_DOUBLINGS)) - lease;
    (sync * SYNCS_PER_ELECTION).min(MAX_SYNC_WAIT) + backoff
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wait_for_an_election_grows_with_the_sync_time_and_after_failures_up_to_a_limit() {
        let ms = Duration::from_millis;
        let wait = |sync, failed| wait_after_vote(ms(sync), failed, ms(400)).as_millis();
        assert_eq!([0, 1, 2, 3, 900].map(|failed| wait(2, failed)), [6, 406, 1_206, 2_806, 2_806]);
        assert_eq!([250, 60_000].map(|sync| wait(sync, 0)), [750, 10_000]);
    }

    #[test]
    fn failed_elections_are_counted_from_the_last_term_that_had_a_leader() {
        let elections = Elections::default();
        elections.observe(7, false);
        elections.observe(10, false);
        assert_eq!([7, 8, 10].map(|term| elections.failed_before(term)), [0, 0, 2]);
        elections.observe(10, true);
        assert_eq!(elections.failed_before(11), 0);
    }
}
