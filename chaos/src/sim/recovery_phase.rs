use std::{cell::RefCell, collections::BTreeMap, time::Duration};

use navarch_client::rpc::ListPools;
use navarch_proto::api::{ListPoolsRequest, PoolInfo};

use super::{cloud::CloudModel, replica::MAXIMA, trace::Trace};
use crate::{error::ChaosError, host::Host, operator::Operator, wait::until};

/// Timeout for the fleet to converge. Backoffs after capacity errors last minutes, and Navarch
/// waits over a minute before it treats an instance missing from the cloud's list as terminated.
const LIMIT: Duration = Duration::from_secs(400);
/// How long to wait for circuit breakers to close automatically, slightly longer than the recovery
/// period that they require.
const BREAKER_TIMEOUT: Duration = Duration::from_secs(25);
/// Interval between polls.
const PAUSE: Duration = Duration::from_millis(500);

/// The second phase of a simulation, in which no faults are active and every pool must reach its
/// target.
pub(super) struct RecoveryPhase<'a> {
    pub(super) host: &'a Host,
    pub(super) operator: Operator,
    pub(super) cloud_model: &'a CloudModel,
    pub(super) trace: &'a Trace,
}

impl RecoveryPhase<'_> {
    /// Waits until every pool has its target number of running instances, both in Navarch's records
    /// and in the cloud. Every instance must also have a live agent, because an instance without
    /// one is about to be replaced.
    pub(super) async fn settle(&self) -> Result<(), ChaosError> {
        let begun = self.host.clock.now();
        let last_logged = RefCell::new(String::new());
        until(self.host, "fleet convergence", LIMIT, || async {
            self.host.clock.sleep(PAUSE).await;
            self.operator.uncordon_recovered_nodes().await;
            self.operator.retry_pools().await;
            if self.host.clock.now().since(begun) > BREAKER_TIMEOUT {
                self.operator.close_breakers().await;
            }
            let missing = self.missing().await;
            if let Err(missing) = &missing
                && *missing != *last_logged.borrow()
            {
                self.trace.log(format_args!("not converged yet: {missing}"));
                last_logged.replace(missing.clone());
            }
            missing
        })
        .await
    }

    /// Succeeds if the fleet has converged, and otherwise describes the differences.
    async fn missing(&self) -> Result<(), String> {
        let listed = self.operator.call::<ListPools>(ListPoolsRequest {}).await;
        let pools = listed.ok_or("cannot list the pools")?.pools;
        let running_agents = self.cloud_model.running_agents();
        let mut in_cloud: BTreeMap<String, u32> = BTreeMap::new();
        let mut silent = 0;
        for (machine, pool) in self.cloud_model.live() {
            *in_cloud.entry(pool).or_default() += 1;
            silent += u32::from(!running_agents.contains(&machine));
        }
        let mut missing: Vec<String> = pools
            .iter()
            .filter_map(|pool| unsettled(pool, in_cloud.get(&pool.name).copied().unwrap_or(0)))
            .collect();
        if silent > 0 {
            missing.push(format!("{silent} instances have no running agent"));
        }
        if pools.len() != MAXIMA.len() {
            missing.push(format!("found {} of {} pools", pools.len(), MAXIMA.len()));
        }
        if missing.is_empty() { Ok(()) } else { Err(missing.join("; ")) }
    }
}

/// Describes how a pool differs from its target, or returns `None` if it matches.
fn unsettled(pool: &PoolInfo, in_cloud: u32) -> Option<String> {
    let PoolInfo { name, target, size, running, occupancy, healthy_nodes, .. } = pool;
    let sizes = [*size, *running, *occupancy, *healthy_nodes, in_cloud];
    sizes.iter().any(|size| size != target).then(|| {
        format!(
            "pool {name} has not converged: target {target}, size {size}, running {running}, \
             occupancy {occupancy}, healthy {healthy_nodes}, instances in the cloud \
             {in_cloud}"
        )
    })
}
