//! Executes timeline steps on a [`Scene`].

use std::sync::Arc;

use navarch_fleet::{Node, SchedulingState};
use navarch_health::Policy;
use navarch_host::SharedRng;
use navarch_proto::fleet::{
    CordonNode, DrainNode, PausePool, RecordPoolMetrics, ScalePool, UncordonNode, proposal::Kind,
};
use navarch_store::ProposeError;

use super::Scene;
use crate::{
    scenario::step::{CapacityOutage, Choice, Failure, Step},
    world::cloud::Cloud,
};

/// The reason recorded in the event log for a scenario's operator actions.
const REASON: &str = "by the scenario";

impl Scene {
    /// Executes a step. Returns a description of the result, or an error message.
    pub(crate) async fn act(&self, step: &Step) -> Result<String, String> {
        let now_ms = self.replica.store.log_time_ms();
        match step {
            Step::Load(load) => {
                let now_ms = self.replica.store.clock().wall_ms();
                self.agents.loads.begin(&load.pool, (load.to, load.over_ms), now_ms);
                self.work.lock().end(&load.pool);
                Ok(String::new())
            }
            Step::Work(work) => {
                self.work.lock().begin(work, self.now_ms);
                Ok(String::new())
            }
            Step::Queue(queue) => {
                let record = RecordPoolMetrics {
                    pool: queue.pool.clone(),
                    pending_jobs: queue.pending,
                    queue_depth: queue.depth,
                    utilization: None,
                    ttl_ms: queue.ttl_ms,
                };
                self.submit(Kind::RecordPoolMetrics(record)).await
            }
            Step::Fail(choice, failure) => Ok(self.fail(choice, failure)),
            Step::Revive(choice) => Ok(self.revive(choice)),
            Step::CapacityOutage(outage) => self.set_capacity_outage(outage, true),
            Step::CapacityOutageEnds(outage) => self.set_capacity_outage(outage, false),
            Step::CloudFault { provider, fault } => {
                self.cloud(provider)?.set_fault(*fault);
                Ok(String::new())
            }
            Step::Cordon(choice) => self.cordon(choice).await,
            Step::Drain(choice, deadline_ms) => {
                let until_ms = if *deadline_ms == 0 { 0 } else { now_ms + deadline_ms };
                self.drain(choice, until_ms).await
            }
            Step::Uncordon(choice) => self.uncordon(choice, true).await,
            Step::ClearFaults(choice) => self.uncordon(choice, false).await,
            Step::Scale { pool, nodes, hold_ms } => {
                let hold_until_ms = now_ms.saturating_add(*hold_ms);
                let (pool, target) = (pool.clone(), *nodes);
                let scale = ScalePool { pool, target, hold_until_ms, ..Default::default() };
                self.submit(Kind::ScalePool(scale)).await
            }
            Step::Pause { pool, resumes } => {
                let pause = PausePool {
                    pool: pool.clone(),
                    paused: !resumes,
                    reason: REASON.to_owned(),
                    ..PausePool::default()
                };
                self.submit(Kind::PausePool(pause)).await
            }
            Step::Apply(config, force) => {
                Policy::compile(&config.fleet.policy_yaml, 0).map_err(|error| error.to_string())?;
                self.apply(&config.fleet, *force).await.map_err(|error| error.to_string())?;
                Ok(String::new())
            }
        }
    }

    /// Submits a timeline step's proposal to the control plane, and returns an empty result
    /// description.
    async fn submit(&self, kind: Kind) -> Result<String, String> {
        self.propose(kind).await.map(|_| String::new()).map_err(error_message)
    }

    async fn cordon(&self, choice: &Choice) -> Result<String, String> {
        let ids = self.choose(choice, |node| node.scheduling_state == SchedulingState::Active);
        let cordon = |node_id| {
            let reason = REASON.to_owned();
            Kind::CordonNode(CordonNode { node_id, reason, ..CordonNode::default() })
        };
        self.propose_each(ids, cordon).await
    }

    async fn drain(&self, choice: &Choice, deadline_ms: u64) -> Result<String, String> {
        let drain = |node_id| {
            let reason = REASON.to_owned();
            Kind::DrainNode(DrainNode { node_id, reason, deadline_ms, ..DrainNode::default() })
        };
        self.propose_each(self.choose(choice, is_in_service), drain).await
    }

    async fn uncordon(&self, choice: &Choice, keep_verdict: bool) -> Result<String, String> {
        let ids = self.choose(choice, |node| {
            let is_out = node.scheduling_state != SchedulingState::Active || node.health.latched;
            !node.is_gone() && if keep_verdict { node.operator_hold().is_some() } else { is_out }
        });
        let uncordon = |node_id| {
            let reason = REASON.to_owned();
            Kind::UncordonNode(UncordonNode {
                node_id,
                reason,
                keep_verdict,
                ..UncordonNode::default()
            })
        };
        self.propose_each(ids, uncordon).await
    }

    fn fail(&self, choice: &Choice, failure: &Failure) -> String {
        let well = |node: &Node| {
            is_in_service(node) && self.agents.is_fault_free(node.id.as_str()) == Some(true)
        };
        let ids = self.choose(choice, well);
        let now_ms = self.replica.store.clock().wall_ms();
        let fleet = self.fleet();
        for id in &ids {
            self.agents.fail(id, failure, now_ms);
            if *failure == Failure::Vanish
                && let Some(node) = fleet.node(id)
                && let Some(cloud) = self.clouds.get(&*node.provider)
            {
                cloud.vanish(id);
            }
        }
        ids.join(", ")
    }

    fn revive(&self, choice: &Choice) -> String {
        let faulty = |node: &Node| self.agents.is_fault_free(node.id.as_str()) == Some(false);
        let ids = self.choose(choice, faulty);
        let now_ms = self.replica.store.clock().wall_ms();
        ids.iter().for_each(|id| self.agents.revive(id, now_ms));
        ids.join(", ")
    }

    fn set_capacity_outage(&self, outage: &CapacityOutage, dry: bool) -> Result<String, String> {
        let CapacityOutage { provider, instance_type } = outage;
        self.cloud(provider)?.set_capacity_outage(instance_type.as_deref(), dry);
        Ok(String::new())
    }

    fn cloud(&self, provider: &str) -> Result<&Arc<Cloud>, &'static str> {
        self.clouds
            .get(provider)
            .ok_or("the timeline step names a provider that is not in the scenario")
    }

    /// Randomly selects nodes of a pool from those that match the predicate.
    fn choose(&self, choice: &Choice, passes: impl Fn(&Node) -> bool) -> Vec<String> {
        let fleet = self.fleet();
        let nodes = fleet.nodes_in_pool(&choice.pool).filter(|node| passes(node));
        let ids = nodes.map(|node: &Arc<Node>| node.id.as_str().to_owned()).collect();
        draw(&self.rng, ids, choice)
    }

    async fn propose_each(
        &self,
        ids: Vec<String>,
        kind: impl Fn(String) -> Kind,
    ) -> Result<String, String> {
        for id in &ids {
            self.propose(kind(id.clone())).await.map_err(error_message)?;
        }
        Ok(ids.join(", "))
    }
}

/// Randomly selects the number of candidates that `choice` specifies. The result is deterministic
/// for a given seed and candidate list.
pub(crate) fn draw(rng: &SharedRng, mut candidates: Vec<String>, choice: &Choice) -> Vec<String> {
    let wanted = choice.count.of(candidates.len());
    let mut drawn: Vec<_> =
        (0..wanted).map(|_| candidates.swap_remove(rng.below(candidates.len()))).collect();
    drawn.sort_unstable();
    drawn
}

/// Returns whether the node is active or cordoned, and not lost.
fn is_in_service(node: &Node) -> bool {
    let at_work = match node.scheduling_state {
        SchedulingState::Active | SchedulingState::Cordoned => true,
        SchedulingState::Draining(_) | SchedulingState::Terminated => false,
    };
    at_work && !node.is_lost()
}

fn error_message(error: ProposeError) -> String {
    error.to_string()
}
