use navarch_proto::api::BreakerInfo;

use crate::output::{Cell, CellStyle, Column, Record, age};

impl Record for BreakerInfo {
    const MESSAGE: &'static str = "navarch.BreakerInfo";
    const COLUMNS: &'static [Column] = &[
        Column::always("Scope"),
        Column::always("Name"),
        Column::always("State"),
        Column::always("Since"),
        Column::always("Nodes"),
        Column::always("Override"),
        Column::wide("By"),
        Column::wide("Closes in"),
        Column::always("Reason"),
    ];

    /// Returns `SCOPE/NAME`, or only the scope for the fleet breaker.
    fn name(&self) -> String {
        match self.name.as_str() {
            "" => self.scope.clone(),
            name => format!("{}/{name}", self.scope),
        }
    }

    fn cells(&self, now_ms: u64) -> Vec<Cell> {
        let state = match self.open {
            true => Cell::styled("open", CellStyle::Bad),
            false if self.r#override.is_empty() => Cell::styled("closed", CellStyle::Good),
            false => Cell::styled("closed", CellStyle::Warning),
        };
        let forced = match self.r#override.as_str() {
            "" => "-".to_owned(),
            word => format!("{word} for {}", age::ahead(self.override_until.as_ref(), now_ms)),
        };
        let reason =
            if self.override_reason.is_empty() { &self.reason } else { &self.override_reason };
        vec![
            self.scope.as_str().into(),
            self.name.as_str().into(),
            state,
            age::age(self.open_since.as_ref(), now_ms).into(),
            self.live_nodes.unwrap_or(self.nodes).to_string().into(),
            forced.into(),
            self.override_by.as_str().into(),
            age::ahead(self.closes_at.as_ref(), now_ms).into(),
            reason.as_str().into(),
        ]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn circuit_breaker_table_row_shows_operator_override_with_remaining_time_and_reason() {
        let breaker = BreakerInfo {
            scope: "pool".to_owned(),
            name: "a".to_owned(),
            r#override: "closed".to_owned(),
            override_until: Some(prost_types::Timestamp { seconds: 60, nanos: 0 }),
            reason: "6 of 9".to_owned(),
            override_reason: "the switch was replaced".to_owned(),
            ..BreakerInfo::default()
        };
        let texts: Vec<_> = breaker.cells(0).into_iter().map(|cell| format!("{cell:?}")).collect();
        assert!(texts[5].contains("closed for 60s"), "{texts:?}");
        assert!(texts[8].contains("the switch was replaced"), "{texts:?}");
        assert_eq!(Record::name(&breaker), "pool/a");
    }

    #[test]
    fn circuit_breaker_table_row_omits_terminated_nodes_if_the_replica_reports_them() {
        for (live_nodes, expected) in [(Some(0), "0"), (None, "4")] {
            let breaker = BreakerInfo { nodes: 4, live_nodes, ..BreakerInfo::default() };
            assert_eq!(breaker.cells(0)[4].text(), expected);
        }
    }
}
