use std::{collections::BTreeMap, sync::Arc, time::Duration};

use async_trait::async_trait;
use navarch_analysis::{Decision, Obstacle, decide};
use navarch_fleet::{FleetState, Gate, LogTime, Node, Step};
use navarch_store::leader::{Controller, LeaderSession, Report};

use crate::{provider::providers::Providers, scheduler::schedulers::Schedulers};

/// The interval between queries. An answer counts for ten seconds.
const PERIOD: Duration = Duration::from_secs(4);
/// How long one run may query the providers.
const PASS_TIMEOUT: Duration = Duration::from_secs(4);

/// The controller that confirms that a lost node's machine is powered off, and so has no job to wait
/// for. It asks only about machines that the provider has listed as stopped.
pub(crate) struct Power {
    pub(crate) providers: Arc<Providers>,
    pub(crate) schedulers: Schedulers,
}

/// Returns whether the next step of a lost node's operation depends on the node's work.
fn depends_on_work(gate: &mut Gate<'_>, node: &Node) -> bool {
    let Some(operation) = node.operation().filter(|_| node.is_lost()) else { return false };
    match decide(gate, node, None) {
        Decision::Nothing => false,
        Decision::Act { .. } => true,
        Decision::Wait(wait) => match wait.on {
            // The provider has yet to be called.
            Obstacle::Result => {
                matches!(operation.step(), Some(Step::Restart | Step::RepairHost))
                    && !operation.is_confirmed
            }
            Obstacle::Gate(_) => false,
            _ => true,
        },
    }
}

impl Power {
    /// Asks the provider whether the node's machine is powered off.
    async fn is_off(&self, fleet: &FleetState, node: &Node) -> Option<bool> {
        let instance = fleet.instance_of(node)?;
        let provider = self.providers.get(fleet, instance.provider.as_str()).ok()?;
        let machine = instance.provider_ref.as_ref()?.as_str();
        if !provider.is_stopped(machine) {
            return None;
        }
        provider.record_retry_after(provider.acquire().await.get(machine).await).ok()??;
        Some(provider.is_stopped(machine))
    }
}

#[async_trait]
impl Controller for Power {
    fn name(&self) -> &'static str {
        "power"
    }

    fn period(&self, _: &FleetState, _: u64) -> Duration {
        PERIOD
    }

    async fn reconcile(&mut self, leader: &LeaderSession) -> Report {
        let (fleet, now) = (leader.view().fleet, LogTime::from_ms(leader.now_ms()));
        let nodes: Vec<_> = {
            let mut gate = fleet.gate(now);
            let lost = fleet.inactive_nodes().filter(|node| node.is_lost());
            lost.filter(|node| {
                depends_on_work(&mut gate, node)
                    || self.schedulers.awaits_power_state(&fleet, node, now)
            })
            .collect()
        };
        let mut answers = BTreeMap::new();
        let queries = async {
            for node in nodes {
                let asked_at = LogTime::from_ms(leader.now_ms());
                if self.is_off(&fleet, node).await == Some(true) {
                    answers.insert(node.number, asked_at);
                }
            }
        };
        // Machines without an answer keep the ordinary wait.
        let _ = leader.store().clock().timeout(PASS_TIMEOUT, queries).await;
        self.schedulers.liveness.witnesses().record_powered_off(answers);
        Report::default()
    }
}
