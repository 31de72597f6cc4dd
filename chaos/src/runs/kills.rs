use std::{path::PathBuf, time::Duration};

use clap::{Args, ValueEnum};
use navarch_config::parse_duration;
use navarch_host::Instant;
use rand::RngExt as _;
use serde::Serialize;

use super::progress;
use crate::{
    error::ChaosError,
    history,
    host::Host,
    load::{
        Checked, Counts, EventWatcher, History, Workload, WorkloadOptions, conclude,
        registers::{RegisterClients, RegisterFleet, Registers, RegistersOptions},
    },
    proc::{Group, GroupOptions},
    record::InvariantRecord,
    report::{Report, Spread},
    wait::until,
};

/// Timeout for a replica to become ready or a group to elect a leader. Much longer than either
/// normally takes.
const LIMIT: Duration = Duration::from_secs(60);

/// Maximum random delay between a replica's recovery and the next kill, in milliseconds. The
/// randomness makes kills hit many different states.
const LONGEST_PAUSE_MS: u64 = 500;

/// The replicas to kill in each round.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, ValueEnum)]
#[serde(rename_all = "kebab-case")]
pub enum Victims {
    /// The current leader
    #[default]
    Leader,
    /// One follower
    Follower,
    /// The leader and enough followers to form a majority
    Majority,
    /// All replicas
    All,
}

impl Victims {
    /// Returns the indices to kill in a group of `replicas` members.
    fn of(self, leader: usize, replicas: usize) -> Vec<usize> {
        let (skipped, count) = match self {
            Self::Leader => (0, 1),
            Self::Follower => (1, 1),
            Self::Majority => (0, replicas / 2 + 1),
            Self::All => (0, replicas),
        };
        (skipped..skipped + count).map(|step| (leader + step) % replicas).collect()
    }
}

/// Options for `navarch-chaos kills`.
#[derive(Args, Clone, Debug)]
pub struct KillsOptions {
    /// Number of times to kill and restart replicas
    #[arg(long, default_value_t = 100)]
    pub count: usize,
    /// Replicas to kill in each round
    #[arg(long, value_enum, default_value_t)]
    pub victims: Victims,
    /// Number of writing clients
    #[arg(long, default_value_t = 8)]
    pub clients: usize,
    /// How long a killed replica stays down
    #[arg(long, default_value = "500ms", value_parser = parse_duration)]
    pub down: Duration,
    /// Number of pools for the linearizability check; three concurrent clients read and write each
    /// pool's target size. With 0, there is no such check, and only --clients write
    #[arg(long, default_value_t = 4)]
    pub registers: u32,
    /// File to write the history of client calls to, one JSON object per line
    #[arg(long, value_name = "FILE")]
    pub history: Option<PathBuf>,
}

/// The results of `navarch-chaos kills`.
#[derive(Clone, Debug, Serialize)]
pub struct KillsReport {
    /// The number of times that replicas were killed and restarted.
    pub kills: usize,
    /// The replicas killed in each round.
    pub victims: Victims,
    /// The counts of client calls.
    pub counts: Counts,
    /// The error messages of failed writes.
    pub failures: Vec<String>,
    /// The time from a kill until a new write was acknowledged.
    pub gap: Spread,
    /// The summary of the end-of-run consistency check.
    pub checked: Checked,
    /// The violations found.
    pub violations: Vec<String>,
}

/// Repeatedly kills replicas under read and write load, then checks every replica against the
/// client history.
///
/// # Errors
///
/// Fails if the run cannot be completed, including when the group does not recover.
pub async fn kills(
    host: &Host,
    group: GroupOptions,
    options: KillsOptions,
) -> Result<KillsReport, ChaosError> {
    let fleet = RegisterFleet::new(group.fleet.clone(), options.registers);
    let mut group = Group::start(host, GroupOptions { fleet: fleet.file(), ..group }).await?;
    let load = WorkloadOptions { writers: options.clients, ..WorkloadOptions::default() };
    let follower = EventWatcher::start(host, group.client()?, 0);
    let workload = Workload::start(host, &group, load)?;
    let history = workload.history();
    let (clients, record) = (RegisterClients::of(&group)?, history.recorder());
    let mut of_registers = RegistersOptions::default();
    if options.registers == 0 {
        // The fleet's configuration is a register too, and its clients would be further writers.
        of_registers.clients = 0;
    }
    let registers =
        Registers::start(host, &clients, &fleet, record, workload.stopwatch(), of_registers);
    let registers = registers.await?;
    let mut gaps = Vec::new();
    let kill_result = kill_repeatedly(host, &mut group, &history, &options, &mut gaps).await;
    registers.stop().await;
    let history = workload.stop().await;
    let checked = match kill_result {
        Ok(()) => conclude(host, &group, &history, follower).await,
        Err(error) => Err(error),
    };
    if let Some(path) = &options.history {
        history::write(path, &history.recorder().events())?;
    }
    let violations = history.violations();
    if checked.is_err() || !violations.is_empty() {
        let kept = group.keep_files();
        eprintln!("the group's files are kept in {}", kept.display());
    }
    Ok(KillsReport {
        kills: gaps.len(),
        victims: options.victims,
        counts: history.counts(),
        failures: history.failures(),
        gap: Spread::of(&gaps),
        checked: checked?,
        violations,
    })
}

async fn kill_repeatedly(
    host: &Host,
    group: &mut Group,
    history: &History,
    options: &KillsOptions,
    gaps: &mut Vec<Duration>,
) -> Result<(), ChaosError> {
    let start = host.clock.now();
    written_since(host, history, start).await?;
    for kill in 1..=options.count {
        let gap = kill_and_restart(host, group, history, options).await?;
        gaps.push(gap);
        let (writes, violations) = (history.counts().writes, history.violations().len());
        let details = format!("gap {gap:.1?}; {writes} writes, {violations} violations");
        progress::print_progress(kill, options.count, &details);
        let pause_ms = rand::rng().random_range(0..=LONGEST_PAUSE_MS);
        host.clock.sleep(Duration::from_millis(pause_ms)).await;
        group.check_running()?;
    }
    Ok(())
}

/// Kills and restarts the victims once, and returns the write downtime.
async fn kill_and_restart(
    host: &Host,
    group: &mut Group,
    history: &History,
    options: &KillsOptions,
) -> Result<Duration, ChaosError> {
    let leader = group.leader(LIMIT).await?;
    let victims = options.victims.of(leader, group.len());
    let majority_left = victims.len() <= (group.len() - 1) / 2;
    let killed = host.clock.now();
    group.kill_together(&victims).await?;
    let mut gap = None;
    if majority_left {
        written_since(host, history, killed).await?;
        gap = Some(host.clock.now().since(killed));
    }
    host.clock.sleep(options.down).await;
    for &victim in &victims {
        group.start_replica(victim)?;
    }
    if !majority_left {
        written_since(host, history, killed).await?;
    }
    let gap = gap.unwrap_or_else(|| host.clock.now().since(killed));
    group.wait_all_ready(LIMIT).await?;
    Ok(gap)
}

/// Waits until a write that started after `moment` is acknowledged.
async fn written_since(host: &Host, history: &History, moment: Instant) -> Result<(), ChaosError> {
    until(host, "an acknowledged write", LIMIT, || {
        let written = history.latest_write().is_some_and(|begun| begun > moment);
        let status = || format!("{:?}, {:?}", history.counts(), history.failures());
        std::future::ready(if written { Ok(()) } else { Err(status()) })
    })
    .await
}

impl Report for KillsReport {
    fn rows(&self) -> Vec<Vec<String>> {
        let Counts { writes, failed_writes, repeats, reads, failed_reads } = self.counts;
        let Checked { nodes, orders, applied_index, state_hash, invariants } = &self.checked;
        let mut rows = vec![
            vec![format!("killed ({:?})", self.victims).to_lowercase(), self.kills.to_string()],
            vec!["writes".to_owned(), format!("{writes} acknowledged, {failed_writes} failed")],
            vec!["writes retried with the same request ID".to_owned(), repeats.to_string()],
            vec!["reads".to_owned(), format!("{reads} answered, {failed_reads} failed")],
            vec![
                "time from killing a replica to the next successful write".to_owned(),
                self.gap.words(),
            ],
            vec!["checked".to_owned(), format!("{nodes} nodes, {orders} commands")],
            vec!["state hash".to_owned(), format!("{state_hash} at {applied_index}")],
        ];
        rows.extend(invariants.iter().map(InvariantRecord::row));
        let failures = self.failures.iter();
        rows.extend(failures.map(|failure| vec!["failed write".to_owned(), failure.clone()]));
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
    fn kill_target_selects_the_leader_a_follower_a_majority_or_all_replicas() {
        let table = [
            (Victims::Leader, vec![2]),
            (Victims::Follower, vec![0]),
            (Victims::Majority, vec![2, 0]),
            (Victims::All, vec![2, 0, 1]),
        ];
        for (victims, expected) in table {
            assert_eq!(victims.of(2, 3), expected, "{victims:?}");
        }
        assert_eq!(Victims::Majority.of(4, 5), [4, 0, 1]);
    }
}
