use std::collections::BTreeMap;

use navarch_proto::api::FleetEvent;
use serde::Serialize;

use super::{
    error::SimError,
    losses::{GpuHoursLost, Losses},
    scenario::{Scenario, step::Step},
    snapshot::{EventLog, Snapshot},
    target::SimulationTarget,
    verdicts::{TrackedAssertion, Verdict},
    world::work::WorkTotals,
};

/// Interval between assertion checks, in milliseconds.
const CHECK_INTERVAL_MS: u64 = 1_000;
/// Maximum number of data points in a chart.
const SAMPLES: u64 = 600;
/// Maximum number of events in a report. Half are taken from the start of the run and half from the
/// end.
const EXCERPT: usize = 300;

/// The mode in which a scenario runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, strum::Display)]
#[serde(rename_all = "lowercase")]
#[strum(serialize_all = "kebab-case")]
pub enum Mode {
    /// In this process, on a fake clock.
    Fast,
    /// Against a real replica group, in real time.
    Live,
}

/// The results of running a scenario.
#[derive(Clone, Debug, Serialize)]
pub struct Run {
    /// The scenario's name.
    pub scenario: String,
    /// The scenario's description.
    pub description: String,
    /// The mode in which the scenario ran.
    pub mode: Mode,
    /// The seed of the random number generator.
    pub seed: u64,
    /// Duration of the scenario, in milliseconds of scenario time.
    pub duration_ms: u64,
    /// Whether every assertion passed.
    pub passed: bool,
    /// The result of each assertion.
    pub assertions: Vec<Verdict>,
    /// Total number of machines launched.
    pub machines_bought: u32,
    /// Total cost of all machines, in dollars.
    pub dollars_spent: f64,
    /// Total number of events in the event log.
    pub events: usize,
    /// BLAKE3 hash of the event log. Only set in fast mode, where the same file and seed give the
    /// same hash.
    pub journal_hash: Option<String>,
    /// The timeline steps that were executed.
    pub timeline: Vec<ExecutedStep>,
    /// Periodic samples of the fleet's state.
    pub samples: Vec<Sample>,
    /// An excerpt of the event log, without the routine events that every machine produces.
    pub journal: Vec<Line>,
    /// Number of non-routine events omitted from the excerpt.
    pub journal_left_out: usize,
}

/// A [`Run`] with the metrics that only fast mode has.
#[derive(Clone, Debug, Serialize)]
pub struct FullRun {
    /// The results that live mode has too.
    #[serde(flatten)]
    pub run: Run,
    /// Total cost in dollars according to the replica group's accounting, as shown by `navarch
    /// cost`. `None` in live mode.
    pub(crate) dollars_accounted: Option<f64>,
    /// The cost of failures to training jobs, or `None` if the scenario has no jobs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub jobs: Option<Losses>,
    /// What each pool with a `work` step paid and served, by pool name.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub work: BTreeMap<String, WorkTotals>,
    /// Cumulative GPU-hours lost at each sample. Empty if the scenario has no jobs.
    #[serde(skip)]
    pub(super) lost: Vec<GpuHoursLost>,
}

impl From<Run> for FullRun {
    fn from(run: Run) -> Self {
        Self { run, dollars_accounted: None, jobs: None, work: BTreeMap::new(), lost: Vec::new() }
    }
}

/// A timeline step that was executed.
#[derive(Clone, Debug, Serialize)]
pub struct ExecutedStep {
    /// Execution time, in milliseconds since the scenario started.
    pub at_ms: u64,
    /// Description of the step.
    pub step: String,
    /// Description of the step's result. May be empty.
    pub result: String,
}

impl ExecutedStep {
    const NO_NODE: &str = "no node matches";

    /// The `result` of a step that selects nodes is the list of their IDs.
    fn of(at_ms: u64, step: &Step, result: String) -> Self {
        let is_idle = step.selects_nodes() && result.is_empty();
        let result = if is_idle { Self::NO_NODE.to_owned() } else { result };
        Self { at_ms, step: step.to_string(), result }
    }

    /// Returns whether the step applies to nodes, and found none to apply to.
    #[doc(hidden)]
    pub fn found_no_node(&self) -> bool {
        self.result == Self::NO_NODE
    }
}

/// The state of the fleet at one point in a run.
#[derive(Clone, Debug, Serialize)]
pub struct Sample {
    /// Sample time, in milliseconds since the scenario started.
    pub at_ms: u64,
    /// The state of each pool, by pool name.
    pub pools: BTreeMap<String, PoolSample>,
    /// Number of machines launched so far.
    pub machines_bought: u32,
    /// Total cost so far, in dollars.
    pub dollars_spent: f64,
}

/// The state of a pool at one point in a run.
#[derive(Clone, Copy, Debug, Serialize)]
pub struct PoolSample {
    /// The pool's target size.
    pub target: u32,
    /// Number of running, booting and requested machines.
    pub size: u32,
    /// Number of healthy nodes.
    pub healthy: u32,
    /// Mean GPU utilization in percent, if any node reports it.
    pub utilization: Option<f64>,
}

/// An event log entry in a run's report.
#[derive(Clone, Debug, Serialize)]
pub struct Line {
    /// Event time, in milliseconds since the Unix epoch.
    pub time_ms: i64,
    /// The event kind, such as `node-lost`.
    pub kind: String,
    /// The node, pool or other object that the event is about.
    pub subject: String,
    /// The user or component that caused the event.
    pub actor: String,
    /// The event's reason and changed fields.
    pub text: String,
}

/// Runs a scenario to completion. A failed assertion does not stop the run.
pub(super) async fn play(
    scenario: &Scenario,
    mode: Mode,
    stage: &mut dyn SimulationTarget,
) -> Result<FullRun, SimError> {
    let mut watched: Vec<_> =
        scenario.assertions.iter().cloned().map(TrackedAssertion::new).collect();
    let mut steps = scenario.timeline.iter().peekable();
    let mut journal = EventLog::default();
    let (mut timeline, mut samples, mut lost) = (Vec::new(), Vec::new(), Vec::new());
    let sample_every =
        (scenario.duration_ms / SAMPLES).next_multiple_of(CHECK_INTERVAL_MS).max(CHECK_INTERVAL_MS);
    let mut at_ms = 0;
    let last = loop {
        stage.pass_until(at_ms).await?;
        while let Some(mark) = steps.next_if(|mark| mark.at_ms <= at_ms) {
            let result = stage.perform(&mark.step).await?;
            timeline.push(ExecutedStep::of(at_ms, &mark.step, result));
        }
        journal.extend(stage.events_since(journal.last_index()).await?);
        let is_sample = at_ms % sample_every == 0 || at_ms == scenario.duration_ms;
        if is_sample || watched.iter().any(|one| one.is_open(at_ms)) {
            let now = stage.observe().await?;
            watched.iter_mut().for_each(|one| one.observe(at_ms, &now, &journal));
            if is_sample {
                samples.push(sample(at_ms, &now));
                lost.extend(now.losses.map(|losses| losses.gpu_hours_lost));
            }
            if at_ms >= scenario.duration_ms {
                break now;
            }
        }
        let stops = watched
            .iter()
            .flat_map(TrackedAssertion::times_ms)
            .chain(steps.peek().map(|mark| mark.at_ms));
        let latest_ms =
            (at_ms + stage.idle_ms().max(1)).min((at_ms + 1).next_multiple_of(sample_every));
        let next_ms = stops.filter(|ms| *ms > at_ms).fold(latest_ms, u64::min);
        at_ms = next_ms.next_multiple_of(CHECK_INTERVAL_MS).min(scenario.duration_ms);
    };
    let assertions: Vec<_> =
        watched.iter().map(TrackedAssertion::verdict).chain(stage.invariants()).collect();
    let (excerpt, journal_left_out) = excerpt(&journal.events);
    let run = Run {
        scenario: scenario.name.clone(),
        description: scenario.description.clone(),
        mode,
        seed: scenario.seed,
        duration_ms: scenario.duration_ms,
        passed: assertions.iter().all(|one| one.passed),
        assertions,
        machines_bought: last.launched,
        dollars_spent: last.spending,

        events: journal.events.len(),
        journal_hash: (mode == Mode::Fast).then(|| journal.hash()),
        timeline,
        samples,
        journal: excerpt,
        journal_left_out,
    };
    Ok(FullRun { run, dollars_accounted: last.accounted, jobs: last.losses, work: last.work, lost })
}

fn sample(at_ms: u64, now: &Snapshot) -> Sample {
    let pools = now.pools.iter().map(|(name, state)| {
        let (target, size, healthy) = (state.target, state.size, state.healthy);
        (name.clone(), PoolSample { target, size, healthy, utilization: state.utilization })
    });
    Sample {
        at_ms,
        pools: pools.collect(),
        machines_bought: now.launched,
        dollars_spent: now.spending,
    }
}

/// Selects the events to show in a report, skipping the four routine events that every machine
/// produces. Also returns how many other events were omitted.
fn excerpt(events: &[FleetEvent]) -> (Vec<Line>, usize) {
    const ROUTINE_EVENTS: [&str; 4] =
        ["instance-bought", "instance-running", "node-joined", "node-registered"];
    let notable: Vec<_> =
        events.iter().filter(|event| !ROUTINE_EVENTS.contains(&event.kind.as_str())).collect();
    let left_out = notable.len().saturating_sub(EXCERPT);
    let (first, last) = match left_out {
        0 => (notable.as_slice(), &[][..]),
        _ => (&notable[..EXCERPT / 2], &notable[notable.len() - EXCERPT / 2..]),
    };
    (first.iter().chain(last).map(|event| line(event)).collect(), left_out)
}

fn line(event: &FleetEvent) -> Line {
    let time = event.time.unwrap_or_default();
    let changes = event.changes.iter().map(|change| {
        let (field, before, after) = (&change.field, &change.before, &change.after);
        if before.is_empty() {
            format!("{field} {after}")
        } else {
            format!("{field} {before} \u{2192} {after}")
        }
    });
    let reason = Some(event.reason.clone()).filter(|reason| !reason.is_empty());
    let text: Vec<_> = reason.into_iter().chain(changes).collect();
    Line {
        time_ms: time.seconds * 1_000 + i64::from(time.nanos / 1_000_000),
        kind: event.kind.clone(),
        subject: event.subject.clone(),
        actor: event.actor.clone(),
        text: text.join("; "),
    }
}
