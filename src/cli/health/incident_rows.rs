use navarch_proto::api::GpuIncident;

use crate::{
    choices::short,
    output::{Cell, Column, Record, age},
};

impl Record for GpuIncident {
    const MESSAGE: &'static str = "navarch.GpuIncident";
    const COLUMNS: &'static [Column] = &[
        Column::always("Time"),
        Column::always("Last"),
        Column::always("Count"),
        Column::always("Node"),
        Column::always("GPU"),
        Column::always("Kind"),
        Column::always("Description"),
    ];

    fn name(&self) -> String {
        self.text.clone()
    }

    fn cells(&self, now_ms: u64) -> Vec<Cell> {
        vec![
            age::rfc3339(self.at.as_ref()).into(),
            age::age(self.last_at.as_ref(), now_ms).into(),
            self.count.to_string().into(),
            self.node_id.as_str().into(),
            self.gpu.as_str().into(),
            short(self.kind().as_str_name(), "GPU_INCIDENT_KIND").into(),
            self.text.as_str().into(),
        ]
    }
}
