//! Decides what happens to a node next. The planner acts on that decision, and the views, problems
//! and alerts render it.

use navarch_fleet::{Denial, FleetState, Gate, GateRule, LogTime, Node, Observed, Operation, Step};
use navarch_proto::fleet::Witness;

use super::{
    clearance::{Clearance, clear_step},
    remedy::Remedy,
};

/// What happens to a node next.
#[derive(Clone, Debug, PartialEq)]
pub enum Decision {
    /// The node has no operation.
    Nothing,
    /// The step may start. For a drain that is running, it may stop waiting.
    Act {
        /// The operation's current step.
        step: Step,
        /// What the step may end. Only a decision with an observation of the node's work has one.
        clearance: Option<Clearance>,
    },
    /// The operation waits.
    Wait(Wait),
}

/// What an operation waits for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Wait {
    /// What has to end.
    pub on: Obstacle,
    /// When it ends at the latest, if that is known.
    pub until: Option<LogTime>,
    /// What an operator can do about it.
    pub remedy: Option<Remedy>,
}

/// What keeps an operation from its next step.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Obstacle {
    /// The step has begun, and has no result yet.
    Result,
    /// A safety rule denies the step.
    Gate(Denial),
    /// The node has work that may not be ended yet. The text is a sentence that names it.
    Work(String),
    /// A scheduler or an agent has yet to say what runs on the node.
    Witness(String),
    /// The scheduler's daemons have the GPUs open.
    GpuClients(String),
    /// A maintenance window is closed.
    Window(String),
    /// So many nodes are failing that a breaker is about to open.
    Outage(String),
    /// A replacement cannot be launched.
    Launch(String),
    /// The node's pool is about to borrow a spare.
    Exchange,
    /// The node's agent has lost its secret.
    Registration,
    /// The provider has to list an orphaned machine again.
    Listing,
    /// The text of an obstacle that only the leader can see, as it has logged it.
    Logged(String),
}

impl Obstacle {
    /// Returns why the obstacle holds up the repairs of the node's pool, unless it is routine.
    pub fn pool_hold(&self, fleet: &FleetState, node: &Node) -> Option<String> {
        match self {
            Self::Gate(denial) => match denial.rule {
                GateRule::Pause => Some(fleet.pause_of_node(node)?.cause().to_owned()),
                GateRule::Observe | GateRule::Breaker | GateRule::Budget => {
                    Some(denial.reason.clone())
                }
                _ => None,
            },
            Self::Work(text) | Self::Outage(text) | Self::Launch(text) => Some(text.clone()),
            _ => None,
        }
    }

    /// Returns the sentence that the leader logs. It is empty for what every replica can derive.
    pub fn logged_text(&self) -> &str {
        match self {
            Self::Result | Self::Gate(_) => "",
            Self::Exchange => {
                "the machine is being exchanged for a spare machine from another pool"
            }
            Self::Registration => {
                "the node's agent has lost its secret, and is expected to register again"
            }
            Self::Listing => "waiting for the provider to list the orphaned machine again",
            Self::Work(text)
            | Self::Witness(text)
            | Self::GpuClients(text)
            | Self::Window(text)
            | Self::Outage(text)
            | Self::Launch(text)
            | Self::Logged(text) => text,
        }
    }
}

impl Decision {
    /// Returns what the operation waits for, if it waits.
    pub fn wait(self) -> Option<Wait> {
        if let Self::Wait(wait) = self { Some(wait) } else { None }
    }
}

impl Wait {
    /// Returns the safety rule that denies the step, if one does.
    pub fn denial(&self) -> Option<&Denial> {
        if let Obstacle::Gate(denial) = &self.on { Some(denial) } else { None }
    }
}

/// Decides what the node's operation does now. `seen` is the leader's observation of the node's
/// work. Without it, the decision uses what the leader has logged.
pub fn decide(gate: &mut Gate<'_>, node: &Node, seen: Option<&Observed>) -> Decision {
    let (fleet, now) = (gate.fleet(), gate.now());
    let Some((operation, step)) = node.operation().and_then(|one| Some((one, one.step()?))) else {
        return Decision::Nothing;
    };
    let is_draining = step == Step::Drain && operation.started_at.is_some();
    let wait = |on, until| Decision::Wait(Wait { on, until, remedy: None });
    if has_step_begun(fleet, node, operation) && !is_draining {
        return wait(Obstacle::Result, None);
    }
    let deadline = fleet.operation_deadline(node, operation, now);
    let work = match seen {
        _ if !step.ends_work() && !is_draining => Ok(None),
        Some(seen) => clear_step(fleet, node, seen, now).map(Some),
        None => logged_work(node, operation).map_or(Ok(None), Err),
    };
    // Whether a node is idle matters here only for the early drain before a distant interruption.
    let is_idle = !is_draining && seen.is_some_and(Observed::is_free);
    let witness = if is_idle { Witness::Idle } else { Witness::Unspecified };
    let denial = gate.check_apart_from_work(node, step, witness).err();
    // A delay before a retry does not matter while the step has to wait for work anyway.
    let denial = denial.filter(|one| one.rule != GateRule::Backoff || work.is_ok());
    match (denial.filter(|one| !is_draining || stops_drains(one)), work) {
        (Some(denial), _) => Decision::Wait(explain(node, operation, denial)),
        (None, Err(work)) => wait(Obstacle::Work(work), deadline),
        (None, Ok(None)) if seen.is_none() && !operation.waits_for.is_empty() => wait(
            Obstacle::Logged(operation.waits_for.to_string()),
            deadline.filter(|_| step.ends_work()),
        ),
        (None, Ok(clearance)) => Decision::Act { step, clearance },
    }
}

fn has_step_begun(fleet: &FleetState, node: &Node, operation: &Operation) -> bool {
    match operation.step() {
        Some(Step::LaunchReplacement) => {
            fleet.instance_of(node).is_some_and(|one| one.replaced_by.is_some())
        }
        _ => operation.started_at.is_some(),
    }
}

/// Returns whether the rule also concerns a drain that has begun.
fn stops_drains(denial: &Denial) -> bool {
    matches!(
        denial.rule,
        GateRule::Suspended | GateRule::Observe | GateRule::Pause | GateRule::Breaker
    )
}

/// Names the work that the leader has logged for a node whose drain is unfinished.
fn logged_work(node: &Node, operation: &Operation) -> Option<String> {
    let is_draining = operation.step() == Some(Step::Drain);
    let work = node.scheduler.as_ref().map_or("", |status| &status.waits_for);
    match &*operation.waits_for {
        _ if !is_draining && node.scheduling_state.unfinished_drain().is_none() => None,
        "" if work.is_empty() => {
            is_draining.then(|| "waiting for the node's work to end".to_owned())
        }
        "" => Some(format!("waiting for {work} to end")),
        logged => Some(logged.to_owned()),
    }
}

/// Adds the remedy to a denial.
fn explain(node: &Node, operation: &Operation, denial: Denial) -> Wait {
    let remedy = match denial.rule {
        GateRule::Maintenance if node.operator_hold().is_some() => {
            Some(Remedy::EndMaintenance(node.id.clone()))
        }
        GateRule::Backoff if operation.attempts > 0 => Some(Remedy::Retry(operation.id)),
        _ => None,
    };
    Wait { until: denial.until, on: Obstacle::Gate(denial), remedy }
}
