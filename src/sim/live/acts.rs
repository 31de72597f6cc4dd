//! Executes timeline steps on a [`LiveScene`].

use std::collections::BTreeMap;

use navarch_client::rpc::{PausePool, ReportPoolMetrics, ScalePool};
use navarch_config::format_millis;
use navarch_fake_cloud::agents::NodeFault;
use navarch_proto::api::{
    ListNodesRequest, NodeCommandType, NodeInfo, NodeStatus, PausePoolRequest,
    ReportPoolMetricsRequest, ScalePoolRequest,
};

use super::{configuration::is_simulated, operator::REASON, scene::LiveScene};
use crate::{
    error::SimError,
    scenario::step::{CapacityOutage, Choice, Failure, Step},
    scene::acts::draw,
};

impl LiveScene<'_> {
    /// Executes a step. Returns a description of the result, or an error message.
    pub(super) async fn act(&mut self, step: &Step) -> Result<String, String> {
        match step {
            Step::Load(load) => {
                self.clouds.loads.begin(&load.pool, (load.to, load.over_ms), self.clock.wall_ms());
                Ok(String::new())
            }
            Step::Work(_) => return Err("live mode does not support `work`".to_owned()),
            Step::Queue(queue) => {
                let request = ReportPoolMetricsRequest {
                    pool: queue.pool.clone(),
                    pending_jobs: queue.pending,
                    queue_depth: queue.depth,
                    utilization: None,
                    ttl_ms: queue.ttl_ms,
                };
                let call = self.operator.call::<ReportPoolMetrics>("report the metrics", request);
                call.await.map(|_| String::new())
            }
            Step::Fail(choice, failure) => self.fail(choice, failure).await,
            Step::Revive(choice) => self.revive(choice).await,
            Step::CapacityOutage(outage) => self.set_capacity_outage(outage, true),
            Step::CapacityOutageEnds(outage) => self.set_capacity_outage(outage, false),
            Step::CloudFault { provider, fault } => match self.clouds.of(provider) {
                Some(cloud) => {
                    cloud.set_fault(*fault).map(|()| String::new()).map_err(SimError::from)
                }
                None => Ok(String::new()),
            },
            Step::Cordon(choice) => self.issue_command(choice, NodeCommandType::Cordon, None).await,
            Step::Drain(choice, deadline_ms) => {
                let deadline = Some(("deadline", format_millis(*deadline_ms)));
                self.issue_command(choice, NodeCommandType::Drain, deadline).await
            }
            Step::Uncordon(choice) => self.uncordon(choice, "keep_verdict").await,
            Step::ClearFaults(choice) => self.uncordon(choice, "clear_faults").await,
            Step::Scale { pool, nodes, hold_ms } => self.scale(pool, *nodes, *hold_ms).await,
            Step::Pause { pool, resumes } => {
                let request = PausePoolRequest {
                    name: pool.clone(),
                    paused: !resumes,
                    reason: REASON.to_owned(),
                    ..Default::default()
                };
                let paused = self.operator.call::<PausePool>("pause the pool", request).await;
                paused.map(|_| String::new())
            }
            Step::Apply(config, force) => self.apply(config, *force).await.map(|()| String::new()),
        }
        .map_err(|error: SimError| error.to_string())
    }

    async fn scale(&self, pool: &str, nodes: u32, hold_ms: u64) -> Result<String, SimError> {
        let (name, hold_ms) = (pool.to_owned(), Some(hold_ms));
        let request = ScalePoolRequest { name, nodes, hold_ms, ..Default::default() };
        self.operator.call::<ScalePool>("scale the pool", request).await.map(|_| String::new())
    }

    async fn uncordon(&self, choice: &Choice, parameter: &str) -> Result<String, SimError> {
        let parameter = Some((parameter, "true".to_owned()));
        self.issue_command(choice, NodeCommandType::Uncordon, parameter).await
    }

    async fn issue_command(
        &self,
        choice: &Choice,
        kind: NodeCommandType,
        parameter: Option<(&str, String)>,
    ) -> Result<String, SimError> {
        let needs_cordon = matches!(parameter, Some(("keep_verdict", _)));
        let is_cordoned = |node: &NodeInfo| node.holds.iter().any(|hold| hold.owner == "operator");
        let is_meant =
            |node: &NodeInfo| is_affected_by(node, kind) && (!needs_cordon || is_cordoned(node));
        let chosen = self.choose(choice, is_meant).await?;
        let ids: Vec<_> = chosen.into_keys().collect();
        self.operator.issue_command(&ids, kind, parameter).await?;
        Ok(ids.join(", "))
    }

    async fn fail(&self, choice: &Choice, failure: &Failure) -> Result<String, SimError> {
        let well = |node: &NodeInfo| {
            is_in_service(node)
                && self.clouds.is_fault_free(&node.provider, &node.node_id) == Some(true)
        };
        let chosen = self.choose(choice, well).await?;
        for (id, provider) in &chosen {
            let Some(cloud) = self.clouds.of(provider) else { continue };
            match failure {
                Failure::Silent => cloud.silence(id).await?,
                Failure::Vanish => cloud.vanish(id).await?,
                Failure::Xid(code, _) => {
                    self.clouds
                        .set_node_fault(id, NodeFault { xid: Some(*code), failing_check: None });
                }
                Failure::Check(name) => {
                    let failing_check = Some(name.clone());
                    self.clouds.set_node_fault(id, NodeFault { failing_check, xid: None });
                }
            }
        }
        Ok(joined(&chosen))
    }

    async fn revive(&self, choice: &Choice) -> Result<String, SimError> {
        let faulty = |node: &NodeInfo| {
            self.clouds.is_fault_free(&node.provider, &node.node_id) == Some(false)
        };
        let chosen = self.choose(choice, faulty).await?;
        for (id, provider) in &chosen {
            self.clouds.set_node_fault(id, NodeFault::default());
            if let Some(cloud) = self.clouds.of(provider) {
                cloud.revive(id).await?;
            }
        }
        Ok(joined(&chosen))
    }

    fn set_capacity_outage(&self, outage: &CapacityOutage, dry: bool) -> Result<String, SimError> {
        // The provider's fake cloud always exists, because the scenario parser validates provider
        // names.
        if let Some(cloud) = self.clouds.of(&outage.provider) {
            cloud.set_capacity_outage(outage.instance_type.as_deref(), dry)?;
        }
        Ok(String::new())
    }

    /// Randomly selects nodes of a pool from those that match the predicate. Returns a map from
    /// node ID to provider.
    async fn choose(
        &self,
        choice: &Choice,
        passes: impl Fn(&NodeInfo) -> bool,
    ) -> Result<BTreeMap<String, String>, SimError> {
        let request = ListNodesRequest { pool: choice.pool.clone(), ..ListNodesRequest::default() };
        let mut providers = eligible(self.operator.nodes(request).await?, passes);
        let drawn = draw(&self.rng, providers.keys().cloned().collect(), choice);
        providers.retain(|id, _| drawn.contains(id));
        Ok(providers)
    }
}

/// Returns the simulated nodes that match the predicate, with their providers. Real nodes are
/// excluded because they may belong to a pool of the same name.
fn eligible(nodes: Vec<NodeInfo>, passes: impl Fn(&NodeInfo) -> bool) -> BTreeMap<String, String> {
    let nodes = nodes.into_iter().filter(|node| is_simulated(node) && passes(node));
    nodes.map(|node| (node.node_id, node.provider)).collect()
}

fn joined(nodes: &BTreeMap<String, String>) -> String {
    nodes.keys().map(String::as_str).collect::<Vec<_>>().join(", ")
}

/// Returns whether the node is active, cordoned or unhealthy, and not lost.
fn is_in_service(node: &NodeInfo) -> bool {
    let at_work = match node.status() {
        NodeStatus::Active | NodeStatus::Cordoned | NodeStatus::Unhealthy => true,
        NodeStatus::Draining | NodeStatus::Terminated | NodeStatus::Unknown => false,
    };
    at_work && !node.lost
}

/// Returns whether a command of this kind would change the node's state.
fn is_affected_by(node: &NodeInfo, kind: NodeCommandType) -> bool {
    match kind {
        NodeCommandType::Cordon => {
            matches!(node.status(), NodeStatus::Active | NodeStatus::Unhealthy)
        }
        NodeCommandType::Drain => is_in_service(node),
        NodeCommandType::Uncordon => matches!(
            node.status(),
            NodeStatus::Cordoned | NodeStatus::Draining | NodeStatus::Unhealthy
        ),
        NodeCommandType::Unknown | NodeCommandType::RunDiagnostic | NodeCommandType::Terminate => {
            false
        }
    }
}

#[cfg(test)]
mod tests {
    use navarch_proto::api::NodeMetadata;

    use super::*;
    use crate::live::configuration::SIMULATED;

    #[test]
    fn live_scenario_steps_select_only_simulated_nodes() {
        let node = |id: &str, labels: &[(&str, &str)]| NodeInfo {
            node_id: id.to_owned(),
            provider: "cloud".to_owned(),
            status: NodeStatus::Active.into(),
            pool: "training".to_owned(),
            metadata: Some(NodeMetadata {
                labels: labels
                    .iter()
                    .map(|&(key, value)| (key.to_owned(), value.to_owned()))
                    .collect(),
                ..NodeMetadata::default()
            }),
            ..NodeInfo::default()
        };
        let nodes = || {
            vec![
                node("simulated", &[("pool", "training"), (SIMULATED, "true")]),
                node("on-premises", &[("pool", "training")]),
                node("no-simulation", &[(SIMULATED, "false")]),
                NodeInfo { metadata: None, ..node("silent", &[]) },
            ]
        };
        for kind in [NodeCommandType::Cordon, NodeCommandType::Drain] {
            let chosen = eligible(nodes(), |node| is_affected_by(node, kind));
            assert_eq!(joined(&chosen), "simulated");
        }
        assert_eq!(joined(&eligible(nodes(), |_| false)), "");
    }
}
