use navarch_proto::api::{InstanceInfo, InstanceState};

use crate::{
    choices::short,
    output::{Cell, CellStyle, Column, Record, age, labels},
};

impl Record for InstanceInfo {
    const MESSAGE: &'static str = "navarch.InstanceInfo";
    const COLUMNS: &'static [Column] = &[
        Column::always("ID"),
        Column::always("State"),
        Column::always("Pool"),
        Column::always("Provider"),
        Column::always("Region"),
        Column::wide("Zone"),
        Column::always("Instance type"),
        Column::always("Node"),
        Column::always("Created"),
        Column::wide("Ready"),
        Column::wide("Terminated"),
        Column::wide("Provider ID"),
        Column::wide("Price/h"),
        Column::wide("Labels"),
        Column::wide("Message"),
    ];

    fn name(&self) -> String {
        self.instance_id.clone()
    }

    fn cells(&self, now_ms: u64) -> Vec<Cell> {
        vec![
            self.instance_id.as_str().into(),
            if self.stopped && self.state() == InstanceState::Running {
                Cell::styled("Stopped", CellStyle::Bad)
            } else {
                state(self.state())
            },
            self.pool_name.as_str().into(),
            self.provider.as_str().into(),
            self.region.as_str().into(),
            self.zone.as_str().into(),
            self.instance_type.as_str().into(),
            self.node_id.as_str().into(),
            age::age(self.created_at.as_ref(), now_ms).into(),
            age::age(self.ready_at.as_ref(), now_ms).into(),
            age::age(self.terminated_at.as_ref(), now_ms).into(),
            self.provider_ref.as_str().into(),
            price(self.price_per_hour, self.price_is_upper_bound).into(),
            labels(&self.labels).into(),
            self.status_message.as_str().into(),
        ]
    }
}

fn state(state: InstanceState) -> Cell {
    let style = match state {
        InstanceState::Running => CellStyle::Good,
        InstanceState::Provisioning
        | InstanceState::PendingRegistration
        | InstanceState::Terminating => CellStyle::Warning,
        InstanceState::Failed => CellStyle::Bad,
        InstanceState::Terminated | InstanceState::Unknown => CellStyle::Plain,
    };
    Cell::styled(short(state.as_str_name(), "INSTANCE_STATE"), style)
}

fn price(dollars: f64, is_upper_bound: bool) -> String {
    if dollars > 0.0 {
        let up_to = if is_upper_bound { "up to " } else { "" };
        return format!("{up_to}${dollars:.2}");
    }
    String::new()
}
