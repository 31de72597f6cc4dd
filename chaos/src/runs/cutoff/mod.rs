//! Disconnects some of a pool's agents for several heartbeat timeouts, then reconnects them.
//!
//! | file | purpose |
//! |---|---|
//! | `pool` | inspects the pool's instances, events and cloud audit log, and injects the partition |

mod pool;

use std::time::Duration;

use clap::Args;
use navarch_config::parse_duration;
use navarch_host::Instant;
use serde::Serialize;

use self::pool::{EventCounts, POOL, Pool};
use super::progress;
use crate::{
    error::ChaosError,
    host::Host,
    proc::{FleetFile, Group, GroupOptions},
    report::{Report, millis},
};

/// Timeout for each wait in the run.
const LIMIT: Duration = Duration::from_secs(180);
const HEARTBEAT: Duration = Duration::from_secs(1);
const TIMEOUT: Duration = Duration::from_secs(3);
/// How long the circuit breaker waits after recovery before it closes. The default is ten minutes.
const WINDOW: Duration = Duration::from_secs(10);
/// The circuit breaker opens when more than this percentage of nodes is unhealthy.
const OPENS_ABOVE: u32 = 55;
/// The percentage of the pool that may be declared lost per minute and replaced per hour. The limit
/// is at least one node.
const BUDGET_PERCENT: u32 = 10;

/// Options for `navarch-chaos cutoff`.
#[derive(Args, Clone, Debug)]
pub struct CutoffOptions {
    /// Number of nodes in the pool
    #[arg(long, default_value_t = 200)]
    pub nodes: u32,
    /// Percentages of the pool to disconnect; each is tested on a new replica group
    #[arg(long, default_value = "30,60,100", value_delimiter = ',', value_parser = clap::value_parser!(u32).range(1..=100))]
    pub shares: Vec<u32>,
    /// Duration of the disconnection; should be at least three times the 3s heartbeat timeout
    #[arg(long, default_value = "30s", value_parser = parse_duration)]
    pub cut: Duration,
}

/// The results of `navarch-chaos cutoff`.
#[derive(Clone, Debug, Serialize)]
pub struct CutoffReport {
    /// The result for each tested percentage of disconnected nodes, in the order of `--shares`.
    pub shares: Vec<Share>,
    /// The violations found.
    pub violations: Vec<String>,
}

/// The result of disconnecting a given percentage of the pool's nodes.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Share {
    /// The percentage of the pool that was disconnected.
    pub percent: u32,
    /// The number of disconnected nodes.
    pub silent: usize,
    /// The number of nodes declared lost during the partition.
    pub lost: usize,
    /// The seconds from the start of the partition until a circuit breaker was seen open, or `None`
    /// if none opened.
    pub breaker_after_s: Option<f64>,
    /// The number of replacements requested during the partition.
    pub replaced: usize,
    /// The number of node replacements requested while a circuit breaker was open.
    pub past_the_breaker: usize,
    /// The number of replacements requested after all nodes had reconnected.
    pub replaced_after: usize,
    /// The number of instances launched beyond the pool's target.
    pub surplus: usize,
    /// The seconds from the end of the partition until all nodes had a recorded heartbeat. This
    /// includes up to five seconds for the leader to share heartbeat times with the followers.
    #[serde(rename = "beating_after_s")]
    pub heartbeats_after_s: f64,
    /// Whether all circuit breakers were closed at the end of the run.
    pub closed: bool,
}

/// For each requested percentage, disconnects and reconnects that share of a new pool, and checks
/// how many nodes were declared lost and replaced.
///
/// # Errors
///
/// Fails if the run cannot be completed, or a pool does not start or recover.
pub async fn cutoff(
    host: &Host,
    group: GroupOptions,
    options: CutoffOptions,
) -> Result<CutoffReport, ChaosError> {
    let mut report = CutoffReport { shares: Vec::new(), violations: Vec::new() };
    for (index, percent) in options.shares.iter().enumerate() {
        let share = one(host, group.clone(), options.nodes, *percent, options.cut).await?;
        report.violations.extend(share.problems(options.nodes, options.cut));
        report.shares.push(share);
        progress::print_progress(index + 1, options.shares.len(), "partitions tested");
    }
    Ok(report)
}

async fn one(
    host: &Host,
    group: GroupOptions,
    nodes: u32,
    percent: u32,
    cut: Duration,
) -> Result<Share, ChaosError> {
    let group = Group::start(host, prepared(group, nodes)).await?;
    let pool = Pool { host, client: group.client()?, cloud: group.cloud_address() };
    pool.wait_for_heartbeats(nodes, 0, LIMIT).await?;
    // Registration counts as a heartbeat, so the test waits for one heartbeat timeout, after which
    // only real heartbeats keep a node alive.
    host.clock.sleep(TIMEOUT).await;
    let mut machines = pool.machines().await?;
    machines.truncate((nodes * percent).div_ceil(100) as usize);
    let before = pool.read(EventCounts::default()).await?;

    let cut_at = host.clock.now();
    pool.cut(&machines).await?;
    let breaker = watch_breaker(&pool, cut_at, cut_at + cut).await?;
    let silent = pool.read(before).await?;
    let (healed, healed_ms) = (host.clock.now(), host.clock.wall_ms());
    pool.heal(&machines).await?;
    pool.wait_for_heartbeats(nodes, healed_ms, LIMIT).await?;
    let reconnect_time = host.clock.now().since(healed);
    let back = pool.read(silent).await?;
    // To catch late node replacements, the test waits long enough for the circuit breaker to close,
    // plus the two heartbeat timeouts within which nodes could then be declared lost.
    host.clock.sleep(WINDOW + TIMEOUT * 3).await;
    let after = pool.read(back).await?;
    Ok(Share {
        percent,
        silent: machines.len(),
        lost: silent.lost - before.lost,
        breaker_after_s: breaker.map(seconds),
        replaced: silent.replacements - before.replacements,
        past_the_breaker: after.past_the_breaker - before.past_the_breaker,
        replaced_after: after.replacements - back.replacements,
        surplus: pool.launched().await?.saturating_sub(nodes as usize),
        heartbeats_after_s: seconds(reconnect_time),
        closed: !pool.is_stopped().await?,
    })
}

/// Polls until `end`, and returns how long after `since` a circuit breaker was first seen open.
async fn watch_breaker(
    pool: &Pool<'_>,
    since: Instant,
    end: Instant,
) -> Result<Option<Duration>, ChaosError> {
    let mut opened = None;
    while pool.host.clock.now() < end {
        if opened.is_none() && pool.is_stopped().await? {
            opened = Some(pool.host.clock.now().since(since));
        }
        pool.host.clock.sleep(Duration::from_millis(100)).await;
    }
    Ok(opened)
}

fn prepared(group: GroupOptions, nodes: u32) -> GroupOptions {
    let server = vec![
        format!("heartbeat_interval: {}s", HEARTBEAT.as_secs()),
        format!("heartbeat_timeout: {}s", TIMEOUT.as_secs()),
        format!("breaker: {{window: {}s}}", WINDOW.as_secs()),
    ];
    let sections = format!(
        "
providers:
  cloud: {{type: http, url: \"http://{{cloud}}\"}}
pools:
  {POOL}:
    provider: cloud
    instance_type: h100-8x
    min_nodes: {nodes}
    max_nodes: {}
    health: {{auto_replace: true}}
",
        nodes * 2
    );
    GroupOptions {
        fleet: FleetFile { server, sections },
        cloud: Some(["--boot-delay", "200ms"].map(str::to_owned).into()),
        ..group
    }
}

fn seconds(duration: Duration) -> f64 {
    millis(duration) / 1_000.0
}

impl Share {
    fn problems(&self, nodes: u32, cut: Duration) -> Vec<String> {
        let mut problems = Vec::new();
        let mut expect = |holds: bool, message: String| {
            if !holds {
                problems.push(format!("{} %: {message}", self.percent));
            }
        };
        let budget = (nodes * BUDGET_PERCENT / 100).max(1) as usize;
        let minutes = usize::try_from(cut.as_secs() / 60 + 1).unwrap_or(usize::MAX);
        let mass = self.silent > 2 && self.percent > OPENS_ABOVE;
        let lost = self.lost;
        let most = if mass { 0 } else { budget * minutes };
        expect(lost <= most, format!("{lost} nodes were declared lost; the limit is {most}"));
        let replaced = self.replaced;
        let most = if mass { 0 } else { budget };
        expect(
            replaced <= most,
            format!("{replaced} instances were replaced; the limit is {most}"),
        );
        let opened = self.breaker_after_s.is_some();
        expect(opened == mass, format!("breaker opened: {opened}, expected: {mass}"));
        let past = self.past_the_breaker;
        expect(past == 0, format!("{past} instances were replaced while a breaker was open"));
        let after = self.replaced_after;
        expect(after == 0, format!("{after} instances were replaced after all nodes reconnected"));
        let surplus = self.surplus;
        expect(
            surplus <= replaced,
            format!("{surplus} extra instances were launched for {replaced} replacements"),
        );
        expect(self.closed, "a breaker is still open after its quiet period".to_owned());
        problems
    }
}

impl Report for CutoffReport {
    fn rows(&self) -> Vec<Vec<String>> {
        let head = [
            "share",
            "silent",
            "declared lost",
            "breaker opened after",
            "replaced during",
            "replaced after healing",
            "instances launched beyond the target",
            "all reconnected after",
        ];
        let row = |share: &Share| {
            let opened = share.breaker_after_s.map(|after_s| format!("{after_s:.1} s"));
            vec![
                format!("{} %", share.percent),
                share.silent.to_string(),
                share.lost.to_string(),
                opened.unwrap_or_else(|| "never".to_owned()),
                share.replaced.to_string(),
                share.replaced_after.to_string(),
                share.surplus.to_string(),
                format!("{:.1} s", share.heartbeats_after_s),
            ]
        };
        [head.map(str::to_owned).into()].into_iter().chain(self.shares.iter().map(row)).collect()
    }

    fn violations(&self) -> &[String] {
        &self.violations
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn partition_test_reports_excess_node_replacements_and_a_stuck_circuit_breaker() {
        let cut = Duration::from_secs(30);
        let few = Share {
            percent: 30,
            silent: 60,
            lost: 20,
            replaced: 20,
            surplus: 20,
            closed: true,
            ..Share::default()
        };
        let mass = Share {
            percent: 60,
            silent: 120,
            breaker_after_s: Some(2.0),
            closed: true,
            ..Share::default()
        };
        let bad = Share { replaced_after: 1, past_the_breaker: 1, closed: false, ..mass.clone() };
        let table = [
            (few.clone(), 0),
            (Share { lost: 21, ..few.clone() }, 1),
            (Share { replaced: 21, ..few.clone() }, 1),
            (Share { surplus: 21, ..few }, 1),
            (mass.clone(), 0),
            (Share { lost: 1, replaced: 1, ..mass.clone() }, 2),
            (Share { breaker_after_s: None, ..mass }, 1),
            (bad, 3),
        ];
        for (share, problems) in table {
            let found = share.problems(200, cut);
            assert_eq!(found.len(), problems, "{found:?}");
        }
    }
}
