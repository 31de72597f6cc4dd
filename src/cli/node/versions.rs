//! `navarch versions`, which compares the versions that the nodes of each pool run.

use std::{cmp::Reverse, collections::BTreeMap};

use clap::Args;
use navarch_agent_protocol::machine_checks::VERSIONS;
use navarch_client::rpc::GetPool;
use navarch_proto::api::{GetPoolRequest, ListNodesRequest, NodeInfo, NodeStatus};
use serde::Serialize;

use super::list;
use crate::{
    failure::Failure,
    invocation::Invocation,
    output::{Cell, CellStyle, Column, Format, message, render},
};

/// Maximum number of node IDs listed in one table row, unless the output is wide.
const NAMED: usize = 5;
const COLUMNS: [Column; 6] = [
    Column::always("Pool"),
    Column::always("Component"),
    Column::always("Version"),
    Column::always("Count"),
    Column::always("Share"),
    Column::always("Nodes"),
];

/// `navarch versions`
#[derive(Clone, Debug, Args)]
pub(crate) struct VersionsArguments {
    /// Only compare the nodes of this pool
    #[arg(long)]
    pool: Option<String>,
}

/// The nodes of a pool that have one version of a component.
#[derive(Debug, Serialize)]
struct Group {
    pool: String,
    component: &'static str,
    /// The component's version, or `None` if these nodes report no version.
    version: Option<String>,
    /// How common the version is in the pool: `all`, `most`, `minority`, `tied` or `unknown`.
    share: &'static str,
    nodes: Vec<String>,
}

impl VersionsArguments {
    pub(crate) async fn run(self, invocation: &mut Invocation) -> Result<(), Failure> {
        let request =
            ListNodesRequest { pool: self.pool.clone().unwrap_or_default(), ..Default::default() };
        let nodes = list::nodes(request, invocation).await?;
        if let Some(name) = self.pool.filter(|_| nodes.is_empty()) {
            invocation.call::<GetPool>("get the pool", GetPoolRequest { name }).await?;
        }
        let (groups, printer) = (groups(&nodes), &mut invocation.printer);
        match printer.format() {
            Format::Json | Format::Yaml => printer.value(&groups),
            Format::Name => {
                let minorities = groups.iter().filter(|group| group.share == "minority");
                let nodes: std::collections::BTreeSet<_> =
                    minorities.flat_map(|group| &group.nodes).collect();
                nodes.into_iter().try_for_each(|node| printer.line(node))
            }
            Format::Table | Format::Wide if groups.is_empty() => {
                message("no node reports any software or firmware version");
                Ok(())
            }
            format @ (Format::Table | Format::Wide) => {
                let named = if format == Format::Wide { usize::MAX } else { NAMED };
                let rows: Vec<_> = groups.iter().map(|group| group.cells(named)).collect();
                printer.line(&render(&COLUMNS, &rows, false, printer.screen()))
            }
        }
    }
}

impl Group {
    fn cells(&self, named: usize) -> Vec<Cell> {
        let mut nodes = String::new();
        if !["all", "most"].contains(&self.share) {
            nodes = self.nodes[..named.min(self.nodes.len())].join(", ");
            if self.nodes.len() > named {
                nodes += &format!(" and {} more", self.nodes.len() - named);
            }
        }
        let style = if ["minority", "tied"].contains(&self.share) {
            CellStyle::Warning
        } else {
            CellStyle::Plain
        };
        vec![
            self.pool.as_str().into(),
            self.component.into(),
            self.version.as_deref().unwrap_or("unknown").into(),
            self.nodes.len().to_string().into(),
            Cell::styled(self.share, style),
            nodes.into(),
        ]
    }
}

/// Returns a node's version of `component`. Falls back to the node's registration, because Go
/// daemons report only the driver and kernel versions, and only when they register.
fn version<'a>(node: &'a NodeInfo, component: &str) -> Option<&'a str> {
    let registered = match component {
        "driver" => node.gpus.first().map(|gpu| &gpu.driver_version),
        "kernel" => node.metadata.as_ref().map(|metadata| &metadata.kernel_version),
        _ => None,
    };
    node.machine_facts
        .get(component)
        .or(registered)
        .map(String::as_str)
        .filter(|one| !one.is_empty())
}

fn groups(nodes: &[NodeInfo]) -> Vec<Group> {
    let mut pools: BTreeMap<&str, Vec<&NodeInfo>> = BTreeMap::new();
    for node in nodes.iter().filter(|node| node.status() != NodeStatus::Terminated) {
        pools.entry(&node.pool).or_default().push(node);
    }
    let of_pool = |(pool, nodes): (&str, Vec<&NodeInfo>)| {
        VERSIONS.map(|component| compare(pool, component, &nodes))
    };
    pools.into_iter().flat_map(of_pool).flatten().collect()
}

fn compare(pool: &str, component: &'static str, nodes: &[&NodeInfo]) -> Vec<Group> {
    let mut by_version: BTreeMap<Option<&str>, Vec<String>> = BTreeMap::new();
    for node in nodes {
        by_version.entry(version(node, component)).or_default().push(node.node_id.clone());
    }
    let known = by_version.iter().filter(|(version, _)| version.is_some());
    let sizes: Vec<usize> = known.map(|(_, nodes)| nodes.len()).collect();
    let Some(&most) = sizes.iter().max() else { return Vec::new() };
    let is_tied = sizes.iter().filter(|size| **size == most).count() > 1;
    let group = |(version, members): (Option<&str>, Vec<String>)| {
        let share = match members.len() {
            _ if version.is_none() => "unknown",
            count if count == nodes.len() => "all",
            count if count < most => "minority",
            _ if is_tied => "tied",
            _ => "most",
        };
        Group {
            pool: pool.to_owned(),
            component,
            version: version.map(str::to_owned),
            share,
            nodes: members,
        }
    };
    let mut groups: Vec<Group> = by_version.into_iter().map(group).collect();
    groups.sort_by_key(|group| (group.version.is_none(), Reverse(group.nodes.len())));
    groups
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn drift_command_groups_nodes_by_version_and_marks_the_most_common_version_in_each_pool() {
        let node = |(id, pool, bios): (&str, &str, &str)| NodeInfo {
            node_id: id.to_owned(),
            pool: pool.to_owned(),
            machine_facts: [("bios".to_owned(), bios.to_owned())].into(),
            ..NodeInfo::default()
        };
        let nodes = [
            ("a", "p", "1"),
            ("b", "p", "2"),
            ("c", "p", "2"),
            ("d", "p", ""),
            ("e", "q", "1"),
            ("f", "q", "2"),
        ];
        let line =
            |group: &Group| format!("{} {} {}", group.pool, group.share, group.nodes.concat());
        let lines: Vec<_> = groups(&nodes.map(node)).iter().map(line).collect();
        assert_eq!(lines, ["p most bc", "p minority a", "p unknown d", "q tied e", "q tied f"]);
    }
}
