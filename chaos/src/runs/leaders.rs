use std::{path::Path, time::Duration};

use clap::Args;
use navarch_client::{
    CallOptions, Client,
    rpc::{GetFleetStatus, RegisterNode},
};
use navarch_config::parse_duration;
use navarch_host::Instant;
use navarch_proto::api;
use serde::Serialize;

use super::{bench::bench, progress};
use crate::{
    error::ChaosError,
    host::Host,
    load::journal,
    proc::{FleetFile, Group, GroupOptions},
    report::Report,
    wait::until,
};

/// Timeout for a replica to become ready or a group to elect a leader. Much longer than either
/// normally takes.
const LIMIT: Duration = Duration::from_secs(60);
/// How long a killed replica stays down.
const DOWNTIME: Duration = Duration::from_secs(3);
/// Number of live nodes for each deliberately silent node. Silent nodes register at the end of the
/// run and never send heartbeats, to prove that loss detection works. This ratio keeps their number
/// below the limit on nodes declared lost per minute.
const NODES_PER_CONTROL_NODE: usize = 20;
/// The run time passed to the process that sends the nodes' heartbeats. It is effectively
/// unlimited, because the test stops that process itself.
const LOAD_DURATION: &str = "24h";

/// Options for `navarch-chaos leaders`.
#[derive(Args, Clone, Copy, Debug)]
pub struct LeadersOptions {
    /// Number of nodes that send heartbeats throughout the run
    #[arg(long, default_value_t = 1_000)]
    pub nodes: usize,
    /// Heartbeat interval; a node is declared lost after three intervals without a heartbeat
    #[arg(long, default_value = "2s", value_parser = parse_duration)]
    pub interval: Duration,
    /// Number of times to pause the leader; each pause lasts five heartbeat intervals, which
    /// exceeds the heartbeat timeout
    #[arg(long, default_value_t = 5)]
    pub freezes: usize,
    /// Duration of the phase that kills leaders
    #[arg(long, default_value = "10m", value_parser = parse_duration)]
    pub kill_for: Duration,
    /// Interval between kills
    #[arg(long, default_value = "20s", value_parser = parse_duration)]
    pub every: Duration,
}

/// The results of `navarch-chaos leaders`.
#[derive(Clone, Debug, Serialize)]
pub struct LeadersReport {
    /// The number of nodes that sent heartbeats.
    pub nodes: usize,
    /// The number of leaders that were paused until well after a new election.
    pub frozen: usize,
    /// The number of leaders killed.
    pub killed: usize,
    /// The number of periods of leadership that the event log records.
    pub sessions: usize,
    /// The number of nodes declared lost although they sent heartbeats.
    pub lost: usize,
    /// The number of nodes that deliberately sent no heartbeats, as an experimental control.
    pub mute: usize,
    /// The number of deliberately silent nodes that were declared lost.
    pub mute_lost: usize,
    /// Violations, such as a live node that was declared lost or a deliberately silent node that
    /// was not.
    pub violations: Vec<String>,
}

/// Pauses and kills leaders while nodes send heartbeats, and checks that no node is declared lost.
///
/// # Errors
///
/// Fails if the run cannot be completed.
pub async fn leaders(
    host: &Host,
    group: GroupOptions,
    options: LeadersOptions,
) -> Result<LeadersReport, ChaosError> {
    let program = group.program.clone();
    let group = Group::start(host, prepared(group, options)).await?;
    let addresses = group.addresses();
    let client = group.client()?;
    let mut run = Run { host, group, client, options, frozen: 0, killed: 0 };
    tokio::select! {
        ended = send_heartbeats(&program, addresses, options) => {
            let problem = match ended {
                Ok(()) => "exited before the run finished".to_owned(),
                Err(error) => error.to_string(),
            };
            Err(ChaosError::Tool { program: "the heartbeat generator".to_owned(), problem })
        }
        report = run.inject_faults() => report,
    }
}

async fn send_heartbeats(
    program: &Path,
    addresses: Vec<String>,
    options: LeadersOptions,
) -> Result<(), ChaosError> {
    let nodes = options.nodes.to_string();
    let interval = format!("{}ms", options.interval.as_millis());
    let arguments =
        ["heartbeats", "--nodes", &nodes, "--interval", &interval, "--duration", LOAD_DURATION];
    bench::<super::bench::Bench>(program, &addresses, &arguments.map(str::to_owned)).await.map(drop)
}

struct Run<'a> {
    host: &'a Host,
    group: Group,
    client: Client,
    options: LeadersOptions,
    frozen: usize,
    killed: usize,
}

impl Run<'_> {
    async fn inject_faults(&mut self) -> Result<LeadersReport, ChaosError> {
        self.registered(self.options.nodes).await?;
        // After this delay, every node has sent at least one heartbeat.
        self.host.clock.sleep(self.options.interval * 2).await;
        while self.frozen < self.options.freezes {
            self.freeze().await?;
        }
        let end = self.host.clock.now() + self.options.kill_for;
        while self.host.clock.now() < end {
            self.kill(self.host.clock.now() + self.options.every).await?;
        }
        // The test waits long enough to notice if the new leader wrongly declares nodes lost.
        self.host.clock.sleep(self.options.interval * 6).await;
        let events = journal(&self.client, 0).await?;
        let count = |kind: &str| events.iter().filter(|event| event.kind == kind).count();
        let last = events.last().map_or(0, |event| event.index);
        let mut report = LeadersReport {
            nodes: self.options.nodes,
            frozen: self.frozen,
            killed: self.killed,
            sessions: count("session-opened"),
            lost: count("node-lost"),
            mute: self.mute(),
            mute_lost: self.mute_lost(last).await?,
            violations: Vec::new(),
        };
        report.violations = report.problems();
        Ok(report)
    }

    async fn registered(&self, nodes: usize) -> Result<(), ChaosError> {
        until(self.host, "the registration of all nodes", LIMIT, || async {
            let request = api::GetFleetStatusRequest::default();
            let options = CallOptions::within(LIMIT);
            let answer = self.client.call::<GetFleetStatus>(request, &options).await;
            let status = answer.map_err(|error| error.to_string())?.message;
            let known: u32 = status.nodes_by_status.values().sum();
            if known as usize == nodes { Ok(()) } else { Err(format!("{known} of {nodes}")) }
        })
        .await
    }

    /// Pauses the leader long enough for another to be elected, then resumes it.
    async fn freeze(&mut self) -> Result<(), ChaosError> {
        let leader = self.group.leader(LIMIT).await?;
        self.group.pause(leader)?;
        self.host.clock.sleep(self.options.interval * 5).await;
        self.group.resume(leader)?;
        self.group.wait_ready(leader, LIMIT).await?;
        self.host.clock.sleep(self.options.interval * 3).await;
        self.frozen += 1;
        progress::print_progress(self.frozen, self.options.freezes, "leaders paused");
        Ok(())
    }

    async fn kill(&mut self, next: Instant) -> Result<(), ChaosError> {
        let leader = self.group.leader(LIMIT).await?;
        self.group.kill(leader).await?;
        self.host.clock.sleep(DOWNTIME).await;
        self.group.restart_and_wait(leader, LIMIT).await?;
        self.killed += 1;
        progress::print_progress(self.killed, 0, "leaders killed");
        self.host.clock.sleep_until(next).await;
        Ok(())
    }

    fn mute(&self) -> usize {
        self.options.nodes.div_ceil(NODES_PER_CONTROL_NODE)
    }

    /// Registers nodes that never send heartbeats, and counts how many are declared lost after
    /// event index `since`.
    async fn mute_lost(&self, since: u64) -> Result<usize, ChaosError> {
        for number in 0..self.mute() {
            let request = api::RegisterNodeRequest {
                node_id: format!("mute-{number}"),
                provider: "bench".to_owned(),
                region: "bench-1".to_owned(),
                zone: "bench-1a".to_owned(),
                ..Default::default()
            };
            let options = CallOptions::within(LIMIT);
            let answer = self.client.call::<RegisterNode>(request, &options).await;
            answer.map_err(ChaosError::call(
                "register a node that sends no heartbeats, to verify loss detection",
            ))?;
        }
        let end = self.host.clock.now() + LIMIT;
        loop {
            let events = journal(&self.client, since).await?;
            let lost = events.iter().filter(|event| event.kind == "node-lost");
            let lost = lost.filter(|event| event.subject.starts_with("node/mute-")).count();
            if lost == self.mute() || self.host.clock.now() >= end {
                return Ok(lost);
            }
            self.host.clock.sleep(self.options.interval).await;
        }
    }
}

fn prepared(group: GroupOptions, options: LeadersOptions) -> GroupOptions {
    let interval_ms = options.interval.as_millis();
    let server = vec![
        format!("heartbeat_interval: {interval_ms}ms"),
        format!("heartbeat_timeout: {}ms", 3 * interval_ms),
    ];
    GroupOptions { fleet: FleetFile { server, sections: String::new() }, ..group }
}

impl LeadersReport {
    fn problems(&self) -> Vec<String> {
        let mut problems = Vec::new();
        if self.lost > 0 {
            problems.push(format!(
                "{} nodes were declared lost although they sent heartbeats",
                self.lost
            ));
        }
        if self.sessions < 1 + self.frozen + self.killed {
            problems.push(format!(
                "only {} leader sessions were opened, so not every fault hit the leader",
                self.sessions
            ));
        }
        if self.mute_lost < self.mute {
            problems.push(format!(
                "of {} nodes without heartbeats, only {} were declared lost, so loss detection \
                 was not verified",
                self.mute, self.mute_lost
            ));
        }
        problems
    }
}

impl Report for LeadersReport {
    fn rows(&self) -> Vec<Vec<String>> {
        let row = |name: &str, value: usize| vec![name.to_owned(), value.to_string()];
        vec![
            row("nodes sending heartbeats", self.nodes),
            row("leaders paused", self.frozen),
            row("leaders killed", self.killed),
            row("sessions", self.sessions),
            row("lost despite heartbeats", self.lost),
            vec!["control nodes lost".to_owned(), format!("{} of {}", self.mute_lost, self.mute)],
        ]
    }

    fn violations(&self) -> &[String] {
        &self.violations
    }
}
