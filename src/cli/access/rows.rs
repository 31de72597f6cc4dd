use navarch_fleet::role_word;
use navarch_proto::api::TokenInfo;

use crate::output::{Cell, Column, Record, age};

impl Record for TokenInfo {
    const MESSAGE: &'static str = "navarch.TokenInfo";
    const COLUMNS: &'static [Column] = &[
        Column::always("Name"),
        Column::always("Role"),
        Column::always("Pools"),
        Column::always("Created"),
        Column::always("By"),
        Column::always("Expires in"),
        Column::wide("ID"),
        Column::wide("Nodes"),
        Column::wide("Uses left"),
    ];

    fn name(&self) -> String {
        self.name.clone()
    }

    fn cells(&self, now_ms: u64) -> Vec<Cell> {
        let ends = match &self.expires_at {
            None => "never".to_owned(),
            at => age::ahead(at.as_ref(), now_ms),
        };
        vec![
            self.name.as_str().into(),
            role_word(self.role()).into(),
            if self.pools.is_empty() { "all".into() } else { self.pools.join(", ").into() },
            age::age(self.created_at.as_ref(), now_ms).into(),
            self.created_by.as_str().into(),
            ends.into(),
            self.id.as_str().into(),
            self.nodes.as_str().into(),
            self.uses_left.map(|left| left.to_string()).unwrap_or_default().into(),
        ]
    }
}
