//! Handles calls from the simulated agents in place of the control plane's API server.

use std::{sync::Arc, time::Duration};

use navarch_fleet::LogTime;
use navarch_proto::{
    api::{NodeMetrics, RegisterNodeRequest, ReportHealthRequest},
    fleet::{ClearLost, RegisterNode, proposal::Kind},
};
use navarch_store::liveness::interval_hint_ms;

use super::Scene;
use crate::{
    agents::{AgentMessage, acknowledgement},
    error::SimError,
};

impl Scene {
    /// Delivers all agent messages that are due.
    pub(super) async fn deliver_agent_messages(&self) -> Result<(), SimError> {
        let fleet = self.fleet();
        let (settings, nodes) = (Arc::clone(fleet.settings()), fleet.node_count());
        let interval_ms = interval_hint_ms(&settings, nodes);
        let now_ms = self.store.clock().wall_ms();
        for message in self.agents.due_messages(&settings, interval_ms, now_ms) {
            match message {
                AgentMessage::Register(request) => self.register(*request).await,
                AgentMessage::Heartbeat(id, metrics) => {
                    self.heartbeat(&id, &metrics, interval_ms).await?
                }
                AgentMessage::Report(report) => self.report(report).await?,
            }
        }
        // Let the controllers run now, so that simulated jobs see their reaction in the same
        // simulated second. Real controllers react within milliseconds.
        if self.workload.is_some() && self.fleet().last_event_index() != fleet.last_event_index() {
            self.time.advance(Duration::ZERO).await;
        }
        Ok(())
    }

    /// Makes agents execute their pending commands. Every command succeeds, except a repair that
    /// does not fix the fault.
    pub(super) async fn run_agent_commands(&mut self) -> Result<(), SimError> {
        let fleet = self.fleet();
        if let Some(workload) = &mut self.workload {
            let proposals = workload.advance(&fleet, self.start_ms + self.now_ms);
            let has_acted = !proposals.is_empty();
            for (kind, actor) in proposals {
                self.propose_as(kind, actor).await?;
            }
            // An agent reports its health as soon as it has acknowledged a repair.
            return if has_acted { self.deliver_agent_messages().await } else { Ok(()) };
        }
        let nodes =
            fleet.inactive_nodes().filter(|node| self.agents.is_responsive(node.id.as_str()));
        let commands = nodes.flat_map(|node| fleet.open_commands_of(node.id.as_str()));
        for command in commands {
            let helps = command
                .repair()
                .is_none_or(|action| self.agents.repair(command.node_id.as_str(), action));
            let (answer, actor) = acknowledgement(command, helps);
            self.propose_as(answer, actor).await?;
            self.agents.report_now(command.node_id.as_str(), self.start_ms + self.now_ms);
        }
        Ok(())
    }

    /// Registers a node. If the registration is rejected, the agent retries later.
    async fn register(&self, request: RegisterNodeRequest) {
        let id = request.node_id.clone();
        let register = RegisterNode { request: Some(request), ..RegisterNode::default() };
        match self.propose_as(Kind::RegisterNode(register), format!("agent:{id}")).await {
            Ok(_) => {
                let now_ms = self.store.clock().wall_ms();
                self.agents.registered(&id, self.fleet().settings(), now_ms);
            }
            Err(error) => tracing::debug!(node = id, %error, "node registration was rejected"),
        }
    }

    async fn heartbeat(
        &self,
        id: &str,
        metrics: &NodeMetrics,
        interval_ms: u32,
    ) -> Result<(), SimError> {
        let fleet = self.fleet();
        let Some(node) = fleet.node(id) else { return Ok(()) };
        let seen_ms = self.store.log_time_ms();
        self.liveness.record_heartbeat(node.number, seen_ms, Some(metrics), interval_ms);
        if node.is_lost() {
            let clear = ClearLost { node_id: id.to_owned(), seen_ms };
            self.propose_as(Kind::ClearLost(clear), format!("agent:{id}")).await?;
        }
        Ok(())
    }

    async fn report(&self, report: ReportHealthRequest) -> Result<(), SimError> {
        let fleet = self.fleet();
        let Some(node) = fleet.node(&report.node_id) else { return Ok(()) };
        let now_ms = self.store.log_time_ms();
        // Simulated agents never retry a report, so the time is a unique request ID.
        let request_id = now_ms.to_string();
        let now = LogTime::from_ms(now_ms);
        let evaluated = self.judge.evaluate_with_proposal(&fleet, node, &report, now, &request_id);
        let (_, mut verdict) = evaluated.await?;
        verdict.request_id.clear();
        let actor = format!("agent:{}", report.node_id);
        if let Err(error) = self.propose_as(Kind::RecordVerdict(verdict), actor).await {
            tracing::debug!(node = report.node_id, %error, "a health report was rejected");
        }
        Ok(())
    }
}
