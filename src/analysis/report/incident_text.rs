//! Describes incidents and the report in the same words for the CLI and the web UI.

use navarch_fleet::{RepairOutcome, describe_outcome, some_of};
use navarch_proto::{
    api::{
        GetReliabilityResponse, HardwareRow, Incident, IncidentFault, IncidentPart, IncidentRepair,
        ReliabilityRow,
    },
    timestamp::to_unix_ms,
};
use navarch_util::counted;
use prost_types::Timestamp;

/// Formats an amount with three significant digits, or as a whole number if it has more.
pub fn amount(value: f64) -> String {
    match value {
        ..=0.0 => "0".to_owned(),
        ..0.01 => "<0.01".to_owned(),
        ..10.0 => format!("{value:.2}"),
        ..100.0 => format!("{value:.1}"),
        _ => whole(value),
    }
}

fn whole(value: f64) -> String {
    let mut digits = format!("{value:.0}");
    for at in (1..digits.len().saturating_sub(2)).rev().step_by(3) {
        digits.insert(at, ',');
    }
    digits
}

/// Says what failures have cost the jobs that ran again, if any did.
pub fn job_losses(report: &GetReliabilityResponse) -> Option<String> {
    (report.restarted_jobs > 0).then(|| {
        format!(
            "Jobs ran again after a failure {}, and lost {} GPU-hours until then, on all nodes. The work \
             since the last checkpoint is not included.",
            counted(report.restarted_jobs as usize, "time"),
            amount(report.job_lost_gpu_hours)
        )
    })
}

/// Says how much of a row's time was not observed, and what that leaves of its availability.
pub fn unobserved(row: &ReliabilityRow) -> Option<String> {
    let (days, all) = (row.unobserved_node_days, row.unobserved_node_days + row.observed_node_days);
    (days > 0.0).then(|| {
        let least = 100.0 * (1.0 - (days + row.unavailable_node_days) / all).max(0.0);
        format!(
            "{}% of the node time was not observed. If those nodes were down, the availability is {}.",
            amount(100.0 * days / all),
            percent(Some(least))
        )
    })
}

/// Counts the nodes that were silent at the end of the period, as the end of a headline.
pub fn silent_nodes(row: &ReliabilityRow) -> String {
    match row.unobserved_nodes as usize {
        0 => String::new(),
        count => format!(", not counting {}", counted(count, "silent node")),
    }
}

/// Formats an availability. It shows 100% only if nothing failed.
pub fn percent(value: Option<f64>) -> String {
    match value {
        None => "-".to_owned(),
        Some(100.0..) => "100%".to_owned(),
        Some(value) => format!("{:.3}%", value.min(99.999)),
    }
}

/// Formats a repair time.
pub fn hours(value: Option<f64>) -> String {
    match value.map(|hours| hours * 3_600.0) {
        None => "-".to_owned(),
        Some(seconds @ ..120.0) => format!("{seconds:.0}s"),
        Some(seconds @ ..7_200.0) => format!("{:.0}m", seconds / 60.0),
        Some(seconds) => format!("{:.1}h", seconds / 3_600.0),
    }
}

/// Formats an estimated cost.
pub fn cost(dollars: Option<f64>) -> String {
    match dollars {
        None => "unknown".to_owned(),
        Some(dollars @ ..100.0) => format!("${dollars:.2}"),
        Some(dollars) => format!("${}", whole(dollars)),
    }
}

/// Formats a row's estimated cost, which is a lower bound if some GPUs have no price.
pub fn row_cost(row: &ReliabilityRow) -> String {
    let is_partial = row.estimated_dollars.is_some() && row.unpriced_gpu_hours > 0.0;
    format!("{}{}", if is_partial { "at least " } else { "" }, cost(row.estimated_dollars))
}

/// Formats a row's fault rate with its confidence interval.
pub fn fault_rate(row: &ReliabilityRow) -> String {
    match [row.faults_per_thousand_node_days, row.fault_rate_low, row.fault_rate_high] {
        [Some(rate), Some(low), Some(high)] => {
            format!("{} ({}-{})", amount(rate), amount(low), amount(high))
        }
        _ => "-".to_owned(),
    }
}

/// Returns `open`, or how the incident ended.
pub fn state(incident: &Incident) -> &str {
    if incident.ended_at.is_none() { "open" } else { &incident.resolution }
}

/// Describes the GPU of a fault.
pub fn gpu(fault: &IncidentFault) -> Option<String> {
    let gpu = fault.gpu.as_ref()?;
    let serial = if gpu.serial_number.is_empty() { "unknown" } else { &gpu.serial_number };
    let model = if gpu.name.is_empty() { String::new() } else { format!(" ({})", gpu.name) };
    Some(format!("GPU {}{model}, {}, serial number {serial}", gpu.index, gpu.uuid))
}

/// Describes a repair and its outcome.
pub fn repair(repair: &IncidentRepair) -> String {
    let result = match RepairOutcome::stored(repair) {
        _ if !repair.succeeded => "failed",
        RepairOutcome::Pending | RepairOutcome::Unknown if repair.action == "hand-over" => {
            "to the machine's owner, for a hardware repair or a replacement"
        }
        RepairOutcome::Failed => "was done, but did not last",
        RepairOutcome::Lasted => "was done, and lasted a week",
        RepairOutcome::Pending | RepairOutcome::Unknown => "was done",
    };
    format!("{} {result} ({})", repair.action, repair.operation_id)
}

fn part(part: &IncidentPart) -> String {
    let new = if part.new.is_empty() { "unknown" } else { &part.new };
    format!("{} was exchanged: {} is now {new}", part.slot, part.old)
}

/// The labels of [`hardware_cells`].
pub const HARDWARE_LABELS: [&str; 10] = [
    "GPU-hours lost",
    "Lost by jobs",
    "Est. cost",
    "Faults",
    "Failed repairs",
    "Failed jobs",
    "Serial numbers",
    "Tickets",
    "Still open",
    "Suspect",
];

/// Formats the values of a node, GPU or rack.
pub fn hardware_cells(row: &HardwareRow) -> [String; 10] {
    const MAX_NAMED: usize = 4;
    let mut faults: Vec<_> = row.faults.iter().collect();
    faults.sort_by_key(|(_, count)| std::cmp::Reverse(**count));
    let faults = faults.into_iter().map(|(name, count)| match count {
        1 => name.clone(),
        _ => format!("{name} ({count} times)"),
    });
    [
        amount(row.lost_gpu_hours),
        amount(row.job_lost_gpu_hours),
        cost(row.estimated_dollars),
        some_of(faults, MAX_NAMED),
        row.failed_repairs.to_string(),
        row.failed_jobs.to_string(),
        some_of(&row.serial_numbers, MAX_NAMED),
        some_of(&row.tickets, MAX_NAMED),
        some_of(&row.open_incidents, MAX_NAMED),
        row.suspect.clone(),
    ]
}

/// Returns the name of a node, GPU or rack, with its nodes unless it is one.
pub fn hardware_name(row: &HardwareRow) -> String {
    let name = if row.name.is_empty() { "not set" } else { &row.name };
    match row.node_ids.iter().all(|id| *id == row.name) {
        true => name.to_owned(),
        false => format!("{name} ({})", some_of(&row.node_ids, 2)),
    }
}

/// Returns the time, the kind and the description of everything that happened, oldest first.
pub fn timeline(incident: &Incident) -> Vec<(Timestamp, &'static str, String)> {
    let fault = |one: &IncidentFault| (one.at, "Fault", one.message.clone());
    let mut lines: Vec<_> = incident.faults.iter().map(fault).collect();
    if lines.is_empty() {
        lines.push((incident.classified_at, "Outage", incident.description.clone()));
    }
    lines.extend([
        (incident.cordoned_at, "Cordon", "the node accepts no new jobs".to_owned()),
        (incident.drain_started_at, "Drain", "the drain started".to_owned()),
        (incident.drained_at, "Drain", "the drain ended".to_owned()),
    ]);
    lines.extend(incident.jobs.iter().map(|job| (job.at, "Job", describe_outcome(job))));
    lines.extend(incident.repairs.iter().map(|one| (one.finished_at, "Repair", repair(one))));
    lines.extend(incident.parts.iter().map(|one| (one.at, "Part", part(one))));
    let tests = incident.tests.iter();
    lines.extend(tests.map(|one| (one.at, "Test", format!("{}: {}", one.result, one.message))));
    lines.push((incident.ended_at, "End", incident.resolution.clone()));
    let notes = incident.notes.iter();
    lines.extend(notes.map(|one| (one.at, "Note", format!("{}: {}", one.actor, one.text))));
    lines.sort_by_key(|(at, ..)| at.as_ref().map_or(0, to_unix_ms));
    lines.into_iter().filter_map(|(at, kind, text)| Some((at?, kind, text))).collect()
}

/// Returns the labels and values of the known facts about an incident's machine.
pub fn machine(incident: &Incident) -> Vec<(&'static str, String)> {
    let facts = [
        ("Provider", &incident.provider),
        ("Machine ID", &incident.machine_id),
        ("Host name", &incident.hostname),
        ("Type", &incident.instance_type),
        ("Region", &incident.region),
        ("Zone", &incident.zone),
        ("Switch", &incident.switch_path),
        ("NVLink domain", &incident.nvlink_domain),
        ("Driver", &incident.driver_version),
        ("Kernel", &incident.kernel_version),
        ("Replaced by", &incident.replacement_node_id),
    ];
    let known = facts.into_iter().filter(|(_, value)| !value.is_empty());
    let mut facts: Vec<_> = known.map(|(label, value)| (label, value.clone())).collect();
    facts.extend(incident.faults.iter().filter_map(gpu).map(|gpu| ("Faulty GPU", gpu)));
    facts.dedup();
    facts.extend(evidence(incident));
    facts
}

/// Returns an incident's fault, with its shared cause or its number of outages.
pub fn fault(incident: &Incident) -> String {
    match (&incident.fault, incident.domain.as_str(), incident.outages) {
        (fault, "", ..=1) => fault.clone(),
        (fault, "", outages) => format!("{fault} ({outages} times)"),
        (fault, domain, _) => format!("{fault} ({domain})"),
    }
}

/// Returns a row's name. External and standalone nodes may have no pool, provider or type.
pub fn row_name(row: &ReliabilityRow) -> String {
    match (row.name.as_str(), row.pools.as_slice()) {
        ("", []) => "not set".to_owned(),
        ("", [pool]) => format!("not set (pool {pool})"),
        ("", pools) => format!("not set (pools {})", some_of(pools, 3)),
        (name, _) => name.to_owned(),
    }
}

/// Returns the labels and values that describe an incident's evidence.
pub fn evidence(incident: &Incident) -> Vec<(&'static str, String)> {
    let Some(evidence) = &incident.evidence else { return Vec::new() };
    let archive = match (evidence.location.as_str(), evidence.uploaded, state(incident)) {
        ("", ..) => String::new(),
        (path, true, _) if path.starts_with('/') => format!("uploaded from {path}"),
        (url, true, _) => url.to_owned(),
        (path, _, "replaced" | "terminated" | "removed") => {
            format!("{path} on the machine, which has left the fleet; no upload was reported")
        }
        (path, ..) => format!("{path} on the machine"),
    };
    let unfinished = if evidence.finished { "" } else { "the agent has not finished collecting" };
    let facts = [
        ("Archive", archive.as_str()),
        ("SHA-256", evidence.sha256.as_str()),
        ("Missing evidence", evidence.error.as_str()),
        ("Missing evidence", unfinished),
    ];
    let all = facts.into_iter().chain(evidence.summary.lines().map(|line| ("Evidence", line)));
    all.filter(|(_, text)| !text.is_empty()).map(|(label, text)| (label, text.to_owned())).collect()
}
