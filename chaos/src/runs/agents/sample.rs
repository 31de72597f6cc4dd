//! Samples the counters of the replica and agent processes, and computes rates between samples.

use std::{fs, time::Duration};

use navarch_host::Instant;

use super::{
    fleet::{Fleet, LIMIT},
    generator::FAILURES,
    report::{Metric, Metrics},
};
use crate::error::ChaosError;

pub(super) struct Sample {
    /// The `/metrics` response body from each replica.
    metrics: Vec<String>,
    requested: Instant,
    /// CPU usage before and after `/metrics` was read, so that the cost of serving it is not
    /// attributed to the agents.
    usage: [Usage; 2],
    resident_bytes: u64,
    failures: u64,
}

struct Usage {
    at: Instant,
    replicas: Duration,
    generators: Duration,
    packets: Option<f64>,
}

impl Usage {
    fn take(fleet: &Fleet) -> Result<Self, ChaosError> {
        let replicas =
            (0..fleet.group.len()).map(|index| fleet.group.process(index).processor_time());
        let generators = fleet.generators.iter().map(|(process, _)| process.processor_time());
        // The second number on each line of /proc/net/dev counts received packets; see proc_net(5).
        let interfaces = fs::read_to_string("/proc/net/dev").unwrap_or_default();
        let loopback = interfaces.lines().find_map(|line| line.trim().strip_prefix("lo:"));
        Ok(Self {
            at: fleet.host.clock.now(),
            replicas: replicas.sum::<Result<_, _>>()?,
            generators: generators.sum::<Result<_, _>>()?,
            packets: loopback.and_then(|line| line.split_whitespace().nth(1)?.parse().ok()),
        })
    }
}

impl Sample {
    pub(super) async fn take(fleet: &Fleet) -> Result<Self, ChaosError> {
        let (before, resident_bytes) = (Usage::take(fleet)?, fleet.resident_bytes()?);
        let mut failures = 0;
        for (process, directory) in &fleet.generators {
            let count = fs::read_to_string(directory.join(FAILURES)).ok();
            let count = count.and_then(|count| count.parse::<u64>().ok());
            failures +=
                count.ok_or_else(|| ChaosError::tool(process.name(), process.log_tail()))?;
        }
        let mut metrics = Vec::new();
        for index in 0..fleet.group.len() {
            let answer = fleet.group.get(index, "/metrics", LIMIT).await;
            metrics.push(answer.map_err(|error| ChaosError::tool("/metrics", error))?.body);
        }
        let (requested, usage) = (before.at, [before, Usage::take(fleet)?]);
        Ok(Self { metrics, requested, usage, resident_bytes, failures })
    }

    /// Returns the values of a metric on all replicas, for the label sets that `wanted` accepts.
    fn values(&self, name: &str, wanted: fn(&str) -> bool) -> impl Iterator<Item = f64> {
        self.metrics.iter().flat_map(|text| text.lines()).filter_map(move |line| {
            let (labels, value) =
                line.strip_prefix("navarch_")?.strip_prefix(name)?.rsplit_once(' ')?;
            let is_wanted = (labels.is_empty() || labels.starts_with('{')) && wanted(labels);
            value.parse().ok().filter(|_| is_wanted)
        })
    }

    pub(super) fn sum(&self, name: &str) -> Option<f64> {
        self.values(name, |_| true).reduce(|sum, value| sum + value)
    }

    pub(super) fn max(&self, name: &str) -> Option<f64> {
        self.values(name, |_| true).reduce(f64::max)
    }

    pub(super) fn increase(&self, before: &Self, name: &str) -> Option<f64> {
        Some(self.sum(name)? - before.sum(name)?)
    }

    /// Returns the number of Raft elections since the sample `before`. Returns 1 if there was no
    /// election but the leader lost and regained its lease.
    pub(super) fn leader_changes(&self, before: &Self) -> Option<f64> {
        let elections = self.max("raft_term")? - before.max("raft_term")?;
        Some(elections.max((self.max("session")? > before.max("session")?).into()))
    }

    /// Returns the agents' failed call attempts plus the replicas' error responses since `before`.
    pub(super) fn failures_since(&self, before: &Self) -> f64 {
        let errors = |sample: &Self| -> f64 {
            sample.values("api_calls_total", |labels| !labels.contains("code=\"ok\"")).sum()
        };
        (self.failures - before.failures) as f64 + errors(self) - errors(before)
    }

    pub(super) fn cost_since(&self, before: &Self, fleet: &Fleet) -> Metrics {
        let ([_, from], [to, _]) = (&before.usage, &self.usage);
        let agents = f64::from(fleet.agents());
        let agent_minutes = agents * to.at.since(from.at).as_secs_f64() / 60.0;
        let cpu_ms = |used: Duration| Some(used.as_secs_f64() * 1e3 / agent_minutes);
        let minutes = self.requested.since(before.requested).as_secs_f64() / 60.0;
        let replica_minutes = minutes * fleet.group.len() as f64;
        let rate = |name, divisor: f64| self.increase(before, name).map(|count| count / divisor);
        let added_bytes = self.resident_bytes.saturating_sub(fleet.idle_bytes);
        Metric::known([
            (Metric::CpuMs, cpu_ms(to.replicas.saturating_sub(from.replicas))),
            (Metric::GeneratorCpuMs, cpu_ms(to.generators.saturating_sub(from.generators))),
            (Metric::Calls, rate("api_calls_total", agents * minutes)),
            (
                Metric::Packets,
                to.packets.zip(from.packets).map(|(to, from)| (to - from) / agent_minutes),
            ),
            (Metric::Entries, rate("raft_last_log_index", replica_minutes)),
            (Metric::Syncs, rate("log_syncs_total", replica_minutes)),
            (Metric::LoggedReports, self.increase(before, "health_reports_logged_total")),
            (Metric::MemoryKib, Some(added_bytes as f64 / 1024.0 / agents)),
            (Metric::FailedCalls, Some(self.failures_since(before))),
            (Metric::LeaderChanges, self.leader_changes(before)),
        ])
    }
}
