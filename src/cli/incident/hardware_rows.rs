//! The table of nodes, GPUs or racks by their loss, which also shows the suspects.

use navarch_analysis::incident_text::{HARDWARE_LABELS as LABELS, hardware_cells, hardware_name};
use navarch_proto::api::{HardwareRow, Suspect};

use super::rows::plain;
use crate::output::{Cell, Column, Record};

fn fields(row: &HardwareRow) -> Vec<(&'static str, String)> {
    let faults: Vec<_> = row.faults.iter().map(|(name, count)| format!("{name}={count}")).collect();
    vec![
        ("name", row.name.clone()),
        ("node_ids", row.node_ids.join(", ")),
        ("serial_numbers", row.serial_numbers.join(", ")),
        ("incidents", row.incidents.to_string()),
        ("faults", faults.join(", ")),
        ("failed_repairs", row.failed_repairs.to_string()),
        ("failed_jobs", row.failed_jobs.to_string()),
        ("lost_gpu_hours", plain(row.lost_gpu_hours)),
        ("job_lost_gpu_hours", plain(row.job_lost_gpu_hours)),
        ("estimated_dollars", plain(row.estimated_dollars)),
        ("tickets", row.tickets.join(", ")),
        ("open_incidents", row.open_incidents.join(", ")),
        ("suspect", row.suspect.clone()),
    ]
}

impl Record for HardwareRow {
    const MESSAGE: &'static str = "navarch.HardwareRow";
    const COLUMNS: &'static [Column] = &[
        Column::always("Name"),
        Column::always(LABELS[0]),
        Column::always(LABELS[1]),
        Column::wide(LABELS[2]),
        Column::always(LABELS[3]),
        Column::always(LABELS[4]),
        Column::always(LABELS[5]),
        Column::always(LABELS[6]),
        Column::always(LABELS[7]),
        Column::always(LABELS[8]),
        Column::always(LABELS[9]),
    ];

    fn name(&self) -> String {
        self.name.clone()
    }

    fn cells(&self, _: u64) -> Vec<Cell> {
        [hardware_name(self)].into_iter().chain(hardware_cells(self)).map(Cell::from).collect()
    }

    fn csv(&self, _: u64) -> Vec<Cell> {
        fields(self).into_iter().map(|(_, value)| value.into()).collect()
    }

    fn csv_headers() -> Vec<&'static str> {
        fields(&Self::default()).into_iter().map(|(header, _)| header).collect()
    }
}

impl Record for Suspect {
    const MESSAGE: &'static str = "navarch.Suspect";
    const COLUMNS: &'static [Column] = HardwareRow::COLUMNS;

    fn name(&self) -> String {
        self.node_id.clone()
    }

    fn cells(&self, now_ms: u64) -> Vec<Cell> {
        let (name, suspect) = (self.node_id.clone(), self.reason.clone());
        HardwareRow { name, suspect, ..self.record.clone().unwrap_or_default() }.cells(now_ms)
    }

    fn csv(&self, _: u64) -> Vec<Cell> {
        let jobs = match self.jobs {
            0 => "-".to_owned(),
            all => format!("{:.1} of {all}", self.failed_jobs),
        };
        let counts = [self.repairs, self.failed_checks].map(|count| count.to_string());
        let names = [self.node_id.clone(), self.pool.clone()].into_iter();
        names.chain(counts).chain([jobs, self.reason.clone()]).map(Cell::from).collect()
    }

    fn csv_headers() -> Vec<&'static str> {
        vec!["Node", "Pool", "Repairs", "Failed checks", "Failed jobs", "Reason"]
    }
}
