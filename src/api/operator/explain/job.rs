//! Explains what faults and drains have done to a job or a Pod.

use std::collections::BTreeSet;

use navarch_analysis::{node_problems, operation_info};
use navarch_fleet::{FleetState, LogTime, describe_outcome};
use navarch_proto::api::{
    ExplainResponse, Finding, Incident, JobOutcome, JobRecord, OperationInfo,
};
use tonic::Status;

use super::lines::{finding, relative_to};

/// The maximum number of records in an explanation.
const MAX_RECORDS: usize = 100;

pub(super) fn explain(
    fleet: &FleetState,
    id: &str,
    now: LogTime,
) -> Result<ExplainResponse, Status> {
    let newest = fleet.job_records().rev().filter(|job| is_named(job, id));
    let records: Vec<&JobRecord> = newest.take(MAX_RECORDS).collect();
    let Some(last) = records.first() else {
        return Err(Status::not_found(format!(
            "there is no record of job {id:?}: Navarch records only the jobs that a fault hit or that \
             it signaled or ended, and no processes of a lost node; use a Slurm job ID, a Pod's \
             NAMESPACE/NAME, or a process ID"
        )));
    };
    let line = |job: &&JobRecord| {
        let topic = match job.outcome() {
            JobOutcome::Hit | JobOutcome::Unspecified => "hit",
            JobOutcome::Signaled => "signaled",
            JobOutcome::Evicted => "eviction",
            JobOutcome::Ended => "ended",
        };
        let at = relative_to(job.at.as_ref(), now).unwrap_or_default();
        finding(topic, format!("{at}: {}", describe_outcome(job)))
    };
    let mut findings: Vec<_> = records.iter().rev().map(line).collect();
    let operations: BTreeSet<_> =
        records.iter().filter_map(|job| job.operation_id.parse().ok()).collect();
    let mut gate = fleet.gate(now);
    findings.extend(operations.into_iter().filter_map(|id| fleet.operation(id)).map(|one| {
        let OperationInfo { id, cause, node_id, state, .. } = operation_info(fleet, one, &mut gate);
        finding("operation", format!("{id} ({cause}) on node {node_id}: {state}"))
    }));
    let incidents: BTreeSet<_> =
        records.iter().filter_map(|job| job.incident_id.parse().ok()).collect();
    findings.extend(incidents.into_iter().filter_map(|id| fleet.incident(id, now)).map(|one| {
        let Incident { id, class, fault, node_id, .. } = &one;
        let state = if one.ended_at.is_none() { "open" } else { one.resolution.as_str() };
        finding("incident", format!("{id} ({class}, {fault}) on node {node_id}: {state}"))
    }));
    findings.extend(problems(fleet, last, now));
    Ok(ExplainResponse { summary: describe_outcome(last), findings, ..ExplainResponse::default() })
}

/// Returns the problems of the job's node, such as a refused eviction, while the fault or the
/// operation that affects the job lasts and the job may still be there.
fn problems(fleet: &FleetState, job: &JobRecord, now: LogTime) -> Vec<Finding> {
    let Some(node) = fleet.node(&job.node_id) else { return Vec::new() };
    let incident = job.incident_id.parse().ok().and_then(|id| fleet.incident(id, now));
    let is_current = incident.is_some_and(|one| one.ended_at.is_none())
        || node.operation().is_some_and(|one| one.id.to_string() == job.operation_id);
    if !is_current || job.outcome() == JobOutcome::Ended {
        return Vec::new();
    }
    node_problems(fleet, node, now).iter().map(|one| finding("problem", &one.text)).collect()
}

/// Returns whether `id` names the job with or without its kind, or a Pod without its namespace. The
/// ID of a job array also names its tasks.
fn is_named(job: &JobRecord, id: &str) -> bool {
    let bare = job.id.split_once(' ').map_or("", |(_, bare)| bare);
    let shorter =
        bare.split_once('/').map(|(_, name)| name).or(bare.split_once('_').map(|(array, _)| array));
    !id.is_empty() && (job.id == id || bare == id || shorter == Some(id))
}
