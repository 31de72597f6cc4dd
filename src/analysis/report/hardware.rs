//! Ranks nodes, GPUs and racks by what their failures have cost. The ledger has no account for them,
//! so this reads the records of incidents.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
    sync::Arc,
};

use navarch_fleet::{FleetState, LogTime, Node, RepairOutcome, StoredIncident};
use navarch_proto::api::{HardwareRow, Incident, JobOutcome, Suspect};

use super::{
    reliability::{DEFAULT_PERIOD_MS, HOUR_MS, ReliabilityGroup},
    suspects::suspects,
};

/// Returns a row for each node, GPU or rack with a failure in the period, and for each node that is a
/// suspect. The greatest loss is first. An empty `pool` means all pools.
pub(super) fn hardware_rows(
    fleet: &FleetState,
    (by, pool): (ReliabilityGroup, &str),
    period_ms: Range<u64>,
    now: LogTime,
) -> Vec<HardwareRow> {
    let is_in_pool = |one: &&StoredIncident| pool.is_empty() || *one.account.pool == *pool;
    let mut rows = tally(fleet, by, fleet.incidents().all().filter(is_in_pool), period_ms, now);
    if by == ReliabilityGroup::Node {
        for one in all_suspects(fleet, pool, now) {
            row(&mut rows, &one.node_id).suspect = one.reason;
        }
    }
    let mut rows: Vec<_> = rows.into_values().collect();
    rows.sort_by(|left, right| loss(right).total_cmp(&loss(left)));
    rows
}

/// Returns the suspects with their rows of the last 30 days. The greatest loss is first.
pub fn ranked_suspects(fleet: &FleetState, pool: &str, now: LogTime) -> Vec<Suspect> {
    let mut all = all_suspects(fleet, pool, now);
    for one in &mut all {
        let record = recent_row(fleet, &one.node_id, now);
        one.record = Some(HardwareRow { suspect: one.reason.clone(), ..record });
    }
    let loss = |one: &Suspect| one.record.as_ref().map_or(0.0, loss);
    all.sort_by(|left, right| loss(right).total_cmp(&loss(left)));
    all
}

/// Returns a node's row of the last 30 days.
pub fn node_record(fleet: &FleetState, node: &Node, now: LogTime) -> HardwareRow {
    let peers = match &node.pool {
        _ if !node.has_track_record() => Vec::new(),
        Some(pool) => suspects(fleet, fleet.nodes_in_pool(pool.as_str()), now),
        None => suspects(fleet, fleet.nodes().filter(|one| one.pool.is_none()), now),
    };
    let suspect = peers.into_iter().find(|one| one.node_id == node.id.as_str());
    let suspect = suspect.map_or_default(|one| one.reason);
    HardwareRow { suspect, ..recent_row(fleet, node.id.as_str(), now) }
}

fn recent_row(fleet: &FleetState, id: &str, now: LogTime) -> HardwareRow {
    let period_ms = now.minus_ms(DEFAULT_PERIOD_MS).as_ms()..now.as_ms() + 1;
    let incidents = fleet.incidents().of_node(id).into_iter();
    row(&mut tally(fleet, ReliabilityGroup::Node, incidents, period_ms, now), id).clone()
}

/// Compares each node with the nodes of its own pool.
fn all_suspects(fleet: &FleetState, pool: &str, now: LogTime) -> Vec<Suspect> {
    let mut pools = BTreeMap::<_, Vec<&Arc<Node>>>::new();
    for node in fleet.nodes() {
        pools.entry(node.pool.as_ref().map_or("", |pool| pool.as_str())).or_default().push(node);
    }
    pools.retain(|name, _| pool.is_empty() || pool == *name);
    pools.into_values().flat_map(|nodes| suspects(fleet, nodes, now)).collect()
}

fn loss(row: &HardwareRow) -> f64 {
    row.lost_gpu_hours + row.job_lost_gpu_hours
}

fn row<'a>(rows: &'a mut BTreeMap<String, HardwareRow>, name: &str) -> &'a mut HardwareRow {
    rows.entry(name.to_owned()).or_insert_with(|| HardwareRow {
        name: name.to_owned(),
        estimated_dollars: Some(0.0),
        ..HardwareRow::default()
    })
}

fn tally<'a>(
    fleet: &FleetState,
    by: ReliabilityGroup,
    incidents: impl Iterator<Item = &'a StoredIncident>,
    period_ms: Range<u64>,
    now: LogTime,
) -> BTreeMap<String, HardwareRow> {
    let is_selected = |one: &&StoredIncident| {
        one.is_failure()
            && one.classified_ms < period_ms.end
            && one.ended_ms.is_none_or(|end| period_ms.start <= end)
    };
    let mut rows = BTreeMap::new();
    for stored in incidents.filter(is_selected) {
        let Some(incident) = fleet.incident_of(stored, now) else { continue };
        let failed_ms = stored.classified_ms..stored.ended_ms.unwrap_or(now.as_ms());
        let hours = incident.failure_ms as f64 / HOUR_MS * share(&failed_ms, &period_ms);
        for name in names(by, &incident) {
            let row = row(&mut rows, name);
            add_loss(row, &incident, hours);
            add_facts(row, &incident, by);
        }
    }
    for row in rows.values_mut() {
        for texts in [&mut row.node_ids, &mut row.serial_numbers, &mut row.tickets] {
            texts.retain(|text| !text.is_empty());
            texts.sort_unstable();
            texts.dedup();
        }
    }
    rows
}

/// Returns the share of `all` that lies within `period`.
fn share(all: &Range<u64>, period: &Range<u64>) -> f64 {
    let inside = all.end.min(period.end).saturating_sub(all.start.max(period.start));
    if all.is_empty() { 1.0 } else { inside as f64 / (all.end - all.start) as f64 }
}

/// Returns the rows that an incident belongs to.
fn names(by: ReliabilityGroup, incident: &Incident) -> BTreeSet<&str> {
    let gpus = incident.faults.iter().flat_map(|fault| &fault.gpu).map(|gpu| &*gpu.uuid);
    match (by, &*incident.nvlink_domain) {
        (ReliabilityGroup::Gpu, _) => gpus.filter(|uuid| !uuid.is_empty()).collect(),
        (ReliabilityGroup::Rack, "") => [&*incident.switch_path].into(),
        (ReliabilityGroup::Rack, domain) => [domain].into(),
        _ => [&*incident.node_id].into(),
    }
}

fn add_loss(row: &mut HardwareRow, incident: &Incident, hours: f64) {
    row.lost_gpu_hours += hours * f64::from(incident.gpu_count);
    let dollars = row.estimated_dollars.zip(incident.price_per_hour);
    row.estimated_dollars = dollars.map(|(sum, price)| sum + price * hours);
    let mut failed = BTreeSet::new();
    for job in &incident.jobs {
        match job.outcome() {
            JobOutcome::RanAgain => row.job_lost_gpu_hours += job.lost_gpu_seconds as f64 / 3_600.0,
            JobOutcome::Signaled | JobOutcome::Unspecified => {}
            _ => drop(failed.insert(&job.id)),
        }
    }
    row.failed_jobs += u32::try_from(failed.len()).unwrap_or_default();
}

fn add_facts(row: &mut HardwareRow, incident: &Incident, by: ReliabilityGroup) {
    row.incidents += 1;
    *row.faults.entry(incident.fault.clone()).or_default() += 1;
    row.open_incidents.extend(incident.ended_at.is_none().then(|| incident.id.clone()));
    for repair in &incident.repairs {
        if by == ReliabilityGroup::Gpu && !repair.history_keys.contains(&row.name) {
            continue;
        }
        row.failed_repairs += u32::from(RepairOutcome::stored(repair) == RepairOutcome::Failed);
    }
    let gpus = incident.faults.iter().flat_map(|fault| &fault.gpu);
    let own = gpus.filter(|gpu| by != ReliabilityGroup::Gpu || gpu.uuid == row.name);
    row.serial_numbers.extend(own.map(|gpu| gpu.serial_number.clone()));
    row.node_ids.push(incident.node_id.clone());
    row.tickets.push(incident.ticket.clone());
}
