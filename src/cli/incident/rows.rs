use navarch_analysis::incident_text as text;
use navarch_fleet::describe_job;
use navarch_proto::api::{ClassTotal, GpuInfo, Incident, ReliabilityRow, RepairTotal};
use prost_types::Timestamp;

use crate::output::{Cell, CellStyle, Column, Record, age};

/// Formats a time as RFC 3339, in whole seconds.
pub(super) fn time(at: Option<Timestamp>) -> String {
    age::rfc3339(at.map(|at| Timestamp { nanos: 0, ..at }).as_ref())
}

/// Formats a number for CSV. An unknown one is empty.
pub(super) fn plain(value: impl Into<Option<f64>>) -> String {
    value.into().map(|value| ((value * 1e6).round() / 1e6).to_string()).unwrap_or_default()
}

fn joined(texts: impl Iterator<Item = String>) -> String {
    let mut texts: Vec<_> = texts.filter(|text| !text.is_empty()).collect();
    texts.dedup();
    texts.join(", ")
}

fn repairs(incident: &Incident) -> String {
    joined(incident.repairs.iter().map(|one| one.action.clone()))
}

fn state(incident: &Incident) -> Cell {
    let style = if incident.ended_at.is_none() { CellStyle::Bad } else { CellStyle::Plain };
    Cell::styled(text::state(incident), style)
}

fn is_unobserved(incident: &Incident) -> bool {
    incident.downtime_ms == 0 && incident.unobserved_ms > 0
}

fn incident_fields(one: &Incident) -> Vec<(&'static str, String)> {
    let known = |value: String| if is_unobserved(one) { String::new() } else { value };
    let seconds = |ms: u64| plain(ms as f64 / 1_000.0);
    let of_gpus = |field: fn(&GpuInfo) -> String| {
        joined(one.faults.iter().flat_map(|fault| &fault.gpu).map(field))
    };
    vec![
        ("id", one.id.clone()),
        ("node_id", one.node_id.clone()),
        ("hostname", one.hostname.clone()),
        ("pool", one.pool.clone()),
        ("provider", one.provider.clone()),
        ("machine_id", one.machine_id.clone()),
        ("zone", one.zone.clone()),
        ("instance_type", one.instance_type.clone()),
        ("class", one.class.clone()),
        ("fault", one.fault.clone()),
        ("gpu_uuids", of_gpus(|gpu| gpu.uuid.clone())),
        ("serial_numbers", of_gpus(|gpu| gpu.serial_number.clone())),
        ("domain", one.domain.clone()),
        ("same_cause_as", one.same_cause_as.clone()),
        ("started_at", time(one.started_at)),
        ("ended_at", time(one.ended_at)),
        ("state", text::state(one).to_owned()),
        ("outages", one.outages.to_string()),
        ("downtime_seconds", known(seconds(one.downtime_ms))),
        ("failure_seconds", known(seconds(one.failure_ms))),
        ("job_wait_seconds", seconds(one.job_wait_ms)),
        ("unobserved_seconds", seconds(one.unobserved_ms)),
        ("lost_gpu_hours", known(plain(one.lost_gpu_hours))),
        ("estimated_dollars", known(plain(one.estimated_dollars))),
        ("repairs", repairs(one)),
        ("jobs", joined(one.jobs.iter().map(describe_job))),
        ("ticket", one.ticket.clone()),
        ("notes", joined(one.notes.iter().map(|note| note.text.clone()))),
        ("description", one.description.clone()),
    ]
}

impl Record for Incident {
    const MESSAGE: &'static str = "navarch.Incident";
    const COLUMNS: &'static [Column] = &[
        Column::always("ID"),
        Column::always("Node"),
        Column::always("Pool"),
        Column::always("Class"),
        Column::always("Fault"),
        Column::always("State"),
        Column::always("Started"),
        Column::always("Downtime"),
        Column::always("Repairs"),
        Column::wide("GPU-hours"),
        Column::wide("Est. cost"),
        Column::wide("Ticket"),
        Column::wide("Description"),
    ];

    fn name(&self) -> String {
        self.id.clone()
    }

    fn cells(&self, _: u64) -> Vec<Cell> {
        let is_unknown = is_unobserved(self);
        let known =
            |value: String| Cell::from(if is_unknown { "unknown".to_owned() } else { value });
        vec![
            self.id.as_str().into(),
            self.node_id.as_str().into(),
            self.pool.as_str().into(),
            self.class.as_str().into(),
            text::fault(self).into(),
            state(self),
            time(self.started_at).into(),
            known(age::humanize(self.downtime_ms)),
            repairs(self).into(),
            known(text::amount(self.lost_gpu_hours)),
            known(text::cost(self.estimated_dollars)),
            self.ticket.as_str().into(),
            self.description.as_str().into(),
        ]
    }

    fn csv(&self, _: u64) -> Vec<Cell> {
        incident_fields(self).into_iter().map(|(_, value)| value.into()).collect()
    }

    fn csv_headers() -> Vec<&'static str> {
        incident_fields(&Self::default()).into_iter().map(|(header, _)| header).collect()
    }

    fn details(&self, now_ms: u64) -> Vec<(&'static str, Cell)> {
        let headers = Self::COLUMNS.iter().map(|column| column.header);
        let mut pairs: Vec<_> = headers.zip(self.cells(now_ms)).collect();
        for (label, ms) in [("Wait for jobs", self.job_wait_ms), ("Unobserved", self.unobserved_ms)]
        {
            pairs.extend((ms >= 1_000).then(|| (label, age::humanize(ms).into())));
        }
        if !self.same_cause_as.is_empty() {
            pairs.push(("Same cause as", self.same_cause_as.as_str().into()));
        }
        pairs.extend(text::machine(self).into_iter().map(|(label, value)| (label, value.into())));
        for (at, kind, line) in text::timeline(self) {
            pairs.push((kind, format!("{}  {line}", time(Some(at))).into()));
        }
        pairs
    }
}

fn row_fields(row: &ReliabilityRow) -> Vec<(&'static str, String)> {
    vec![
        ("name", row.name.clone()),
        ("observed_node_days", plain(row.observed_node_days)),
        ("unobserved_node_days", plain(row.unobserved_node_days)),
        ("unavailable_node_days", plain(row.unavailable_node_days)),
        ("availability_percent", plain(row.availability_percent)),
        ("faults", row.faults.to_string()),
        ("outages", row.outages.to_string()),
        ("faults_per_thousand_node_days", plain(row.faults_per_thousand_node_days)),
        ("fault_rate_low", plain(row.fault_rate_low)),
        ("fault_rate_high", plain(row.fault_rate_high)),
        ("median_repair_hours", plain(row.median_repair_hours)),
        ("p90_repair_hours", plain(row.p90_repair_hours)),
        ("mean_repair_hours", plain(row.mean_repair_hours)),
        ("open_incidents", row.open_incidents.to_string()),
        ("lost_gpu_hours", plain(row.lost_gpu_hours)),
        ("job_wait_gpu_hours", plain(row.job_wait_gpu_hours)),
        ("unpriced_gpu_hours", plain(row.unpriced_gpu_hours)),
        ("estimated_dollars", plain(row.estimated_dollars)),
        ("shortfall_node_hours", plain(row.shortfall_node_hours)),
        ("other_gpu_hours", plain(row.other_gpu_hours)),
    ]
}

impl Record for ReliabilityRow {
    const MESSAGE: &'static str = "navarch.ReliabilityRow";
    const COLUMNS: &'static [Column] = &[
        Column::always("Name"),
        Column::wide("Node-days"),
        Column::wide("Unobserved"),
        Column::always("Availability"),
        Column::always("Faults"),
        Column::wide("Outages"),
        Column::always("Per 1,000 node-days"),
        Column::always("Repair p50"),
        Column::always("p90"),
        Column::always("Open"),
        Column::always("GPU-h lost"),
        Column::wide("Waiting for jobs"),
        Column::always("Est. cost"),
        Column::always("Other GPU-h"),
    ];

    fn name(&self) -> String {
        self.name.clone()
    }

    fn cells(&self, _: u64) -> Vec<Cell> {
        let is_short = self.shortfall_node_hours.is_some_and(|hours| hours > 0.0);
        let style = if is_short { CellStyle::Bad } else { CellStyle::Plain };
        vec![
            text::row_name(self).into(),
            text::amount(self.observed_node_days).into(),
            text::amount(self.unobserved_node_days).into(),
            Cell::styled(text::percent(self.availability_percent), style),
            self.faults.to_string().into(),
            self.outages.to_string().into(),
            text::fault_rate(self).into(),
            text::hours(self.median_repair_hours).into(),
            text::hours(self.p90_repair_hours).into(),
            self.open_incidents.to_string().into(),
            text::amount(self.lost_gpu_hours).into(),
            text::amount(self.job_wait_gpu_hours).into(),
            text::row_cost(self).into(),
            text::amount(self.other_gpu_hours).into(),
        ]
    }

    fn csv(&self, _: u64) -> Vec<Cell> {
        row_fields(self).into_iter().map(|(_, value)| value.into()).collect()
    }

    fn csv_headers() -> Vec<&'static str> {
        row_fields(&Self::default()).into_iter().map(|(header, _)| header).collect()
    }
}

impl Record for ClassTotal {
    const MESSAGE: &'static str = "navarch.ClassTotal";
    const COLUMNS: &'static [Column] = &[
        Column::always("Class"),
        Column::always("Outages"),
        Column::always("Node-hours"),
        Column::always("GPU-hours"),
    ];

    fn name(&self) -> String {
        self.class.clone()
    }

    fn cells(&self, _: u64) -> Vec<Cell> {
        let gpu_hours = self.gpu_hours.map(text::amount).unwrap_or_default();
        let cells =
            [self.name(), self.outages.to_string(), text::amount(self.node_hours), gpu_hours];
        cells.map(Cell::from).into()
    }
}

impl Record for RepairTotal {
    const MESSAGE: &'static str = "navarch.RepairTotal";
    const COLUMNS: &'static [Column] = &[
        Column::always("Repair"),
        Column::always("Lasted a week"),
        Column::always("Failed"),
        Column::always("Too recent"),
        Column::always("Unknown"),
        Column::always("Success rate"),
    ];

    fn name(&self) -> String {
        self.action.clone()
    }

    fn cells(&self, _: u64) -> Vec<Cell> {
        let counts =
            [self.lasted, self.failed, self.pending, self.unknown].map(|one| one.to_string());
        let rate = self.lasted_percent.map(|percent| format!("{percent:.0}%")).unwrap_or_default();
        [self.name()].into_iter().chain(counts).chain([rate]).map(Cell::from).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn csv_of_an_unobserved_incident_has_an_empty_downtime_instead_of_zero() {
        for (unobserved_ms, expected) in [(0, "0"), (5_000, "")] {
            let fields = incident_fields(&Incident { unobserved_ms, ..Incident::default() });
            for name in ["downtime_seconds", "lost_gpu_hours"] {
                assert!(fields.contains(&(name, expected.to_owned())), "{fields:?}");
            }
        }
    }
}
