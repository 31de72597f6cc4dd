use std::{collections::BTreeMap, time::Duration};

use clap::Args;
use navarch_client::{
    Client,
    rpc::{ListEvents, ListPools},
};
use navarch_config::format_millis;
use navarch_host::Instant;
use navarch_proto::api;
use navarch_util::{counted, one_line};

use super::maintenance;
use crate::{
    choices::CommandTypeChoice,
    confirm::Confirmation,
    duration,
    failure::{Failure, FailureKind},
    invocation::Invocation,
    node::{
        get,
        issue::{CommandRequest, run_all, send_all},
        selection::NodeSelection,
    },
    output::{ResultLine, message},
    scheduler,
};

/// Interval between event log polls for `--wait`.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Maximum number of events per request.
const PAGE: u32 = 1_000;

/// `navarch drain ID...`
#[derive(Clone, Debug, Args)]
pub(crate) struct DrainArguments {
    #[command(flatten)]
    nodes: NodeSelection,
    /// Wait until the node has no jobs, and fail if they outlast the deadline; an explicit --timeout
    /// limits the wait
    #[arg(long)]
    wait: bool,
    /// Time after which Slurm or Kubernetes evicts the remaining jobs. Without it, a new drain has no
    /// deadline and a repeated drain keeps its own; 0s removes that
    #[arg(long, value_parser = duration::parse, value_name = "DURATION")]
    deadline: Option<Duration>,
    /// Reason to record on the node and in the event log
    #[arg(long)]
    reason: Option<String>,
    #[command(flatten)]
    confirmation: Confirmation,
}

impl DrainArguments {
    pub(crate) async fn run(self, invocation: &mut Invocation) -> Result<(), Failure> {
        let jobs = match self.deadline.map(duration::millis) {
            None => format!("{WITHOUT_DEADLINE} (a repeated drain keeps its own)"),
            Some(0) => WITHOUT_DEADLINE.to_owned(),
            Some(ms) => format!(
                "and waits for their jobs; only Slurm and Kubernetes can end those that remain after {}",
                format_millis(ms),
            ),
        };
        if self.confirmation.dry_run {
            return self.preview(&jobs, invocation).await;
        }
        let nodes = self.nodes.resolve(invocation, |_| true).await?;
        self.confirmation
            .ask(&format!("drains {} nodes at once, {jobs}", nodes.len()), &nodes)
            .await?;
        maintenance::warn_of_started_steps(&nodes, invocation).await;
        let with_text = |node: &String| {
            let request = drain_request(node, self.deadline, self.reason.clone());
            (request, format!("node {node} is draining"))
        };
        let requests = nodes.iter().map(with_text).collect();
        if !self.wait {
            return run_all(requests, invocation).await;
        }
        let (accepted, mut failures) = send_all(requests, invocation).await?;
        maintenance::note(accepted.len(), invocation).await;
        let mut done = Vec::new();
        for line in accepted {
            let node = &line.name;
            match await_drained(node, invocation).await {
                Ok(DrainEnd::Free(text)) => done.push(ResultLine { text, ..line }),
                Ok(DrainEnd::Overdue(work)) => failures.push(
                    Failure::refused(format!(
                        "node {node} is not drained: the deadline has passed, and {work}"
                    ))
                    .help(
                        "the drain continues; end the work on the node, and run this command again",
                    ),
                ),
                Err(failure) => failures.push(failure),
            }
        }
        invocation.printer.results(&done, nodes.len() > 1)?;
        Failure::of_many(failures, nodes.len())
    }

    /// Prints what a drain would do. `jobs` says what would happen to the nodes' jobs.
    async fn preview(&self, jobs: &str, invocation: &mut Invocation) -> Result<(), Failure> {
        let (nodes, mut failures) = self.nodes.read(invocation).await?;
        invocation.printer.list(&nodes, "no nodes")?;
        let live = nodes.iter().filter(|one| one.status() != api::NodeStatus::Terminated);
        let count = nodes.len() + failures.len();
        let modes = pool_modes(invocation).await;
        failures.extend(live.clone().filter_map(|one| refusal(one, &modes)));
        let live = live.filter(|one| refusal(one, &modes).is_none());
        let live: Vec<_> = live.map(|one| one.node_id.clone()).collect();
        if live.is_empty() && !failures.is_empty() {
            return Failure::of_many(failures, count);
        }
        scheduler::print_at_stake(&live, invocation).await;
        message(&format!(
            "without --dry-run, this drains {} at once, {jobs}; nothing was changed",
            counted(live.len(), "node")
        ));
        Failure::of_many(failures, count)
    }
}

/// Returns each pool's mode. Errors are ignored, because the leader enforces the modes.
pub(crate) async fn pool_modes(invocation: &Invocation) -> BTreeMap<String, String> {
    let listed = invocation.call::<ListPools>("list the pools", api::ListPoolsRequest {}).await;
    listed.unwrap_or_default().pools.into_iter().map(|pool| (pool.name, pool.mode)).collect()
}

/// Predicts that observe mode refuses a drain. A node that an operator still holds can be drained.
fn refusal(node: &api::NodeInfo, modes: &BTreeMap<String, String>) -> Option<Failure> {
    let (id, pool) = (&node.node_id, &node.pool);
    let is_held = node.holds.iter().any(|hold| hold.owner == "operator");
    (modes.get(pool)? == "observe" && !is_held).then(|| {
        Failure::refused(format!(
            "cannot drain node {id}: pool {pool} is in observe mode; set `pools.{pool}.mode: cordon`"
        ))
    })
}

const WITHOUT_DEADLINE: &str = "and waits for their jobs, unless --deadline sets a limit";

/// Describes what a termination with this `--deadline` does to jobs.
pub(crate) fn jobs_text(deadline: Option<Duration>) -> String {
    match deadline.map_or(0, duration::millis) {
        0 => WITHOUT_DEADLINE.to_owned(),
        ms => format!("and ends the jobs that remain after {}", format_millis(ms)),
    }
}

/// Builds the command that drains `node`.
pub(crate) fn drain_request(
    node: &str,
    deadline: Option<Duration>,
    reason: Option<String>,
) -> CommandRequest {
    let mut request = CommandRequest::new(node, CommandTypeChoice::Drain, reason);
    if let Some(deadline) = deadline {
        let deadline = format_millis(duration::millis(deadline));
        request.parameters.insert("deadline".to_owned(), deadline);
    }
    request
}

/// How the wait for a drain ended.
pub(crate) enum DrainEnd {
    /// The node has no work. The text is the line to print.
    Free(String),
    /// The drain's deadline and the grace periods have passed. The text names the remaining work.
    Overdue(String),
}

/// Waits until the node is free, or until its work has outlasted the drain's deadline.
pub(crate) async fn await_drained(
    node: &str,
    invocation: &Invocation,
) -> Result<DrainEnd, Failure> {
    message(&format!("node {node} is draining; waiting until it is drained"));
    let ended = match DrainWatch::new(node, invocation)?.until_finished(invocation).await? {
        Ok(stage) => stage,
        Err(work) => return Ok(DrainEnd::Overdue(one_line(&work))),
    };
    match ended {
        DrainStage::Drained | DrainStage::Gone => {
            Ok(DrainEnd::Free(format!("node {node} is {}", ended.name())))
        }
        DrainStage::Refused | DrainStage::Canceled | DrainStage::Draining => {
            let message = format!("node {node} was not drained: the drain was {}", ended.name());
            let help = format!("run `navarch events --subject node/{node}` for details");
            Err(Failure::refused(message).help(help))
        }
    }
}

/// The progress of a drain, derived from the event log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum DrainStage {
    Draining,
    Drained,
    Refused,
    Canceled,
    Gone,
}

impl DrainStage {
    /// Returns the stage that a node event implies, or `None` if the event is unrelated to
    /// draining.
    fn after(kind: &str) -> Option<Self> {
        match kind {
            "node-draining" => Some(Self::Draining),
            "node-drained" => Some(Self::Drained),
            "node-drain-refused" => Some(Self::Refused),
            "node-uncordoned" | "node-cordoned" => Some(Self::Canceled),
            "node-terminated" | "node-forgotten" => Some(Self::Gone),
            _ => None,
        }
    }

    fn name(self) -> &'static str {
        match self {
            Self::Draining => "still in progress",
            Self::Drained => "drained",
            Self::Refused => "rejected by the workload scheduler",
            Self::Canceled => "canceled",
            Self::Gone => "terminated",
        }
    }
}

/// Tracks one node's drain by polling the event log.
struct DrainWatch {
    client: Client,
    node: String,
    since: u64,
    stage: DrainStage,
    started: Instant,
}

impl DrainWatch {
    fn new(node: &str, invocation: &Invocation) -> Result<Self, Failure> {
        Ok(Self {
            client: invocation.client()?,
            node: node.to_owned(),
            since: 0,
            stage: DrainStage::Draining,
            started: invocation.clock.now(),
        })
    }

    /// Returns the last stage, or the work that has outlasted the deadline.
    async fn until_finished(
        mut self,
        invocation: &Invocation,
    ) -> Result<Result<DrainStage, String>, Failure> {
        loop {
            self.poll(invocation).await?;
            if !matches!(self.stage, DrainStage::Draining | DrainStage::Drained) {
                return Ok(Ok(self.stage));
            }
            // The drain's events may have been pruned from the event log, so the node's status is
            // checked as well.
            let node = get::fetch(invocation, &self.node).await?;
            if node.status() == api::NodeStatus::Terminated {
                return Ok(Ok(DrainStage::Gone));
            }
            // Only the leader knows whether the node is free at this moment.
            let seen = scheduler::occupancy(std::slice::from_ref(&self.node), invocation).await?;
            match seen.into_iter().next() {
                Some(seen) if seen.overdue && seen.state == "busy" => {
                    return Ok(Err(format!("it is still running {}", seen.message)));
                }
                Some(seen) if seen.overdue => {
                    return Ok(Err(format!("its work is unknown: {}", seen.message)));
                }
                Some(seen) if seen.state != "free" => {}
                _ if node.drained => return Ok(Ok(DrainStage::Drained)),
                _ => {}
            }
            let waited = invocation.clock.now().since(self.started);
            if invocation.settings.timeout_given && waited >= invocation.settings.timeout {
                let message = format!(
                    "node {} is not drained after {waited:.1?}; the drain continues",
                    self.node
                );
                let help = format!("run `navarch explain node {}` to see its progress", self.node);
                return Err(Failure::new(FailureKind::TimedOut, message).help(help));
            }
            invocation.clock.sleep(POLL_INTERVAL).await;
        }
    }

    /// Reads the node's new events and updates the drain stage.
    async fn poll(&mut self, invocation: &Invocation) -> Result<(), Failure> {
        let has_polled = self.since > 0;
        loop {
            let request = api::ListEventsRequest {
                since: self.since,
                subject: format!("node/{}", self.node),
                limit: PAGE,
                ..api::ListEventsRequest::default()
            };
            let answer = invocation
                .call_on::<ListEvents>(&self.client, "read the event log", request)
                .await?;
            let Some(last) = answer.events.last() else {
                return Ok(());
            };
            self.since = last.index;
            for event in
                answer.events.iter().filter(|one| has_polled && one.kind == "node-draining")
            {
                let (node, actor) = (&self.node, one_line(&event.actor));
                message(&format!(
                    "{actor} has renewed the drain, and may have changed or removed its deadline; \
                     see `navarch explain node {node}`"
                ));
            }
            let mut stages =
                answer.events.iter().filter_map(|event| DrainStage::after(&event.kind));
            self.stage = stages.next_back().unwrap_or(self.stage);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dry_run_is_refused_only_in_observe_mode() {
        let node = api::NodeInfo { pool: "a".to_owned(), ..Default::default() };
        let is_refused = |mode: &str| {
            refusal(&node, &BTreeMap::from([("a".to_owned(), mode.to_owned())])).is_some()
        };
        assert_eq!(["observe", "cordon", "repair"].map(is_refused), [true, false, false]);
    }

    #[test]
    fn displayed_drain_progress_is_derived_from_the_latest_drain_event() {
        let stage =
            |kinds: &[&str]| kinds.iter().filter_map(|kind| DrainStage::after(kind)).next_back();
        assert_eq!(stage(&["node-registered"]), None);
        assert_eq!(
            stage(&["node-drained", "node-uncordoned", "node-draining", "node-drain-accepted"]),
            Some(DrainStage::Draining)
        );
        assert_eq!(
            stage(&["node-draining", "node-drained", "node-lost"]),
            Some(DrainStage::Drained)
        );
        assert_eq!(stage(&["node-draining", "node-drain-refused"]), Some(DrainStage::Refused));
    }
}
