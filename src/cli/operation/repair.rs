use std::collections::BTreeMap;

use clap::{ArgGroup, Args, ValueEnum};
use navarch_client::rpc::{RepairNode, StartRollout};
use navarch_fleet::RepairAction;
use navarch_proto::api;
use navarch_util::{counted, one_line};

use crate::{
    confirm::Confirmation,
    failure::Failure,
    invocation::Invocation,
    node::selection::NodeSelection,
    output::{ResultLine, message, message_value},
    rollout::start::{plan_text, request_plan},
};

/// `navarch node repair ID...`
#[derive(Clone, Debug, Args)]
#[command(group = ArgGroup::new("what").required(true))]
pub(crate) struct RepairArguments {
    #[command(flatten)]
    nodes: NodeSelection,
    /// Repair action; the node is drained first and returned to service afterward
    #[arg(long, value_enum, group = "what")]
    action: Option<RepairChoice>,
    /// Launch a replacement and terminate this instance (same as `--action replace`)
    #[arg(long, group = "what")]
    replace: bool,
    /// Reason to record on the node and in the event log
    #[arg(long, default_value = "")]
    reason: String,
    /// When repairing several nodes: maximum number of unavailable nodes in their pools [default:
    /// 10%, or one more than are already unavailable]
    #[arg(long, value_name = "N|N%", value_parser = crate::rollout::start::parse_unavailable)]
    max_unavailable: Option<String>,
    #[command(flatten)]
    confirmation: Confirmation,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
pub(crate) enum RepairChoice {
    /// Reset all of the node's GPUs.
    ResetGpu,
    /// Reboot the machine.
    Reboot,
    /// Power-cycle the machine.
    Restart,
    /// Request a host repair from the provider.
    RepairHost,
    /// Replace the instance with a new one.
    Replace,
}

impl From<RepairChoice> for RepairAction {
    fn from(choice: RepairChoice) -> Self {
        match choice {
            RepairChoice::ResetGpu => Self::ResetGpu,
            RepairChoice::Reboot => Self::Reboot,
            RepairChoice::Restart => Self::Restart,
            RepairChoice::RepairHost => Self::RepairHost,
            RepairChoice::Replace => Self::Replace,
        }
    }
}

/// The selected nodes, split into those repaired immediately and those repaired in a rollout.
#[derive(Default)]
struct RepairPlan {
    /// The nodes repaired immediately, without a rollout. At most one of them is in service.
    direct: Vec<String>,
    /// The rollout for the other nodes, with its plan.
    rollout: Option<(api::StartRolloutRequest, api::RolloutPlan)>,
    failures: Vec<Failure>,
}

impl RepairArguments {
    fn action(&self) -> &'static str {
        self.action.map_or(RepairAction::Replace, RepairAction::from).name()
    }

    pub(crate) async fn run(self, invocation: &mut Invocation) -> Result<(), Failure> {
        let (ids, dry_run) =
            (self.nodes.resolve(invocation, |_| true).await?, self.confirmation.dry_run);
        let RepairPlan { direct, rollout, mut failures } = self.plan(&ids, invocation).await?;
        let planned = rollout.iter().flat_map(|(request, _)| &request.node_ids);
        let all: Vec<_> = direct.iter().chain(planned).cloned().collect();
        let what = self.summary(direct.len(), all.len() - direct.len());
        if let Some((_, plan)) =
            rollout.as_ref().filter(|_| dry_run || self.confirmation.asks(all.len()))
        {
            message(&plan_text(plan, 10, invocation.printer.screen()));
        }
        if !dry_run {
            self.confirmation.ask(&what, &all).await?;
        }
        let mut done = match rollout {
            Some((request, _)) => {
                start(api::StartRolloutRequest { dry_run, ..request }, invocation).await?
            }
            None => Vec::new(),
        };
        for node_id in direct {
            match self.repair(node_id, invocation).await {
                Ok(line) => done.push(line),
                Err(failure) => failures.push(failure),
            }
        }
        let places: BTreeMap<_, _> = ids.iter().zip(0..).collect();
        done.sort_by_key(|line| places.get(&line.name).copied());
        invocation.printer.results(&done, ids.len() > 1)?;
        if dry_run && !done.is_empty() {
            crate::scheduler::print_at_stake(&all, invocation).await;
            message(&format!("without --dry-run, this {what}; nothing was changed"));
        }
        Failure::of_many(failures, ids.len())
    }

    /// Describes what the command does to nodes and jobs.
    fn summary(&self, direct: usize, planned: usize) -> String {
        let at_once = format!(
            "on {} at once, and waits for jobs until the pool's drain_deadline (by default 1h on a \
             faulty node, and no limit on a healthy one)",
            counted(direct, "node")
        );
        let (action, later) =
            (self.action(), format!("on {} in a rollout", counted(planned, "node")));
        match (direct, planned) {
            (_, 0) => format!("requests {action} {at_once}"),
            (0, _) => format!("requests {action} {later}"),
            _ => format!("requests {action} {later}; also {at_once}"),
        }
    }

    async fn plan(&self, ids: &[String], invocation: &Invocation) -> Result<RepairPlan, Failure> {
        if ids.len() < 2 && !self.confirmation.dry_run {
            return Ok(RepairPlan { direct: ids.to_vec(), ..RepairPlan::default() });
        }
        let (nodes, mut failures) = self.nodes.read(invocation).await?;
        let id = |node: &api::NodeInfo| node.node_id.clone();
        let (serving, out): (Vec<_>, Vec<_>) =
            nodes.iter().partition(|node| is_free_of_holds(node));
        // A repeated command must not repair the last node that waits in its rollout at once.
        let mut operations = out.iter().filter_map(|node| node.operation.as_ref());
        let max_direct = usize::from(operations.all(|one| one.rollout_id.is_empty()));
        if serving.len() <= max_direct {
            return Ok(RepairPlan {
                direct: nodes.iter().map(id).collect(),
                rollout: None,
                failures,
            });
        }
        let mut request = api::StartRolloutRequest {
            node_ids: serving.into_iter().map(id).collect(),
            action: self.action().to_owned(),
            max_unavailable: self.max_unavailable.clone().unwrap_or_default(),
            reason: self.reason.clone(),
            exclude_unsuitable: true,
            ignore_pool_windows: true,
            ..api::StartRolloutRequest::default()
        };
        let mut plan = request_plan(&request, invocation).await?;
        // Raise the default `--max-unavailable` if nodes that will stay unavailable already use it
        // up, because the rollout would never make progress.
        let repaired =
            out.iter().filter(|node| node.status() == api::NodeStatus::Unhealthy).count();
        let staying = plan.unavailable.saturating_sub(repaired.try_into().unwrap_or(u32::MAX));
        if self.max_unavailable.is_none() && staying >= plan.max_unavailable {
            request.max_unavailable = (staying + 1).to_string();
            plan = request_plan(&request, invocation).await?;
        }
        failures.extend(plan.excluded.iter().map(|api::PlannedNode { node_id, note, .. }| {
            Failure::refused(format!("cannot repair node {node_id}: {note}"))
        }));
        request.node_ids = plan.nodes.iter().map(|node| node.node_id.clone()).collect();
        request.exclude_unsuitable = false;
        let rollout = (!request.node_ids.is_empty()).then_some((request, plan));
        Ok(RepairPlan { direct: out.into_iter().map(id).collect(), rollout, failures })
    }

    async fn repair(
        &self,
        node_id: String,
        invocation: &Invocation,
    ) -> Result<ResultLine, Failure> {
        let (action, what) = (self.action(), format!("repair node {node_id}"));
        let request = api::RepairNodeRequest {
            node_id: node_id.clone(),
            action: action.to_owned(),
            reason: self.reason.clone(),
            dry_run: self.confirmation.dry_run,
        };
        let answer = invocation.call::<RepairNode>(&what, request).await?;
        line(action, &api::RepairNodeResponse { node_id, ..answer })
    }
}

/// Returns whether a repair would take the node out of service. A spare counts as in service.
fn is_free_of_holds(node: &api::NodeInfo) -> bool {
    matches!(node.status(), api::NodeStatus::Active | api::NodeStatus::Cordoned)
        && node.holds.iter().all(|hold| hold.owner == "spare")
}

/// Starts a rollout, unless this is a dry run, and returns a line for each of its nodes.
async fn start(
    request: api::StartRolloutRequest,
    invocation: &Invocation,
) -> Result<Vec<ResultLine>, Failure> {
    let (node_ids, action) = (request.node_ids.clone(), request.action.clone());
    let (mut next, mut rollout_id) =
        (format!("{action} would run as part of a rollout"), String::new());
    if !request.dry_run {
        let answer = invocation.call::<StartRollout>("start the rollout", request).await?;
        let api::RolloutInfo { id, max_unavailable, .. } = answer.rollout.unwrap_or_default();
        for note in answer.plan.iter().flat_map(|plan| &plan.notes) {
            message(&format!("note: {note}"));
        }
        message(&format!(
            "rollout {id} has started, with --max-unavailable {max_unavailable}; see `navarch \
             rollout status {id} --watch`"
        ));
        (next, rollout_id) = (format!("{action} is queued in rollout {id}"), id);
    }
    let response = api::RepairNodeResponse { next, rollout_id, ..Default::default() };
    let of_node = |node_id| line(&action, &api::RepairNodeResponse { node_id, ..response.clone() });
    node_ids.into_iter().map(of_node).collect()
}

fn line(action: &str, response: &api::RepairNodeResponse) -> Result<ResultLine, Failure> {
    let api::RepairNodeResponse { node_id, next, operation_id, .. } = response;
    let next = if next.is_empty() { &format!("{action} requested") } else { next };
    let text = one_line(&match operation_id.as_str() {
        "" => format!("node {node_id}: {next}"),
        id => format!("node {node_id}: operation {id}: {next}"),
    });
    let value = message_value("navarch.RepairNodeResponse", response)?;
    Ok(ResultLine { text, name: node_id.clone(), value })
}
