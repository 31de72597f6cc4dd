use navarch_fleet::{FleetState, Node, POOL_LABEL};
use navarch_proto::{
    api::{GpuInfo, NodeConfig, RegisterNodeRequest, RegisterNodeResponse},
    fleet::{RegisterNode, Settings, proposal::Kind},
};
use navarch_store::liveness::interval_hint_ms;
use tonic::Status;

use super::{duplicate_node, gpu_driver, machine_checks, node_secret, terminated_machine};
use crate::{
    auth::{
        join_proof,
        principal::{Principal, agent_author},
    },
    call::{Answer, Call, require_node_id},
};

/// Creates or updates a node's record and returns the agent's configuration.
pub(crate) async fn register_node(
    call: Call,
    mut request: RegisterNodeRequest,
) -> Result<Answer<RegisterNodeResponse>, Status> {
    require_node_id(&request.node_id)?;
    let fleet = call.api.store.view().fleet;
    let known: Option<&Node> = fleet.node(&request.node_id).map(|node| &**node);
    if known.is_none() {
        require_printable(&request.node_id)?;
    }
    require_unique(&call, &fleet, known, &request)?;
    add_instance_identity(&call, &fleet, known, &mut request)?;
    add_location(&fleet, known, &mut request);
    if let Some(why) = terminated_machine::refusal(&fleet, &request, call.api.store.log_time_ms()) {
        return Err(Status::failed_precondition(why));
    }
    if let Some(node) = known {
        node_secret::check_replacement(&call, &fleet, node, &request)?;
    }
    let secret_accepted = offers_secret(&call, &request);
    let gpu_identity_accepted = request.gpus.iter().any(GpuInfo::has_identity);
    if !secret_accepted {
        request.secret_hash.clear();
    }
    let author = agent_author(&request.node_id);
    require_same_pool(&call, known, &mut request)?;
    gpu_driver::keep_earlier_count(known, &mut request);
    check_readmission(&call, &fleet, known, &request)?;
    let node_id = request.node_id.clone();
    let has_secret = known.is_some_and(|node| node.secret.is_some());
    let is_shared = call.context.principal == Principal::Agent;
    let register = RegisterNode {
        drops_secret: is_shared && has_secret && request.secret_hash.is_empty(),
        request: Some(request),
        request_id: call.context.request_id.to_string(),
    };
    // Drop the copy-on-write snapshot of the fleet state before proposing the registration, so that
    // the state machine need not copy the data that it changes.
    drop(fleet);
    let committed = call.propose(Kind::RegisterNode(register), &author).await?;
    if call.context.principal.node_id().is_none() {
        call.api.liveness.refused_agents().forget(&node_id);
    }
    let fleet = call.api.store.view().fleet;
    let node = fleet.node(&node_id);
    if let Some(node) = node {
        call.api.dispatch.incomplete_registrations.record(&fleet, node);
    }
    let expected_gpus = node.map_or(0, |node| fleet.expected_gpus(node));
    let machine_checks_digest =
        node.map_or(0, |node| machine_checks::settings(&call.api, &fleet, node).digest);
    let config = NodeConfig {
        expected_gpus,
        machine_checks_digest,
        ..node_config(fleet.settings(), fleet.node_count())
    };
    let message = RegisterNodeResponse {
        success: true,
        message: "registered".to_owned(),
        config: Some(config),
        secret_accepted,
        gpu_identity_accepted,
    };
    Ok(Answer { message, index: committed.index })
}

/// Fails if another machine holds the node ID.
fn require_unique(
    call: &Call,
    fleet: &FleetState,
    known: Option<&Node>,
    request: &RegisterNodeRequest,
) -> Result<(), Status> {
    let (liveness, now_ms) = (&call.api.liveness, call.api.store.log_time_ms());
    if let Some(node) = known
        && let Some(reason) = duplicate_node::refusal(fleet, liveness, node, request, now_ms)
    {
        liveness.note_duplicate(&request.node_id, now_ms);
        return Err(Status::already_exists(reason));
    }
    Ok(())
}

/// Checks the ID of a new node. IDs reach schedulers and webhooks unchanged, because they name the node.
fn require_printable(node_id: &str) -> Result<(), Status> {
    let Some(character) = node_id.chars().find(|one| navarch_util::is_unprintable(*one)) else {
        return Ok(());
    };
    Err(Status::invalid_argument(format!(
        "node_id: {:?} contains the unprintable character U+{:04X}; remove it from --node-id",
        navarch_util::one_line(node_id),
        u32::from(character)
    )))
}

/// Completes the request of a machine that was launched with a join credential.
fn add_instance_identity(
    call: &Call,
    fleet: &FleetState,
    known: Option<&Node>,
    request: &mut RegisterNodeRequest,
) -> Result<(), Status> {
    if let Some(instance_id) = call.context.principal.instance_id() {
        join_proof::apply_instance_identity(fleet, instance_id, request);
        require_secret(request)?;
    } else if let Some(node) = known.filter(|node| !node.is_gone())
        && let Some(instance_id) = &node.instance_id
        && join_proof::has_launch_credential(fleet, &request.node_id)
    {
        // A restarted agent uses its node secret, and knows neither its provider nor its pool.
        join_proof::apply_instance_identity(fleet, instance_id.as_str(), request);
    }
    Ok(())
}

/// Adds the instance's region and zone, which select the zone breaker, if the agent reports neither.
/// A node that is stored without them is not changed, so that it does not leave an open breaker.
fn add_location(fleet: &FleetState, known: Option<&Node>, request: &mut RegisterNodeRequest) {
    let instance = match known.filter(|node| !node.is_gone()) {
        Some(node) if node.region.is_empty() && node.zone.is_empty() => None,
        Some(node) => fleet.instance_of(node),
        None => fleet
            .instance_by_ref(&request.provider, &request.node_id)
            .or_else(|| fleet.find_instance(&request.node_id)),
    };
    if let Some(instance) = instance.filter(|one| one.may_have_machine())
        && request.region.is_empty()
        && request.zone.is_empty()
    {
        (request.region, request.zone) = (instance.region.to_string(), instance.zone.to_string());
    }
    keep_labeled_location(known, request);
}

/// Keeps the region, zone and type that a node has from Kubernetes, unless its agent now reports its own.
fn keep_labeled_location(known: Option<&Node>, request: &mut RegisterNodeRequest) {
    let Some(node) = known.filter(|node| !node.is_gone()) else { return };
    let stated = [&mut request.region, &mut request.zone, &mut request.instance_type];
    for (stated, stored) in stated.into_iter().zip(node.region_zone_and_type()) {
        if stated.is_empty() && node.scheduler_labels().any(|(_, value)| value == stored) {
            stored.clone_into(stated);
        }
    }
}

/// Checks that an agent with a join credential gets a node secret, because the credential permits
/// no call other than the registration.
fn require_secret(request: &RegisterNodeRequest) -> Result<(), Status> {
    if request.secret_hash.is_empty() {
        return Err(Status::invalid_argument(
            "a join credential is valid for only one registration: start the agent with \
             --state-dir so that it can store a node secret",
        ));
    }
    Ok(())
}

/// Returns whether the secret hash in the request becomes the node's credential. Agents that use an
/// operator token, or run without authentication, get no secret because they have full access.
fn offers_secret(call: &Call, request: &RegisterNodeRequest) -> bool {
    call.context.principal.role().is_none() && !request.secret_hash.is_empty()
}

/// Checks that a join token covers a node that was reset.
fn check_readmission(
    call: &Call,
    fleet: &FleetState,
    known: Option<&Node>,
    request: &RegisterNodeRequest,
) -> Result<(), Status> {
    let token = fleet.token(call.context.principal.token_id()).filter(|one| one.join.is_some());
    let Some((token, node)) = token.zip(known) else { return Ok(()) };
    if request.secret_hash.is_empty() || !fleet.awaits_readmission(node) {
        return Ok(());
    }
    if !fleet.readmits(token, node, request) {
        return Err(Status::already_exists(format!(
            "node {} was reset, but token {} does not cover its id or its pool; use a join token \
             that does, or run `navarch node forget {0}` to let it join as a new node",
            node.id, token.name
        )));
    }
    Ok(())
}

/// Prevents a node that joined a pool with a pool-scoped token from moving itself to another pool.
fn require_same_pool(
    call: &Call,
    known: Option<&Node>,
    request: &mut RegisterNodeRequest,
) -> Result<(), Status> {
    let known = known.filter(|node| node.keeps_pool);
    let (Some(node), None) = (known, call.context.principal.role()) else { return Ok(()) };
    let Some(pool) = &node.pool else { return Ok(()) };
    let labels = &mut request.metadata.get_or_insert_default().labels;
    let named = labels.entry(POOL_LABEL.to_owned()).or_insert_with(|| pool.to_string());
    if named.is_empty() {
        *named = pool.to_string();
    }
    if named == pool.as_str() {
        return Ok(());
    }
    Err(Status::failed_precondition(format!(
        "node {0} joined pool {pool} with a token for that pool, and cannot move to {named}: run \
         `navarch node forget {0}`, then join with another token",
        node.id
    )))
}

/// Rounds an interval up to at least 1 second, because the Go agent panics on 0.
pub(super) fn seconds(ms: u64) -> i32 {
    i32::try_from(ms.div_ceil(1_000).max(1)).unwrap_or(i32::MAX)
}

fn node_config(settings: &Settings, nodes: usize) -> NodeConfig {
    NodeConfig {
        health_check_interval_seconds: seconds(settings.health_check_interval_ms),
        heartbeat_interval_seconds: seconds(interval_hint_ms(settings, nodes).into()),
        enabled_health_checks: settings.enabled_health_checks.clone(),
        ..NodeConfig::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::operator::instance::held_machines_test::fleet;

    #[tokio::test(flavor = "current_thread")]
    async fn new_node_has_the_location_of_its_instance_unless_its_agent_reports_one() {
        let fleet = fleet().view().fleet;
        for (node, zone, expected) in [("m1", "", "eu"), ("m1", "us-1", ""), ("other", "", "")] {
            let mut request = RegisterNodeRequest {
                node_id: node.to_owned(),
                provider: "cloud".to_owned(),
                zone: zone.to_owned(),
                ..Default::default()
            };
            add_location(&fleet, None, &mut request);
            assert_eq!((&*request.region, &*request.zone), (expected, zone), "{node}");
        }
    }

    #[test]
    fn id_of_a_new_node_must_be_printable() {
        assert!(require_printable("gpü-1").is_ok());
        assert!(require_printable("gpu\u{202e}1").unwrap_err().message().contains("U+202E"));
    }

    #[test]
    fn heartbeat_and_health_check_intervals_round_up_to_whole_seconds() {
        for (ms, seconds) in [(0, 1), (1, 1), (1_000, 1), (1_001, 2), (60_000, 60)] {
            let settings = Settings {
                health_check_interval_ms: ms,
                heartbeat_interval_ms: ms,
                max_heartbeats_per_second: 20_000,
                ..Settings::default()
            };
            let config = node_config(&settings, 1);
            assert_eq!(config.health_check_interval_seconds, seconds, "{ms} ms");
            assert_eq!(config.heartbeat_interval_seconds, seconds, "{ms} ms");
        }
    }
}
