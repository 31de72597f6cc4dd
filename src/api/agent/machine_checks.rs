//! Computes the settings of the health checks that an agent runs on its machine. They come from the
//! pool's configuration, and from the hardware that the majority of similar nodes in the pool have.

use std::{
    collections::BTreeMap,
    sync::{Mutex, PoisonError},
};

use navarch_fleet::{Feature, FleetState, Node};
use navarch_proto::api::{
    GetMachineChecksRequest, GetMachineChecksResponse, HealthCheckResult, HealthStatus,
    MachineChecks, MachineExpectations, ReportHealthRequest,
};
use navarch_reports::machine_checks::{Action, COMPONENT, HOLD, REPAIR, Rule, problem};
use prost::Message as _;
use tonic::Status;

use super::clock_skew::CLOCK;
use crate::call::{Answer, Api, Call, require_node_id, unknown_node};

/// How long the hardware counts shared by most of a pool's nodes are cached. Computing them scans
/// the whole pool.
const CACHE_TTL_MS: u64 = 10_000;
/// The percentage of a pool's similar nodes that must have a hardware count (such as the number of
/// network ports) before that count is expected of all of them. This applies only with at least
/// `MIN_PEERS` similar nodes.
const MAJORITY_PERCENT: usize = 80;
const MIN_PEERS: usize = 5;

/// The hardware counts that most nodes have, by pool and [`kind`] of machine, with the time at
/// which they were computed.
#[derive(Default)]
pub(crate) struct Majorities(Mutex<BTreeMap<String, (u64, ByKind)>>);

type ByKind = BTreeMap<String, MachineExpectations>;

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

/// Returns a hash of a node's machine check settings, by which the agent detects changes. Returns 0
/// if the replica group does not accept machine checks.
pub(super) fn digest(api: &Api, node_id: &str) -> u64 {
    let fleet = api.store.view().fleet;
    fleet.node(node_id).map_or(0, |node| settings(api, &fleet, node).digest)
}

/// Returns the settings of the `clock` check, which is the only check that the leader performs.
pub(super) fn clock_rule(fleet: &FleetState, node: &Node) -> Rule {
    Rule::of(CLOCK, of_pool(fleet, node).unwrap_or(&MachineChecks::default()))
}

/// Adds the leader's `clock` check to a report of machine checks. Below feature level 2, removes
/// the machine check results instead, because a result that should only make the node temporarily
/// unschedulable would count as a fault.
pub(super) fn complete(api: &Api, report: &mut ReportHealthRequest) {
    let fleet = api.store.view().fleet;
    let pool = fleet.node(&report.node_id).and_then(|node| of_pool(&fleet, node));
    if let Some(pool) = pool.filter(|_| fleet.supports(Feature::MachineChecks)) {
        report.results.iter_mut().for_each(|result| limit_action(pool, result));
    }
    if !fleet.supports(Feature::MachineChecks) {
        let is_machine_check = |one: &HealthCheckResult| {
            [HOLD, REPAIR].iter().any(|key| one.details.contains_key(*key))
                && one.details.contains_key(COMPONENT)
        };
        report.results.retain(|one| !is_machine_check(one));
    } else if let Some(node) =
        fleet.node(&report.node_id).filter(|_| !report.machine_facts.is_empty())
    {
        let rule = clock_rule(&fleet, node);
        report.results.extend(api.clock_skews.check(&report.node_id, fleet.node_count(), rule));
    }
}

/// Caps the repair action of a failed health check at the action that the pool configures. The
/// agent may have used old settings, because it learns of changes only from the response to this
/// report.
fn limit_action(pool: &MachineChecks, result: &mut HealthCheckResult) {
    let named = |name: &String| Action::ALL.into_iter().find(|one| one.name() == name);
    let (name, details) = (&result.check_name, &result.details);
    let asked = details.get(REPAIR).and_then(named).unwrap_or(Action::Hold);
    if result.status() == HealthStatus::Unhealthy
        && let Some(component) = details.get(COMPONENT)
        && let Some(allowed) = pool.checks.get(name).and_then(|set| named(&set.action))
        && allowed < asked
    {
        *result = problem((name, component), &result.message, allowed, details.contains_key(HOLD));
    }
}

/// Returns the machine check settings of the node's pool.
fn of_pool<'a>(fleet: &'a FleetState, node: &Node) -> Option<&'a MachineChecks> {
    fleet.pool_spec(node.pool.as_ref()?.as_str())?.machine_checks.as_ref()
}

pub(super) fn settings(api: &Api, fleet: &FleetState, node: &Node) -> GetMachineChecksResponse {
    if !fleet.supports(Feature::MachineChecks) {
        return GetMachineChecksResponse::default();
    }
    let majority = api.majorities.of(fleet, node, api.store.log_time_ms());
    let mut settings =
        GetMachineChecksResponse { checks: of_pool(fleet, node).cloned(), majority, digest: 0 };
    let hash = blake3::hash(&settings.encode_to_vec());
    settings.digest = hash.as_bytes().first_chunk().map_or(0, |head| u64::from_le_bytes(*head)) | 1;
    settings
}

impl Majorities {
    fn of(&self, fleet: &FleetState, node: &Node, now_ms: u64) -> Option<MachineExpectations> {
        let pool = node.pool.as_ref().filter(|_| node.machine_facts().next().is_some())?.as_str();
        let mut pools = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if pools.get(pool).is_none_or(|(at_ms, _)| now_ms.abs_diff(*at_ms) >= CACHE_TTL_MS) {
            pools.retain(|_, (at_ms, _)| now_ms.abs_diff(*at_ms) < CACHE_TTL_MS);
            pools.insert(pool.to_owned(), (now_ms, count(fleet, pool)));
        }
        pools.get(pool)?.1.get(&kind(fleet, node)).cloned()
    }
}

/// Returns a key that is equal for the nodes of a pool that should have the same hardware. Machines
/// launched with different settings, such as with and without EFA, get different keys. This runs on
/// every heartbeat, so it avoids `FleetState::settings_of`, which hashes the pool's user data.
fn kind(fleet: &FleetState, node: &Node) -> String {
    let settings = fleet.instance_of(node).and_then(|one| one.launched_with.as_deref());
    format!("{:?}", (&node.provider, &node.instance_type, node.gpu_count, settings))
}

fn count(fleet: &FleetState, pool: &str) -> ByKind {
    let mut kinds: BTreeMap<String, Vec<&Node>> = BTreeMap::new();
    for node in fleet.nodes_in_pool(pool).filter(|node| !node.is_gone()) {
        kinds.entry(kind(fleet, node)).or_default().push(node);
    }
    let of_kind = |(kind, nodes): (String, Vec<&Node>)| {
        let values = |name: &str| -> Vec<u32> {
            let value =
                |node: &&Node| node.machine_facts().find(|(key, _)| *key == name)?.1.parse().ok();
            nodes.iter().filter_map(value).collect()
        };
        let [ports, gbps, nvme, nvlinks] =
            ["ports", "gbps", "nvme", "nvlinks"].map(|name| majority(values(name)));
        (kind, MachineExpectations { ports, gbps, nvme, nvlinks, ..Default::default() })
    };
    kinds
        .into_iter()
        .map(of_kind)
        .filter(|(_, one)| *one != MachineExpectations::default())
        .collect()
}

/// Returns the highest nonzero value that a majority of `values` meets or exceeds.
fn majority(mut values: Vec<u32>) -> Option<u32> {
    values.sort_unstable();
    let minority = values.len() - (values.len() * MAJORITY_PERCENT).div_ceil(100);
    values.get(minority).copied().filter(|value| *value > 0 && values.len() >= MIN_PEERS)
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

    #[test]
    fn hardware_count_expected_of_a_pool_is_the_highest_that_80_percent_of_5_or_more_nodes_have() {
        for (values, expected) in [
            (vec![8, 8, 8, 8], None),
            (vec![8, 8, 7, 8, 8], Some(8)),
            (vec![8, 7, 7, 8, 8], Some(7)),
            (vec![8, 8, 8, 8, 9], Some(8)),
            (vec![8, 8, 8, 0, 0], None),
        ] {
            assert_eq!(majority(values.clone()), expected, "{values:?}");
        }
    }
}
