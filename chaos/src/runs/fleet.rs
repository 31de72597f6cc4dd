use std::{path::Path, time::Duration};

use serde::Serialize;

use super::{
    bench::{Bench, bench},
    progress,
};
use crate::{
    error::ChaosError,
    host::Host,
    load::{Snapshots, Updates},
    proc::{Group, GroupOptions},
    report::{Report, Spread},
};

/// Target for a replica's resident memory per node, in bytes.
const MAX_BYTES_PER_NODE: u64 = 4_096;
const LONGEST_RESTART: Duration = Duration::from_secs(10);
const MAX_SNAPSHOT_COST_MS: f64 = 25.0;
const MAX_HEARTBEAT_P99_MS: f64 = 100.0;

/// Timeout for a restart or an election.
const LIMIT: Duration = Duration::from_secs(120);

/// Number of steps in the run, for progress output.
const STEPS: usize = 4;

/// Options for `navarch-chaos fleet`.
#[derive(Clone, Debug)]
pub struct FleetOptions {
    /// The number of nodes, each with 8 GPUs.
    pub nodes: usize,
    /// The heartbeat interval of each node.
    pub interval: Duration,
    /// The duration of the heartbeat phase, and the time limit for every replica to write a
    /// snapshot.
    pub duration: Duration,
    /// The number of concurrent writers.
    pub clients: usize,
    /// Whether missed performance targets count as violations.
    pub judge: bool,
}

/// The results of `navarch-chaos fleet`.
#[derive(Clone, Debug, Serialize)]
pub struct FleetReport {
    /// The number of registered nodes.
    pub nodes: usize,
    /// Acknowledged heartbeats per second.
    pub heartbeats_per_s: f64,
    /// The number of failed heartbeats.
    pub heartbeats_failed: u64,
    /// The p99 heartbeat latency in milliseconds, measured from each heartbeat's scheduled time.
    pub heartbeat_p99_ms: f64,
    /// The results for each replica, starting with the leader.
    pub replicas: Vec<FleetReplica>,
    /// Write latency while no snapshot was being written.
    pub writes: Spread,
    /// Write latency while a snapshot was being written.
    pub writes_during_snapshots: Spread,
    /// The number of snapshots written during the write phase.
    pub snapshots: usize,
    /// Failed calls, and missed targets if `--judge` is set.
    pub violations: Vec<String>,
}

/// One replica's memory use and restart time with the full fleet.
#[derive(Clone, Debug, Serialize)]
pub struct FleetReplica {
    /// The replica name.
    pub name: String,
    /// Resident memory per node, in bytes.
    pub bytes_a_node: u64,
    /// The time from restart after SIGKILL until the replica is ready, in seconds.
    pub restart_s: f64,
}

/// Registers a large fleet and sends heartbeats, then measures memory per node, restart time after
/// SIGKILL, and write latency during snapshots.
///
/// # Errors
///
/// Fails if the run cannot be completed.
pub async fn fleet(
    host: &Host,
    group: GroupOptions,
    options: FleetOptions,
) -> Result<FleetReport, ChaosError> {
    let program = group.program.clone();
    let mut group = Group::start(host, group).await?;
    let heartbeat_results = heartbeats(&program, &group, &options).await?;
    progress::print_progress(1, STEPS, "heartbeats");
    let mut replicas = resident(&group, options.nodes).await?;
    progress::print_progress(2, STEPS, "memory");
    let (writes, during, snapshots) = snapshot_cost(host, &group, &options).await?;
    progress::print_progress(3, STEPS, "snapshots");
    for (index, replica) in &mut replicas {
        replica.restart_s = restart(host, &mut group, *index).await?.as_secs_f64();
    }
    progress::print_progress(4, STEPS, "restarts");
    let Bench { failed, rate_per_s, latency_ms } = heartbeat_results;
    let mut report = FleetReport {
        nodes: options.nodes,
        heartbeats_per_s: rate_per_s,
        heartbeats_failed: failed,
        heartbeat_p99_ms: latency_ms.p99,
        replicas: replicas.into_iter().map(|(_, replica)| replica).collect(),
        writes,
        writes_during_snapshots: during,
        snapshots,
        violations: Vec::new(),
    };
    report.violations = report.problems(options.judge);
    Ok(report)
}

async fn heartbeats(
    program: &Path,
    group: &Group,
    FleetOptions { nodes, interval, duration, .. }: &FleetOptions,
) -> Result<Bench, ChaosError> {
    let arguments = ["heartbeats", "--nodes", &nodes.to_string()].map(str::to_owned);
    let (interval, duration) =
        (format!("{}ms", interval.as_millis()), format!("{}ms", duration.as_millis()));
    let times = ["--interval".to_owned(), interval, "--duration".to_owned(), duration];
    let arguments: Vec<_> = arguments.into_iter().chain(times).collect();
    bench(program, &group.addresses(), &arguments).await
}

/// Returns each replica's index and memory use, starting with the leader.
async fn resident(group: &Group, nodes: usize) -> Result<Vec<(usize, FleetReplica)>, ChaosError> {
    let leader = group.leader(LIMIT).await?;
    let others = (0..group.len()).filter(|&index| index != leader);
    let nodes = u64::try_from(nodes.max(1)).unwrap_or(u64::MAX);
    let replica = |index: usize| {
        let bytes_a_node = group.resident_bytes(index)? / nodes;
        let name = group.name(index).to_owned();
        Ok((index, FleetReplica { name, bytes_a_node, restart_s: 0.0 }))
    };
    [leader].into_iter().chain(others).map(replica).collect()
}

/// Updates existing nodes until every replica has written a snapshot. Returns the write latency
/// outside and during snapshots, and the number of snapshots.
async fn snapshot_cost(
    host: &Host,
    group: &Group,
    options: &FleetOptions,
) -> Result<(Spread, Spread, usize), ChaosError> {
    let updates = Updates::start(host, group, options.clients)?;
    let snapshots = Snapshots::watch(host, group);
    let wanted = group.len();
    let end = host.clock.now() + options.duration;
    while snapshots.finished() < wanted && host.clock.now() < end {
        host.clock.sleep(Duration::from_millis(100)).await;
    }
    let spans = snapshots.stop().await;
    let completed = updates.stop().await?;
    let (during, apart): (Vec<_>, Vec<_>) = completed.into_iter().partition(|write| {
        spans.iter().any(|span| write.begun <= span.until && span.since <= write.ended)
    });
    let spread = |writes: &[crate::load::Update]| {
        let took: Vec<_> = writes.iter().map(|write| write.ended.since(write.begun)).collect();
        Spread::of(&took)
    };
    Ok((spread(&apart), spread(&during), spans.len()))
}

async fn restart(host: &Host, group: &mut Group, index: usize) -> Result<Duration, ChaosError> {
    group.kill(index).await?;
    let started = host.clock.now();
    group.restart_and_wait(index, LIMIT).await?;
    Ok(host.clock.now().since(started))
}

impl FleetReport {
    fn snapshot_cost_ms(&self) -> f64 {
        self.writes_during_snapshots.p99_ms - self.writes.p99_ms
    }

    fn problems(&self, judge: bool) -> Vec<String> {
        let mut problems = Vec::new();
        if self.heartbeats_failed > 0 {
            problems.push(format!("{} heartbeats failed", self.heartbeats_failed));
        }
        if !judge {
            return problems;
        }
        if self.heartbeat_p99_ms > MAX_HEARTBEAT_P99_MS {
            let p99 = self.heartbeat_p99_ms;
            problems
                .push(format!("heartbeats: p99 is {p99} ms; the target is {MAX_HEARTBEAT_P99_MS}"));
        }
        for FleetReplica { name, bytes_a_node, restart_s } in &self.replicas {
            if *bytes_a_node > MAX_BYTES_PER_NODE {
                problems.push(format!(
                    "{name}: {bytes_a_node} bytes per node; the target is {MAX_BYTES_PER_NODE}"
                ));
            }
            if *restart_s > LONGEST_RESTART.as_secs_f64() {
                problems.push(format!(
                    "{name}: restart took {restart_s:.1} s; the target is {LONGEST_RESTART:?}"
                ));
            }
        }
        if self.snapshots == 0 {
            problems.push("no snapshot was written; use a longer --duration".to_owned());
        }
        if self.snapshot_cost_ms() > MAX_SNAPSHOT_COST_MS {
            problems.push(format!(
                "a snapshot raises p99 write latency by {:.1} ms; the target is \
                 {MAX_SNAPSHOT_COST_MS}",
                self.snapshot_cost_ms()
            ));
        }
        problems
    }
}

impl Report for FleetReport {
    fn rows(&self) -> Vec<Vec<String>> {
        let row = |name: &str, value: String| vec![name.to_owned(), value];
        let (rate, p99, failed) =
            (self.heartbeats_per_s, self.heartbeat_p99_ms, self.heartbeats_failed);
        let heartbeat_results = format!(
            "{rate:.0} heartbeats/s, p99 latency {p99:.1} ms from the scheduled send time, \
             {failed} failed"
        );
        let mut rows =
            vec![row("nodes", self.nodes.to_string()), row("heartbeats", heartbeat_results)];
        for (at, FleetReplica { name, bytes_a_node, restart_s }) in self.replicas.iter().enumerate()
        {
            let role = if at == 0 { " (leader)" } else { "" };
            let text =
                format!("{bytes_a_node} bytes of memory per node, restarted in {restart_s:.1} s");
            rows.push(row(&format!("{name}{role}"), text));
        }
        rows.push(row("writes", self.writes.words()));
        let name = format!("writes during {} snapshots", self.snapshots);
        rows.push(row(&name, self.writes_during_snapshots.words()));
        rows.push(row(
            "p99 increase during snapshots",
            format!("{:+.1} ms", self.snapshot_cost_ms()),
        ));
        rows
    }

    fn violations(&self) -> &[String] {
        &self.violations
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn missed_fleet_benchmark_targets_are_violations_only_if_enforcement_is_enabled() {
        let spread = |p99_ms| Spread { count: 1, p50_ms: 1.0, p99_ms, max_ms: p99_ms };
        let report = |p99_ms, bytes_a_node, restart_s, during, snapshots| FleetReport {
            nodes: 1,
            heartbeats_per_s: 1.0,
            heartbeats_failed: 0,
            heartbeat_p99_ms: p99_ms,
            replicas: vec![FleetReplica { name: "r1".to_owned(), bytes_a_node, restart_s }],
            writes: spread(5.0),
            writes_during_snapshots: spread(during),
            snapshots,
            violations: Vec::new(),
        };
        let table = [
            (report(100.0, 4_096, 10.0, 30.0, 3), 0),
            (report(100.1, 4_096, 10.0, 30.0, 3), 1),
            (report(100.0, 4_097, 10.1, 30.0, 3), 2),
            (report(100.0, 4_096, 10.0, 30.1, 0), 2),
        ];
        for (report, problems) in table {
            assert_eq!(report.problems(true).len(), problems, "{report:?}");
            assert!(report.problems(false).is_empty());
        }
    }
}
