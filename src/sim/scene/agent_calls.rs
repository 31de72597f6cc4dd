//! Delivers the calls of the simulated agents to the API's handlers.

use std::{fmt::Display, sync::Arc, time::Duration};

use navarch_proto::{
    api::{HeartbeatRequest, RegisterNodeRequest},
    fleet::proposal::Kind,
};
use navarch_store::liveness::interval_hint_ms;

use super::Scene;
use crate::{
    error::SimError,
    world::agents::{AgentMessage, acknowledgement},
};

impl Scene {
    /// Delivers all agent messages that are due.
    pub(super) async fn deliver_agent_messages(&self) {
        let fleet = self.fleet();
        let (settings, last_event) = (Arc::clone(fleet.settings()), fleet.last_event_index());
        let interval_ms = interval_hint_ms(&settings, fleet.node_count());
        // Drop the fleet state before the calls, so that the state machine need not copy it.
        drop(fleet);
        let now_ms = self.replica.store.clock().wall_ms();
        for message in self.agents.due_messages(&settings, interval_ms, now_ms) {
            match message {
                AgentMessage::Register(request) => self.register(*request).await,
                AgentMessage::Heartbeat(node_id, metrics) => {
                    let request =
                        HeartbeatRequest { node_id, metrics: Some(metrics), ..Default::default() };
                    is_accepted(self.replica.api.heartbeat(request).await);
                }
                AgentMessage::Report(report) => {
                    is_accepted(self.replica.api.report_health(report).await);
                }
            }
        }
        // Let the controllers run now, so that simulated jobs see their reaction in the same
        // simulated second. Real controllers react within milliseconds.
        if self.workload.is_some() && self.fleet().last_event_index() != last_event {
            self.time.advance(Duration::ZERO).await;
        }
    }

    /// Makes agents execute their pending commands. Every command succeeds, except a repair that
    /// does not fix the fault.
    pub(super) async fn run_agent_commands(&mut self) -> Result<(), SimError> {
        let fleet = self.fleet();
        if let Some(workload) = &mut self.workload {
            let requests = workload.advance(&fleet, self.start_ms + self.now_ms);
            let has_acted = !requests.acknowledgments.is_empty() || !requests.uncordons.is_empty();
            for request in requests.acknowledgments {
                is_accepted(self.replica.api.ack_command(request).await);
            }
            for uncordon in requests.uncordons {
                self.propose(Kind::UncordonNode(uncordon)).await?;
            }
            // An agent reports its health as soon as it has acknowledged a repair.
            if has_acted {
                self.deliver_agent_messages().await;
            }
            return Ok(());
        }
        let nodes =
            fleet.inactive_nodes().filter(|node| self.agents.is_responsive(node.id.as_str()));
        let commands = nodes.flat_map(|node| fleet.open_commands_of(node.id.as_str()));
        for command in commands {
            let helps = command
                .repair()
                .is_none_or(|action| self.agents.repair(command.node_id.as_str(), action));
            is_accepted(self.replica.api.ack_command(acknowledgement(command, helps)).await);
            self.agents.report_now(command.node_id.as_str(), self.start_ms + self.now_ms);
        }
        Ok(())
    }

    /// Registers a node. If the registration is rejected, the agent retries later.
    async fn register(&self, request: RegisterNodeRequest) {
        let id = request.node_id.clone();
        if is_accepted(self.replica.api.register_node(request).await) {
            self.agents.registered(
                &id,
                self.fleet().settings(),
                self.replica.store.clock().wall_ms(),
            );
        }
    }
}

/// Returns whether a call has succeeded, and logs its error otherwise, as an agent does.
fn is_accepted<T>(response: Result<T, impl Display>) -> bool {
    response.inspect_err(|error| tracing::debug!(%error, "an agent's call was rejected")).is_ok()
}
