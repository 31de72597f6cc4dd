//! Decides whether wrong values are a node's fault. Data corruption can be intermittent, so a good
//! run clears nothing. A broken check can be intermittent too, so the node must differ from its
//! peers.

use std::collections::BTreeSet;

use navarch_proto::{
    api::{CheckRun, CheckRunState},
    fleet::WrongRun,
};
use navarch_util::counted;

use super::{
    control::CONTROL_ROUND,
    search::{Candidate, Search},
    standing::{ROUNDS, current_runs},
};

/// The number of runs with wrong values that makes a node a *repeater*.
const REPEATS: usize = ROUNDS as usize;
/// How many runs a node gets in one pass if it has computed wrong values.
const RUNS_IN_DOUBT: usize = 6;
/// How many runs of its peers must pass in a sweep before a repeater is blamed.
const CLEAN_RUNS: usize = 10;
/// One in this many peers may have occasional wrong values without casting doubt on the check.
const PEERS_PER_STRAY: usize = 20;

/// What the runs with wrong values show about a node that had one in this sweep.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Evidence {
    /// The node is not a repeater.
    TooRare,
    /// Its peers compute wrong values too.
    Widespread,
    /// This many more runs of its peers must pass.
    NeedsControl(usize),
    /// The node is at fault.
    Conclusive,
}

impl Search<'_> {
    /// Counts a node's runs with wrong values. Pairs count once for each partner of the same kind.
    fn repeats(&self, node: &Candidate<'_>) -> usize {
        if self.nodes_per_run() == 1 {
            return node.wrong_runs.len();
        }
        let partners = node.wrong_runs.iter().filter_map(|run| self.node(&run.partner));
        let alike = partners.filter(|one| one.kind == node.kind);
        alike.map(|one| one.id).collect::<BTreeSet<_>>().len()
    }

    fn is_repeater(&self, node: &Candidate<'_>) -> bool {
        self.repeats(node) >= REPEATS
    }

    /// Returns whether a run counts against `node`, because its partner does not explain it.
    fn implicates(&self, run: &WrongRun, node: &Candidate<'_>) -> bool {
        self.is_repeater(node) || !self.node(&run.partner).is_some_and(|one| self.is_repeater(one))
    }

    fn is_in_doubt(&self, node: &Candidate<'_>) -> bool {
        node.wrong_runs.iter().any(|run| self.implicates(run, node))
    }

    /// Returns whether a node needs another run although it may have passed one.
    pub(super) fn needs_repeat(&self, node: &Candidate<'_>) -> bool {
        let standing = self.standings.get(node.id);
        self.is_in_doubt(node)
            && standing.passed.is_some()
            && standing.runs < RUNS_IN_DOUBT
            // The later passes of a burn-in are repetitions already.
            && (self.sweep.pass == 1 || standing.failed.iter().any(|run| run.wrong_values))
    }

    fn stands_out(&self, node: &Candidate<'_>) -> bool {
        let peers = || self.nodes.iter().filter(|one| one.kind == node.kind && one.id != node.id);
        let repeaters = peers().filter(|one| self.is_repeater(one)).count();
        let strays = peers().filter(|one| self.is_in_doubt(one)).count() - repeaters;
        let has_passed =
            |one: &&Candidate<'_>| one.has_passed || self.standings.get(one.id).passed.is_some();
        let clean = peers().filter(has_passed).filter(|one| !self.is_in_doubt(one)).count();
        (repeaters + strays) * 2 <= clean
            && (strays * PEERS_PER_STRAY <= clean || self.repeats(node) >= REPEATS * (strays + 1))
    }

    /// Returns the evidence against a node, or `None` if no wrong values of this sweep count
    /// against it.
    pub(super) fn evidence(&self, id: &str) -> Option<Evidence> {
        let node = self.node(id)?;
        let mut own = node.wrong_runs.iter().filter(|run| self.implicates(run, node));
        own.find(|run| run.sweep_id == self.sweep.id)?;
        if !self.is_repeater(node) {
            return Some(Evidence::TooRare);
        }
        if !self.stands_out(node) {
            return Some(Evidence::Widespread);
        }
        let is_clean = |id: &String| {
            self.node(id).is_some_and(|one| one.kind == node.kind && !self.is_in_doubt(one))
        };
        let passed = self.sweep.runs.iter().filter(|run| run.state() == CheckRunState::Passed);
        let clean = passed.filter(|run| run.node_ids.iter().all(is_clean));
        Some(match CLEAN_RUNS - clean.take(CLEAN_RUNS).count() {
            0 => Evidence::Conclusive,
            missing => Evidence::NeedsControl(missing),
        })
    }

    /// Returns how many control runs a node's verdict waits for. Control runs that keep failing
    /// are given up.
    pub(super) fn missing_controls(&self, id: &str) -> usize {
        // A node that never passes is judged like one with any other failure.
        let evidence = self.standings.get(id).passed.and_then(|_| self.evidence(id));
        let Some(Evidence::NeedsControl(missing)) = evidence else { return 0 };
        let is_futile =
            |run: &&CheckRun| run.round == CONTROL_ROUND && run.state() != CheckRunState::Passed;
        if current_runs(self.sweep).filter(is_futile).count() < CLEAN_RUNS { missing } else { 0 }
    }

    /// Plans the control runs that a repeater's verdict waits for, as far as its peers are idle.
    pub(super) fn clean_round(&self, node: &Candidate<'_>) -> Vec<CheckRun> {
        let is_fit = |one: &&Candidate<'_>| {
            one.kind == node.kind && one.is_available() && !self.is_in_doubt(one)
        };
        let ids: Vec<_> = self.nodes.iter().filter(is_fit).map(|one| one.id.to_owned()).collect();
        let run = |ids: &[String]| CheckRun {
            round: CONTROL_ROUND,
            node_ids: ids.to_vec(),
            ..CheckRun::default()
        };
        let groups = ids.chunks_exact(self.nodes_per_run().max(1) as usize);
        groups.take(self.missing_controls(node.id)).map(run).collect()
    }

    /// Describes the evidence against a node, if there is any.
    pub(super) fn describe_evidence(&self, id: &str) -> Option<String> {
        let count = self.node(id)?.wrong_runs.len();
        let partners = if self.nodes_per_run() == 1 { "" } else { " with different partners" };
        let conclusion = match self.evidence(id)? {
            Evidence::TooRare => format!("but it takes {REPEATS}{partners} to confirm a fault"),
            Evidence::Widespread => {
                "but other nodes had them too, so the check may be at fault".to_owned()
            }
            Evidence::NeedsControl(_) => {
                format!("but fewer than {CLEAN_RUNS} runs passed on similar machines")
            }
            Evidence::Conclusive => "while similar machines computed correctly".to_owned(),
        };
        Some(format!("wrong values in {}, {conclusion}", counted(count, "run")))
    }
}
