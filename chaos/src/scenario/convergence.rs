use std::{collections::BTreeMap, time::Duration};

use navarch_client::{CallOptions, Client, rpc::ListCommands};
use navarch_proto::api;

use super::{Machines, setup::POOL};
use crate::{
    error::ChaosError,
    evidence::{
        Evidence, Window, cloud, group,
        operations::{STARTED, operations},
    },
    history::Event,
    host::Host,
    invariants::{self, Invariant},
    proc::Group,
    record::Verdict,
    wait::until,
};

/// Timeout for the fleet to converge. Navarch waits over a minute before it treats an instance
/// missing from the cloud's list as terminated, and backoffs after failures last about as long.
const CONVERGENCE_TIMEOUT: Duration = Duration::from_secs(300);
/// Timeout for each API call.
const LIMIT: Duration = Duration::from_secs(10);

/// The invariants checked in every scenario that launches cloud instances.
pub(super) const INVARIANTS: [&dyn Invariant; 12] = [
    &invariants::LaunchedOnce,
    &invariants::IntentFirst,
    &invariants::NothingLeaks,
    &invariants::WithinMaximum,
    &invariants::OneSessionActs,
    &invariants::TerminateReason,
    &invariants::JournalContiguous,
    &invariants::JournalEqual,
    &invariants::StatesEqual,
    &invariants::TimeForward,
    &invariants::CommandsOnce,
    &invariants::HealthyKept,
];

/// The actor name in the event log for the scale-down controller, which terminates instances above
/// a pool's target, even healthy ones.
const SCALE_DOWN_ACTOR: &str = "controller:scale-down";

/// Waits until the cloud's instances match Navarch's records and pool targets, then collects the
/// data for the invariant checks.
pub(super) async fn wait_for_convergence(
    host: &Host,
    replicas: &Group,
    machines: &Machines,
    history: Vec<Event>,
    issued: Vec<(String, String)>,
) -> Result<Evidence, ChaosError> {
    let (client, cloud) = (replicas.client()?, replicas.cloud_address());
    let quiet = until(host, "fleet convergence", CONVERGENCE_TIMEOUT, || async {
        host.clock.sleep(Duration::from_millis(500)).await;
        quiet(host, &client, &cloud, machines).await
    })
    .await;
    let quiet = match quiet {
        Ok(evidence) => evidence,
        // A timeout is ignored here. If the fleet never converges, the `nothing-leaks` invariant
        // reports how the cloud's instances differ from the expected ones.
        Err(ChaosError::Late { .. }) => {
            fleet_evidence(host, &client, &cloud, machines).await.map_err(tool_error)?
        }
        Err(error) => return Err(error),
    };
    let ledger = cloud::ledger(host, &cloud).await.map_err(tool_error)?;
    let receipts = cloud::receipts(host, &cloud).await.map_err(tool_error)?;
    let journals = group::journals(replicas).await?;
    Ok(Evidence {
        history,
        heartbeats: cloud::heartbeats(host, &cloud).await.map_err(tool_error)?,
        // The `healthy-kept` invariant (only a scale-down may terminate a node that sends
        // heartbeats) is checked only within failover windows, so one window spans the whole run.
        failovers: vec![Window { from_ms: 0, until_ms: u64::MAX }],
        terminated: journals.values().flat_map(|events| scaled_down(events)).collect(),
        journals,
        states: group::sample_states(host, replicas).await,
        ledger: Some(ledger),
        commands: ended(host, &client, &issued).await,
        receipts: Some(receipts),
        ..quiet
    })
}

/// Returns the IDs of the instances that were terminated in a scale-down. The
/// event log records the scale-down of an instance with a registered node as a node operation.
/// For those, the result has the node ID, which in the fake cloud equals the instance's cloud ID.
fn scaled_down(events: &[api::FleetEvent]) -> Vec<String> {
    let direct = events
        .iter()
        .filter(|it| it.kind == "instance-terminating" && it.actor == SCALE_DOWN_ACTOR);
    let instances = direct.filter_map(|event| event.subject.strip_prefix("instance/"));
    let logs = operations(events).into_iter().filter(|log| log.cause == "scale-down");
    let logs = logs.filter(|log| log.steps.contains(&("terminate", STARTED)));
    instances.chain(logs.map(|log| log.node_id)).map(str::to_owned).collect()
}

/// Waits for the issued commands to finish or expire and returns them, skipping nodes that no
/// longer exist.
async fn ended(host: &Host, client: &Client, issued: &[(String, String)]) -> Vec<api::CommandInfo> {
    let mut nodes: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for (node, command) in issued {
        nodes.entry(node).or_default().push(command);
    }
    let mut found = Vec::new();
    for (node_id, commands) in nodes {
        let finished = until(host, "completion of commands", LIMIT, || async {
            let request = api::ListCommandsRequest { node_id: node_id.to_owned() };
            let answer = client.call::<ListCommands>(request, &CallOptions::within(LIMIT)).await;
            // A terminated node is removed along with its commands.
            let Ok(answer) = answer else { return Ok(Vec::new()) };
            let all = answer.message.commands.into_iter();
            let ours: Vec<_> =
                all.filter(|one| commands.contains(&one.command_id.as_str())).collect();
            let ended = |one: &api::CommandInfo| match one.state() {
                api::CommandState::Succeeded
                | api::CommandState::Failed
                | api::CommandState::Expired => true,
                api::CommandState::Unknown
                | api::CommandState::Queued
                | api::CommandState::Delivered => false,
            };
            if ours.iter().all(ended) { Ok(ours) } else { Err(format!("{ours:?}")) }
        });
        found.extend(finished.await.unwrap_or_default());
    }
    found
}

async fn quiet(
    host: &Host,
    client: &Client,
    cloud: &str,
    machines: &Machines,
) -> Result<Evidence, String> {
    let evidence = fleet_evidence(host, client, cloud, machines).await?;
    let leaks = invariants::NothingLeaks.check(&evidence);
    if leaks.verdict() == Verdict::Held { Ok(evidence) } else { Err(format!("{leaks:?}")) }
}

async fn fleet_evidence(
    host: &Host,
    client: &Client,
    cloud: &str,
    machines: &Machines,
) -> Result<Evidence, String> {
    let text = |error: ChaosError| error.to_string();
    Ok(Evidence {
        pools: Some(group::pools(client).await.map_err(text)?),
        instances: Some(group::instances(client).await.map_err(text)?),
        machines: Some(cloud::machines(host, cloud).await?),
        maxima: [(POOL.to_owned(), machines.most)].into(),
        ..Evidence::default()
    })
}

fn tool_error(problem: String) -> ChaosError {
    ChaosError::Tool { program: "the fake cloud".to_owned(), problem }
}
