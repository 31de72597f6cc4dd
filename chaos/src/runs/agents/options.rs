//! The options of `navarch-chaos agents`, and their values.

use std::{path::PathBuf, time::Duration};

use clap::{Args, ValueEnum, value_parser};
use navarch_config::parse_duration;
use serde::{Deserialize, Serialize};

use crate::proc::named_program;

/// The default heartbeat interval. The agents' other periodic calls are timed relative to it.
pub(super) const INTERVAL: Duration = Duration::from_secs(30);

/// Options for `navarch-chaos agents`.
#[derive(Args, Clone, Debug)]
pub struct AgentsOptions {
    /// Number of agents, each with 8 GPUs
    #[arg(long, default_value_t = 2_000, value_parser = value_parser!(u32).range(10..=1_000_000))]
    pub(super) agents: u32,
    /// Duration of the measurement in each round, after the agents have started
    #[arg(long, default_value = "60s", value_parser = duration)]
    pub(super) duration: Duration,
    /// Period over which the agents' starts are spread [default: 30s per 6,000 agents]
    #[arg(long, value_parser = parse_duration)]
    pub(super) ramp: Option<Duration>,
    /// Number of rounds; the report shows medians
    #[arg(long, default_value_t = 1, value_parser = value_parser!(u8).range(1..))]
    pub(super) rounds: u8,
    /// Kinds of agents to measure, separated by commas
    #[arg(long, value_enum, default_value = "current", value_delimiter = ',')]
    pub(super) kinds: Vec<AgentKind>,
    /// Another Navarch binary to measure in alternating rounds as a baseline
    #[arg(long, value_name = "FILE", value_parser = named_program)]
    pub(super) against: Option<PathBuf>,
    /// Other systems to measure, separated by commas; run tests/peers/install.sh first
    #[arg(long, value_enum, value_delimiter = ',', conflicts_with = "fault")]
    pub(super) peers: Vec<Peer>,
    /// A fault to inject during the measurement
    #[arg(long, value_enum, conflicts_with = "kinds")]
    pub(super) fault: Option<Fault>,
    /// Limit each replica to this share of one core, and check the agents' start, which must
    /// overload the replicas; needs permission to create control groups
    #[arg(long, value_name = "PERCENT", value_parser = value_parser!(u32).range(1..=10_000), conflicts_with_all = ["fault", "peers"])]
    pub(super) overload: Option<u32>,
    /// Connect the agents through a simulated load balancer, which picks a random replica
    #[arg(long, conflicts_with = "kinds")]
    pub(super) load_balancer: bool,
    /// Also fail if a hardware-dependent result, such as CPU time, misses its documented target
    #[arg(long)]
    pub(super) judge: bool,
}

fn duration(text: &str) -> Result<Duration, String> {
    match parse_duration(text).map_err(|error| error.to_string())? {
        duration if duration >= INTERVAL => Ok(duration),
        _ => Err("the duration must be at least 30s, which is one heartbeat interval".to_owned()),
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum, Serialize, Deserialize)]
pub(super) enum AgentKind {
    /// The real agent of this build
    Current,
    /// An emulated daemon of the Go implementation; half use HTTP/1.1 and half use HTTP/2
    Go,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum Peer {
    /// Three Nomad servers, whose nodes send only heartbeats
    Nomad,
    /// Three etcd members, with one lease per node
    Etcd,
}

impl Peer {
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Nomad => "nomad",
            Self::Etcd => "etcd",
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum Fault {
    /// Disconnect all agents for --duration, and measure how they reconnect
    Outage,
    /// Restart the replicas in turn, wait for --duration, and count each replica's connections
    RollingRestart,
    /// Add 120 ms of round-trip time between replicas, and use the Raft timings documented for it
    SlowNetwork,
    /// Add 500 ms to every disk sync of every replica, and keep the default Raft timings
    SlowDisk,
}
