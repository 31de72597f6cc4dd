use std::time::Duration;

use clap::Args;
use navarch_client::rpc::StartRollout;
use navarch_fleet::RepairAction;
use navarch_proto::api::{
    ListNodesRequest, NodeStatus, PlannedNode, RolloutInfo, RolloutPlan, StartRolloutRequest,
};
use navarch_util::{counted, typed};

use super::{query::present, status};
use crate::{
    confirm::{Confirmation, confirm},
    cost::rows::dollars,
    duration,
    failure::Failure,
    invocation::Invocation,
    node::{resolve, selector::Selectors},
    output::{
        Cell, CellStyle, Column, Format, Record as _, Screen, age::humanize, message,
        message_value, render, render_pairs,
    },
};

/// Maximum number of nodes listed in the rollout plan that precedes the confirmation prompt.
const MAX_LISTED_NODES: usize = 10;
const COLUMNS: &[Column] = &[
    Column::always("Order"),
    Column::always("Node"),
    Column::always("Pool"),
    Column::always("Work"),
    Column::always("Note"),
];

/// `navarch rollout start`
#[derive(Clone, Debug, Args)]
pub(crate) struct StartArguments {
    /// Node IDs, host names, addresses, or host lists such as 'gpu-[01-16]'
    #[arg(value_name = "NODE")]
    node_ids: Vec<String>,
    /// Select the nodes in this pool
    #[arg(long, value_name = "NAME")]
    pool: Option<String>,
    #[command(flatten)]
    selectors: Selectors,
    /// Select the nodes in this zone
    #[arg(long)]
    zone: Option<String>,
    /// Select the nodes whose machines differ from their pool's configuration
    #[arg(long)]
    drifted: bool,
    /// replace, reboot, reset-gpu, repair-host, or run:NAME for a program that the agents allow
    /// with --diagnostic NAME=/PROGRAM
    #[arg(long, value_parser = parse_action)]
    action: String,
    /// With --action run:NAME: reboot each machine after the program has run
    #[arg(long, value_parser = ["reboot"])]
    then: Option<String>,
    /// Fail a node unless it, or its replacement, has this GPU driver after the action, such as
    /// 580.65.06 or '580.*'
    #[arg(long, value_name = "VERSION", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    expect_driver: Option<String>,
    /// Maximum number of nodes in the selected pools that may be out of service for any reason
    /// [default: 10%]
    #[arg(long, value_name = "N|N%", value_parser = parse_unavailable)]
    max_unavailable: Option<String>,
    /// With --action replace: launch up to this many extra machines before terminating old ones; 0
    /// always terminates first [default: launch first if the pool has room]
    #[arg(long, value_name = "N|N%", value_parser = parse_surge)]
    max_surge: Option<String>,
    /// Pause after this many failed nodes; a failure of the first node (the canary) always pauses
    /// the rollout [default: 2]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    max_failures: Option<u32>,
    /// End the jobs that remain this long after a node's drain has started [default: wait for them]
    #[arg(long, value_parser = duration::parse, value_name = "DURATION")]
    deadline: Option<Duration>,
    /// Start steps only in this window, such as '{days: [sat], start: 2, end: 6, time_zone:
    /// Europe/Berlin}'; may be repeated
    #[arg(long = "window", value_name = "WINDOW", value_parser = parse_window)]
    windows: Vec<String>,
    /// Also work outside the pools' maintenance_windows
    #[arg(long)]
    ignore_pool_windows: bool,
    /// Reason to record on the nodes and in the event log
    #[arg(long, default_value = "")]
    reason: String,
    #[command(flatten)]
    confirmation: Confirmation,
    /// Show the progress until the rollout ends or pauses
    #[arg(long, conflicts_with = "dry_run")]
    watch: bool,
}

fn parse_action(text: &str) -> Result<String, String> {
    let text = typed::name(text);
    let text = if text.starts_with("run:") { text.to_owned() } else { typed::keyword(text) };
    let is_valid = text.starts_with("run:") || RepairAction::named(&text).is_some();
    let valid = "use replace, reboot, reset-gpu, restart, repair-host or run:NAME";
    is_valid.then_some(text).ok_or_else(|| valid.to_owned())
}

fn parse_surge(text: &str) -> Result<String, String> {
    navarch_config::Amount::parse(text).map(|_| text.to_owned())
}

fn parse_window(text: &str) -> Result<String, String> {
    navarch_config::parse_window(text).map(|_| text.to_owned())
}

impl StartArguments {
    pub(crate) async fn run(self, invocation: &mut Invocation) -> Result<(), Failure> {
        let (Confirmation { dry_run, yes }, watch) = (self.confirmation, self.watch);
        let selectors = self.selectors.clone();
        let mut request = self.request();
        request.node_ids = resolve::many(&request.node_ids, invocation).await?;
        select(&mut request, &selectors, invocation).await?;
        let (screen, format) = (invocation.printer.screen(), invocation.printer.format());
        if dry_run {
            let plan = request_plan(&request, invocation).await?;
            let names: Vec<_> = plan.nodes.iter().map(|node| node.node_id.as_str()).collect();
            let value = message_value("navarch.RolloutPlan", &plan)?;
            let text = plan_text(&plan, usize::MAX, screen);
            invocation.printer.result(&text, &names.join("\n"), &value)?;
            let nodes: Vec<_> = names.into_iter().map(str::to_owned).collect();
            crate::scheduler::print_at_stake(&nodes, invocation).await;
            message("nothing was changed (--dry-run)");
            return Ok(());
        }
        if !yes {
            let plan = request_plan(&request, invocation).await?;
            message(&plan_text(&plan, MAX_LISTED_NODES, screen));
            let question =
                format!("This starts {} on {}", plan.action, counted(plan.nodes.len(), "node"));
            confirm(&question, "yes", "--yes").await?;
            // Limit the rollout to the nodes in the plan that the user confirmed, so that nodes
            // that joined in the meantime are excluded.
            request.node_ids = plan.nodes.into_iter().map(|node| node.node_id).collect();
        }
        let answer = invocation.call::<StartRollout>("start the rollout", request).await?;
        for note in answer.plan.iter().filter(|_| yes).flat_map(|plan| &plan.notes) {
            message(&format!("note: {note}"));
        }
        let rollout = present(answer.rollout)?;
        let RolloutInfo { id, action, max_unavailable, .. } = &rollout;
        let text = format!(
            "rollout {id} has started: {action} on {}, with --max-unavailable \
             {max_unavailable}; see `navarch rollout status {id} --watch`",
            counted(status::total(&rollout) as usize, "node")
        );
        if watch {
            if matches!(format, Format::Table | Format::Wide) {
                message(&text);
            }
            return status::watch(id, invocation).await;
        }
        invocation.printer.result(&text, id, &message_value(RolloutInfo::MESSAGE, &rollout)?)
    }

    fn request(self) -> StartRolloutRequest {
        StartRolloutRequest {
            node_ids: self.node_ids,
            pool: self.pool.unwrap_or_default(),
            labels: Default::default(),
            zone: self.zone.unwrap_or_default(),
            drifted: self.drifted,
            action: self.action,
            then_reboot: self.then.is_some(),
            expected_driver: self.expect_driver.unwrap_or_default(),
            max_unavailable: self.max_unavailable.unwrap_or_default(),
            max_surge: self.max_surge.unwrap_or_default(),
            max_failures: self.max_failures.unwrap_or(0),
            drain_deadline_ms: self.deadline.map_or(0, duration::millis),
            windows: self.windows,
            ignore_pool_windows: self.ignore_pool_windows,
            reason: self.reason,
            dry_run: false,
            exclude_unsuitable: false,
        }
    }
}

/// Adds the selectors to the request: as labels if the API can evaluate them, or else as node IDs.
async fn select(
    request: &mut StartRolloutRequest,
    selectors: &Selectors,
    invocation: &Invocation,
) -> Result<(), Failure> {
    if let Some(labels) = selectors.plain() {
        request.labels = labels;
        return Ok(());
    }
    if !request.node_ids.is_empty() {
        return Err(Failure::usage(
            "node IDs can be combined only with selectors of the form key=value",
        )
        .help("remove the node IDs or the selector"));
    }
    let pool = ListNodesRequest { pool: request.pool.clone(), ..Default::default() };
    let nodes = selectors.targets(pool, invocation).await?.into_iter();
    request.node_ids = nodes
        .filter(|node| node.status() != NodeStatus::Terminated)
        .map(|node| node.node_id)
        .collect();
    // Fail if no node matches, because a request without node IDs would select the whole pool.
    if request.node_ids.is_empty() {
        return Err(Failure::refused("no nodes match the selection")
            .help("`navarch get NODE` shows a node's labels"));
    }
    Ok(())
}

/// Returns the plan of a requested rollout, without starting anything.
pub(crate) async fn request_plan(
    request: &StartRolloutRequest,
    invocation: &Invocation,
) -> Result<RolloutPlan, Failure> {
    let request = StartRolloutRequest { dry_run: true, ..request.clone() };
    let answer = invocation.call::<StartRollout>("start the rollout", request).await?;
    answer.plan.ok_or_else(|| Failure::refused("the server's response contains no rollout plan"))
}

/// Formats a plan with its first `limit` nodes.
pub(crate) fn plan_text(plan: &RolloutPlan, limit: usize, screen: Screen) -> String {
    let row = |(at, node): (usize, &PlannedNode)| {
        let texts = [&(at + 1).to_string(), &node.node_id, &node.pool, &node.work, &node.note];
        texts.map(|text| Cell::from(text.as_str())).to_vec()
    };
    let rows: Vec<_> = plan.nodes.iter().take(limit).enumerate().map(row).collect();
    let mut text = render(COLUMNS, &rows, false, screen);
    if let more @ 1.. = plan.nodes.len().saturating_sub(limit) {
        text += &format!("\nand {more} more");
    }
    let time = |seconds: u64| humanize(seconds.saturating_mul(1_000));
    let cost =
        plan.expected_cents.map_or("unknown, because a machine has no price".to_owned(), |cents| {
            format!("about {} for idle machine time", dollars(cents as f64 / 100.0))
        });
    let (limit, at_once) = (plan.max_unavailable, plan.concurrency);
    let duration = format!(
        "about {}, plus any wait for jobs and maintenance windows; {} for each node ({})",
        time(plan.expected_seconds),
        time(plan.node_seconds),
        plan.basis
    );
    let mut pairs = vec![
        ("Action", Cell::from(plan.action.as_str())),
        (
            "Pace",
            format!("one canary node, then {at_once} at a time; --max-unavailable is {limit}")
                .into(),
        ),
        ("Duration", duration.into()),
        ("Cost", cost.into()),
    ];
    pairs.extend(
        plan.notes.iter().map(|note| ("Note", Cell::styled(note.as_str(), CellStyle::Warning))),
    );
    format!("{text}\n\n{}", render_pairs(&pairs, screen))
}

/// Checks the syntax of `--max-unavailable`. The leader converts a percentage to a node count.
pub(crate) fn parse_unavailable(text: &str) -> Result<String, String> {
    navarch_config::Amount::parse_unavailable(text).map(|_| text.to_owned())
}
