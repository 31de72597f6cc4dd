use std::collections::BTreeMap;

use navarch_client::rpc::ListBreakers;
use navarch_fleet::{BreakerScope, Domain, NodeState, some_of};
use navarch_proto::api::{BreakerInfo, ListBreakersRequest, NodeInfo};
use navarch_topology::{Branch, Member};
use navarch_util::one_line;
use serde::Serialize;

use super::nodes;
use crate::{
    failure::Failure,
    invocation::Invocation,
    output::{Cell, CellStyle, Column, Format, message, render},
};

/// Maximum number of nodes with an unknown location to list by ID, unless the output is wide.
const NAMED: usize = 5;
/// The node states and their columns. Each node is counted in exactly one.
const STATES: [(NodeState, &str); 12] = [
    (NodeState::Active, "Active"),
    (NodeState::Degraded, "Degraded"),
    (NodeState::Spare, "Spare"),
    (NodeState::Kept, "Kept"),
    (NodeState::NotReady, "Not ready"),
    (NodeState::Cordoned, "Cordoned"),
    (NodeState::Drained, "Drained"),
    (NodeState::Draining, "Draining"),
    (NodeState::Unconfirmed, "Unconfirmed"),
    (NodeState::Silent, "Silent"),
    (NodeState::Lost, "Lost"),
    (NodeState::Unhealthy, "Unhealthy"),
];

#[derive(Debug, Serialize)]
struct Row<'a> {
    /// The kind of topology domain: `switch`, `nvlink` or `unknown`.
    kind: &'static str,
    /// The name of the circuit breaker of this switch or NVLink domain, or `None` for the nodes
    /// with an unknown location.
    name: Option<String>,
    depth: usize,
    nodes: usize,
    states: BTreeMap<&'static str, usize>,
    /// The reason why the circuit breaker of this switch or NVLink domain is open.
    open_breaker: Option<&'a str>,
    node_ids: Vec<&'a str>,
}

pub(super) async fn show(pool: &str, invocation: &mut Invocation) -> Result<(), Failure> {
    let nodes = nodes::fetch(pool, invocation).await?;
    // Nodes in an unreachable failure domain keep their status, so only the domain's circuit
    // breaker shows the outage.
    let breakers = invocation.call::<ListBreakers>("list the breakers", ListBreakersRequest {});
    let breakers = breakers.await?.breakers;
    let (rows, printer) = (rows(&nodes, &breakers), &mut invocation.printer);
    match printer.format() {
        Format::Json | Format::Yaml => printer.value(&rows),
        Format::Name => {
            let mut names = rows.iter().filter_map(|row| row.name.as_deref());
            names.try_for_each(|name| printer.line(&one_line(name)))
        }
        Format::Table | Format::Wide if rows.is_empty() => {
            message("no nodes");
            Ok(())
        }
        format @ (Format::Table | Format::Wide) => {
            let wide = format == Format::Wide;
            let cells: Vec<_> = rows.iter().map(|row| row.cells(wide)).collect();
            printer.line(&render(&columns(&rows), &cells, wide, printer.screen()))?;
            if rows.iter().all(|row| row.name.is_none()) {
                message(
                    "no node's location in the network is known; start the agents with \
                     --topology, or run `navarch topology import`",
                );
            }
            Ok(())
        }
    }
}

fn rows<'a>(nodes: &'a [NodeInfo], breakers: &'a [BreakerInfo]) -> Vec<Row<'a>> {
    let open: BTreeMap<_, _> = breakers
        .iter()
        .filter(|one| one.open && one.scope == BreakerScope::Domain.as_str())
        .map(|one| {
            let reason = if one.r#override.is_empty() { &one.reason } else { &one.override_reason };
            (Domain::named(&one.name), reason.as_str())
        })
        .collect();
    let row = |Branch { domain, depth, members }: Branch<'a>| {
        let mut states = BTreeMap::from(STATES.map(|(state, _)| (state.name(), 0)));
        for index in &members {
            *states.entry(NodeState::of_info(&nodes[*index]).name()).or_default() += 1;
        }
        Row {
            kind: match domain {
                Some(Domain::Switch(_)) => "switch",
                Some(Domain::Nvlink(_)) => "nvlink",
                None => "unknown",
            },
            name: domain.map(|domain| domain.to_string()),
            depth,
            nodes: members.len(),
            states,
            open_breaker: domain.and_then(|domain| open.get(&domain)).copied(),
            node_ids: members.iter().map(|index| nodes[*index].node_id.as_str()).collect(),
        }
    };
    let members: Vec<_> = nodes.iter().map(Member::from).collect();
    navarch_topology::tree(&members).into_iter().map(row).collect()
}

/// Returns the columns. Only wide output has those of the states that no node is in.
fn columns(rows: &[Row<'_>]) -> Vec<Column> {
    let states = STATES.map(|(state, header)| Column {
        header,
        wide: rows.iter().all(|row| row.states[state.name()] == 0),
    });
    let (first, last) = (
        ["Domain", "Nodes"].map(Column::always),
        [Column::always("Note"), Column::wide("Node IDs")],
    );
    first.into_iter().chain(states).chain(last).collect()
}

impl Row<'_> {
    fn cells(&self, wide: bool) -> Vec<Cell> {
        let name = match self.name.as_deref() {
            Some(path) if self.kind == "switch" => path.rsplit('/').next().unwrap_or(path),
            name => name.unwrap_or("(unknown location)"),
        };
        let note = match self.open_breaker {
            Some(reason) => Cell::styled(format!("breaker open: {reason}"), CellStyle::Bad),
            None if self.name.is_none() && !wide => some_of(&self.node_ids, NAMED).into(),
            None => "".into(),
        };
        let counts = STATES.map(|(state, _)| match self.states[state.name()] {
            0 => "0".into(),
            count => Cell::styled(count.to_string(), crate::node::rows::state_style(state)),
        });
        let first = [format!("{}{name}", "  ".repeat(self.depth)), self.nodes.to_string()];
        let last = [note, self.node_ids.join(",").into()];
        first.into_iter().map(Cell::from).chain(counts).chain(last).collect()
    }
}

#[cfg(test)]
mod tests {
    use navarch_proto::api::{NodeLocation, NodeStatus};

    use super::*;
    use crate::output::Screen;

    #[test]
    fn topology_table_shows_nested_switches_with_node_counts_and_open_circuit_breakers() {
        let node = |id: &str, path: &str, status: NodeStatus| NodeInfo {
            node_id: id.to_owned(),
            status: status.into(),
            location: Some(NodeLocation { path: path.to_owned(), ..Default::default() }),
            ..Default::default()
        };
        let nodes = [
            node("a", "s/l", NodeStatus::Active),
            NodeInfo { lost: true, ..node("b", "s/l", NodeStatus::Unhealthy) },
            NodeInfo { spare: true, ..node("c", "s", NodeStatus::Cordoned) },
            node("d", "", NodeStatus::Cordoned),
        ];
        let breakers = [("domain", "s/l"), ("pool", "s")].map(|(scope, name)| BreakerInfo {
            scope: scope.to_owned(),
            name: name.to_owned(),
            open: true,
            reason: "dark".to_owned(),
            ..Default::default()
        });
        let cells: Vec<_> = rows(&nodes, &breakers).iter().map(|row| row.cells(false)).collect();
        let table = render(&columns(&rows(&nodes, &breakers)), &cells, false, Screen::default());
        let expected = [
            "Domain              Nodes  Active  Spare  Cordoned  Lost  Note",
            "s                   3      1       1      0         1     -",
            "  l                 2      1       0      0         1     breaker open: dark",
            "(unknown location)  1      0       0      1         0     d",
        ];
        assert_eq!(table.lines().collect::<Vec<_>>(), expected);
    }
}
