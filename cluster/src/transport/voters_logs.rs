use std::{
    collections::BTreeMap,
    sync::{Mutex, PoisonError},
};

use openraft::raft::VoteRequest;

use super::messages::AppendRequest;
use crate::types::{LeaderId, LogId, TypeConfig, Vote};

/// Tracks the voters whose last log ID matched this replica's when they voted for it.
///
/// openraft finds the last entry shared with each follower by binary search, one call per step,
/// although the vote response includes that log ID. A voter's log is durable up to that ID and only
/// a later leader can truncate it, so probes below that ID can be answered locally.
#[derive(Default)]
pub(crate) struct VoterLogIds(Mutex<BTreeMap<u64, VoterLog>>);

/// A voter's last log ID at the time of its vote.
struct VoterLog {
    candidate: LeaderId,
    last: LogId,
}

impl VoterLogIds {
    /// Records that `voter` granted `request` and reported the last log ID `last`.
    pub(crate) fn granted(
        &self,
        voter: u64,
        request: &VoteRequest<TypeConfig>,
        last: Option<LogId>,
    ) {
        let own = request.last_log_id;
        let alike = last.filter(|_| last == own);
        let log = alike.map(|last| VoterLog { candidate: leader_of(&request.vote), last });
        let mut logs = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        match log {
            Some(log) => logs.insert(voter, log),
            None => logs.remove(&voter),
        };
    }

    /// Returns the previous log ID of `request` if `voter` is known to have entries beyond it, so
    /// that the probe can be answered locally.
    pub(crate) fn known(&self, voter: u64, request: &AppendRequest) -> Option<LogId> {
        let prev = request.prev_log_id.filter(|_| !request.entries.is_empty())?;
        let logs = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let log = logs.get(&voter)?;
        let known = log.candidate == leader_of(&request.vote) && prev.index < log.last.index;
        known.then_some(prev)
    }
}

fn leader_of(vote: &Vote) -> LeaderId {
    vote.leader_id
}

#[cfg(test)]
mod tests {
    use openraft::EntryPayload;

    use super::*;
    use crate::types::Entry;

    const CANDIDATE: LeaderId = LeaderId { term: 4, node_id: 2 };

    fn log_id(index: u64) -> LogId {
        LogId::new(LeaderId { term: 3, node_id: 1 }, index)
    }

    fn request(leader_id: LeaderId, prev: u64, entries: u64) -> AppendRequest {
        let blank = |index| Entry { log_id: log_id(index), payload: EntryPayload::Blank };
        AppendRequest {
            vote: Vote { leader_id, committed: true },
            prev_log_id: Some(log_id(prev)),
            entries: (prev + 1..=prev + entries).map(blank).collect(),
            leader_commit: None,
        }
    }

    fn voted(logs: &VoterLogIds, voter: u64, last: Option<LogId>) {
        let vote = Vote { leader_id: CANDIDATE, committed: false };
        logs.granted(voter, &VoteRequest::new(vote, Some(log_id(100))), last);
    }

    #[test]
    fn leader_skips_log_probe_only_for_a_voter_whose_log_is_known_to_match() {
        let logs = VoterLogIds::default();
        voted(&logs, 1, Some(log_id(100)));
        voted(&logs, 3, Some(log_id(99)));
        let known = |voter, request| logs.known(voter, &request).map(|known| known.index);
        assert_eq!(known(1, request(CANDIDATE, 48, 8)), Some(48));
        assert_eq!(known(1, request(CANDIDATE, 99, 1)), Some(99));
        // An append past the voter's last entry must be sent.
        assert_eq!(known(1, request(CANDIDATE, 100, 1)), None);
        // An empty append must be sent, because it carries the commit index.
        assert_eq!(known(1, request(CANDIDATE, 48, 0)), None);
        assert_eq!(
            known(3, request(CANDIDATE, 48, 8)),
            None,
            "the voter's log ends at a different entry"
        );
        assert_eq!(known(5, request(CANDIDATE, 48, 8)), None, "the replica did not vote");
        let later = LeaderId { term: 5, node_id: 2 };
        assert_eq!(known(1, request(later, 48, 8)), None, "the vote was for a different term");
        voted(&logs, 1, Some(log_id(99)));
        assert_eq!(
            known(1, request(CANDIDATE, 48, 8)),
            None,
            "the latest vote replaces the earlier one"
        );
    }
}
