//! Collects each replica's event log and state through the API, for the invariant checks.

use std::{collections::BTreeMap, time::Duration};

use futures::future::{join_all, try_join_all};
use navarch_client::{
    CallOptions, Client,
    rpc::{GetFleetStatus, ListInstances, ListPools},
};
use navarch_proto::api;

use crate::{
    checkers::states::AppliedState, error::ChaosError, host::Host, load::journal, members::Members,
    wait::until,
};

/// Timeout for each API call.
const LIMIT: Duration = Duration::from_secs(25);
/// Timeout for all replicas to reach the same applied index.
const SETTLE_LIMIT: Duration = Duration::from_secs(30);
/// Maximum number of times to sample the replicas' state hashes while writes continue. Only hashes
/// from the same log index can be compared.
const STATE_SAMPLES: usize = 40;

/// Reads each replica's retained event log. All replicas must be serving.
///
/// # Errors
///
/// Fails if an event log cannot be read.
pub async fn journals(
    group: &impl Members,
) -> Result<BTreeMap<String, Vec<api::FleetEvent>>, ChaosError> {
    let read = (0..group.count()).map(|index| async move {
        let events = journal(&group.client_of(index), 0).await?;
        Ok::<_, ChaosError>((group.name(index).to_owned(), events))
    });
    Ok(try_join_all(read).await?.into_iter().collect())
}

/// Waits until all replicas have the same applied index, and returns their states. Writes must have
/// stopped.
///
/// # Errors
///
/// Fails if the indices do not converge within 30 seconds.
pub async fn equal_states(
    host: &Host,
    group: &impl Members,
) -> Result<Vec<AppliedState>, ChaosError> {
    until(host, "convergence of all replicas on the same applied index", SETTLE_LIMIT, || async {
        let states = states(group).await.into_iter().collect::<Result<Vec<_>, _>>()?;
        let equal = states.windows(2).all(|pair| pair[0].index == pair[1].index);
        if equal { Ok(states) } else { Err(format!("{states:?}")) }
    })
    .await
}

/// Samples the replicas' state hashes repeatedly, to obtain hashes from the same log index although
/// the controllers keep writing.
pub async fn sample_states(host: &Host, group: &impl Members) -> Vec<AppliedState> {
    let mut seen = Vec::new();
    for _ in 0..STATE_SAMPLES {
        let round: Vec<_> = states(group).await.into_iter().flatten().collect();
        let is_same_index = round.windows(2).all(|pair| pair[0].index == pair[1].index);
        let compares_all = is_same_index && round.len() == group.count();
        seen.extend(round);
        // Sampling stops once all replicas report the same log index, because each sample makes
        // them hash their whole state, which grows under load.
        if compares_all {
            break;
        }
        host.clock.sleep(Duration::from_millis(50)).await;
    }
    seen
}

async fn states(group: &impl Members) -> Vec<Result<AppliedState, String>> {
    let state = |index| async move { state(group.name(index), &group.client_of(index)).await };
    join_all((0..group.count()).map(state)).await
}

/// Returns the applied index and state hash of the replica that `client` is connected to.
async fn state(replica: &str, client: &Client) -> Result<AppliedState, String> {
    let options = CallOptions { stale: true, ..CallOptions::within(LIMIT) };
    let request = api::GetFleetStatusRequest { include_state_hash: true };
    let answer = client.call::<GetFleetStatus>(request, &options).await;
    let status = answer.map_err(|error| error.to_string())?.message;
    let (index, hash) = (status.applied_index, status.state_hash);
    Ok(AppliedState { replica: replica.to_owned(), index, hash })
}

/// Lists all instance records.
///
/// # Errors
///
/// Fails if the API call fails.
pub async fn instances(client: &Client) -> Result<Vec<api::InstanceInfo>, ChaosError> {
    let request = api::ListInstancesRequest::default();
    let answer = client.call::<ListInstances>(request, &CallOptions::within(LIMIT)).await;
    Ok(answer.map_err(ChaosError::call("list the instances"))?.message.instances)
}

/// Lists all pools.
///
/// # Errors
///
/// Fails if the API call fails.
pub async fn pools(client: &Client) -> Result<Vec<api::PoolInfo>, ChaosError> {
    let request = api::ListPoolsRequest {};
    let answer = client.call::<ListPools>(request, &CallOptions::within(LIMIT)).await;
    Ok(answer.map_err(ChaosError::call("list the pools"))?.message.pools)
}
