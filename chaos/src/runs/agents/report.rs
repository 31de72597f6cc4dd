//! Computes medians and ratios across the measurement rounds, and compares them with the targets.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;

use super::options::{AgentKind, AgentsOptions, Peer};
use crate::report::Report;

/// The leader writes a summary of heartbeats to the Raft log every 5 s, regardless of fleet size.
const HEARTBEAT_SUMMARIES_PER_MINUTE: f64 = 12.0;
/// The minimum run size (agents times seconds) at which the agents' call rate is checked. The
/// number of calls is random, and varies too much in a smaller run.
const MIN_AGENT_SECONDS: u64 = 18_000;
/// The limit on calls per agent per minute. A healthy agent averages 2.4, or 3.2 if it does not
/// skip unchanged health reports.
const MAX_CALLS: f64 = 2.8;

/// The results of one benchmark round. A metric that could not be measured is absent.
pub(super) type Metrics = BTreeMap<Metric, f64>;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Metric {
    CpuMs,
    GeneratorCpuMs,
    Calls,
    Packets,
    Entries,
    Syncs,
    LoggedReports,
    MemoryKib,
    CommandMs,
    XidMs,
    ReturnIntervals,
    Handshakes,
    FirstShare,
    LastShare,
    RoundTripMs,
    LongestSyncMs,
    AdmissionSeconds,
    AdmissionRate,
    CpuShare,
    StatusMs,
    FailedStatus,
    Unregistered,
    LostNodes,
    FailedReads,
    FailedCalls,
    LeaderChanges,
}

impl Metric {
    pub(super) fn known(all: impl IntoIterator<Item = (Self, Option<f64>)>) -> Metrics {
        all.into_iter().filter_map(|(metric, value)| Some((metric, value?))).collect()
    }

    fn label(self) -> &'static str {
        match self {
            Self::CpuMs => "replicas' CPU ms per agent per minute",
            Self::GeneratorCpuMs => "generators' CPU ms per agent per minute",
            Self::Calls => "calls per agent per minute",
            Self::Packets => "loopback packets per agent per minute",
            Self::Entries => "log entries per minute",
            Self::Syncs => "syncs per replica per minute",
            Self::LoggedReports => "health reports in the log",
            Self::MemoryKib => "replicas' KiB per agent",
            Self::CommandMs => "command to agent, p99 ms",
            Self::XidMs => "XID to cordon, p99 ms",
            Self::ReturnIntervals => "heartbeat intervals until all agents were seen",
            Self::Handshakes => "new connections per agent",
            Self::FirstShare => "largest share of connections, at first",
            Self::LastShare => "largest share of connections, at the end",
            Self::RoundTripMs => "round trip between replicas, ms",
            Self::LongestSyncMs => "longest sync, ms",
            Self::AdmissionSeconds => "seconds until all agents had registered",
            Self::AdmissionRate => "rate of admission, relative to the arrivals",
            Self::CpuShare => "share of the CPU limit in use, at the end",
            Self::StatusMs => "slowest `navarch status`, ms",
            Self::FailedStatus => "failed runs of `navarch status`",
            Self::Unregistered => "agents that never registered",
            Self::LostNodes => "nodes declared lost",
            Self::FailedReads => "failed reads",
            Self::FailedCalls => "failed attempts and error responses",
            Self::LeaderChanges => "leader changes",
        }
    }

    /// Returns whether the metric counts unwanted events, such as failed calls. These metrics are
    /// summed across rounds, because a median would hide rare events.
    fn is_incident(self) -> bool {
        matches!(
            self,
            Self::LoggedReports
                | Self::FailedStatus
                | Self::Unregistered
                | Self::LostNodes
                | Self::FailedReads
                | Self::FailedCalls
                | Self::LeaderChanges
        )
    }
}

/// The system that a benchmark round measures: the build under test or a baseline build, each with
/// one kind of agent, or Nomad or etcd.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Subject {
    Tested(AgentKind),
    Baseline(AgentKind),
    Peer(Peer),
}

impl Subject {
    pub(super) fn baseline(self) -> Option<Self> {
        match self {
            Self::Tested(kind) => Some(Self::Baseline(kind)),
            Self::Baseline(_) | Self::Peer(_) => None,
        }
    }

    /// Returns the metrics on which this system is compared with `other`. Each comes with the
    /// highest allowed ratio of this system's value to that of `other`, if there is a limit.
    fn comparisons(self, other: Self) -> &'static [(Metric, Option<f64>)] {
        use Metric::{CommandMs, CpuMs, MemoryKib, XidMs};
        let Self::Tested(kind) = self else { return &[] };
        match (kind, other) {
            (AgentKind::Current, Self::Peer(Peer::Nomad)) => &[(CpuMs, Some(1.0))],
            (AgentKind::Current, Self::Peer(Peer::Etcd)) => &[(CpuMs, None)],
            _ if self.baseline() != Some(other) => &[],
            _ => &[
                (CpuMs, Some(1.1)),
                (MemoryKib, Some(1.1)),
                (CommandMs, Some(1.1)),
                (XidMs, Some(1.1)),
            ],
        }
    }
}

/// The results of all rounds for one combination of servers and agents.
#[derive(Debug, Serialize)]
pub(super) struct Series {
    #[serde(skip)]
    pub(super) subject: Subject,
    pub(super) name: String,
    pub(super) rounds: Vec<Metrics>,
}

impl Series {
    pub(super) fn new(subject: Subject) -> Self {
        let agents = |kind| match kind {
            AgentKind::Current => "",
            AgentKind::Go => ", Go daemons",
        };
        let name = match subject {
            Subject::Tested(kind) => format!("navarch{}", agents(kind)),
            Subject::Baseline(kind) => format!("baseline{}", agents(kind)),
            Subject::Peer(peer) => peer.name().to_owned(),
        };
        Self { subject, name, rounds: Vec::new() }
    }

    fn value(&self, metric: Metric) -> Option<f64> {
        let values = self.rounds.iter().filter_map(|round| round.get(&metric).copied());
        if metric.is_incident() { values.reduce(|sum, one| sum + one) } else { median(values) }
    }

    /// Returns the upper limits that the benchmark's metrics must meet.
    fn limits(&self, options: &AgentsOptions) -> Vec<(Metric, f64)> {
        let Subject::Tested(kind) = self.subject else { return Vec::new() };
        let mut limits = Vec::new();
        if options.overload.is_some() {
            // A run in which the replicas keep up with half of the arrivals proves too little.
            limits.extend([(Metric::AdmissionRate, 0.5), (Metric::CpuShare, 0.9)]);
            let never = [
                Metric::FailedStatus,
                Metric::Unregistered,
                Metric::LostNodes,
                Metric::FailedCalls,
            ];
            limits.extend(never.map(|metric| (metric, 0.0)));
        } else if options.fault.is_none() {
            let writes = 1.5 * HEARTBEAT_SUMMARIES_PER_MINUTE + 0.02 * f64::from(options.agents);
            limits.extend([(Metric::Entries, writes), (Metric::Syncs, 2.0 * writes)]);
            let agent_seconds = u64::from(options.agents) * options.duration.as_secs();
            if kind == AgentKind::Current && agent_seconds >= MIN_AGENT_SECONDS {
                limits.push((Metric::Calls, MAX_CALLS));
            }
        }
        let measured = self.rounds.first().filter(|_| options.judge).into_iter().flatten();
        limits.extend(measured.filter_map(|(&metric, _)| match metric {
            Metric::ReturnIntervals | Metric::LastShare => Some((metric, 1.25)),
            _ => metric.is_incident().then_some((metric, 0.0)),
        }));
        limits
    }
}

fn median(values: impl Iterator<Item = f64>) -> Option<f64> {
    let mut values: Vec<_> = values.collect();
    values.sort_by(f64::total_cmp);
    Some(values.get(values.len() / 2)?.midpoint(values[(values.len() - 1) / 2]))
}

/// The ratio of one metric between two measured systems, computed per round and reported as the
/// median.
#[derive(Debug, Serialize)]
struct Ratio {
    metric: Metric,
    of: String,
    to: String,
    value: f64,
    target: Option<f64>,
}

impl Ratio {
    fn between(own: &Series, other: &Series) -> impl Iterator<Item = Self> {
        own.subject.comparisons(other.subject).iter().filter_map(|&(metric, target)| {
            let rounds = own.rounds.iter().zip(&other.rounds);
            let value =
                median(rounds.filter_map(|(a, b)| Some(a.get(&metric)? / b.get(&metric)?)))?;
            Some(Self { metric, of: own.name.clone(), to: other.name.clone(), value, target })
        })
    }

    fn is_missed(&self) -> bool {
        self.target.is_some_and(|target| self.value > target)
    }

    fn row(&self) -> Vec<String> {
        let verdict = if self.is_missed() { "missed" } else { "met" };
        vec![
            self.metric.label().to_owned(),
            self.of.clone(),
            format!("{:.2} of {}", self.value, self.to),
            self.target.map(|target| format!("target {target}: {verdict}")).unwrap_or_default(),
        ]
    }
}

/// The results of `navarch-chaos agents`.
#[derive(Debug, Serialize)]
pub struct AgentsReport {
    agents: u32,
    series: Vec<Series>,
    ratios: Vec<Ratio>,
    violations: Vec<String>,
}

impl AgentsReport {
    pub(super) fn new(series: Vec<Series>, options: &AgentsOptions) -> Self {
        let (mut ratios, mut violations) = (Vec::new(), Vec::new());
        for own in &series {
            ratios.extend(series.iter().flat_map(|other| Ratio::between(own, other)));
            for (metric, limit) in own.limits(options) {
                let problem = match own.value(metric) {
                    Some(value) if value <= limit => continue,
                    Some(value) => format!("{value:.2} exceeds the limit of {limit:.2}"),
                    None => "not measured".to_owned(),
                };
                violations.push(format!("{}: {}: {problem}", own.name, metric.label()));
            }
        }
        let missed = ratios.iter().filter(|ratio| options.judge && ratio.is_missed());
        violations.extend(missed.map(|ratio| ratio.row().join(": ")));
        Self { agents: options.agents, series, ratios, violations }
    }
}

impl Report for AgentsReport {
    fn rows(&self) -> Vec<Vec<String>> {
        let names = self.series.iter().map(|series| series.name.clone());
        let mut rows = vec![[format!("{} agents", self.agents)].into_iter().chain(names).collect()];
        let rounds = self.series.iter().flat_map(|series| &series.rounds);
        for &metric in rounds.flat_map(Metrics::keys).collect::<BTreeSet<_>>() {
            let digits = if metric.is_incident() { 0 } else { 2 };
            let values = self.series.iter().map(|series| series.value(metric));
            let cells =
                values.map(|value| value.map_or("-".to_owned(), |one| format!("{one:.digits$}")));
            rows.push([metric.label().to_owned()].into_iter().chain(cells).collect());
        }
        rows.push(Vec::new());
        rows.extend(self.ratios.iter().map(Ratio::row));
        rows
    }

    fn violations(&self) -> &[String] {
        &self.violations
    }
}

#[cfg(test)]
mod tests {
    use clap::{Args as _, FromArgMatches as _};

    use super::{Metric::*, *};

    fn violations(flags: &str, last_round: &[(Metric, f64)]) -> String {
        let matches = AgentsOptions::augment_args(clap::Command::new("agents"))
            .get_matches_from(flags.split(' '));
        let good = Metrics::from([
            (Entries, 12.0),
            (Syncs, 12.0),
            (Calls, 2.4),
            (CpuMs, 1.0),
            (LeaderChanges, 0.0),
        ]);
        let last = good.clone().into_iter().chain(last_round.iter().copied()).collect();
        let series = [
            (Subject::Tested(AgentKind::Current), vec![good, last]),
            (Subject::Baseline(AgentKind::Current), vec![[(CpuMs, 1.2)].into(); 2]),
        ];
        let series = series.map(|(subject, rounds)| Series { rounds, ..Series::new(subject) });
        let options = AgentsOptions::from_arg_matches(&matches).unwrap();
        AgentsReport::new(series.into(), &options).violations.join("\n")
    }

    #[test]
    fn agent_benchmark_fails_on_cpu_time_or_leader_changes_only_if_targets_are_enforced() {
        assert_eq!(violations("agents --judge", &[]), "");
        for count in [(Entries, 400.0), (Syncs, 400.0), (Calls, 4.0)] {
            assert!(violations("agents", &[count]).contains(count.0.label()));
        }
        for metric in [(CpuMs, 2.0), (LeaderChanges, 1.0)] {
            assert_eq!(violations("agents", &[metric]), "");
            assert!(violations("agents --judge", &[metric]).contains(metric.0.label()));
        }
    }
}
