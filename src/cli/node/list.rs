use clap::{Args, builder::PossibleValuesParser};
use navarch_client::rpc::ListNodes;
use navarch_fleet::NodeState;
use navarch_proto::api;

use super::{rows::outage_reason, selector::Selectors};
use crate::{
    choices::short,
    failure::Failure,
    invocation::Invocation,
    output::{Column, Format, Record as _, render},
};

/// Maximum number of nodes per request. A page stays far below the response size limit, and a large
/// fleet needs few requests.
const PAGE_SIZE: u32 = 5_000;

/// The name for all states that are out of service.
const OUT_OF_SERVICE: &str = "out-of-service";

/// `navarch list`
#[derive(Clone, Debug, Args)]
pub(crate) struct ListArguments {
    /// Only list nodes from this provider
    #[arg(long)]
    provider: Option<String>,
    /// Only list nodes in this region
    #[arg(long)]
    region: Option<String>,
    /// Only list nodes in one of these states, separated by commas
    #[arg(long, value_parser = state_names(), ignore_case = true, value_delimiter = ',')]
    state: Vec<String>,
    /// Like --state, but also list nodes with this API status: `unhealthy` includes lost nodes,
    /// `draining` drained and unhealthy ones, and `cordoned` spares
    #[arg(long, value_parser = state_names(), ignore_case = true, conflicts_with = "state")]
    status: Option<String>,
    /// Only list nodes in this pool
    #[arg(long)]
    pool: Option<String>,
    /// Only list nodes in this zone
    #[arg(long)]
    zone: Option<String>,
    #[command(flatten)]
    selectors: Selectors,
}

impl ListArguments {
    pub(crate) async fn run(self, invocation: &mut Invocation) -> Result<(), Failure> {
        let is_wanted = |state: &&NodeState| match &self.status {
            // The response then omits the active nodes, which are most.
            Some(name) => **state != NodeState::Active || is_named(**state, name),
            None => self.state.iter().any(|name| is_named(**state, name)),
        };
        let states: Vec<_> = NodeState::ALL.iter().filter(is_wanted).copied().collect();
        // Replicas of 0.5 refuse the name `unconfirmed`. Later ones list those nodes with the silent ones.
        let sent = |state: &NodeState| match state {
            NodeState::Unconfirmed => NodeState::Silent,
            other => *other,
        };
        let request = api::ListNodesRequest {
            provider: self.provider.unwrap_or_default(),
            region: self.region.unwrap_or_default(),
            states: states.iter().map(|state| sent(state).to_string()).collect(),
            pool: self.pool.unwrap_or_default(),
            ..Default::default()
        };
        let (mut nodes, warning) = self.selectors.list(request, invocation).await?;
        if let Some(warning) = warning {
            invocation.printer.note(&format!("warning: {warning}"));
        }
        nodes.retain(|node| states.is_empty() || states.contains(&NodeState::of_info(node)));
        nodes.retain(|node| self.zone.as_ref().is_none_or(|zone| node.zone == *zone));
        nodes.retain(|node| self.status.as_ref().is_none_or(|name| has_status(node, name)));
        print(&nodes, invocation)
    }
}

/// Prints the nodes. The table gets the column Reason if one of them is out of service.
fn print(nodes: &[api::NodeInfo], invocation: &mut Invocation) -> Result<(), Failure> {
    let (now_ms, printer) = (invocation.clock.wall_ms(), &mut invocation.printer);
    let is_out = |node: &api::NodeInfo| NodeState::of_info(node).is_out_of_service();
    if printer.format() != Format::Table || !nodes.iter().any(is_out) {
        return printer.list(nodes, "no nodes");
    }
    let row = |node: &api::NodeInfo| {
        let mut cells = node.cells(now_ms);
        cells.push(if is_out(node) { outage_reason(node) } else { "" }.into());
        cells
    };
    let columns = [api::NodeInfo::COLUMNS, &[Column::always("Reason")]].concat();
    let rows: Vec<_> = nodes.iter().map(row).collect();
    printer.line(&render(&columns, &rows, false, printer.screen()))
}

fn state_names() -> PossibleValuesParser {
    let names = NodeState::ALL.iter().rev().map(|state| state.name());
    PossibleValuesParser::new(names.chain([OUT_OF_SERVICE]))
}

fn is_named(state: NodeState, name: &str) -> bool {
    name.eq_ignore_ascii_case(state.name())
        || (name.eq_ignore_ascii_case(OUT_OF_SERVICE) && state.is_out_of_service())
}

/// Returns whether `--status name` lists the node. Scripts rely on what the released values list.
fn has_status(node: &api::NodeInfo, name: &str) -> bool {
    let state = NodeState::of_info(node);
    is_named(state, name)
        || match name.to_lowercase().as_str() {
            "active" => state.is_in_service(),
            "spare" => node.spare,
            "lost" => node.lost && state != NodeState::Terminated,
            "unhealthy" => state == NodeState::Lost,
            "degraded" => node.health_status() == api::HealthStatus::Degraded,
            name => name == short(node.status().as_str_name(), "NODE_STATUS"),
        }
}

/// Fetches all nodes that match `request`, following pagination.
pub(crate) async fn nodes(
    mut request: api::ListNodesRequest,
    invocation: &Invocation,
) -> Result<Vec<api::NodeInfo>, Failure> {
    let client = invocation.client()?;
    request.page_size = PAGE_SIZE;
    let mut nodes = Vec::new();
    loop {
        let answer =
            invocation.call_on::<ListNodes>(&client, "list the nodes", request.clone()).await?;
        nodes.extend(answer.nodes);
        if answer.next_page_token.is_empty() {
            return Ok(nodes);
        }
        request.page_token = answer.next_page_token;
    }
}
