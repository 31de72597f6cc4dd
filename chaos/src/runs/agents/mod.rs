//! Measures the load that a fleet of agents puts on the replicas. Each agent has its own TLS
//! connection and secret.
//!
//! | module | purpose |
//! |---|---|
//! | `options` | the command-line options |
//! | `fleet` | starts a group and its load generators |
//! | `generator`, `network` | a process that runs agents, and its connections |
//! | `emulated` | the calls of Go daemons |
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
mod options;
mod overload;
mod peers;
mod report;
mod sample;

use self::{
    fleet::Fleet,
    options::AgentKind,
    report::{Metrics, Series, Subject},
    sample::Sample,
};
pub use self::{generator::generate_load, options::AgentsOptions, report::AgentsReport};
use super::progress::print_step;
use crate::{error::ChaosError, host::Host, proc::GroupOptions};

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
