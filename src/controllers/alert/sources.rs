//! The problems that only the leader can detect, because they are not in the replicated state.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use navarch_analysis::{Problem, ProblemKind, last_known_problem};
use navarch_fleet::{FleetState, LogTime, Node, NodeId, NodeState, Step, shell_command};
use navarch_health::HealthEvaluator;
use navarch_proto::api::ControllerReport;
use navarch_provider::CallCounts;
use navarch_store::liveness::{Liveness, interval_hint_ms, timeout_ms};

use crate::scheduler::scheduler_nodes;

/// How long a provider or a controller must fail, or overload last, before an alert fires.
const FAILING_FOR: Duration = Duration::from_mins(10);
/// How long a node must be silent to be a problem. Most are declared lost before that.
const SILENT_FOR: Duration = Duration::from_mins(2);
/// The registrations within five minutes that show a crash loop. A boot causes up to three.
const RESTARTS: usize = 6;
/// How long a new leader waits for a call that is retried every minute.
const RETRIED_WITHIN_MS: u64 = 180_000;

/// Detects problems on the leader. While a new leader does not know whether a problem still exists,
/// the source returns [`FleetState::last_known_problem`].
pub(crate) trait ProblemSource: Send + Sync {
    fn problems(&self, fleet: &FleetState, now_ms: u64) -> Vec<Problem>;
}

/// Returns the last known problems of a kind.
pub(crate) fn last_known(fleet: &FleetState, kind: ProblemKind) -> impl Iterator<Item = Problem> {
    let keys = fleet.problem_records().map(|record| record.key.as_str());
    let keys = keys.chain(fleet.alerts().map(|alert| &*alert.key));
    let own = keys.filter(move |key| key.starts_with(kind.name()) && !Problem::is_combined(key));
    let own: BTreeSet<_> = own.collect();
    own.into_iter()
        .filter_map(|key| last_known_problem(fleet, key))
        .filter(move |one| one.kind == kind)
}

/// How long a reboot may explain a silence: 30 minutes.
const REBOOT_MS: u64 = 1_800_000;

/// Detects overload, silent nodes, restarting agents and duplicate node IDs.
pub(crate) struct Agents(pub(crate) Arc<Liveness>);

impl ProblemSource for Agents {
    fn problems(&self, fleet: &FleetState, now_ms: u64) -> Vec<Problem> {
        let (settings, now) = (fleet.settings(), LogTime::from_ms(now_ms));
        let led_ms = now_ms.saturating_sub(self.0.session_opened_ms());
        let interval_ms = interval_hint_ms(settings, fleet.node_count());
        let mut all = Vec::new();
        match self.0.refused_connections().warning(fleet, now_ms) {
            Some(text) => {
                let problem = Problem::new(ProblemKind::Overload, "", text, "navarch replica list");
                all.push(problem.alert_after(FAILING_FOR));
            }
            // A new leader knows of no earlier refusals.
            None if led_ms < timeout_ms(settings, interval_ms) => {
                all.extend(last_known(fleet, ProblemKind::Overload));
            }
            None => {}
        }
        all.extend(self.contested(fleet, now_ms));
        all.extend(fleet.nodes().filter_map(|node| restarting(node, now)));
        let gone = fleet.inactive_nodes().filter(|node| node.is_gone() || node.is_lost()).count();
        if self.0.count_recently_seen(now_ms, interval_ms) + gone != fleet.node_count() {
            all.extend(fleet.nodes().filter_map(|node| self.silent(fleet, node, now)));
        }
        all
    }
}

impl Agents {
    /// Returns a problem for each node as which another agent has tried to register.
    fn contested(&self, fleet: &FleetState, now_ms: u64) -> Vec<Problem> {
        let mut problems = BTreeMap::new();
        let opened_ms = self.0.session_opened_ms();
        if now_ms.saturating_sub(opened_ms) < RETRIED_WITHIN_MS {
            let has_returned = |id: &NodeId| {
                fleet.node(id.as_str()).is_some_and(|node| node.registered_at.as_ms() > opened_ms)
            };
            let known = last_known(fleet, ProblemKind::DuplicateNode);
            let open = known.filter(|problem| !problem.nodes.iter().any(has_returned));
            problems.extend(open.map(|problem| (problem.key.clone(), problem)));
        }
        let refused = self.0.refused_agents().recent(now_ms);
        let refused = refused.iter().filter_map(|id| fleet.node(id));
        let refused = refused.filter(|node| node.secret.is_some());
        let refused =
            refused.map(|node| lacks_secret(node, self.0.may_be_live(fleet, node, now_ms)));
        let duplicates = self.0.duplicates(now_ms);
        let duplicates =
            duplicates.iter().filter_map(|id| fleet.node(id)).map(|node| duplicate(node));
        problems.extend(refused.chain(duplicates).map(|problem| (problem.key.clone(), problem)));
        problems.into_values().collect()
    }

    fn silent(&self, fleet: &FleetState, node: &Node, now: LogTime) -> Option<Problem> {
        let is_explained = || match node.operation() {
            // An open breaker can keep a machine that has died from being declared lost.
            Some(one) if one.command.is_some() && one.step().is_some_and(Step::needs_idle_gpus) => {
                let seen_ms = self.0.last_seen_ms(fleet, node.number);
                now.as_ms() < seen_ms.max(self.0.session_opened_ms()).saturating_add(REBOOT_MS)
            }
            Some(_) => true,
            None => fleet.is_silence_expected(node, now) || fleet.is_outage_expected(node, now),
        };
        let is_silent = match self.0.node_state(fleet, node, now) {
            NodeState::Silent => true,
            // Without reports, its fault is never confirmed, and the breaker keeps it from being lost.
            NodeState::Unhealthy => {
                !node.is_lost()
                    && fleet.stopped_by(node, now).is_some()
                    && self.0.is_overdue(fleet, node, now)
            }
            _ => false,
        };
        (is_silent && !is_explained()).then(|| {
            let text = format!(
                "node {} sends no heartbeats, and has not been declared lost; check the machine \
                 and its agent",
                node.id
            );
            Problem::of_node(ProblemKind::NodeSilent, node, text).confirm_after(SILENT_FOR)
        })
    }
}

/// Each start of an agent sends a heartbeat, so its node is never silent.
fn restarting(node: &Node, now: LogTime) -> Option<Problem> {
    (node.recent_registrations(now) >= RESTARTS && !node.is_gone()).then(|| {
        let text = format!(
            "the agent of node {} has restarted at least {RESTARTS} times in five minutes, so its \
             checks and repairs may never finish; read its log on the machine",
            node.id
        );
        Problem::of_node(ProblemKind::AgentRestarting, node, text).alert_after(FAILING_FOR)
    })
}

fn duplicate(node: &Node) -> Problem {
    let text = format!(
        "a second machine tried to register as node {} and was rejected; give each machine a \
         unique --node-id",
        node.id
    );
    let problem = Problem::of_node(ProblemKind::DuplicateNode, node, text);
    problem.with_next(shell_command("get", node.id.as_str())).alert_after(FAILING_FOR)
}

fn lacks_secret(node: &Node, is_live: bool) -> Problem {
    let (advice, verb) = if is_live {
        ("the node may still be running, so look for a second machine with its --node-id", "get")
    } else {
        ("if the machine has lost its state directory, reset the secret", "node reset-secret")
    };
    let text = format!(
        "an agent without the secret of node {} tried to register as that node and was rejected; \
         {advice}",
        node.id
    );
    let problem = Problem::of_node(ProblemKind::DuplicateNode, node, text);
    problem.with_next(shell_command(verb, node.id.as_str())).alert_after(FAILING_FOR)
}

impl ProblemSource for Arc<CallCounts> {
    fn problems(&self, fleet: &FleetState, _: u64) -> Vec<Problem> {
        let providers = fleet.spec().into_iter().flat_map(|spec| &spec.providers);
        let problem = |name: &str| {
            let id = format!("{name}/failing");
            let Some(failures) = self.failures_in_a_row(name) else {
                return last_known_problem(fleet, &format!("{}/{id}", ProblemKind::Provider));
            };
            let (text, next) = (self.failure(name)?, shell_command("provider check", name));
            // A single failed call raises no alert.
            let lasting = if failures > 1 { FAILING_FOR } else { Duration::MAX };
            Some(Problem::new(ProblemKind::Provider, &id, text, next).alert_after(lasting))
        };
        providers.filter_map(|one| problem(&one.name)).collect()
    }
}

/// Detects a health policy that another build has accepted. Only the leader evaluates reports.
impl ProblemSource for HealthEvaluator {
    fn problems(&self, fleet: &FleetState, _: u64) -> Vec<Problem> {
        // The built-in policy belongs to this build.
        if fleet.policy_yaml().is_empty() {
            return Vec::new();
        }
        Vec::from_iter(self.problem(fleet).map(|error| {
            let text = format!(
                "the leader cannot load the health policy, so only the built-in rules apply; \
                 apply a policy that its version accepts: {error}"
            );
            Problem::new(ProblemKind::HealthRule, "", text, "navarch config get")
        }))
    }
}

/// Returns the problems of the controllers whose every pass fails, such as the one for backups.
pub(super) fn of_controllers(
    fleet: &FleetState,
    reports: &[ControllerReport],
    now_ms: u64,
) -> Vec<Problem> {
    // A scheduler's failures are problems of their own.
    let failing = reports.iter().filter(|one| one.controller != scheduler_nodes::NAME);
    let problem = |ControllerReport { controller, last_error, .. }: &ControllerReport| {
        let text = format!("the controller {controller} keeps failing: {last_error}");
        Problem::new(ProblemKind::Controller, controller, text, "navarch status -o wide")
            .confirm_after(FAILING_FOR)
    };
    let mut all: Vec<_> = failing.map(problem).collect();
    if now_ms < fleet.session().opened_at.plus_ms(RETRIED_WITHIN_MS).as_ms() {
        all.extend(last_known(fleet, ProblemKind::Controller));
    }
    all
}
