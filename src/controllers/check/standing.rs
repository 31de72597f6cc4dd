//! Groups the runs of an active check's current iteration by node and outcome.

use std::collections::BTreeMap;

use navarch_proto::api::{CheckRun, CheckRunState, Sweep};

/// The number of failed check runs, each with a different partner, that marks a node as faulty. If
/// 2% of good runs fail, a threshold of two would blame a good node in one of eight checks of 128
/// nodes.
pub(super) const ROUNDS: u32 = 3;
/// The number of inconclusive check runs after which a node is no longer retested.
const ATTEMPTS: usize = 3;

/// One node's check runs, grouped by outcome.
#[derive(Default)]
pub(super) struct Standing<'a> {
    /// The node's first successful run. It outweighs every failure except wrong values.
    pub(super) passed: Option<&'a CheckRun>,
    pub(super) failed: Vec<&'a CheckRun>,
    pub(super) without_result: Vec<&'a CheckRun>,
    /// The number of runs, with any outcome.
    pub(super) runs: usize,
}

impl Standing<'_> {
    pub(super) fn is_faulty(&self) -> bool {
        self.passed.is_none() && self.failed.len() >= ROUNDS as usize
    }

    /// Returns whether the node has neither passed nor been found faulty, and should be retested.
    pub(super) fn is_open(&self) -> bool {
        self.passed.is_none() && !self.is_faulty() && self.without_result.len() < ATTEMPTS
    }

    /// Returns the round of the node's next run. Runs after a success belong to the last round.
    pub(super) fn next_round(&self) -> u32 {
        let round = u32::try_from(self.failed.len() + 1).ok();
        round.filter(|_| self.passed.is_none()).unwrap_or(ROUNDS)
    }

    pub(super) fn is_untested(&self) -> bool {
        self.passed.is_none() && self.failed.is_empty() && self.without_result.is_empty()
    }
}

/// The results of every node that has been tested in the check's current iteration.
pub(super) struct Standings<'a> {
    known: BTreeMap<&'a str, Standing<'a>>,
    none: Standing<'a>,
}

/// Returns the runs of the check's current iteration over its nodes.
pub(super) fn current_runs(sweep: &Sweep) -> impl Iterator<Item = &CheckRun> {
    sweep.runs.iter().filter(|run| run.pass == sweep.pass)
}

pub(super) fn has_failed(run: &CheckRun) -> bool {
    matches!(run.state(), CheckRunState::Slow | CheckRunState::Failed)
}

impl<'a> Standings<'a> {
    /// Groups the runs of the check's current iteration by node. A run that is not evaluated yet
    /// counts as having no result.
    pub(super) fn of(sweep: &'a Sweep) -> Self {
        let mut known = BTreeMap::<_, Standing<'_>>::new();
        for run in current_runs(sweep) {
            for id in &run.node_ids {
                let standing = known.entry(id.as_str()).or_default();
                standing.runs += 1;
                match run.state() {
                    CheckRunState::Passed => standing.passed = standing.passed.or(Some(run)),
                    _ if has_failed(run) => standing.failed.push(run),
                    _ => standing.without_result.push(run),
                }
            }
        }
        Self { known, none: Standing::default() }
    }

    pub(super) fn get(&self, id: &str) -> &Standing<'a> {
        self.known.get(id).unwrap_or(&self.none)
    }
}
