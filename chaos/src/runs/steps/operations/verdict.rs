use std::{collections::BTreeSet, time::Duration};

use navarch_fake_cloud::audit_log::{AuditLogEntry, Effect};
use navarch_proto::api::NodeStatus;

use super::cases::{Case, Effects};
use crate::{
    error::ChaosError,
    evidence::{
        Evidence, Receipt, cloud, group,
        operations::{OperationLog, operations},
    },
    host::Host,
    invariants::{self, Invariant},
    node_calls,
    proc::Group,
    record::Verdict,
    runs::steps::{LIMIT, settle::tool_error, steps_once::StepsOnce},
    wait::until,
};

/// The name of the machine that the harness launches outside Navarch.
pub(super) const ORPHAN: &str = "planted-orphan";

const INVARIANTS: [&dyn Invariant; 9] = [
    &StepsOnce,
    &invariants::LaunchedOnce,
    &invariants::IntentFirst,
    &invariants::NothingLeaks,
    &invariants::OneSessionActs,
    &invariants::TerminateReason,
    &invariants::RepairsDoNotOverlap,
    &invariants::JournalEqual,
    &invariants::StatesEqual,
];

/// Checks the run against the expectations in `case` and adds each mismatch to `violations`.
/// Returns the operations in the event log.
pub(super) async fn judge(
    host: &Host,
    replicas: &mut Group,
    case: &Case,
    violations: &mut Vec<String>,
) -> Result<Vec<String>, ChaosError> {
    let evidence = collect(host, replicas).await?;
    violations.extend(invariants::violation_messages(&invariants::judge(&INVARIANTS, &evidence)));
    let logs = operations(evidence.journal());
    let lines: Vec<String> = logs.iter().map(OperationLog::line).collect();
    if lines != [case.expected.as_str()] {
        violations.push(format!("expected the operation {:?}, but found {lines:?}", case.expected));
    }
    let Some(node_id) = logs.first().map(|log| log.node_id) else { return Ok(lines) };
    let ledger = evidence.ledger.as_deref().unwrap_or_default();
    let effects = effects(ledger, evidence.receipts.as_deref().unwrap_or_default(), node_id);
    if effects != case.effects {
        violations.push(format!("expected {:?}, but found {effects:?}", case.effects));
    }
    if !effects.is_terminated {
        let status = node_calls::node(&replicas.client()?, node_id).await?.status();
        if status != NodeStatus::Active {
            violations.push(format!("node {node_id} is {status:?} after its operation"));
        }
    }
    Ok(lines)
}

/// Waits until all replicas are ready and the pool is at its target size, then collects the data
/// for the invariant checks.
async fn collect(host: &Host, replicas: &mut Group) -> Result<Evidence, ChaosError> {
    // The delay lets a replica that has just reached the last crash point finish exiting.
    host.clock.sleep(Duration::from_millis(200)).await;
    while let Some(index) = replicas.ended() {
        replicas.start_replica(index)?;
    }
    replicas.wait_all_ready(LIMIT).await?;
    let (client, cloud) = (replicas.client()?, replicas.cloud_address());
    let fleet = async || {
        Ok::<_, ChaosError>(Evidence {
            pools: Some(group::pools(&client).await?),
            instances: Some(group::instances(&client).await?),
            machines: Some(cloud::machines(host, &cloud).await.map_err(tool_error(CLOUD))?),
            ..Evidence::default()
        })
    };
    let converged = until(host, "fleet convergence", LIMIT, || async {
        let evidence = fleet().await.map_err(|error| error.to_string())?;
        let leaks = invariants::NothingLeaks.check(&evidence);
        if leaks.verdict() == Verdict::Held { Ok(evidence) } else { Err(format!("{leaks:?}")) }
    });
    let evidence = match converged.await {
        Ok(evidence) => evidence,
        // A timeout is ignored here. If the fleet never converges, the `nothing-leaks` invariant
        // reports how the cloud's instances differ from the expected ones.
        Err(_) => fleet().await?,
    };
    Ok(Evidence {
        outside_orders: [ORPHAN.to_owned()].into(),
        journals: group::journals(replicas).await?,
        states: group::sample_states(host, replicas).await,
        ledger: Some(cloud::ledger(host, &cloud).await.map_err(tool_error(CLOUD))?),
        receipts: Some(cloud::receipts(host, &cloud).await.map_err(tool_error(CLOUD))?),
        ..evidence
    })
}

const CLOUD: &str = "the fake cloud";

/// Summarizes what the fake cloud and its agents recorded. `machine` is the machine under test.
fn effects(ledger: &[AuditLogEntry], receipts: &[Receipt], machine: &str) -> Effects {
    let of_machine = || ledger.iter().filter(|entry| entry.instance_id.as_deref() == Some(machine));
    let launch = of_machine().find(|entry| entry.effect == Effect::Created);
    let launch_key = launch.and_then(|entry| entry.idempotency_key.as_ref());
    // Restarts and host repairs are counted from the cloud's audit log: they are the leader's POST
    // requests for the machine, other than its launch.
    let repairs = of_machine().filter(|entry| {
        entry.method == "POST"
            && entry.session.is_some_and(|session| session > 0)
            && entry.idempotency_key.as_ref() != launch_key
    });
    let requests: BTreeSet<_> =
        repairs.map(|entry| entry.idempotency_key.as_ref().ok_or(entry.seq)).collect();
    Effects {
        launches: ledger.iter().filter(|entry| entry.effect == Effect::Created).count(),
        is_terminated: of_machine().any(cloud::is_terminated_by_navarch),
        commands: receipts.iter().map(|receipt| receipt.executions).sum(),
        provider_repairs: requests.len(),
    }
}
