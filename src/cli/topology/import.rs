use std::path::{Path, PathBuf};

use clap::Args;
use navarch_client::rpc::ImportTopology;
use navarch_fleet::{LocationSource, limits::MAX_REFRESHED};
use navarch_host::FileLimit;
use navarch_proto::api::{ImportTopologyRequest, NodeInfo, import_topology_request::Entry};
use navarch_topology::{Listing, MatchedBy, Member, Placement, Unmatched};
use navarch_util::counted;
use serde::Serialize;

use super::nodes;
use crate::{
    blocking::blocking,
    failure::Failure,
    file_argument::read_limited,
    invocation::Invocation,
    output::{Cell, CellStyle, Column, Format, Printer, render},
};

const LISTING_LIMIT: FileLimit = FileLimit::mib(256, "import one InfiniBand fabric at a time");
const NODE_COLUMNS: [Column; 5] = [
    Column::always("Node"),
    Column::always("Path"),
    Column::always("Matched by"),
    Column::always("Result"),
    Column::always("Note"),
];
const ADAPTER_COLUMNS: [Column; 2] =
    [Column::always("Other adapter"), Column::always("Description")];

/// `navarch topology import`
#[derive(Clone, Debug, Args)]
pub(super) struct ImportArguments {
    /// File with the output of `ibnetdiscover`, or - for stdin
    file: PathBuf,
    /// Print what would happen, and change nothing
    #[arg(long)]
    dry_run: bool,
}

#[derive(Debug, Serialize)]
struct Report<'a> {
    dry_run: bool,
    /// The number of nodes whose switch path (the switches above the node) changed, or would change
    /// in a dry run.
    changed: usize,
    switches: usize,
    adapters: usize,
    /// The number of InfiniBand adapters that are built into switches. `adapters` excludes them.
    switch_parts: usize,
    nodes: Vec<NodeRow<'a>>,
    other_adapters: Vec<AdapterRow<'a>>,
}

#[derive(Debug, Serialize)]
struct NodeRow<'a> {
    node_id: &'a str,
    /// The node's switch path according to the `ibnetdiscover` output.
    path: Option<String>,
    /// How the node was matched to its InfiniBand adapters: by `guid` or by `hostname`.
    matched_by: Option<&'static str>,
    /// The import's result for the node: `new`, `moved`, `unchanged`, `ignored` or `unmatched`.
    result: &'static str,
    note: String,
}

/// An InfiniBand adapter that matches no registered node.
#[derive(Debug, Serialize)]
struct AdapterRow<'a> {
    guid: String,
    description: &'a str,
}

impl ImportArguments {
    pub(super) async fn run(self, pool: &str, invocation: &mut Invocation) -> Result<(), Failure> {
        let Self { file, dry_run } = self;
        let listing = blocking(move || read(&file)).await?;
        let nodes = nodes::fetch(pool, invocation).await?;
        let import = listing.locate(&nodes.iter().map(Member::from).collect::<Vec<_>>());
        let rows: Vec<_> = nodes.iter().zip(import.nodes).map(NodeRow::new).collect();
        let entries: Vec<_> = rows.iter().filter_map(NodeRow::entry).collect();
        let changed = match dry_run {
            true => rows.iter().filter(|row| ["new", "moved"].contains(&row.result)).count(),
            false => send(&entries, invocation).await?,
        };
        let other_adapters = import.other_adapters.into_iter().map(|adapter| AdapterRow {
            guid: format!("{:016x}", adapter.guid),
            description: &adapter.description,
        });
        let report = Report {
            dry_run,
            changed,
            switches: listing.switch_count(),
            adapters: listing.adapter_count(),
            switch_parts: listing.switch_part_count(),
            nodes: rows,
            other_adapters: other_adapters.collect(),
        };
        report.print(&mut invocation.printer)?;
        if entries.is_empty() {
            return Err(Failure::refused(
                "no node's location was found in the `ibnetdiscover` output",
            )
            .help(
                "run `ibnetdiscover` on the nodes' fabric; `navarch list -o wide` shows their host \
                 names and the label navarch.ib-guids",
            ));
        }
        Ok(())
    }
}

fn read(file: &Path) -> Result<Listing, Failure> {
    let (name, text) = read_limited(file, LISTING_LIMIT)?;
    // Invalid UTF-8 is tolerated, because an InfiniBand node description may contain any bytes.
    Listing::parse(&text).map_err(|error| Failure::usage(format!("cannot import {name}: {error}")))
}

/// Sends the imported switch paths, and returns the number of nodes whose path changed.
async fn send(entries: &[Entry], invocation: &Invocation) -> Result<usize, Failure> {
    let client = invocation.client()?;
    let mut changed = 0;
    for (batch, sent) in entries.chunks(MAX_REFRESHED).zip((0..).step_by(MAX_REFRESHED)) {
        let what = match sent {
            0 => "import the topology".to_owned(),
            _ => format!("import the topology after the first {sent} of {} nodes", entries.len()),
        };
        let request = ImportTopologyRequest { nodes: batch.to_vec() };
        let answer = invocation.call_on::<ImportTopology>(&client, &what, request).await?;
        changed += answer.changed as usize;
    }
    Ok(changed)
}

impl<'a> NodeRow<'a> {
    fn new((node, placement): (&'a NodeInfo, Result<Placement, Unmatched>)) -> Self {
        let node_id = node.node_id.as_str();
        let Placement { path, matched_by, missing_leaves, other_leaves } = match placement {
            Ok(placement) => placement,
            Err(why) => {
                let note = why.to_string();
                return Self { node_id, path: None, matched_by: None, result: "unmatched", note };
            }
        };
        let known = node.location.clone().unwrap_or_default();
        let (before, source) = (known.path, known.path_source);
        let (result, change) = match before.as_str() {
            "" => ("new", None),
            _ if before == path => ("unchanged", None),
            _ if source == LocationSource::Import.name() => {
                ("moved", Some(format!("was {before}")))
            }
            _ => ("ignored", Some(format!("keeps {before} from the source `{source}`"))),
        };
        let cabling = [("no link to", missing_leaves), ("also linked to", other_leaves)];
        let cabling = cabling.iter().filter(|(_, leaves)| !leaves.is_empty());
        let cabling = cabling.map(|(what, leaves)| format!("{what} {}", leaves.join(", ")));
        let note = change.into_iter().chain(cabling).collect::<Vec<_>>().join("; ");
        let matched_by = Some(if matched_by == MatchedBy::Guid { "guid" } else { "hostname" });
        Self { node_id, path: Some(path), matched_by, result, note }
    }

    fn entry(&self) -> Option<Entry> {
        Some(Entry { node_id: self.node_id.to_owned(), path: self.path.clone()? })
    }

    fn cells(&self) -> Vec<Cell> {
        let style = if self.path.is_none() { CellStyle::Warning } else { CellStyle::Plain };
        vec![
            self.node_id.into(),
            self.path.as_deref().unwrap_or_default().into(),
            self.matched_by.unwrap_or_default().into(),
            Cell::styled(self.result, style),
            self.note.as_str().into(),
        ]
    }
}

impl Report<'_> {
    fn print(&self, printer: &mut Printer) -> Result<(), Failure> {
        let mut matched = self.nodes.iter().filter(|row| row.path.is_some());
        match printer.format() {
            Format::Json | Format::Yaml => return printer.value(self),
            Format::Name => return matched.try_for_each(|row| printer.line(row.node_id)),
            Format::Table | Format::Wide => {}
        }
        let nodes: Vec<_> = self.nodes.iter().map(NodeRow::cells).collect();
        let cells = |one: &AdapterRow<'_>| vec![one.guid.as_str().into(), one.description.into()];
        let mut adapters: Vec<_> = self.other_adapters.iter().map(cells).collect();
        let hint = if adapters.is_empty() || printer.format() == Format::Wide {
            ""
        } else {
            adapters.clear();
            " (-o wide lists them)"
        };
        for (columns, rows) in [(&NODE_COLUMNS[..], nodes), (&ADAPTER_COLUMNS[..], adapters)] {
            if !rows.is_empty() {
                printer.line(&(render(columns, &rows, false, printer.screen()) + "\n"))?;
            }
        }
        let Self { switches, adapters, switch_parts, .. } = self;
        printer.line(&format!(
            "switches: {switches}; adapters: {adapters}; unmatched adapters: {}{hint}; ignored \
             switch-internal adapters: {switch_parts}",
            self.other_adapters.len()
        ))?;
        printer.line(&format!(
            "{} of {} matched; {} {}",
            matched.count(),
            counted(self.nodes.len(), "node"),
            counted(self.changed, "path"),
            if self.dry_run { "would change (dry run)" } else { "changed" }
        ))
    }
}
