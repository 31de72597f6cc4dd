//! The list of problems as a replica serves it.

use navarch_analysis::{Problem, ProblemKind, list_problems};
use navarch_fleet::{FleetState, LogTime, Scope};
use navarch_proto::api::ListReplicasResponse;

use crate::redundancy::{Outlook, Redundancy, problems as of_group};

/// The maximum number of problems in a response or on a page.
pub(crate) const MAX_PROBLEMS: usize = 1_000;

pub(crate) struct ProblemList {
    pub(crate) all: Vec<Problem>,
    /// Why there may be other problems.
    pub(crate) incomplete: Option<&'static str>,
}

impl ProblemList {
    /// Returns the problems of `fleet`, which is limited to `scope`.
    pub(crate) fn of(
        fleet: &FleetState,
        scope: &Scope,
        group: &ListReplicasResponse,
        now: LogTime,
    ) -> Self {
        let (mut all, redundancy) = (list_problems(fleet, now), Redundancy::of(group));
        // A group in trouble may be unable to record its own problems.
        for problem in of_group(group).into_iter().filter(|_| scope.is_all()) {
            match all.iter_mut().find(|one| one.key == problem.key) {
                Some(recorded) => recorded.text = problem.text,
                None => all.push(problem),
            }
        }
        all.sort_by_key(Problem::rank);
        let has = |kind| all.iter().any(|one| one.kind == kind);
        let is_group_listed = (redundancy.is_complete() || has(ProblemKind::Replica))
            && (group.state_mismatch.is_empty() || has(ProblemKind::StateMismatch));
        let incomplete = match redundancy.outlook() {
            Outlook::NoLeader | Outlook::NoMajority | Outlook::NoHealthyMajority => {
                Some(crate::redundancy::UNWATCHED)
            }
            _ if !is_group_listed => Some("not every replica is known to be healthy"),
            Outlook::Tolerates(_) | Outlook::Unknown => None,
        };
        Self { all, incomplete }
    }
}
