use navarch_proto::api::ConfigRevision;

use crate::output::{Cell, Column, Record, age};

impl Record for ConfigRevision {
    const MESSAGE: &'static str = "navarch.ConfigRevision";
    const COLUMNS: &'static [Column] = &[
        Column::always("Revision"),
        Column::always("Applied"),
        Column::always("By"),
        Column::always("Reason"),
        Column::always("Changes"),
    ];

    fn name(&self) -> String {
        self.revision.to_string()
    }

    fn cells(&self, now_ms: u64) -> Vec<Cell> {
        let applied =
            self.applied_at.as_ref().map_or("unknown".to_owned(), |at| age::age(Some(at), now_ms));
        let changes = match &self.changes[..] {
            [first, second, more @ ..] if !more.is_empty() => {
                format!("{first}; {second}; and {} more", more.len())
            }
            few => few.join("; "),
        };
        [&self.name(), &applied, &self.actor, &self.reason, &changes]
            .map(|text| text.as_str().into())
            .into()
    }
}
