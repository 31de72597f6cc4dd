use navarch_proto::api::{InstanceTypeInfo, ProviderCheck};

use crate::output::{Cell, CellStyle, Column, Record, topic_label};

impl Record for InstanceTypeInfo {
    const MESSAGE: &'static str = "navarch.InstanceTypeInfo";
    const COLUMNS: &'static [Column] = &[
        Column::always("Type"),
        Column::always("GPUs"),
        Column::always("$/h"),
        Column::always("Available"),
        Column::wide("vCPUs"),
        Column::wide("Memory"),
        Column::always("Regions"),
    ];

    fn name(&self) -> String {
        self.name.clone()
    }

    fn cells(&self, _: u64) -> Vec<Cell> {
        let price = if self.price_per_hour > 0.0 {
            format!("{:.2}", self.price_per_hour)
        } else {
            "-".to_owned()
        };
        let available = match self.available {
            true => Cell::styled("yes", CellStyle::Good),
            false => Cell::styled("no", CellStyle::Warning),
        };
        vec![
            self.name.as_str().into(),
            format!("{}x {}", self.gpu_count, self.gpu_type).into(),
            price.into(),
            available,
            self.vcpus.to_string().into(),
            format!("{} GB", self.memory_gb).into(),
            self.regions.join(",").into(),
        ]
    }
}

impl Record for ProviderCheck {
    const MESSAGE: &'static str = "navarch.ProviderCheck";
    const COLUMNS: &'static [Column] =
        &[Column::always("Check"), Column::always("Result"), Column::always("Details")];

    fn name(&self) -> String {
        self.topic.clone()
    }

    fn cells(&self, _: u64) -> Vec<Cell> {
        let result = match self.passed {
            true if self.warning => Cell::styled("warning", CellStyle::Warning),
            true => Cell::styled("passed", CellStyle::Good),
            false => Cell::styled("failed", CellStyle::Bad),
        };
        vec![topic_label(&self.topic).into(), result, self.text.as_str().into()]
    }
}
