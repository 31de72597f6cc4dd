use std::{sync::Arc, time::Duration};

use navarch_client::{
    CallError, CallOptions, Client,
    rpc::{AckCommand, GetCommand, IssueCommand, PollCommands},
};
use navarch_host::{Clock, TaskHandle};
use navarch_proto::api;

use super::{
    error::Error,
    heartbeats::{node_id, register},
    load::{Load, Schedule, Spacing},
    report::Outcome,
    target::Target,
};

/// Maximum number of commands in flight. Further commands are queued, and the wait counts toward
/// their latency.
const COMMANDS: usize = 64;
/// Timeout of an agent's long poll for commands.
const POLL: Duration = Duration::from_secs(30);
/// Delay after a failed poll.
const PAUSE: Duration = Duration::from_millis(500);
/// Interval between checks of a command's state.
const CHECK_INTERVAL: Duration = Duration::from_millis(2);
/// Time allowed for the agents to start polling.
const SETTLE: Duration = Duration::from_secs(2);

/// A benchmark of node commands.
#[derive(Debug)]
pub struct Commands {
    /// Number of nodes whose agents poll for commands.
    pub nodes: usize,
    /// Commands per second, sent to the nodes round-robin.
    pub rate: usize,
    /// Duration of the benchmark.
    pub duration: Duration,
    /// HTTP/2 connections to each replica, or `None` for the default.
    pub connections: Option<usize>,
}

impl Commands {
    /// Runs the benchmark.
    pub async fn run(self, target: &Target) -> Result<Outcome, Error> {
        let load = Load::new(target, self.nodes + COMMANDS, self.connections)?;
        let nodes = self.nodes as u64;
        register(&load, nodes).await?;
        let agents = start_agents(&load, nodes, target);
        target.clock.sleep(SETTLE).await;
        let spacing = Spacing { interval: Duration::from_secs(1), parts: self.rate as u64 };
        let schedule =
            Schedule { total: spacing.within(self.duration), spacing, in_flight: COMMANDS };
        load.message(&format!("sending {} commands in {:?}", schedule.total, self.duration));
        let sender = Arc::new(Sender {
            client: load.client().clone(),
            options: load.options().clone(),
            clock: target.clock.clone(),
        });
        let took = load
            .open_loop_of(schedule, move |number| {
                let sender = Arc::clone(&sender);
                async move { sender.send(node_id(number % nodes)).await }
            })
            .await;
        agents.iter().for_each(TaskHandle::abort);
        let report = load.measure().report("commands", self.nodes, took);
        Ok(load.outcome(report))
    }
}

/// Starts one simulated agent per node. Each agent polls for commands and acknowledges them
/// immediately.
fn start_agents(load: &Load, nodes: u64, target: &Target) -> Vec<TaskHandle> {
    let agents = (0..nodes).map(|number| {
        let (client, clock, stop) =
            (load.client().clone(), target.clock.clone(), load.stop().clone());
        target.spawner.spawn("bench agent", async move {
            stop.run_until_cancelled(acknowledge_commands(&client, &clock, &node_id(number))).await;
        })
    });
    agents.collect()
}

async fn acknowledge_commands(client: &Client, clock: &Clock, node: &str) {
    let options = CallOptions::within(POLL);
    loop {
        let request = api::PollCommandsRequest { node_id: node.to_owned() };
        let Ok(answer) = client.call::<PollCommands>(request, &options).await else {
            clock.sleep(PAUSE).await;
            continue;
        };
        for command in answer.message.commands {
            let acknowledgement = api::AckCommandRequest {
                node_id: node.to_owned(),
                command_id: command.command_id,
                result: api::CommandResult::Succeeded.into(),
                output: "done".to_owned(),
                error: String::new(),
                could_not_run: false,
                has_begun: false,
            };
            // Errors are ignored, because an unacknowledged command is redelivered.
            let _ = client.call::<AckCommand>(acknowledgement, &options).await;
        }
    }
}

struct Sender {
    client: Client,
    options: CallOptions,
    clock: Clock,
}

impl Sender {
    /// Issues a command and polls until it has finished.
    async fn send(&self, node_id: String) -> Result<(), CallError> {
        let command_type = api::NodeCommandType::RunDiagnostic.into();
        let request =
            api::IssueCommandRequest { node_id, command_type, parameters: Default::default() };
        let issued = self.client.call::<IssueCommand>(request, &self.options).await?;
        loop {
            let request = api::GetCommandRequest { command_id: issued.message.command_id.clone() };
            let answer = self.client.call::<GetCommand>(request, &self.options).await?;
            let command = answer.message.command.unwrap_or_default();
            if command.finished_at.is_some() {
                return Ok(());
            }
            self.clock.sleep(CHECK_INTERVAL).await;
        }
    }
}
