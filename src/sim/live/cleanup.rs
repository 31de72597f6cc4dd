//! Cleanup after a live run: removes its machines, pools, providers and node records.

use std::time::Duration;

use navarch_client::{
    Failure,
    rpc::{ForgetNode, ScalePool},
};
use navarch_proto::api::{ForgetNodeRequest, ListNodesRequest, NodeStatus, ScalePoolRequest};

use super::{
    configuration::{Applied, SIMULATED},
    operator::{ApplyMode, Operator},
    options::LiveOptions,
};
use crate::error::SimError;

/// Interval between polls for remaining machines.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// How long to wait for all machines to terminate.
const LIMIT: Duration = Duration::from_secs(300);

/// Removes a fleet: scales its pools to zero, waits for all machines to terminate, and applies an
/// empty configuration. This resets the settings to their defaults.
pub(super) async fn clear(
    operator: &Operator,
    applied: &Applied,
    options: &LiveOptions,
) -> Result<(), SimError> {
    operator.apply(&applied.at_zero(), ApplyMode::Plain).await?;
    // Skip pools that are already being removed. They terminate their machines automatically and
    // cannot be scaled.
    for pool in operator.pools().await?.into_iter().filter(|pool| !pool.retiring) {
        let request =
            ScalePoolRequest { name: pool.name, nodes: 0, hold_ms: None, ..Default::default() };
        ignore_not_found(operator.call::<ScalePool>("scale a pool to zero", request).await)?;
    }
    let clock = &options.client.clock;
    let until = clock.now() + LIMIT;
    loop {
        let pools = operator.pools().await?;
        let left: u32 = pools.iter().map(|pool| pool.occupancy).sum();
        if left == 0 {
            break;
        }
        if clock.now() >= until {
            return Err(SimError::NotCleared { left, waited: LIMIT });
        }
        clock.sleep(POLL_INTERVAL).await;
    }
    forget(operator).await?;
    operator.apply(&Applied::nothing(), ApplyMode::Plain).await?;
    Ok(())
}

/// Removes the records of terminated simulated nodes.
async fn forget(operator: &Operator) -> Result<(), SimError> {
    let status = NodeStatus::Terminated.into();
    let labels = [(SIMULATED.to_owned(), "true".to_owned())].into();
    let request = ListNodesRequest { status, labels, ..ListNodesRequest::default() };
    for node in operator.nodes(request).await? {
        let request = ForgetNodeRequest { node_id: node.node_id };
        // The node may already be gone, because the replica group also removes terminated nodes
        // automatically.
        ignore_not_found(operator.call::<ForgetNode>("forget a node", request).await)?;
    }
    Ok(())
}

/// Treats a "not found" error as success.
fn ignore_not_found<T>(called: Result<T, SimError>) -> Result<(), SimError> {
    match called {
        Ok(_) => Ok(()),
        Err(SimError::Call { source, .. }) if source.failure() == Failure::NotFound => Ok(()),
        Err(error) => Err(error),
    }
}
