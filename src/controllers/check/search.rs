//! Decides what an active check does next once its current runs have finished. A failed pair does
//! not show which of its nodes is faulty, so each is tested again with nodes that have passed.

use navarch_fleet::{Domain, LogTime, limits::MAX_SWEEP_RUNS};
use navarch_proto::{
    api::{CheckRun, CheckRunState, CheckVerdict, Measurement, Sweep, SweepNode, SweepState},
    fleet::{AdvanceSweep, WrongRun},
    timestamp::to_unix_ms,
};

use super::{
    baseline::Baseline,
    standing::{ROUNDS, Standings, current_runs, has_failed},
    wrong_values::Evidence,
};

/// How long an active check waits for busy nodes to become idle after its last run. A node looks
/// busy from the check's own GPU load until its next heartbeat, and a new leader must first query
/// the scheduler.
const IDLE_WAIT_MS: u64 = 120_000;
const NOT_IDLE: &str =
    "the node is not known to be idle; run the check again when it has no jobs and no GPU load";

/// A node of the pool that is being checked.
pub(super) struct Candidate<'a> {
    pub(super) id: &'a str,
    /// The machine's provider, type and settings. Only nodes of one kind are compared.
    pub(super) kind: String,
    pub(super) domain: Option<Domain<'a>>,
    /// The reason why the node cannot be checked, other than running a workload.
    pub(super) obstacle: Option<String>,
    pub(super) is_idle: bool,
    /// Whether the node has had a fault, and is out of service until it passes.
    pub(super) awaits_test: bool,
    /// Whether a later fault has voided the node's runs in this sweep.
    pub(super) is_void: bool,
    /// Whether the node passed its most recent run of this check.
    pub(super) has_passed: bool,
    /// The measurement from the node's most recent run of this check.
    pub(super) measurement: Option<Measurement>,
    /// The node's recent runs of this check that computed wrong values, in any sweep.
    pub(super) wrong_runs: Vec<WrongRun>,
}

impl Candidate<'_> {
    pub(super) fn is_available(&self) -> bool {
        self.is_idle && self.obstacle.is_none()
    }
}

pub(super) struct Search<'a> {
    pub(super) sweep: &'a Sweep,
    /// The nodes of the pool that is being checked, sorted by ID.
    pub(super) nodes: &'a [Candidate<'a>],
    pub(super) distance: &'a dyn Fn(&str, &str) -> u32,
    pub(super) standings: Standings<'a>,
}

impl Search<'_> {
    pub(super) fn nodes_per_run(&self) -> u32 {
        self.sweep.check.as_ref().map_or(1, |check| check.nodes)
    }

    pub(super) fn member(&self, id: &str) -> Option<&SweepNode> {
        let index = self.sweep.nodes.binary_search_by(|one| one.node_id.as_str().cmp(id));
        self.sweep.nodes.get(index.ok()?)
    }

    pub(super) fn node(&self, id: &str) -> Option<&Candidate<'_>> {
        self.nodes.get(self.nodes.binary_search_by(|one| one.id.cmp(id)).ok()?)
    }

    /// Returns whether the sweep may start further runs for the sake of node `id`.
    pub(super) fn is_under_test(&self, id: &str) -> bool {
        self.sweep.runs.len() < MAX_SWEEP_RUNS
            && self.member(id).is_some_and(|member| member.verdict() != CheckVerdict::Faulty)
    }

    /// Returns whether a node still has to be tested or retested.
    pub(super) fn is_open(&self, node: &Candidate<'_>) -> bool {
        self.is_under_test(node.id)
            && (self.standings.get(node.id).is_open() || self.needs_repeat(node))
    }

    pub(super) fn open_members(&self) -> impl Iterator<Item = &Candidate<'_>> {
        self.nodes.iter().filter(|node| self.is_open(node))
    }

    /// Returns the proposal that advances the active check, or `None` while it waits for busy
    /// nodes.
    pub(super) fn next(&self, now: LogTime) -> Option<AdvanceSweep> {
        let nothing = AdvanceSweep::default();
        // Finish the first round of tests before evaluating any result, because that round provides
        // the baseline bandwidth that nodes are compared with.
        let prepare = self.first_round();
        if !prepare.is_empty() {
            return Some(AdvanceSweep { prepare, ..nothing });
        }
        let results = self.judged_runs();
        if !results.is_empty() {
            return Some(AdvanceSweep { results, ..nothing });
        }
        if let Some(message) = self.mass_failure() {
            let verdicts = self.undecided(|_| {
                "too many check runs failed, so no single node can be marked as faulty".to_owned()
            });
            return Some(AdvanceSweep {
                verdicts,
                end: SweepState::Stopped.into(),
                message,
                ..nothing
            });
        }
        let (verdicts, mut prepare) = (self.new_verdicts(), self.later_round());
        if prepare.is_empty() {
            prepare = self.control_round().unwrap_or_default();
        }
        if !verdicts.is_empty() || !prepare.is_empty() {
            return Some(AdvanceSweep { verdicts, prepare, ..nothing });
        }
        if self.may_continue_later(now) {
            return None;
        }
        if self.has_another_pass(now) {
            return Some(AdvanceSweep { next_pass: true, ..nothing });
        }
        let verdicts = self.undecided(|id| self.why_undecided(id));
        let message = self.summary(&verdicts);
        Some(AdvanceSweep { verdicts, end: SweepState::Finished.into(), message, ..nothing })
    }

    fn judged_runs(&self) -> Vec<CheckRun> {
        let is_measured = |run: &&CheckRun| run.state() == CheckRunState::Measured;
        let runs: Vec<_> = current_runs(self.sweep).filter(is_measured).collect();
        let passed = self.nodes.iter().filter(|node| node.has_passed);
        let earlier = passed.filter_map(|node| Some((node.id, node.measurement?)));
        let was_slow = |run: &CheckRun| {
            let standings = run.node_ids.iter().map(|id| self.standings.get(id));
            let mut failed =
                standings.filter(|one| one.passed.is_none()).flat_map(|one| &one.failed);
            failed.any(|run| run.state() == CheckRunState::Slow)
        };
        let minimum = self.sweep.check.as_ref().map_or(0, |check| check.min_bytes_per_second);
        let kind_of = |id: &str| self.node(id).map(|node| &*node.kind);
        Baseline::new(earlier, self.sweep, &kind_of).judge(&runs, minimum, was_slow)
    }

    /// Returns a message if most of the initial check runs, and at least two, have failed.
    fn mass_failure(&self) -> Option<String> {
        // Nodes that have just had a fault are no fair sample. Control runs protect them instead.
        let is_sample = |id: &String| self.node(id).is_none_or(|node| !node.awaits_test);
        let first = || {
            current_runs(self.sweep)
                .filter(|run| run.round == 1 && run.node_ids.iter().all(is_sample))
        };
        let failed: Vec<_> = first().filter(|run| has_failed(run)).collect();
        let all = failed.len() + first().filter(|run| run.state() == CheckRunState::Passed).count();
        let example = &failed.get(1).filter(|_| failed.len() * 2 > all)?.message;
        Some(format!(
            "{} of {all} runs failed, so the check or the fabric is probably at fault; for example: \
             {example}",
            failed.len()
        ))
    }

    fn new_verdicts(&self) -> Vec<SweepNode> {
        let verdict = |member: &SweepNode| {
            let standing = self.standings.get(&member.node_id);
            let (node_id, evidence) = (member.node_id.clone(), self.evidence(&member.node_id));
            let (verdict, run, reason) = match (standing.passed, standing.failed.last()) {
                _ if member.verdict() == CheckVerdict::Faulty => return None,
                _ if self.node(&node_id).is_some_and(|node| node.is_void) => return None,
                (Some(_), _) if evidence == Some(Evidence::Conclusive) => {
                    return Some(SweepNode {
                        reason: self.describe_evidence(&node_id)?,
                        node_id,
                        verdict: CheckVerdict::Faulty.into(),
                        measurement: None,
                        wrong_values: true,
                    });
                }
                (Some(_), _) if evidence.is_some() => return None,
                (Some(run), _) => (CheckVerdict::Passed, run, run.message.clone()),
                (None, Some(run)) if self.is_to_blame(&member.node_id) => {
                    let how = if self.nodes_per_run() == 1 {
                        "runs"
                    } else {
                        "runs with different partners"
                    };
                    (
                        CheckVerdict::Faulty,
                        *run,
                        format!("failed {ROUNDS} {how}; the last: {}", run.message),
                    )
                }
                (None, _) => return None,
            };
            let measurement = run.measurement;
            let is_new = (member.verdict(), member.measurement) != (verdict, measurement);
            is_new.then(|| SweepNode {
                node_id,
                verdict: verdict.into(),
                reason,
                measurement,
                wrong_values: false,
            })
        };
        self.sweep.nodes.iter().filter_map(verdict).collect()
    }

    fn may_continue_later(&self, now: LogTime) -> bool {
        let times = self.sweep.runs.iter().filter_map(|run| run.finished_at.as_ref());
        let last_ms = times.chain(&self.sweep.created_at).map(to_unix_ms).max().unwrap_or(0);
        now.as_ms() < last_ms.saturating_add(IDLE_WAIT_MS)
            && (self.in_need_of_control().next().is_some()
                || self.open_members().any(|node| node.obstacle.is_none()))
            && self.nodes.iter().any(|node| node.obstacle.is_none() && !node.is_idle)
    }

    fn has_another_pass(&self, now: LogTime) -> bool {
        let has_room =
            self.sweep.runs.len() + ROUNDS as usize * self.sweep.nodes.len() <= MAX_SWEEP_RUNS;
        has_room
            && self.sweep.until.as_ref().is_some_and(|until| now.as_ms() < to_unix_ms(until))
            && current_runs(self.sweep).any(|run| run.state() == CheckRunState::Passed)
    }

    /// Returns an `Unknown` verdict for each node under test that has neither passed nor been found
    /// faulty, or that has failed since it passed.
    fn undecided(&self, reason: impl Fn(&str) -> String) -> Vec<SweepNode> {
        let members = self.sweep.nodes.iter().filter(|member| {
            let standing = self.standings.get(&member.node_id);
            match member.verdict() {
                CheckVerdict::Passed => {
                    (standing.passed.is_none() && !standing.failed.is_empty())
                        || self.evidence(&member.node_id).is_some()
                }
                verdict => verdict != CheckVerdict::Faulty,
            }
        });
        let unknown = |member: &SweepNode| SweepNode {
            node_id: member.node_id.clone(),
            verdict: CheckVerdict::Unknown.into(),
            reason: reason(&member.node_id),
            measurement: None,
            wrong_values: self.evidence(&member.node_id).is_some(),
        };
        members.map(unknown).collect()
    }

    fn why_undecided(&self, id: &str) -> String {
        if let Some(reason) = self.describe_evidence(id) {
            return reason;
        }
        let standing = self.standings.get(id);
        if standing.is_faulty() {
            return self.why_not_blamed(id);
        }
        let why = match (self.node(id), standing.without_result.last()) {
            (None, _) => "the node has left the pool".to_owned(),
            (Some(Candidate { obstacle: Some(obstacle), .. }), _) => obstacle.clone(),
            (_, Some(run)) => format!("no result: {}", run.message),
            (Some(node), None) if !node.is_idle => NOT_IDLE.to_owned(),
            _ if standing.failed.is_empty() => "no idle partner node was available".to_owned(),
            _ => "no other partner node that passed the check was available".to_owned(),
        };
        match standing.failed.len() {
            0 => why,
            failed => {
                format!("failed {failed} of the {ROUNDS} runs needed to confirm a fault; {why}")
            }
        }
    }

    fn summary(&self, undecided: &[SweepNode]) -> String {
        let members = &self.sweep.nodes;
        let faulty = members.iter().filter(|one| one.verdict() == CheckVerdict::Faulty).count();
        let (unknown, passed) = (undecided.len(), members.len() - faulty - undecided.len());
        format!("{passed} passed, {faulty} faulty, {unknown} without a verdict")
    }
}
