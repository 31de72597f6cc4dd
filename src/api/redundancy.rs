//! Computes how many more replicas can fail without losing quorum. The web UI, the CLI and the
//! metrics all derive this from the `ListReplicas` response.

use std::{collections::BTreeSet, fmt};

use navarch_analysis::{Problem, ProblemKind};
pub use navarch_cluster::ReplicaState;
use navarch_proto::api::{ListReplicasResponse, ReplicaInfo};

/// Why the list of problems is incomplete on a replica that has no working leader.
pub const UNWATCHED: &str = "no leader is watching the fleet";

/// A larger group with a cut link is assumed to tolerate no failure.
const MAX_ENUMERATED_VOTERS: usize = 12;

/// Returns whether the reporting replica knows this replica's log position. If not, `applied_index`
/// and `lag` are placeholders and must not be shown.
pub fn has_progress(replica: &ReplicaInfo) -> bool {
    replica.applied_index > 0
}

/// Returns how many entries the replica lacks, if that is known.
pub fn known_lag(replica: &ReplicaInfo) -> Option<u64> {
    let is_known = has_progress(replica) && ReplicaState::of(replica) != ReplicaState::Unknown;
    is_known.then_some(replica.lag)
}

/// Returns whether the replica has never responded to this leader. Its last-contact age is then
/// measured from the election and is only a lower bound.
pub fn never_answered(replica: &ReplicaInfo) -> bool {
    ReplicaState::of(replica) == ReplicaState::Unreachable && !has_progress(replica)
}

/// Returns the problems of the replicas that are known not to be live, and of differing states.
pub fn problems(group: &ListReplicasResponse) -> Vec<Problem> {
    let affected = group.replicas.iter().filter(|one| {
        !one.problem.is_empty() || !["live", "unknown", ""].contains(&one.state.as_str())
    });
    let of_replicas = affected.map(|one| Problem::of_replica(&one.name, &one.state, &one.problem));
    let mismatch = Some(&group.state_mismatch).filter(|text| !text.is_empty());
    let mismatch = mismatch
        .map(|text| Problem::new(ProblemKind::StateMismatch, "", text, "navarch replica list"));
    let mut all: Vec<_> = of_replicas.chain(mismatch).collect();
    // During a rejoin, two members have the same name.
    let mut seen = BTreeSet::new();
    all.retain(|one| seen.insert(one.key.clone()));
    all
}

/// The group's fault tolerance, derived from the states of the voters.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outlook {
    /// Writes continue without a pause if this many more voters fail.
    Tolerates(usize),
    /// The replica that answered the request is or was the leader, and cannot reach a majority of
    /// the voters.
    NoMajority,
    /// A majority of the voters responds, but too many of them are unhealthy.
    NoHealthyMajority,
    /// The replica that answered the request knows no leader. It may itself be partitioned from a
    /// working group.
    NoLeader,
    /// There is a leader, but the state of a voter is not known.
    Unknown,
}

/// The voters of a group by state. Learners do not count.
#[derive(Clone, Copy, Debug)]
pub struct Redundancy<'a> {
    group: &'a ListReplicasResponse,
}

impl<'a> Redundancy<'a> {
    /// Wraps a `ListReplicas` response whose replica states are already set.
    pub fn of(group: &'a ListReplicasResponse) -> Self {
        Self { group }
    }

    pub fn voters(self) -> usize {
        self.group.replicas.iter().filter(|replica| replica.voter).count()
    }

    /// Returns the size of a majority.
    pub fn needed(self) -> usize {
        self.voters() / 2 + 1
    }

    /// Returns how many voters are live, the leader included. Only the leader knows that.
    pub(crate) fn live(self) -> Option<usize> {
        self.is_from_leader().then(|| self.names(ReplicaState::Live).len())
    }

    /// Returns how many voters respond to the leader, including those that are behind or unhealthy.
    pub fn reachable(self) -> Option<usize> {
        let others =
            [ReplicaState::Behind, ReplicaState::Unhealthy].map(|state| self.names(state).len());
        Some(self.live()? + others.iter().sum::<usize>())
    }

    /// Returns whether every voter is known to be live, and reaches the others.
    pub fn is_complete(self) -> bool {
        self.live() == Some(self.voters()) && self.cut_links().is_empty()
    }

    fn live_voters(self) -> Vec<&'a ReplicaInfo> {
        let is_live = |one: &&ReplicaInfo| one.voter && ReplicaState::of(one) == ReplicaState::Live;
        self.group.replicas.iter().filter(is_live).collect()
    }

    /// Returns the names of the pairs of live voters that cannot reach each other.
    fn cut_links(self) -> Vec<(&'a str, &'a str)> {
        let live = self.live_voters();
        let pairs = live.iter().flat_map(|one| live.iter().map(move |other| (*one, *other)));
        let cut = pairs.filter(|(one, other)| one.id < other.id && !is_linked(one, other));
        cut.map(|(one, other)| (one.name.as_str(), other.name.as_str())).collect()
    }

    /// Returns how many of the `live` voters may fail, whichever they are, so that one of the others
    /// still reaches a majority.
    fn tolerance(self, live: usize) -> usize {
        let most = live.saturating_sub(self.needed());
        if self.cut_links().is_empty() {
            return most;
        }
        // Every set of failures is tried.
        if live > MAX_ENUMERATED_VOTERS {
            return 0;
        }
        let voters = self.live_voters();
        let has_leader = |failed: &u32| {
            let rest = || voters.iter().enumerate().filter(|(bit, _)| failed & (1 << bit) == 0);
            let votes = |one| rest().filter(|(_, other)| is_linked(one, other)).count();
            rest().any(|(_, one)| votes(one) >= self.needed())
        };
        let fatal = (0..1_u32 << live).filter(|failed| !has_leader(failed));
        fatal.map(|failed| failed.count_ones().saturating_sub(1) as usize).fold(most, usize::min)
    }

    /// Returns a clause such as `r2 and r3 cannot reach each other`, if a link is cut.
    fn link_clause(self) -> Option<String> {
        match self.cut_links().as_slice() {
            [] => None,
            [(one, other)] => Some(format!("{one} and {other} cannot reach each other")),
            all @ [(one, other), ..] => Some(format!(
                "{} pairs of replicas, such as {one} and {other}, cannot reach each other",
                all.len()
            )),
        }
    }

    /// Returns whether some voter is not live and the group may not survive another failure.
    pub fn is_critical(self) -> bool {
        let outlook = self.outlook();
        !self.is_complete()
            && matches!(
                outlook,
                Outlook::Tolerates(0)
                    | Outlook::NoMajority
                    | Outlook::NoHealthyMajority
                    | Outlook::NoLeader
            )
    }

    pub fn outlook(self) -> Outlook {
        let unreachable = self.names(ReplicaState::Unreachable).len();
        let unhealthy = self.names(ReplicaState::Unhealthy).len();
        match self.live() {
            _ if unreachable > 0 && self.voters() - unreachable < self.needed() => {
                Outlook::NoMajority
            }
            _ if unhealthy > 0 && self.voters() - unreachable - unhealthy < self.needed() => {
                Outlook::NoHealthyMajority
            }
            None if self.group.leader_id == 0 => Outlook::NoLeader,
            Some(live) if self.names(ReplicaState::Unknown).is_empty() => {
                Outlook::Tolerates(self.tolerance(live))
            }
            Some(_) | None => Outlook::Unknown,
        }
    }

    /// Returns the names of the voters in `state`.
    fn names(self, state: ReplicaState) -> Vec<&'a str> {
        let replicas = self.group.replicas.iter();
        let matching = replicas.filter(|one| one.voter && ReplicaState::of(one) == state);
        matching.map(|replica| replica.name.as_str()).collect()
    }

    fn is_from_leader(self) -> bool {
        self.group.leader_id != 0 && self.group.answered_by == self.group.leader_id
    }

    fn name(self, id: u64) -> &'a str {
        let replica = self.group.replicas.iter().find(|replica| replica.id == id);
        replica.map_or("this replica", |replica| &replica.name)
    }

    /// Returns a clause such as `r2 and r3 are unreachable`, if any voter is in `state`.
    fn clause(self, state: ReplicaState, singular: &str, plural: &str) -> Option<String> {
        match self.names(state).as_slice() {
            [] => None,
            [name] => Some(format!("{name} {singular}")),
            [others @ .., last] => Some(format!("{} and {last} {plural}", others.join(", "))),
        }
    }

    fn conclusion(self) -> String {
        let has_learners = self.voters() < self.group.replicas.len();
        let noun = if has_learners { "voter" } else { "replica" };
        let further = if self.live() == Some(self.voters()) { "" } else { "further " };
        let reporter = self.name(self.group.answered_by);
        match self.outlook() {
            Outlook::Tolerates(0) => format!("no {further}{noun} may fail"),
            Outlook::Tolerates(1) => format!("one {further}{noun} may fail"),
            Outlook::Tolerates(count) => format!("{count} {further}{noun}s may fail"),
            Outlook::NoMajority => format!("{reporter} has no majority, so it accepts no writes"),
            Outlook::NoHealthyMajority => {
                "no majority is healthy, so writes are slow or fail".to_owned()
            }
            Outlook::NoLeader => format!("unknown, because {reporter} knows no leader"),
            Outlook::Unknown => {
                let clause = self.clause(
                    ReplicaState::Unknown,
                    "has not answered the leader yet",
                    "have not answered the leader yet",
                );
                match clause.filter(|_| self.is_from_leader()) {
                    Some(clause) => format!("unknown, because {clause}"),
                    None => format!("unknown, because {reporter} answered instead of the leader"),
                }
            }
        }
    }
}

fn is_linked(one: &ReplicaInfo, other: &ReplicaInfo) -> bool {
    !one.cannot_reach.contains(&other.id) && !other.cannot_reach.contains(&one.id)
}

/// Formats one line, such as `r3 is unreachable; no further replica may fail`.
impl fmt::Display for Redundancy<'_> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let clauses = [
            self.clause(ReplicaState::Unreachable, "is unreachable", "are unreachable"),
            self.clause(ReplicaState::Unhealthy, "is unhealthy", "are unhealthy"),
            self.clause(ReplicaState::Behind, "is far behind", "are far behind"),
            self.link_clause(),
            Some(self.conclusion()),
        ];
        formatter.write_str(&clauses.into_iter().flatten().collect::<Vec<_>>().join("; "))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A replica's state, and its last known entry.
    type Progress = (ReplicaState, u64);

    const LEADER: Progress = (ReplicaState::Live, 9_000);
    const UP: Progress = LEADER;
    const DOWN: Progress = (ReplicaState::Unreachable, 8_990);
    const NEVER_ANSWERED: Progress = (ReplicaState::Unreachable, 0);
    const NO_DATA: Progress = (ReplicaState::Unknown, 0);
    const BEHIND: Progress = (ReplicaState::Behind, 2_000);

    /// Builds a `ListReplicas` response as sent by leader r1.
    fn group(voters: &[Progress], learners: &[Progress]) -> ListReplicasResponse {
        let all = voters.iter().map(|one| (true, one));
        let all = all.chain(learners.iter().map(|one| (false, one)));
        let replicas = (1..).zip(all).map(|(id, (voter, progress))| ReplicaInfo {
            id,
            name: format!("r{id}"),
            voter,
            state: progress.0.as_str().to_owned(),
            applied_index: progress.1,
            ..ReplicaInfo::default()
        });
        let replicas = replicas.collect();
        ListReplicasResponse { replicas, leader_id: 1, answered_by: 1, ..Default::default() }
    }

    fn line(group: ListReplicasResponse) -> String {
        Redundancy::of(&group).to_string()
    }

    #[test]
    fn only_reachable_voters_count_toward_raft_failure_tolerance() {
        let table: [(&[Progress], &str); 11] = [
            (&[LEADER], "no replica may fail"),
            (&[LEADER, UP], "no replica may fail"),
            (&[LEADER, DOWN], "r2 is unreachable; r1 has no majority, so it accepts no writes"),
            (&[LEADER, UP, UP], "one replica may fail"),
            (&[LEADER, UP, DOWN], "r3 is unreachable; no further replica may fail"),
            (&[LEADER, UP, NEVER_ANSWERED], "r3 is unreachable; no further replica may fail"),
            (&[LEADER, UP, BEHIND], "r3 is far behind; no further replica may fail"),
            (&[LEADER, UP, UP, DOWN], "r4 is unreachable; no further replica may fail"),
            (&[LEADER, UP, UP, UP, UP], "2 replicas may fail"),
            (&[LEADER, UP, UP, UP, DOWN], "r5 is unreachable; one further replica may fail"),
            (
                &[LEADER, UP, UP, DOWN, DOWN],
                "r4 and r5 are unreachable; no further replica may fail",
            ),
        ];
        for (voters, expected) in table {
            assert_eq!(line(group(voters, &[])), expected, "{voters:?}");
        }
    }

    #[test]
    fn unhealthy_voters_do_not_count_toward_failure_tolerance_even_if_they_lead() {
        let with_unhealthy = |count: usize| {
            let mut group = group(&[LEADER, UP, UP], &[]);
            group.replicas[..count].iter_mut().for_each(|one| one.state = "unhealthy".to_owned());
            line(group)
        };
        assert_eq!(with_unhealthy(1), "r1 is unhealthy; no further replica may fail");
        let expected =
            "r1 and r2 are unhealthy; no majority is healthy, so writes are slow or fail";
        assert_eq!(with_unhealthy(2), expected);
    }

    #[test]
    fn followers_that_cannot_reach_each_other_cannot_replace_the_leader() {
        let with_cuts = |voters: usize, cuts: &[(usize, u64)]| {
            let mut group = group(&[LEADER, UP, UP, UP, UP][..voters], &[]);
            cuts.iter().for_each(|(one, other)| group.replicas[one - 1].cannot_reach.push(*other));
            line(group)
        };
        let one = "r2 and r3 cannot reach each other";
        assert_eq!(with_cuts(3, &[(3, 2)]), format!("{one}; no replica may fail"));
        assert_eq!(with_cuts(5, &[(2, 3)]), format!("{one}; 2 replicas may fail"));
        assert!(with_cuts(5, &[(2, 3), (2, 4)]).ends_with("; one replica may fail"));
        assert_eq!(
            with_cuts(5, &[(2, 3), (2, 4), (2, 5), (3, 4), (3, 5), (4, 5)]),
            "6 pairs of replicas, such as r2 and r3, cannot reach each other; no replica may fail"
        );
    }

    #[test]
    fn learners_do_not_affect_raft_failure_tolerance() {
        assert_eq!(line(group(&[LEADER], &[UP, UP])), "no voter may fail");
        assert_eq!(line(group(&[LEADER, UP, UP], &[DOWN])), "one voter may fail");
        let expected = "r3 is unreachable; no further voter may fail";
        assert_eq!(line(group(&[LEADER, UP, DOWN], &[UP])), expected);
    }

    #[test]
    fn lagging_voter_still_counts_toward_majority() {
        let expected = "r3 is unreachable; r2 is far behind; no further replica may fail";
        assert_eq!(line(group(&[LEADER, BEHIND, DOWN], &[])), expected);
    }

    #[test]
    fn new_leader_excludes_voters_that_have_not_responded_from_failure_tolerance() {
        let expected = "unknown, because r3 has not answered the leader yet";
        assert_eq!(line(group(&[LEADER, UP, NO_DATA], &[])), expected);
    }

    #[test]
    fn raft_failure_tolerance_is_unknown_when_reported_by_a_follower() {
        let mut seen = group(&[LEADER, (ReplicaState::Unknown, 9_000), NO_DATA], &[]);
        seen.answered_by = 2;
        assert_eq!(line(seen.clone()), "unknown, because r2 answered instead of the leader");
        seen.leader_id = 0;
        assert_eq!(line(seen.clone()), "unknown, because r2 knows no leader");
        assert_eq!(Redundancy::of(&seen).reachable(), None);
    }
}
