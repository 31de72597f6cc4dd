//! Control runs: before a node is marked as faulty, the same check must pass on other machines of
//! its kind. Without that rule, a wrong minimum bandwidth or a broken image would cause one healthy
//! node after another to be replaced.

use navarch_proto::api::{CheckRun, CheckRunState};

use super::{
    search::{Candidate, Search},
    standing::{ROUNDS, current_runs, has_failed},
};

pub(super) const CONTROL_ROUND: u32 = ROUNDS + 1;

impl Search<'_> {
    /// Returns whether all machines in a check run have the same hardware and settings as node
    /// `id`.
    fn is_alike(&self, run: &CheckRun, id: &str) -> bool {
        let kind_of = |id: &str| self.node(id).map(|node| &node.kind);
        run.node_ids.iter().all(|other| kind_of(other) == kind_of(id))
    }

    /// Returns the runs of the check's current iteration in which all machines have the same
    /// hardware and settings as node `id`.
    fn runs_like(&self, id: &str) -> impl Iterator<Item = &CheckRun> {
        current_runs(self.sweep).filter(move |run| self.is_alike(run, id))
    }

    /// Returns whether the check's current iteration has succeeded on machines with the same
    /// hardware and settings as node `id`.
    fn can_pass(&self, id: &str) -> bool {
        self.runs_like(id).any(|run| run.state() == CheckRunState::Passed)
    }

    /// Returns whether a node has failed the check and every retest, always paired with the same
    /// kind of machine. Machines of different kinds may be unable to run the check together.
    fn is_suspect(&self, id: &str) -> bool {
        let standing = self.standings.get(id);
        standing.is_faulty() && standing.failed.iter().all(|run| self.is_alike(run, id))
    }

    /// Returns whether a node's failures can only be explained by a fault of the node.
    pub(super) fn is_to_blame(&self, id: &str) -> bool {
        self.is_suspect(id) && (self.can_pass(id) || self.has_only_earlier_control(id))
    }

    /// Returns whether the last passes of its peers must stand in for the control run of a node that
    /// has just had a fault. In a busy pool, its next repair would otherwise never come.
    fn has_only_earlier_control(&self, id: &str) -> bool {
        let Some(node) = self.node(id).filter(|node| node.awaits_test) else { return false };
        let peers = || self.nodes.iter().filter(|one| one.kind == node.kind && !one.awaits_test);
        self.control(id).is_none()
            && peers().filter(|one| one.is_available()).count() < self.nodes_per_run() as usize
            && peers().any(|one| one.has_passed)
    }

    fn control(&self, id: &str) -> Option<&CheckRun> {
        self.runs_like(id).find(|run| run.round == CONTROL_ROUND)
    }

    /// Returns the suspect nodes that still need a control run, which tests whether the check
    /// passes on other machines of the same kind.
    pub(super) fn in_need_of_control(&self) -> impl Iterator<Item = &Candidate<'_>> {
        self.nodes.iter().filter(|node| {
            let needs_one = self.is_suspect(node.id)
                && !self.can_pass(node.id)
                && self.control(node.id).is_none();
            self.is_under_test(node.id) && (needs_one || self.missing_controls(node.id) > 0)
        })
    }

    /// Plans runs of the check on other machines of a suspect node's kind, if such control runs
    /// are needed and enough of those machines are idle.
    pub(super) fn control_round(&self) -> Option<Vec<CheckRun>> {
        self.in_need_of_control().find_map(|suspect| {
            if self.missing_controls(suspect.id) > 0 {
                return Some(self.clean_round(suspect)).filter(|runs| !runs.is_empty());
            }
            let is_fit = |node: &&Candidate<'_>| {
                node.kind == suspect.kind
                    && node.is_available()
                    && !self.standings.get(node.id).is_faulty()
            };
            let mut others: Vec<_> = self.nodes.iter().filter(is_fit).collect();
            others.sort_by_key(|node| (!node.has_passed, node.domain));
            let chosen = others.get(..self.nodes_per_run() as usize)?;
            let node_ids = chosen.iter().map(|node| node.id.to_owned()).collect();
            Some(vec![CheckRun { round: CONTROL_ROUND, node_ids, ..CheckRun::default() }])
        })
    }

    /// Describes why a node that has failed every check run is not marked as faulty.
    pub(super) fn why_not_blamed(&self, id: &str) -> String {
        let why = match self.control(id) {
            _ if !self.is_suspect(id) => "was paired with a different kind of machine".to_owned(),
            Some(run) if has_failed(run) => format!(
                "a control run without the node also failed, so the check or the fabric is \
                 probably at fault: {}",
                run.message
            ),
            Some(run) => {
                format!("a control run of the check on other nodes had no result: {}", run.message)
            }
            None => {
                "too few similar machines were idle to verify that the check can pass on other \
                 nodes"
                    .to_owned()
            }
        };
        format!("failed {ROUNDS} runs, but {why}")
    }
}
