//! Computes the settings of the health checks that an agent runs on its machine. They come from the
//! pool's configuration, and from the hardware that the majority of similar nodes in the pool have.

use navarch_agent_protocol::machine_checks::{
    Action, CARD, COMPONENT, HOLD, REPAIR, Rule, problem,
};
use navarch_fleet::{FleetState, Node, Operation, ms_or_zero};
use navarch_proto::api::{
    GetMachineChecksRequest, GetMachineChecksResponse, HealthCheckResult, HealthStatus,
    MachineChecks, ReportHealthRequest,
};
use prost::Message as _;
use tonic::Status;

use super::clock_skew::CLOCK;
use crate::call::{Answer, Api, Call, require_node_id, unknown_node};

/// Returns the settings of a node's machine checks.
pub(crate) async fn get_machine_checks(
    call: Call,
    request: GetMachineChecksRequest,
) -> Result<Answer<GetMachineChecksResponse>, Status> {
    require_node_id(&request.node_id)?;
    let view = call.api.store.view();
    let node = view.fleet.node(&request.node_id).ok_or_else(|| unknown_node(&request.node_id))?;
    Ok(Answer { message: settings(&call.api, &view.fleet, node), index: view.index })
}

/// Returns a hash of a node's machine check settings, by which the agent detects changes.
pub(super) fn digest(api: &Api, node_id: &str) -> u64 {
    let fleet = api.store.view().fleet;
    fleet.node(node_id).map_or(0, |node| settings(api, &fleet, node).digest)
}

/// Returns the settings of the `clock` check, which is the only check that the leader performs.
pub(super) fn clock_rule(fleet: &FleetState, node: &Node) -> Rule {
    Rule::of(CLOCK, of_pool(fleet, node).unwrap_or(&MachineChecks::default()))
}

/// Adds the leader's `clock` check to a report of machine checks.
pub(super) fn complete(api: &Api, report: &mut ReportHealthRequest) {
    let fleet = api.store.view().fleet;
    let pool = fleet.node(&report.node_id).and_then(|node| of_pool(&fleet, node));
    if let Some(pool) = pool {
        report.results.iter_mut().for_each(|result| limit_action(pool, result));
    }
    if let Some(node) = fleet.node(&report.node_id).filter(|_| !report.machine_facts.is_empty()) {
        let rule = clock_rule(&fleet, node);
        report.results.extend(api.clock_skews.check(&report.node_id, fleet.node_count(), rule));
    }
}

/// Caps the repair action of a failed health check at the action that the pool configures. The
/// agent may have used old settings, because it learns of changes only from the response to this
/// report.
fn limit_action(pool: &MachineChecks, result: &mut HealthCheckResult) {
    let named = |name: &String| name.parse::<Action>().ok();
    let (name, details) = (&result.check_name, &result.details);
    let asked = details.get(REPAIR).and_then(named).unwrap_or(Action::Hold);
    if result.status() == HealthStatus::Unhealthy
        && let Some(component) = details.get(COMPONENT)
        && let Some(allowed) = pool.checks.get(name).and_then(|set| named(&set.action))
        && allowed < asked
    {
        let mut limited =
            problem((name, component), &result.message, allowed, details.contains_key(HOLD));
        limited.details.extend(result.details.remove_entry(CARD));
        *result = limited;
    }
}

/// Returns the machine check settings of the node's pool.
fn of_pool<'a>(fleet: &'a FleetState, node: &Node) -> Option<&'a MachineChecks> {
    fleet.pool_spec(node.pool.as_ref()?.as_str())?.machine_checks.as_ref()
}

pub(super) fn settings(api: &Api, fleet: &FleetState, node: &Node) -> GetMachineChecksResponse {
    let (majority, gpus) = api.majorities.of(fleet, node, api.store.log_time_ms());
    let cleared = node.conditions().iter().filter(|one| one.overridden_at.is_some());
    let mut settings = GetMachineChecksResponse {
        checks: of_pool(fleet, node).cloned(),
        majority,
        digest: 0,
        majority_gpus: gpus
            .filter(|gpus| node.gpu_count < *gpus && node.installed_gpus() < *gpus)
            .unwrap_or(0),
        in_maintenance: node.maintenance_since().is_some()
            || node.operation().is_some_and(Operation::has_acted),
        released_ms: ms_or_zero(node.lifecycle().released_at),
        cleared_checks: cleared.map(|one| one.rule.to_string()).collect(),
    };
    let hash = blake3::hash(&settings.encode_to_vec());
    settings.digest = hash.as_bytes().first_chunk().map_or(0, |head| u64::from_le_bytes(*head)) | 1;
    settings
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn repair_action_for_a_failed_health_check_is_no_more_severe_than_the_pool_allows() {
        let failed = |action| problem(("mine", ""), "failed", action, false);
        for (old, new) in Action::ALL[2..].iter().flat_map(|old| Action::ALL.map(|new| (*old, new)))
        {
            let (mut pool, mut result) = (MachineChecks::default(), failed(old));
            pool.checks.entry("mine".to_owned()).or_default().action = new.name().to_owned();
            limit_action(&pool, &mut result);
            assert_eq!(result, failed(old.min(new)));
        }
    }
}
