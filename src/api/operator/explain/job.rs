//! Explains a job or a Pod: what its scheduler knows, what its nodes have reported, and what Navarch has done.

use std::collections::BTreeSet;

use navarch_analysis::{node_problems, operation_info};
use navarch_fleet::{
    FleetState, IncidentClass, IncidentId, KnownJob, LogTime, describe_job, describe_outcome,
    is_job_named, limits::RETAIN_HISTORY_MS, some_of,
};
use navarch_health::{is_program_error, xid_meaning};
use navarch_proto::api::{
    ExplainResponse, Finding, HealthEventType, Incident, JobOutcome, JobRecord,
    ListIncidentsRequest, OperationInfo,
};
use navarch_util::{counted, excerpt};
use tonic::Status;

use super::lines::{finding, relative_to};
use crate::{call::Call, durations::relative};

/// The maximum number of records in an explanation.
const MAX_RECORDS: usize = 5_000;
/// The maximum number of lines of one kind, and of names in one line.
const MAX_LINES: usize = 20;
/// How long after a job's end an XID that it has caused can be reported.
const REPORT_MS: u64 = 3_000;

/// The jobs that the schedulers know, or why they could not be asked.
pub(super) type Lookup = Result<Vec<KnownJob>, String>;

pub(super) async fn find(call: &Call, fleet: &FleetState, id: &str) -> Lookup {
    let Some(finder) = call.api.liveness.witnesses().job_finder() else {
        return Err("only the leader asks the schedulers".to_owned());
    };
    let mut jobs = finder.find(fleet, id, call.now()).await?;
    jobs.retain(|job| call.context.principal.scope().is_all() || !job.nodes.is_empty());
    Ok(jobs)
}

pub(super) fn explain(
    fleet: &FleetState,
    id: &str,
    found: &Lookup,
    now: LogTime,
) -> Result<ExplainResponse, Status> {
    let known = found.as_deref().unwrap_or_default();
    let is_named = |job: &&JobRecord| {
        is_job_named(&job.id, id) || known.first().is_some_and(|one| one.record.id == job.id)
    };
    let mut records: Vec<_> =
        fleet.job_records().rev().filter(is_named).take(MAX_RECORDS).collect();
    records.reverse();
    let subject = subject(id, found, records.last().copied())?;
    let mut incidents: BTreeSet<IncidentId> =
        records.iter().filter_map(|job| job.incident_id.parse().ok()).collect();
    let during: Vec<_> = known.iter().flat_map(|job| failures_during(fleet, job, now)).collect();
    let has_incident = !during.is_empty();
    incidents.extend(during);
    let is_failure = |job: &&&JobRecord| {
        job.outcome() == JobOutcome::Hit || job.outcome() >= JobOutcome::Restarted
    };
    let failed: Vec<_> = records.iter().filter(is_failure).collect();
    let is_earlier = |job: &JobRecord| matches!(known, [one] if one.started_at.is_some() && one.record.attempt != job.attempt);
    let is_hit = failed.iter().any(|job| !is_earlier(job));
    // The XIDs of a program are also the consequence of a fault.
    let xids: Vec<_> =
        known.iter().filter(|_| !is_hit).flat_map(|job| xids_during(fleet, job, now)).collect();
    let verdict = match known {
        [_, _, ..] => None,
        _ if is_hit => Some("one of its nodes has failed"),
        _ if has_incident => Some("one of its nodes has had an incident"),
        _ if xids.iter().any(|one| one.topic == "own error") => {
            Some("its own code has caused an XID")
        }
        _ if !failed.is_empty() => Some("a node has failed only in an earlier run"),
        _ => without_fault(known, !xids.is_empty(), now),
    };
    let state =
        |job: &KnownJob| finding("job", format!("{} {}", describe_job(&job.record), job.state));
    let mut findings: Vec<_> =
        known.iter().filter(|_| known.len() > 1).take(MAX_LINES).map(state).collect();
    findings.extend(history(&records, now));
    findings.extend(restart(fleet, id, known, is_hit));
    findings.extend(xids.into_iter().take(MAX_LINES));
    findings.extend(references(fleet, &records, incidents, now));
    let has_left = !known.is_empty()
        && known.iter().all(|job| job.ended_at.is_some() || job.started_at.is_none());
    if let Some(last) = records.last().filter(|_| !has_left) {
        findings.extend(problems(fleet, last, now));
    }
    let summary =
        verdict.map_or_else(|| subject.clone(), |verdict| format!("{subject}; {verdict}"));
    Ok(ExplainResponse { summary, findings, ..ExplainResponse::default() })
}

/// Names the job and its state. `last` is its newest record.
fn subject(id: &str, found: &Lookup, last: Option<&JobRecord>) -> Result<String, Status> {
    Ok(match (found.as_deref(), last) {
        (Ok([job]), _) => format!("{} {}", describe_job(&job.record), job.state),
        (Ok(all @ [_, ..]), _) => format!("{} match", counted(all.len(), "job")),
        (Ok([]), Some(last)) => {
            format!("{} is known only from Navarch's records", describe_job(last))
        }
        (Err(why), Some(last)) => format!("the state of {} is unknown ({why})", describe_job(last)),
        (_, None) => return Err(not_found(id, found)),
    })
}

fn not_found(id: &str, found: &Lookup) -> Status {
    let id = excerpt(id);
    Status::not_found(match found {
        Ok(_) => format!(
            "there is no record of job {id:?}, and no scheduler knows it: Navarch records only the jobs that \
             a failure hit or that it signaled or ended, and no processes of a lost node"
        ),
        Err(why) => {
            format!("there is no record of job {id:?}, and its scheduler could not be asked: {why}")
        }
    })
}

/// Returns what can be said about jobs that have no record and no incident.
fn without_fault(known: &[KnownJob], has_xids: bool, now: LogTime) -> Option<&'static str> {
    let is_old =
        |job: &KnownJob| job.started_at.is_some_and(|at| at.plus_ms(RETAIN_HISTORY_MS) < now);
    let has_others = known.iter().any(|job| job.other_nodes > 0);
    Some(match known.iter().any(|job| !job.nodes.is_empty()) {
        false if has_others => "Navarch does not know its nodes",
        false => return None,
        true if has_others => "Navarch knows only some of its nodes, and those had no fault",
        true if has_xids => "its nodes had no fault, but have logged an XID",
        true if known.iter().any(is_old) => "its nodes had no fault; XIDs are kept only for a week",
        true => "its nodes had no fault",
    })
}

/// Returns a line for each thing that has happened to a run, on however many nodes. A reason is given once.
fn history(records: &[&JobRecord], now: LogTime) -> Vec<Finding> {
    let mut groups: Vec<Vec<&JobRecord>> = Vec::new();
    for job in records {
        let is_same = |one: &JobRecord| {
            (&one.id, &one.attempt, one.outcome) == (&job.id, &job.attempt, job.outcome)
        };
        // Processes have no attempt, and their IDs are reused.
        match groups
            .iter_mut()
            .rev()
            .take(MAX_LINES)
            .find(|group| is_same(group[0]) && !job.attempt.is_empty())
        {
            Some(group) => group.push(job),
            None => groups.push(vec![job]),
        }
    }
    let mut said = BTreeSet::new();
    let mut line = |group: &Vec<&JobRecord>| {
        let (first, nodes) =
            (group[0], group.iter().map(|job| &job.node_id).collect::<BTreeSet<_>>());
        let reasons: BTreeSet<_> = group.iter().map(|job| job.reason.clone()).collect();
        let mut text = match (first.outcome(), nodes.len()) {
            (JobOutcome::Hit, count @ 2..) => format!(
                "{count} nodes of {} failed ({}): {}",
                first.id,
                some_of(nodes, MAX_LINES),
                some_of(&reasons, 3)
            ),
            _ => describe_outcome(&JobRecord {
                node_id: some_of(nodes, MAX_LINES),
                user: String::new(),
                name: String::new(),
                ..first.clone()
            }),
        };
        if let Some(rest) = said.iter().find_map(|reason| text.strip_suffix(&format!(": {reason}")))
        {
            text = rest.to_owned();
        }
        said.extend(reasons);
        let topic = match first.outcome() {
            JobOutcome::Hit | JobOutcome::Unspecified => "hit",
            JobOutcome::Signaled => "signaled",
            JobOutcome::Evicted => "eviction",
            JobOutcome::Ended => "ended",
            JobOutcome::Restarted | JobOutcome::NotRestarted => "restart",
            JobOutcome::RanAgain => "ran again",
        };
        finding(
            topic,
            format!("{}: {text}", relative_to(first.at.as_ref(), now).unwrap_or_default()),
        )
    };
    groups[groups.len().saturating_sub(5 * MAX_LINES)..].iter().map(&mut line).collect()
}

/// Says why a job that has crashed is not running again yet, or never will.
fn restart(fleet: &FleetState, id: &str, known: &[KnownJob], is_hit: bool) -> Vec<Finding> {
    // A job that was given up has a record with the reason.
    let held =
        fleet.job_claims().filter(|claim| !claim.obstacle.is_empty() && claim.given_up_ms == 0);
    let held = held.filter_map(|claim| {
        let job = claim.job.as_ref().filter(|job| is_job_named(&job.id, id))?;
        Some(format!("{} is not running again yet: {}", job.id, claim.obstacle))
    });
    let barred = known.iter().filter(|job| is_hit && job.has_failed_for_good).map(|job| {
        format!("Slurm may not requeue {}; submit it with `sbatch --requeue`", job.record.id)
    });
    held.chain(barred).take(MAX_LINES).map(|text| finding("restart", text)).collect()
}

/// Returns the incidents that have begun with a failure of one of the job's nodes, or lasted, while it ran.
fn failures_during(fleet: &FleetState, job: &KnownJob, now: LogTime) -> Vec<IncidentId> {
    let (since, until) = (
        job.started_at.map(|at| at.plus_ms(1_000).to_timestamp()),
        job.ended_at.map(|at| at.plus_ms(1_000).to_timestamp()),
    );
    let of_node = |(id, _): &(String, _)| {
        let filter = ListIncidentsRequest {
            subject: id.clone(),
            since,
            until,
            ..ListIncidentsRequest::default()
        };
        fleet.find_incidents(&filter, MAX_LINES)
    };
    let is_failure = |id: &IncidentId| {
        fleet
            .incident(*id, now)
            .and_then(|one| IncidentClass::named(&one.class))
            .is_some_and(IncidentClass::is_failure)
    };
    job.nodes.iter().flat_map(of_node).filter(is_failure).collect()
}

/// Returns a line for each XID that one of the job's GPUs may have had while it ran.
fn xids_during(fleet: &FleetState, job: &KnownJob, now: LogTime) -> Vec<Finding> {
    let (start, end) = (job.started_at.unwrap_or(now), job.ended_at.unwrap_or(now));
    let (mut lines, mut said) = (Vec::new(), BTreeSet::new());
    for (node, gpus) in &job.nodes {
        for xid in fleet.history(node).into_iter().flat_map(|one| one.events()) {
            let is_own = gpus
                .as_ref()
                .filter(|_| xid.gpu_index >= 0)
                .map(|own| own.contains(&xid.gpu_index));
            // A program's error ends it, and is reported when the next job may have started.
            let last = end.plus_ms(if is_program_error(xid.code) { REPORT_MS } else { 1_000 });
            let has_ended_with_it =
                job.ended_at.is_some_and(|end| end <= xid.at.plus_ms(REPORT_MS));
            if xid.kind != HealthEventType::Xid
                || !(start..=last).contains(&xid.at)
                || is_own == Some(false)
            {
                continue;
            }
            let is_own = is_own.filter(|_| has_ended_with_it || start.plus_ms(REPORT_MS) <= xid.at);
            if !said.insert((node, xid.code, is_own)) {
                continue;
            }
            let meaning = xid_meaning(xid.code).map(|text| format!(": {text}")).unwrap_or_default();
            let (topic, place) = match is_own {
                Some(_) if is_program_error(xid.code) => {
                    ("own error", format!("its GPU {} of node {node}", xid.gpu_index))
                }
                Some(_) => ("xid", format!("its GPU {} of node {node}", xid.gpu_index)),
                None => ("xid", format!("node {node}, which may belong to another job")),
            };
            lines.push(finding(
                topic,
                format!("{}: XID {} on {place}{meaning}", relative(xid.at, now), xid.code),
            ));
        }
    }
    lines
}

/// Names the operations and incidents that concern the job.
fn references(
    fleet: &FleetState,
    records: &[&JobRecord],
    incidents: BTreeSet<IncidentId>,
    now: LogTime,
) -> Vec<Finding> {
    let operations: BTreeSet<_> =
        records.iter().filter_map(|job| job.operation_id.parse().ok()).collect();
    let mut gate = fleet.gate(now);
    let operations =
        operations.into_iter().filter_map(|id| fleet.operation(id)).take(MAX_LINES).map(|one| {
            let OperationInfo { id, cause, node_id, state, .. } =
                operation_info(fleet, one, &mut gate);
            finding("operation", format!("{id} ({cause}) on node {node_id}: {state}"))
        });
    let incidents =
        incidents.into_iter().filter_map(|id| fleet.incident(id, now)).take(MAX_LINES).map(|one| {
            let Incident { id, class, fault, node_id, .. } = &one;
            let state = if one.ended_at.is_none() { "open" } else { one.resolution.as_str() };
            finding("incident", format!("{id} ({class}, {fault}) on node {node_id}: {state}"))
        });
    operations.chain(incidents).collect()
}

/// Returns the problems of the job's node, such as a refused eviction, while the fault or the
/// operation that affects the job lasts and the job may still be there.
fn problems(fleet: &FleetState, job: &JobRecord, now: LogTime) -> Vec<Finding> {
    let Some(node) = fleet.node(&job.node_id) else { return Vec::new() };
    let incident = job.incident_id.parse().ok().and_then(|id| fleet.incident(id, now));
    let is_current = incident.is_some_and(|one| one.ended_at.is_none())
        || node.operation().is_some_and(|one| one.id.to_string() == job.operation_id);
    if !is_current || job.outcome() >= JobOutcome::Ended {
        return Vec::new();
    }
    node_problems(fleet, node, now).iter().map(|one| finding("problem", &one.text)).collect()
}
