use navarch_config::format_millis;
use navarch_proto::api::{RolloutInfo, RolloutNode};

use crate::output::{Cell, CellStyle, Column, Record, age};

impl Record for RolloutInfo {
    const MESSAGE: &'static str = "navarch.RolloutInfo";
    const COLUMNS: &'static [Column] = &[
        Column::always("ID"),
        Column::always("Action"),
        Column::always("Selection"),
        Column::always("State"),
        Column::always("Nodes"),
        Column::always("Age"),
        Column::wide("Finished"),
        Column::wide("Actor"),
        Column::wide("Reason"),
        Column::always("Message"),
    ];

    fn name(&self) -> String {
        self.id.clone()
    }

    fn cells(&self, now_ms: u64) -> Vec<Cell> {
        vec![
            self.id.as_str().into(),
            self.action.as_str().into(),
            self.selection.as_str().into(),
            Cell::styled(self.state.as_str(), style(&self.state)),
            counts(self).into(),
            age::age(self.created_at.as_ref(), now_ms).into(),
            age::age(self.finished_at.as_ref(), now_ms).into(),
            self.actor.as_str().into(),
            self.reason.as_str().into(),
            self.message.as_str().into(),
        ]
    }

    fn details(&self, now_ms: u64) -> Vec<(&'static str, Cell)> {
        let headers = Self::COLUMNS.iter().map(|column| column.header);
        let mut pairs: Vec<_> = headers.zip(self.cells(now_ms)).collect();
        let limit = self.max_unavailable;
        let unavailable = self.unavailable.map(|now| format!("{limit}, and {now} now"));
        pairs.push(("Max unavailable", unavailable.unwrap_or_else(|| limit.to_string()).into()));
        pairs.extend(self.max_surge.map(|surge| ("Max surge", surge.to_string().into())));
        pairs.push(("Max failures", self.max_failures.to_string().into()));
        if !self.expected_driver.is_empty() {
            pairs.push(("Expected driver", self.expected_driver.as_str().into()));
        }
        if self.drain_deadline_ms > 0 {
            pairs.push(("Drain deadline", format_millis(self.drain_deadline_ms).into()));
        }
        pairs.extend(self.windows.iter().map(|window| ("Window", window.as_str().into())));
        pairs
    }
}

impl Record for RolloutNode {
    const MESSAGE: &'static str = "navarch.RolloutNode";
    const COLUMNS: &'static [Column] = &[
        Column::always("Node"),
        Column::wide("Pool"),
        Column::always("State"),
        Column::always("Age"),
        Column::always("Operation"),
        Column::always("Message"),
    ];

    fn name(&self) -> String {
        self.node_id.clone()
    }

    fn cells(&self, now_ms: u64) -> Vec<Cell> {
        vec![
            self.node_id.as_str().into(),
            self.pool.as_str().into(),
            Cell::styled(self.state.as_str(), style(&self.state)),
            age::age(self.since.as_ref(), now_ms).into(),
            self.operation_id.as_str().into(),
            self.message.as_str().into(),
        ]
    }
}

/// Formats a rollout for `navarch status`.
pub(crate) fn line(rollout: &RolloutInfo) -> Cell {
    let RolloutInfo { id, action, state, message, .. } = rollout;
    Cell::styled(
        format!("{id} ({action}) is {state} with {}: {message}", counts(rollout)),
        style(state),
    )
}

fn counts(rollout: &RolloutInfo) -> String {
    let all = [
        (rollout.succeeded, "succeeded"),
        (rollout.failed, "failed"),
        (rollout.skipped, "skipped"),
        (rollout.in_progress, "in progress"),
        (rollout.pending, if rollout.finished_at.is_none() { "pending" } else { "not done" }),
    ];
    let present = all.into_iter().filter(|(count, _)| *count > 0);
    present.map(|(count, state)| format!("{count} {state}")).collect::<Vec<_>>().join(", ")
}

fn style(state: &str) -> CellStyle {
    match state {
        "succeeded" => CellStyle::Good,
        "paused" | "skipped" => CellStyle::Warning,
        "failed" => CellStyle::Bad,
        _ => CellStyle::Plain,
    }
}
