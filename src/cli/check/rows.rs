//! Table rows for hardware checks of a pool, their nodes and test runs, and for nodes that fail
//! repeatedly.

use navarch_fleet::sweep_name;
use navarch_proto::api::{
    CheckRun, CheckRunState, CheckVerdict, Measurement, Sweep, SweepNode, SweepState, SweepTrigger,
};

use crate::output::{Cell, CellStyle, Column, Record, age};

impl Record for Sweep {
    const MESSAGE: &'static str = "navarch.Sweep";
    const COLUMNS: &'static [Column] = &[
        Column::always("ID"),
        Column::always("Pool"),
        Column::always("Check"),
        Column::always("Trigger"),
        Column::always("State"),
        Column::always("Nodes"),
        Column::always("Age"),
        Column::wide("Finished"),
        Column::wide("Actor"),
        Column::always("Message"),
    ];

    fn name(&self) -> String {
        sweep_name(self.id)
    }

    fn cells(&self, now_ms: u64) -> Vec<Cell> {
        let trigger = match self.trigger() {
            SweepTrigger::Unspecified => "unknown",
            SweepTrigger::Operator => "operator",
            SweepTrigger::Repair => "repair",
            SweepTrigger::Launch => "launch",
            SweepTrigger::Suspicion => "suspicion",
            SweepTrigger::Weekly => "weekly",
        };
        vec![
            self.name().into(),
            self.pool.as_str().into(),
            check_name(self).into(),
            trigger.into(),
            sweep_state(self),
            verdict_counts(self).into(),
            age::age(self.created_at.as_ref(), now_ms).into(),
            age::age(self.finished_at.as_ref(), now_ms).into(),
            self.actor.as_str().into(),
            self.message.as_str().into(),
        ]
    }

    fn details(&self, now_ms: u64) -> Vec<(&'static str, Cell)> {
        let headers = Self::COLUMNS.iter().map(|column| column.header);
        let mut pairs: Vec<_> = headers.zip(self.cells(now_ms)).collect();
        if let Some(until) = self.until {
            let until = prost_types::Timestamp { nanos: 0, ..until };
            pairs.push(("Burn-in", format!("until {until}; pass {}", self.pass).into()));
        }
        pairs
    }
}

impl Record for SweepNode {
    const MESSAGE: &'static str = "navarch.SweepNode";
    const COLUMNS: &'static [Column] = &[
        Column::always("Node"),
        Column::always("Verdict"),
        Column::always("Bus bandwidth"),
        Column::always("Reason"),
    ];

    fn name(&self) -> String {
        self.node_id.clone()
    }

    fn cells(&self, _now_ms: u64) -> Vec<Cell> {
        vec![
            self.node_id.as_str().into(),
            verdict(self),
            measurement(self.measurement).into(),
            self.reason.as_str().into(),
        ]
    }
}

impl Record for CheckRun {
    const MESSAGE: &'static str = "navarch.CheckRun";
    const COLUMNS: &'static [Column] = &[
        Column::always("Run"),
        Column::wide("Pass"),
        Column::always("Round"),
        Column::always("Nodes"),
        Column::always("Result"),
        Column::always("Bus bandwidth"),
        Column::wide("Message size"),
        Column::wide("Age"),
        Column::always("Message"),
    ];

    fn name(&self) -> String {
        self.number.to_string()
    }

    fn cells(&self, now_ms: u64) -> Vec<Cell> {
        vec![
            self.name().into(),
            self.pass.to_string().into(),
            self.round.to_string().into(),
            self.node_ids.join(", ").into(),
            run_state(self),
            measurement(self.measurement).into(),
            message_size(self.measurement).into(),
            age::age(self.created_at.as_ref(), now_ms).into(),
            self.message.as_str().into(),
        ]
    }
}

pub(crate) fn check_name(sweep: &Sweep) -> &str {
    sweep.check.as_ref().map_or("", |check| &check.name)
}

/// Returns the nodes of a hardware check: first the faulty ones, then those without a verdict, then
/// the others.
pub(crate) fn members(sweep: &Sweep) -> Vec<SweepNode> {
    let mut nodes = sweep.nodes.clone();
    for node in nodes.iter_mut().filter(|_| sweep.state() != SweepState::Running) {
        if node.verdict() == CheckVerdict::Unspecified {
            node.set_verdict(CheckVerdict::Unknown);
            "the check ended first".clone_into(&mut node.reason);
        }
    }
    nodes.sort_by_key(|node| match node.verdict() {
        CheckVerdict::Faulty => 0,
        CheckVerdict::Unknown => 1,
        CheckVerdict::Unspecified => 2,
        CheckVerdict::Passed => 3,
    });
    nodes
}

/// Formats the number of nodes with each verdict, such as `1 faulty, 7 passed`.
pub(crate) fn verdict_counts(sweep: &Sweep) -> String {
    let nodes = members(sweep);
    let groups = nodes.chunk_by(|one, next| one.verdict() == next.verdict());
    let counts = groups.map(|group| format!("{} {}", group.len(), verdict(&group[0]).text()));
    counts.collect::<Vec<_>>().join(", ")
}

pub(crate) fn verdict(node: &SweepNode) -> Cell {
    match node.verdict() {
        CheckVerdict::Unspecified => "pending".into(),
        CheckVerdict::Passed => Cell::styled("passed", CellStyle::Good),
        CheckVerdict::Faulty => Cell::styled("faulty", CellStyle::Bad),
        CheckVerdict::Unknown => Cell::styled("unknown", CellStyle::Warning),
    }
}

pub(crate) fn sweep_state(sweep: &Sweep) -> Cell {
    match sweep.state() {
        SweepState::Unspecified => "unknown".into(),
        SweepState::Running => "running".into(),
        SweepState::Finished => "finished".into(),
        SweepState::Stopped => Cell::styled("stopped", CellStyle::Bad),
        SweepState::Canceled => Cell::styled("canceled", CellStyle::Warning),
    }
}

pub(crate) fn run_state(run: &CheckRun) -> Cell {
    match run.state() {
        CheckRunState::Unspecified => "unknown".into(),
        CheckRunState::Preparing => "preparing".into(),
        CheckRunState::Running => "running".into(),
        CheckRunState::Measured => "measured".into(),
        CheckRunState::Passed => Cell::styled("passed", CellStyle::Good),
        CheckRunState::Slow => Cell::styled("slow", CellStyle::Bad),
        CheckRunState::Failed => Cell::styled("failed", CellStyle::Bad),
        CheckRunState::NoResult => Cell::styled("no result", CellStyle::Warning),
    }
}

pub(crate) fn measurement(measured: Option<Measurement>) -> String {
    measured.map_or_else(|| "-".to_owned(), |one| bandwidth(one.bytes_per_second))
}

pub(crate) fn message_size(measured: Option<Measurement>) -> String {
    let size = measured.map_or(0, |one| one.size_bytes);
    let units = [(1 << 30, "GiB"), (1 << 20, "MiB"), (1 << 10, "KiB"), (1, "bytes")];
    let unit = units.into_iter().find(|(unit, _)| size > 0 && size.is_multiple_of(*unit));
    unit.map_or_else(|| "-".to_owned(), |(unit, name)| format!("{} {name}", size / unit))
}

pub(crate) fn bandwidth(bytes_per_second: u64) -> String {
    let (unit, name) = match bytes_per_second {
        1_000_000_000.. => (1e9, "GB/s"),
        1_000_000.. => (1e6, "MB/s"),
        _ => (1e3, "kB/s"),
    };
    let rate = bytes_per_second as f64 / unit;
    let digits = if rate < 10.0 { 2 } else { 1 };
    format!("{rate:.digits$} {name}")
}
