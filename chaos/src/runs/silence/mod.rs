//! Disconnects all nodes of a large fleet simultaneously, then reconnects them.
//!
//! | file | purpose |
//! |---|---|
//! | `agents` | simulated agents that use the real heartbeat schedule and client |
//! | `network` | the agents' network, which can be cut |

mod agents;
mod network;

use std::{num::NonZeroUsize, sync::Arc, time::Duration};

use clap::Args;
use navarch_client::{CallOptions, Client, rpc::GetFleetStatus};
use navarch_config::parse_duration;
use navarch_host::Instant;
use navarch_proto::api;
use serde::Serialize;

use self::{agents::Agents, network::AgentNetwork};
use super::progress;
use crate::{
    error::ChaosError,
    host::Host,
    load::journal,
    proc::{FleetFile, Group, GroupOptions},
    report::{Report, millis},
    wait::until,
};

/// Timeout for each wait in the run.
const LIMIT: Duration = Duration::from_secs(120);
/// Target number of heartbeat intervals within which all nodes must reconnect.
const INTERVALS: u32 = 2;
/// Target for the peak heartbeat rate after reconnection, as a multiple of the steady rate.
const MAX_PEAK_RATIO: f64 = 2.0;
/// Number of time buckets per second in which heartbeats are counted.
const TICKS_PER_SECOND: usize = 10;
const STEPS: usize = 4;

/// Options for `navarch-chaos silence`.
#[derive(Args, Clone, Copy, Debug)]
pub struct SilenceOptions {
    /// Number of nodes, each with 8 GPUs
    #[arg(long, default_value_t = 130_000)]
    pub nodes: usize,
    /// Heartbeat interval of each node
    #[arg(long, default_value = "10s", value_parser = parse_duration)]
    pub interval: Duration,
    /// How long all agents are disconnected
    #[arg(long, default_value = "10m", value_parser = parse_duration)]
    pub cut: Duration,
    /// Number of agents per connection; real agents use one each, which needs a file descriptor on
    /// both sides
    #[arg(long, default_value = "200")]
    pub agents_per_connection: NonZeroUsize,
}

/// The results of `navarch-chaos silence`.
#[derive(Clone, Debug, Serialize)]
pub struct SilenceReport {
    /// The number of disconnected nodes.
    pub nodes: usize,
    /// The duration of the partition, in seconds.
    pub cut_s: f64,
    /// Acknowledged heartbeats per second before the partition.
    pub steady_per_s: f64,
    /// The seconds from the start of the partition until the circuit breaker was seen open, or
    /// `None` if it never opened.
    pub breaker_after_s: Option<f64>,
    /// The number of nodes declared lost during the run.
    pub lost: usize,
    /// The number of replacements requested during the run.
    pub replacements: usize,
    /// The number of failed heartbeats, which must be nonzero if the partition worked.
    pub failed: u64,
    /// The number of heartbeats rejected with `not_found`.
    pub forgotten: u64,
    /// The leader's memory before the partition and after reconnection, in MiB.
    pub leader_mib: (u64, u64),
    /// The seconds from the end of the partition until every node had an acknowledged heartbeat.
    pub all_back_s: f64,
    /// The highest number of heartbeats acknowledged in one second after reconnection.
    pub peak_per_s: u64,
    /// The numbers of connections that agents opened before and after the partition.
    pub connections: (u64, u64),
    /// The violations found.
    pub violations: Vec<String>,
}

/// Disconnects and reconnects a large fleet, and measures lost nodes, reconnection time and peak
/// load.
///
/// # Errors
///
/// Fails if the run cannot be completed or some nodes never reconnect.
pub async fn silence(
    host: &Host,
    group: GroupOptions,
    options: SilenceOptions,
) -> Result<SilenceReport, ChaosError> {
    navarch_host::raise_open_files().map_err(ChaosError::system("raise the open file limit"))?;
    let group = Group::start(host, prepared(group, options)).await?;
    let client = group.client()?;
    let network = Arc::new(AgentNetwork::default());
    let agents_host = Host { network: network.clone(), ..host.clone() };
    let agents = Agents::start(&agents_host, &group.addresses(), options).await?;
    progress::print_progress(1, STEPS, "registered");
    let began = host.clock.now() + options.interval;
    host.clock.sleep_until(began + options.interval * 2).await;
    let steady = agents.answered(began, ticks(options.interval * 2));
    let leader = group.leader(LIMIT).await?;
    let before = group.resident_bytes(leader)?;
    progress::print_progress(2, STEPS, "sending heartbeats");

    let cut_at = host.clock.now();
    let connections = network.opened();
    network.cut();
    let breaker = watch_breaker(host, &client, cut_at, cut_at + options.cut).await?;
    progress::print_progress(3, STEPS, "silent");
    let healed = host.clock.now();
    network.heal();
    wait_for_return(host, &agents, &network, healed, options).await?;
    let all_back = host.clock.now().since(healed);
    // This delay lets the leader check for lost nodes once more, in case it would declare a
    // late-reconnecting node lost.
    host.clock.sleep(options.interval * 3).await;
    progress::print_progress(4, STEPS, "back");
    let peak_ratio = agents.answered(healed, ticks(options.interval * 3));
    let (lost, replacements) = count_losses(&client).await?;
    let after = group.resident_bytes(group.leader(LIMIT).await?)?;
    let mut report = SilenceReport {
        nodes: options.nodes,
        cut_s: seconds(options.cut),
        steady_per_s: rate(&steady),
        breaker_after_s: breaker.map(seconds),
        lost,
        replacements,
        failed: agents.failed(),
        forgotten: agents.forgotten(),
        leader_mib: (before >> 20, after >> 20),
        all_back_s: seconds(all_back),
        peak_per_s: busiest_second(&peak_ratio),
        connections: (connections, network.opened() - connections),
        violations: Vec::new(),
    };
    report.violations = report.problems(options.interval);
    Ok(report)
}

/// Waits until every node has had a heartbeat acknowledged after `healed`.
async fn wait_for_return(
    host: &Host,
    agents: &Agents,
    network: &AgentNetwork,
    healed: Instant,
    options: SilenceOptions,
) -> Result<(), ChaosError> {
    let before = network.opened();
    until(host, "reconnection of all nodes", LIMIT + options.interval * 4, || async {
        let (nodes, opened) = (options.nodes, network.opened() - before);
        match agents.silent_since(healed) {
            0 => Ok(()),
            silent => Err(format!(
                "{silent} of {nodes} nodes have not reconnected after {opened} new connections"
            )),
        }
    })
    .await
}

fn prepared(group: GroupOptions, options: SilenceOptions) -> GroupOptions {
    let server = vec![
        format!("heartbeat_interval: {}ms", options.interval.as_millis()),
        "max_registered_nodes: 10000000".to_owned(),
    ];
    GroupOptions { fleet: FleetFile { server, sections: String::new() }, ..group }
}

/// Polls until `end`, and returns how long after `since` a circuit breaker was first seen open.
async fn watch_breaker(
    host: &Host,
    client: &Client,
    since: Instant,
    end: Instant,
) -> Result<Option<Duration>, ChaosError> {
    let mut opened = None;
    while host.clock.now() < end {
        if opened.is_none() && is_stopped(client).await? {
            opened = Some(host.clock.now().since(since));
        }
        host.clock.sleep(Duration::from_millis(500)).await;
    }
    Ok(opened)
}

async fn is_stopped(client: &Client) -> Result<bool, ChaosError> {
    let request = api::GetFleetStatusRequest::default();
    let answer = client.call::<GetFleetStatus>(request, &CallOptions::within(LIMIT)).await;
    let status = answer.map_err(ChaosError::call("read the status"))?.message;
    Ok(status.open_breakers.iter().any(|breaker| breaker.open && breaker.scope == "fleet"))
}

/// Returns the numbers of lost nodes and requested replacements in the event log.
async fn count_losses(client: &Client) -> Result<(usize, usize), ChaosError> {
    let events = journal(client, 0).await?;
    let lost = events.iter().filter(|event| event.kind == "node-lost").count();
    let replacements = events.iter().filter(|event| {
        let replaces = event.changes.iter().any(|change| change.field == "replaces");
        event.kind == "instance-requested" && replaces
    });
    Ok((lost, replacements.count()))
}

fn ticks(duration: Duration) -> usize {
    usize::try_from(duration.as_millis() / agents::TICK.as_millis()).unwrap_or(0)
}

fn rate(ticks: &[u64]) -> f64 {
    let total: u64 = ticks.iter().sum();
    let seconds = ticks.len() as f64 / TICKS_PER_SECOND as f64;
    if seconds > 0.0 { total as f64 / seconds } else { 0.0 }
}

fn busiest_second(ticks: &[u64]) -> u64 {
    ticks.windows(TICKS_PER_SECOND).map(|second| second.iter().sum()).max().unwrap_or(0)
}

fn seconds(duration: Duration) -> f64 {
    millis(duration) / 1_000.0
}

impl SilenceReport {
    fn peak_ratio(&self) -> f64 {
        self.peak_per_s as f64 / self.steady_per_s.max(1.0)
    }

    fn problems(&self, interval: Duration) -> Vec<String> {
        let mut problems = Vec::new();
        let mut expect = |holds: bool, problem: String| {
            if !holds {
                problems.push(problem);
            }
        };
        expect(self.lost == 0, format!("{} nodes were declared lost", self.lost));
        let replaced = self.replacements;
        expect(replaced == 0, format!("{replaced} instances were replaced"));
        expect(
            self.forgotten == 0,
            format!("{} heartbeats failed with `not_found`", self.forgotten),
        );
        // If no heartbeat failed, the partition had no effect and the other results prove nothing.
        expect(self.failed > 0, "no heartbeat failed, so the partition had no effect".to_owned());
        expect(self.breaker_after_s.is_some(), "the breaker never opened".to_owned());
        let most_s = seconds(interval * INTERVALS);
        expect(
            self.all_back_s <= most_s,
            format!(
                "all nodes reconnected after {:.1} s; the target is {most_s} s",
                self.all_back_s
            ),
        );
        expect(
            self.peak_ratio() <= MAX_PEAK_RATIO,
            format!(
                "peak heartbeat rate was {:.1} times the steady rate; the target is {MAX_PEAK_RATIO}",
                self.peak_ratio()
            ),
        );
        problems
    }
}

impl Report for SilenceReport {
    fn rows(&self) -> Vec<Vec<String>> {
        let row = |name: &str, value: String| vec![name.to_owned(), value];
        let (before, after) = self.leader_mib;
        let (opened, reopened) = self.connections;
        let breaker = self.breaker_after_s.map(|after_s| format!("{after_s:.1} s"));
        vec![
            row("nodes disconnected", format!("{} for {} s", self.nodes, self.cut_s)),
            row("breaker open after", breaker.unwrap_or_else(|| "never".to_owned())),
            row("heartbeats failed", self.failed.to_string()),
            row("declared lost", self.lost.to_string()),
            row("replacements", self.replacements.to_string()),
            row(
                "leader's memory",
                format!("{before} MiB before the partition, {after} MiB after it"),
            ),
            row("connections opened", format!("{opened} before, {reopened} after")),
            row("all reconnected after", format!("{:.1} s", self.all_back_s)),
            row("steady heartbeat rate", format!("{:.0}/s", self.steady_per_s)),
            row(
                "peak heartbeats per second after reconnecting",
                format!(
                    "{} heartbeats, {:.2} times the steady rate",
                    self.peak_per_s,
                    self.peak_ratio()
                ),
            ),
        ]
    }

    fn violations(&self) -> &[String] {
        &self.violations
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn peak_heartbeat_rate_is_measured_over_a_sliding_one_second_window() {
        let mut ticks = vec![1; 40];
        ticks[15..25].fill(7);
        assert_eq!(busiest_second(&ticks), 70);
        assert_eq!(busiest_second(&ticks[..5]), 0);
        assert!((rate(&[3; 20]) - 30.0).abs() < 1e-9);
    }

    #[test]
    fn fleet_disconnection_test_reports_each_recovery_target_that_was_missed() {
        let good = SilenceReport {
            nodes: 1,
            cut_s: 1.0,
            steady_per_s: 100.0,
            breaker_after_s: Some(1.0),
            lost: 0,
            replacements: 0,
            failed: 1,
            forgotten: 0,
            leader_mib: (1, 1),
            all_back_s: 20.0,
            peak_per_s: 200,
            connections: (1, 1),
            violations: Vec::new(),
        };
        let interval = Duration::from_secs(10);
        assert!(good.problems(interval).is_empty());
        let bad = SilenceReport {
            lost: 1,
            replacements: 1,
            forgotten: 1,
            breaker_after_s: None,
            all_back_s: 20.1,
            peak_per_s: 201,
            ..good
        };
        assert_eq!(bad.problems(interval).len(), 6);
    }
}
