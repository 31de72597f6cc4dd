use navarch_proto::api::{FieldChange, FleetEvent};

use crate::output::{Cell, Column, Record, age};

impl Record for FleetEvent {
    const MESSAGE: &'static str = "navarch.FleetEvent";
    const COLUMNS: &'static [Column] = &[
        Column::always("Index"),
        Column::always("Time"),
        Column::always("Subject"),
        Column::always("Kind"),
        Column::always("Actor"),
        Column::wide("Changes"),
        Column::wide("Request"),
        Column::wide("From"),
        Column::wide("Log index"),
        Column::always("Reason"),
    ];

    fn name(&self) -> String {
        self.index.to_string()
    }

    fn cells(&self, _now_ms: u64) -> Vec<Cell> {
        let changes: Vec<_> = self.changes.iter().map(change).collect();
        vec![
            self.index.to_string().into(),
            age::rfc3339(self.time.as_ref()).into(),
            self.subject.as_str().into(),
            self.kind.as_str().into(),
            self.actor.as_str().into(),
            changes.join(", ").into(),
            self.request_id.as_str().into(),
            self.origin.as_str().into(),
            self.log_index.to_string().into(),
            // An event without a reason is described by its field changes.
            if self.reason.is_empty() {
                changes.join(", ").into()
            } else {
                self.reason.as_str().into()
            },
        ]
    }
}

/// Formats a field change, such as `target: 4 -> 5`.
fn change(change: &FieldChange) -> String {
    format!("{}: {} -> {}", change.field, change.before, change.after)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn event_table_row_shows_the_changed_fields_if_the_event_has_no_reason() {
        let mut event = FleetEvent::default();
        event.changes.resize_with(1, Default::default);
        let change = &mut event.changes[0];
        [change.field, change.before, change.after] =
            ["health", "unknown", "degraded"].map(str::to_owned);
        let shown = format!("{:?}", event.cells(0).last());
        assert!(shown.contains("unknown") && shown.contains("degraded"), "{shown}");
    }
}
