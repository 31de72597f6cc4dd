use navarch_proto::api::{OperationInfo, OperationStep};

use crate::output::{Cell, CellStyle, Column, Record, age};

impl Record for OperationInfo {
    const MESSAGE: &'static str = "navarch.OperationInfo";
    const COLUMNS: &'static [Column] = &[
        Column::always("ID"),
        Column::always("Node"),
        Column::always("Pool"),
        Column::always("Cause"),
        Column::always("State"),
        Column::always("Step"),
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
            self.node_id.as_str().into(),
            self.pool.as_str().into(),
            self.cause.as_str().into(),
            Cell::styled(self.state.as_str(), style(&self.state)),
            self.step.as_str().into(),
            age::age(self.created_at.as_ref(), now_ms).into(),
            age::age(self.finished_at.as_ref(), now_ms).into(),
            self.actor.as_str().into(),
            self.reason.as_str().into(),
            self.message.as_str().into(),
        ]
    }

    fn details(&self, now_ms: u64) -> Vec<(&'static str, Cell)> {
        let headers = Self::COLUMNS.iter().map(|column| column.header);
        let mut pairs: Vec<_> =
            headers.zip(self.cells(now_ms)).filter(|(header, _)| *header != "Step").collect();
        if self.attempts > 0 {
            pairs.push(("Attempts", format!("{} could not run", self.attempts).into()));
        }
        for (label, at) in [("Waits until", &self.next_at), ("Deadline", &self.deadline)] {
            pairs.extend(at.as_ref().map(|at| (label, age::rfc3339(Some(at)).into())));
        }
        pairs.extend(self.conditions.iter().map(|text| ("Condition", text.as_str().into())));
        pairs.extend(
            self.jobs.iter().map(|job| ("Job", navarch_fleet::describe_outcome(job).into())),
        );
        pairs.extend(self.steps.iter().map(|step| ("Step", step_line(step, now_ms))));
        pairs
    }
}

/// Formats an operation and its current step for the details of its node.
pub(crate) fn line(operation: &OperationInfo) -> Cell {
    let OperationInfo { id, cause, state, step, message, .. } = operation;
    Cell::styled(format!("{id} ({cause}) is {state} at {step}: {message}"), style(state))
}

fn step_line(step: &OperationStep, now_ms: u64) -> Cell {
    let at = match (&step.at, step.state.as_str()) {
        (None, _) => String::new(),
        (at, "running") => format!(" for {}", age::age(at.as_ref(), now_ms)),
        (at, _) => format!(" {} ago", age::age(at.as_ref(), now_ms)),
    };
    let separator = if step.message.is_empty() { "" } else { ": " };
    let text = format!("{} {}{at}{separator}{}", step.name, step.state, step.message);
    Cell::styled(text, style(&step.state))
}

fn style(state: &str) -> CellStyle {
    match state {
        "succeeded" => CellStyle::Good,
        "waiting" | "running" => CellStyle::Warning,
        "blocked" | "failed" => CellStyle::Bad,
        _ => CellStyle::Plain,
    }
}
