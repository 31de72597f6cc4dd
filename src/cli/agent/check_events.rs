//! Applies the built-in health policy to the GPU events that `navarch agent check` has found.

use std::collections::BTreeSet;

use navarch_agent::MachineReport;
use navarch_agent_protocol::machine_checks::{Action, REPAIR, result};
use navarch_health::Policy;
use navarch_proto::api::{HealthCheckResult, HealthEvent, HealthStatus, ReportHealthRequest};

/// Returns one result for each distinct problem, named after its rule.
pub(super) fn results(report: &MachineReport) -> Result<Vec<HealthCheckResult>, String> {
    if report.events.is_empty() && report.earlier_events.is_empty() {
        return Ok(Vec::new());
    }
    let policy = Policy::compile("", 0).map_err(|error| error.to_string())?;
    let mut results = Vec::new();
    for event in &report.events {
        results.push(evaluate(&policy, event)?);
    }
    for event in &report.earlier_events {
        results.extend(still_relevant(evaluate(&policy, event)?));
    }
    let mut seen = BTreeSet::new();
    results.retain(|one| one.status() != HealthStatus::Healthy && seen.insert(one.message.clone()));
    Ok(results)
}

fn evaluate(policy: &Policy, event: &HealthEvent) -> Result<HealthCheckResult, String> {
    let report = ReportHealthRequest { events: vec![event.clone()], ..Default::default() };
    let verdict = policy.judge(&report).map_err(|error| error.to_string())?;
    let decided = verdict.event.unwrap_or_default();
    let message = match event.gpu_index {
        index @ 0.. => format!("GPU {index}: {}", decided.message),
        _ => decided.message,
    };
    let mut result = result(&verdict.rule, &event.gpu_uuid, verdict.events, &message);
    if verdict.events == HealthStatus::Unhealthy {
        result.details.insert(REPAIR.to_owned(), decided.action);
    }
    Ok(result)
}

/// Returns what is left of an earlier event. A warning has passed, and a fault that a GPU reset
/// repairs becomes a warning, because resets leave no record.
fn still_relevant(mut result: HealthCheckResult) -> Option<HealthCheckResult> {
    if result.details.get(REPAIR)? == Action::ResetGpu.name() {
        result.set_status(HealthStatus::Degraded);
        result.message += " (earlier in this boot; reset the GPU if that has not been done since)";
    }
    Some(result)
}
