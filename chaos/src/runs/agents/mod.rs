//! Measures the load that a fleet of agents puts on the replicas. Each agent has its own TLS
//! connection and secret.
//!
//! | module | purpose |
//! |---|---|
//! | `fleet` | starts a group and its load generators |
//! | `generator`, `network` | a process that runs agents, and its connections |
//! | `emulated` | the calls of 0.2.0 agents and Go daemons |
//! | `sample` | counters of the replicas and generators |
//! | `faults` | what happens during the measurement |
//! | `overload` | agents that arrive faster than the replicas can admit them |
//! | `latency` | the delay of commands and XIDs |
//! | `peers` | the same number of heartbeats at Nomad and etcd |
//! | `report` | medians, ratios and targets |

mod emulated;
mod faults;
mod fleet;
mod generator;
mod latency;
mod network;
mod overload;
mod peers;
mod report;
mod sample;

use std::{path::PathBuf, time::Duration};

use clap::{Args, ValueEnum, value_parser};
use navarch_config::parse_duration;
use serde::{Deserialize, Serialize};

use self::{
    faults::Fault,
    fleet::Fleet,
    peers::Peer,
    report::{Metrics, Series, Subject},
    sample::Sample,
};
pub use self::{generator::generate_load, report::AgentsReport};
use super::progress::print_step;
use crate::{
    error::ChaosError,
    host::Host,
    proc::{GroupOptions, named_program},
};

/// The default heartbeat interval. The agents' other periodic calls are timed relative to it.
const INTERVAL: Duration = Duration::from_secs(30);

/// Options for `navarch-chaos agents`.
#[derive(Args, Clone, Debug)]
pub struct AgentsOptions {
    /// Number of agents, each with 8 GPUs
    #[arg(long, default_value_t = 2_000, value_parser = value_parser!(u32).range(10..=1_000_000))]
    agents: u32,
    /// Duration of the measurement in each round, after the agents have started
    #[arg(long, default_value = "60s", value_parser = duration)]
    duration: Duration,
    /// Period over which the agents' starts are spread [default: 30s per 6,000 agents]
    #[arg(long, value_parser = parse_duration)]
    ramp: Option<Duration>,
    /// Number of rounds; the report shows medians
    #[arg(long, default_value_t = 1, value_parser = value_parser!(u8).range(1..))]
    rounds: u8,
    /// Kinds of agents to measure, separated by commas
    #[arg(long, value_enum, default_value = "current", value_delimiter = ',')]
    kinds: Vec<AgentKind>,
    /// A Navarch 0.2.0 binary to measure in alternating rounds as a baseline, with 0.2.0 agents
    #[arg(long, value_name = "FILE", value_parser = named_program)]
    against: Option<PathBuf>,
    /// Other systems to measure, separated by commas; run tests/peers/install.sh first
    #[arg(long, value_enum, value_delimiter = ',', conflicts_with = "fault")]
    peers: Vec<Peer>,
    /// A fault to inject during the measurement
    #[arg(long, value_enum, conflicts_with = "kinds")]
    fault: Option<Fault>,
    /// Limit each replica to this share of one core, and check the agents' start, which must
    /// overload the replicas; needs permission to create control groups
    #[arg(long, value_name = "PERCENT", value_parser = value_parser!(u32).range(1..=10_000), conflicts_with_all = ["fault", "peers"])]
    overload: Option<u32>,
    /// Connect the agents through a simulated load balancer, which picks a random replica
    #[arg(long, conflicts_with = "kinds")]
    load_balancer: bool,
    /// Also fail if a hardware-dependent result, such as CPU time, misses its documented target
    #[arg(long)]
    judge: bool,
}

fn duration(text: &str) -> Result<Duration, String> {
    match parse_duration(text).map_err(|error| error.to_string())? {
        duration if duration >= INTERVAL => Ok(duration),
        _ => Err("the duration must be at least 30s, which is one heartbeat interval".to_owned()),
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum, Serialize, Deserialize)]
enum AgentKind {
    /// The real agent of this build
    Current,
    /// An emulated 0.2.0 agent
    #[value(name = "0.2.0")]
    Released,
    /// An emulated daemon of the Go implementation; half use HTTP/1.1 and half use HTTP/2
    Go,
}

impl AgentsOptions {
    fn subjects(&self) -> Vec<Subject> {
        let own = || self.kinds.iter().copied().map(Subject::Tested);
        let baselines = own().filter_map(Subject::baseline).filter(|_| self.against.is_some());
        let mut subjects = Vec::new();
        for subject in own().chain(baselines).chain(self.peers.iter().copied().map(Subject::Peer)) {
            if !subjects.contains(&subject) {
                subjects.push(subject);
            }
        }
        subjects
    }
}

/// Measures each build and kind of agent once per round, on a new group.
///
/// # Errors
///
/// Fails if a group, its agents or a comparison system (Nomad or etcd) cannot be started.
pub async fn agents(
    host: &Host,
    group: GroupOptions,
    options: AgentsOptions,
) -> Result<AgentsReport, ChaosError> {
    peers::require(&options.peers)?;
    let mut all: Vec<_> = options.subjects().into_iter().map(Series::new).collect();
    for round in 1..=options.rounds {
        for series in &mut all {
            let metrics = match (series.subject, &options.against) {
                (Subject::Peer(peer), _) => peers::measure(peer, &options).await?,
                (Subject::Baseline(kind), Some(program)) => {
                    let group = GroupOptions { program: program.clone(), ..group.clone() };
                    measure(host, group, kind, &options).await?
                }
                (Subject::Tested(kind) | Subject::Baseline(kind), _) => {
                    measure(host, group.clone(), kind, &options).await?
                }
            };
            let progress = format!("{}: {metrics:.2?}", series.name);
            print_step(round.into(), options.rounds.into(), &progress);
            series.rounds.push(metrics);
        }
    }
    Ok(AgentsReport::new(all, &options))
}

async fn measure(
    host: &Host,
    group: GroupOptions,
    kind: AgentKind,
    options: &AgentsOptions,
) -> Result<Metrics, ChaosError> {
    let mut fleet = Fleet::start(host, group, kind, options).await?;
    if let Some(percent) = options.overload {
        return overload::measure(&mut fleet, percent, options.duration).await;
    }
    fleet.register_agents().await?;
    let metrics = match options.fault {
        Some(fault) => fault.measure(&mut fleet, options.duration).await?,
        None => {
            let before = Sample::take(&fleet).await?;
            host.clock.sleep(options.duration).await;
            let mut metrics = Sample::take(&fleet).await?.cost_since(&before, &fleet);
            metrics.extend(latency::measure(&fleet).await?);
            metrics
        }
    };
    fleet.check_running()?;
    Ok(metrics)
}
