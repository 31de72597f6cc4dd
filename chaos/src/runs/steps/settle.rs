use std::time::Duration;

use navarch_client::{
    CallOptions, Client,
    rpc::{ListCommands, ListNodes, ListReplicas, TerminateOrphans},
};
use navarch_fake_cloud::audit_log::Effect;
use navarch_fleet::RepairAction;
use navarch_proto::api;

use super::{planted::PLANTED, steps_once::StepsOnce};
use crate::{
    error::ChaosError,
    evidence::{Evidence, cloud, group},
    host::Host,
    invariants::{self, Invariant},
    operator::Operator,
    proc::{Group, http},
    record::{InvariantRecord, Verdict},
    report::millis_of,
    wait::until,
};

/// Timeout for the fleet to converge. Backoffs after capacity errors last minutes, and Navarch
/// waits over a minute before it treats an instance missing from the cloud's list as terminated.
const CONVERGENCE_TIMEOUT: Duration = Duration::from_secs(400);
/// Timeout for each API call.
const LIMIT: Duration = Duration::from_secs(10);
/// The maximum size of each pool.
const MAXIMA: [(&str, u32); 2] = [("by-hand", 8), ("busy", 5)];

/// The invariants checked at the end of the run.
const INVARIANTS: [&dyn Invariant; 13] = [
    &StepsOnce,
    &invariants::LaunchedOnce,
    &invariants::IntentFirst,
    &invariants::NothingLeaks,
    &invariants::WithinMaximum,
    &invariants::OneSessionActs,
    &invariants::RequestedWithinTarget,
    &invariants::TerminateReason,
    &invariants::JournalContiguous,
    &invariants::JournalEqual,
    &invariants::RepairsDoNotOverlap,
    &invariants::StatesEqual,
    &invariants::TimeForward,
];

/// The results of the invariant checks after the fleet has recovered from the leader crashes.
pub(super) struct Settled {
    pub(super) launched: usize,
    pub(super) ended: usize,
    pub(super) settled_ms: u64,
    pub(super) invariants: Vec<InvariantRecord>,
}

/// Returns the cluster ID, which tags the group's instances.
pub(super) async fn cluster_id(host: &Host, client: &Client) -> Result<String, ChaosError> {
    until(host, "retrieval of the cluster ID", LIMIT, || async {
        let request = api::ListReplicasRequest {};
        let answer = client.call::<ListReplicas>(request, &CallOptions::within(LIMIT)).await;
        answer.map(|answer| answer.message.cluster_id).map_err(|error| error.to_string())
    })
    .await
}

/// Starts the agents of lost nodes that have an unfinished reboot or restart command, because those
/// commands would not time out before the run ends. Returns an error while any node has an
/// operation in progress.
async fn finish_operations(host: &Host, client: &Client, cloud: &str) -> Result<(), String> {
    let options = CallOptions::within(LIMIT);
    let listed = client.call::<ListNodes>(api::ListNodesRequest::default(), &options).await;
    let nodes = listed.map_err(|error| error.to_string())?.message.nodes;
    for node in nodes.iter().filter(|node| node.lost) {
        let request = api::ListCommandsRequest { node_id: node.node_id.clone() };
        let listed = client.call::<ListCommands>(request, &options).await;
        if listed.map_err(|error| error.to_string())?.message.commands.iter().any(is_open_reboot) {
            let path = format!("/v1/admin/instances/{}/revive", node.node_id);
            http::post(host, cloud, &path, "{}", LIMIT).await?;
        }
    }
    let open = nodes.iter().find_map(|node| node.operation.as_ref());
    open.map_or(Ok(()), |operation| Err(format!("{operation:?}")))
}

/// Approves the termination of orphaned instances. The test launches so many that Navarch waits for
/// an operator's approval.
async fn release_orphans(client: &Client) -> Result<(), String> {
    let request = api::TerminateOrphansRequest::default();
    let answer = client.call::<TerminateOrphans>(request, &CallOptions::within(LIMIT)).await;
    answer.map(drop).map_err(|error| error.to_string())
}

fn is_open_reboot(command: &api::CommandInfo) -> bool {
    matches!(command.state(), api::CommandState::Queued | api::CommandState::Delivered)
        && command.parameters.get("name").is_some_and(|name| name == RepairAction::Reboot.name())
}

/// Waits until the cloud's instances match Navarch's records and pool targets, then checks all
/// invariants. `foreign_id` is the ID of the instance that Navarch does not manage.
pub(super) async fn settle(
    host: &Host,
    group: &mut Group,
    client: &Client,
    foreign_id: &str,
) -> Result<Settled, ChaosError> {
    let cloud = group.cloud_address();
    let start = host.clock.now();
    let operator = Operator::new(client.clone());
    let converged = until(host, "fleet convergence", CONVERGENCE_TIMEOUT, || async {
        host.clock.sleep(Duration::from_millis(500)).await;
        operator.uncordon_recovered_nodes().await;
        release_orphans(client).await?;
        finish_operations(host, client, &cloud).await?;
        let evidence = fleet_evidence(host, client, &cloud, foreign_id).await?;
        let leaks = invariants::NothingLeaks.check(&evidence);
        if leaks.verdict() == Verdict::Held { Ok(evidence) } else { Err(format!("{leaks:?}")) }
    });
    let evidence = match converged.await {
        Ok(evidence) => evidence,
        // A timeout is ignored here. If the fleet never converges, the invariant checks report that
        // from the fleet's final state.
        Err(ChaosError::Late { .. }) => fleet_evidence(host, client, &cloud, foreign_id)
            .await
            .map_err(tool_error("the group"))?,
        Err(error) => return Err(error),
    };
    let settled = host.clock.now().since(start);
    group.check_running()?;
    let ledger = cloud::ledger(host, &cloud).await.map_err(tool_error("the fake cloud"))?;
    let launched = ledger.iter().filter(|entry| entry.effect == Effect::Created).count();
    let ended = ledger.iter().filter(|entry| cloud::is_terminated_by_navarch(entry)).count();
    let keys = ledger.iter().filter_map(|entry| entry.idempotency_key.clone());
    let evidence = Evidence {
        outside_orders: keys.filter(|key| key.starts_with(PLANTED)).collect(),
        journals: group::journals(group).await?,
        states: group::sample_states(host, group).await,
        ledger: Some(ledger),
        ..evidence
    };
    Ok(Settled {
        launched,
        ended,
        settled_ms: millis_of(settled),
        invariants: invariants::judge(&INVARIANTS, &evidence),
    })
}

/// Returns a closure that wraps a message as an error of the named component.
pub(super) fn tool_error(program: &'static str) -> impl Fn(String) -> ChaosError {
    move |problem| ChaosError::Tool { program: program.to_owned(), problem }
}

/// Collects the pools, instance records and cloud instances needed to check for convergence.
async fn fleet_evidence(
    host: &Host,
    client: &Client,
    cloud: &str,
    foreign_id: &str,
) -> Result<Evidence, String> {
    let text = |error: ChaosError| error.to_string();
    Ok(Evidence {
        pools: Some(group::pools(client).await.map_err(text)?),
        instances: Some(group::instances(client).await.map_err(text)?),
        machines: Some(cloud::machines(host, cloud).await?),
        strangers: [foreign_id.to_owned()].into(),
        maxima: MAXIMA.map(|(pool, maximum)| (pool.to_owned(), maximum)).into(),
        ..Evidence::default()
    })
}
