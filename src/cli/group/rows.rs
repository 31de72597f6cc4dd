use navarch_api::redundancy::{ReplicaState, has_progress, known_lag, never_answered};
use navarch_proto::api::ReplicaInfo;

use crate::output::{Cell, CellStyle, Column, Record, age};

impl Record for ReplicaInfo {
    const MESSAGE: &'static str = "navarch.ReplicaInfo";
    const COLUMNS: &'static [Column] = &[
        Column::always("ID"),
        Column::always("Name"),
        Column::always("Address"),
        Column::wide("Client address"),
        Column::always("Role"),
        Column::always("Voter"),
        Column::always("Term"),
        Column::always("Applied"),
        Column::always("Lag"),
        Column::always("Last contact"),
        Column::always("Build"),
        Column::wide("Free disk"),
        Column::wide("Round trip"),
    ];

    fn name(&self) -> String {
        self.name.clone()
    }

    fn cells(&self, _now_ms: u64) -> Vec<Cell> {
        let if_known =
            |value: Option<u64>| value.map(|value| value.to_string()).unwrap_or_default();
        let is_out_of_contact = ReplicaState::of(self) == ReplicaState::Unreachable;
        let round_trip = self.round_trip_us.map(|us| format!("{:.1}ms", f64::from(us) / 1e3));
        vec![
            self.id.to_string().into(),
            self.name.as_str().into(),
            self.address.as_str().into(),
            self.public_address.as_str().into(),
            role(self),
            if self.voter { "yes" } else { "no" }.into(),
            if_known((!is_out_of_contact).then_some(self.term)).into(),
            if_known(has_progress(self).then_some(self.applied_index)).into(),
            if_known(known_lag(self)).into(),
            last_contact(self).into(),
            self.version.as_str().into(),
            free_disk(self).into(),
            round_trip.unwrap_or_default().into(),
        ]
    }
}

/// Formats the replica's role with its liveness, because the role alone does not show whether the
/// replica is running.
fn role(replica: &ReplicaInfo) -> Cell {
    let (note, style) = match ReplicaState::of(replica) {
        ReplicaState::Live if replica.role == "leader" => ("", CellStyle::Good),
        ReplicaState::Live => ("", CellStyle::Plain),
        ReplicaState::Behind => (" (behind)", CellStyle::Warning),
        ReplicaState::Unhealthy => (" (unhealthy)", CellStyle::Bad),
        ReplicaState::Unreachable => (" (unreachable)", CellStyle::Bad),
        ReplicaState::Unknown => (" (state unknown)", CellStyle::Warning),
    };
    Cell::styled(format!("{}{note}", replica.role), style)
}

fn free_disk(replica: &ReplicaInfo) -> String {
    let (free, size) = (replica.disk_free_bytes >> 30, replica.disk_size_bytes >> 30);
    if size == 0 { String::new() } else { format!("{free} of {size} GiB") }
}

/// Formats the time since the last contact. Short times are shown in milliseconds, because Raft
/// heartbeats are frequent.
fn last_contact(replica: &ReplicaInfo) -> String {
    let Some(ms) = replica.last_contact_ms else { return String::new() };
    let bound = if never_answered(replica) { "over " } else { "" };
    if ms < 10_000 { format!("{bound}{ms}ms") } else { format!("{bound}{}", age::humanize(ms)) }
}
