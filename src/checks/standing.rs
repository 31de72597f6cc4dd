//! What the runs of a sweep's current pass say about each node.

use std::collections::BTreeMap;

use navarch_proto::api::{CheckRun, CheckRunState, Sweep};

/// The failed runs, each with another partner, that make a node faulty. With 2 % of good runs
/// failing, two would blame a good node in one of eight sweeps of 128 nodes.
pub(crate) const ROUNDS: usize = 3;
/// The runs without a result after which a node is given up.
const ATTEMPTS: usize = 3;

/// One node's runs.
#[derive(Default)]
pub(crate) struct Standing<'a> {
    /// The first run that passed. It clears the node for this pass.
    pub(crate) passed: Option<&'a CheckRun>,
    pub(crate) failed: Vec<&'a CheckRun>,
    pub(crate) without_result: Vec<&'a CheckRun>,
}

impl Standing<'_> {
    pub(crate) fn is_faulty(&self) -> bool {
        self.passed.is_none() && self.failed.len() >= ROUNDS
    }

    /// Returns whether the node needs another run.
    pub(crate) fn is_open(&self) -> bool {
        self.passed.is_none() && !self.is_faulty() && self.without_result.len() < ATTEMPTS
    }

    pub(crate) fn is_untested(&self) -> bool {
        self.passed.is_none() && self.failed.is_empty() && self.without_result.is_empty()
    }
}

/// The standing of every node that has run.
pub(crate) struct Standings<'a> {
    known: BTreeMap<&'a str, Standing<'a>>,
    none: Standing<'a>,
}

/// Returns the runs of the current pass.
pub(crate) fn current_runs(sweep: &Sweep) -> impl Iterator<Item = &CheckRun> {
    sweep.runs.iter().filter(|run| run.pass == sweep.pass)
}

pub(crate) fn has_failed(run: &CheckRun) -> bool {
    matches!(run.state(), CheckRunState::Slow | CheckRunState::Failed)
}

impl<'a> Standings<'a> {
    /// A run that is not judged yet counts as one without a result.
    pub(crate) fn of(sweep: &'a Sweep) -> Self {
        let mut known = BTreeMap::<_, Standing<'_>>::new();
        for run in current_runs(sweep) {
            for id in &run.node_ids {
                let standing = known.entry(id.as_str()).or_default();
                match run.state() {
                    CheckRunState::Passed => standing.passed = standing.passed.or(Some(run)),
                    _ if has_failed(run) => standing.failed.push(run),
                    _ => standing.without_result.push(run),
                }
            }
        }
        Self { known, none: Standing::default() }
    }

    pub(crate) fn get(&self, id: &str) -> &Standing<'a> {
        self.known.get(id).unwrap_or(&self.none)
    }
}
