use std::{path::PathBuf, time::Duration};

use clap::Args;
use navarch_host::SharedRng;
use serde::Serialize;

use super::{Build, progress};
use crate::{
    error::ChaosError,
    faults::{Fault as _, InjectOutcome, PowerLoss, PowerLossTarget, TestCluster},
    host::Host,
    invariants,
    load::{Checked, Counts, EventWatcher, History, Workload, WorkloadOptions, conclude},
    proc::{Group, GroupOptions},
    record::{FaultRecord, Injection, InvariantRecord, RunRecord, Verdict},
    report::{Report, millis_of},
    shim::{Damage, FaultSwitch, Shim, UnsyncedWrites},
    wait::until,
};

/// Timeout for the group to become ready again.
const LIMIT: Duration = Duration::from_secs(60);

/// Range of the random time for which clients write before each power loss, in milliseconds. The
/// randomness lets power fail at any point of a sync, snapshot or election.
const LOAD_MS: (usize, usize) = (200, 1_500);

/// Latency added to disk syncs before every second power loss, in microseconds, similar to a
/// spinning disk.
const SLOW_SYNC_US: i64 = 25_000;

/// Options for `navarch-chaos power-loss`.
#[derive(Clone, Debug, Args)]
pub struct PowerLossOptions {
    /// Replicas that lose power in each round
    #[arg(long, value_enum, default_value_t)]
    pub victims: PowerLossTarget,
    /// Number of power losses to simulate
    #[arg(long, default_value_t = 20)]
    pub rounds: usize,
    /// Number of writing clients
    #[arg(long, default_value_t = 8)]
    pub clients: usize,
    /// Random seed for the victims, the timing, and which unsynced writes survive
    #[arg(long, default_value_t = 1)]
    pub seed: u64,
    /// Simulate a disk that ignores syncs, to validate the checks; the run is expected to fail
    #[arg(long)]
    pub pretend_unsynced: bool,
    /// Directory to write a run record to, for `navarch-chaos report`
    #[arg(long, value_name = "DIR")]
    pub record: Option<PathBuf>,
}

/// The results of `navarch-chaos power-loss`.
#[derive(Clone, Debug, Default, Serialize)]
pub struct PowerLossReport {
    /// The replicas that lost power in each round.
    pub victims: PowerLossTarget,
    /// The random seed.
    pub seed: u64,
    /// The number of power losses.
    pub cuts: usize,
    /// The counts of unsynced, lost and partially written file changes, across all power losses.
    pub damage: Damage,
    /// The number of times that a replica lost power with unsynced data.
    pub with_unsynced: usize,
    /// The counts of client calls.
    pub counts: Counts,
    /// The summary of the end-of-run consistency check, or `None` if the group did not recover.
    pub checked: Option<Checked>,
    /// The violations found.
    pub violations: Vec<String>,
}

/// Repeatedly simulates power loss under load and checks that all acknowledged writes survive.
/// Returns `Ok(Err(reason))` if this machine cannot run the test.
///
/// # Errors
///
/// Fails if the run cannot be completed.
pub async fn power_loss(
    host: &Host,
    group: GroupOptions,
    options: PowerLossOptions,
) -> Result<Result<PowerLossReport, String>, ChaosError> {
    let shim = match Shim::build().await? {
        Ok(shim) => shim,
        Err(why) => return Ok(Err(why)),
    };
    let (started, started_unix_ms) = (host.clock.now(), host.clock.wall_ms());
    let program = group.program.clone();
    let group = Group::start(host, GroupOptions { shim: Some(shim), ..group }).await?;
    let load = WorkloadOptions { writers: options.clients, ..WorkloadOptions::default() };
    let follower = EventWatcher::start(host, group.client()?, 0);
    let workload = Workload::start(host, &group, load)?;
    let history = workload.history();
    written_since(host, &history, 0).await?;
    if options.pretend_unsynced {
        for index in 0..group.len() {
            let controls = group.controls(index);
            let result =
                controls.map_or(Ok(()), |controls| controls.set(FaultSwitch::ForgetSyncs, 1));
            result.map_err(ChaosError::system(
                "make the disk fault injection library ignore syncs",
            ))?;
        }
    }
    let cluster = cluster(host, group, program, options.seed);
    let mut run =
        Run { host, cluster, options, faults: Vec::new(), report: PowerLossReport::default() };
    let done = run.run_rounds(&history).await;
    let history = workload.stop().await;
    run.finish(done, &history, follower).await?;
    run.save(started, started_unix_ms).await?;
    Ok(Ok(run.report))
}

fn cluster(host: &Host, group: Group, program: PathBuf, seed: u64) -> TestCluster {
    TestCluster {
        host: host.clone(),
        group,
        rng: SharedRng::seeded(seed),
        other_program: None,
        program,
        crash_points: None,
        has_cloud: false,
        violations: Vec::new(),
        no_shim: String::new(),
    }
}

struct Run<'a> {
    host: &'a Host,
    cluster: TestCluster,
    options: PowerLossOptions,
    faults: Vec<FaultRecord>,
    report: PowerLossReport,
}

impl Run<'_> {
    /// Runs all power loss rounds, stopping early if a replica or the group does not recover.
    async fn run_rounds(&mut self, history: &History) -> Result<(), ChaosError> {
        let start = self.host.clock.now();
        for round in 1..=self.options.rounds {
            self.set_sync_delay(round)?;
            let pause_ms = LOAD_MS.0 + self.cluster.rng.below(LOAD_MS.1 - LOAD_MS.0);
            let pause_ms = u64::try_from(pause_ms).unwrap_or(0);
            self.host.clock.sleep(Duration::from_millis(pause_ms)).await;
            let before = history.counts().writes;
            let since = self.host.clock.now();
            let mut cut = self.cut();
            if let InjectOutcome::Skipped(why) = cut.inject(&mut self.cluster).await? {
                return Err(ChaosError::Tool { program: "the shim".to_owned(), problem: why });
            }
            let victims = cut.victims().to_vec();
            cut.heal(&mut self.cluster).await?;
            let ms = |moment: navarch_host::Instant| millis_of(moment.since(start));
            self.record_power_loss(&cut, (ms(since), ms(self.host.clock.now())));
            for victim in victims {
                if let Err(error) = self.cluster.group.wait_ready(victim, LIMIT).await {
                    self.report.violations.push(format!("after a power loss: {error}"));
                    // A replica may fail to become ready only because others have exited and it has
                    // no quorum, so those exits are reported too.
                    for other in self.cluster.indices().filter(|&other| other != victim) {
                        let ended = self.cluster.group.check_exited(other);
                        self.report.violations.extend(ended.map(|error| error.to_string()));
                    }
                    return Ok(());
                }
            }
            written_since(self.host, history, before).await?;
            let violations = history.violations().len();
            let message = format!("{} writes, {violations} violations", history.counts().writes);
            progress::print_progress(round, self.options.rounds, &message);
        }
        Ok(())
    }

    /// Slows syncs in every other round, so that more data is unsynced when the power fails.
    fn set_sync_delay(&self, round: usize) -> Result<(), ChaosError> {
        let delay_us = if round.is_multiple_of(2) { SLOW_SYNC_US } else { 0 };
        let mut all = self.cluster.indices();
        all.try_for_each(|index| {
            self.cluster.set_switches(index, &[(FaultSwitch::SyncDelayUs, delay_us)])
        })
    }

    fn cut(&self) -> PowerLoss {
        let name = match self.options.victims {
            PowerLossTarget::One => "power-loss-one",
            PowerLossTarget::Two => "power-loss-two",
            PowerLossTarget::All => "power-loss-all",
        };
        let cut = PowerLoss::new(name, self.options.victims);
        // With `--pretend-unsynced`, the run is meant to fail. All unsynced writes are discarded,
        // which makes the data loss easiest to detect.
        if self.options.pretend_unsynced { cut.surviving(UnsyncedWrites::None) } else { cut }
    }

    fn record_power_loss(&mut self, cut: &PowerLoss, (from_ms, until_ms): (u64, u64)) {
        self.report.cuts += 1;
        let mut any = false;
        for damage in &cut.damage {
            let all = &mut self.report.damage;
            all.unsynced += damage.unsynced;
            all.lost += damage.lost;
            all.torn += damage.torn;
            all.unsynced_names += damage.unsynced_names;
            all.lost_names += damage.lost_names;
            let unsynced = damage.unsynced + damage.unsynced_names > 0;
            self.report.with_unsynced += usize::from(unsynced);
            any |= unsynced;
        }
        let why = "no replica had unsynced data when the power failed";
        self.faults.push(FaultRecord {
            fault: cut.name(),
            targets: self.cluster.names(cut.victims()),
            from_ms,
            until_ms: Some(until_ms),
            injection: if any { Injection::Injected } else { Injection::Indeterminate },
            why: if any { String::new() } else { why.to_owned() },
        });
    }

    async fn finish(
        &mut self,
        done: Result<(), ChaosError>,
        history: &History,
        follower: EventWatcher,
    ) -> Result<(), ChaosError> {
        let refused = !self.report.violations.is_empty();
        if !refused {
            // A group that fails to recover is a violation, not a harness error.
            let back = match done {
                Ok(()) => self.cluster.group.wait_all_ready(LIMIT).await,
                Err(error @ (ChaosError::Late { .. } | ChaosError::Ended { .. })) => Err(error),
                Err(error) => return Err(error),
            };
            match back {
                Ok(()) => match conclude(self.host, &self.cluster.group, history, follower).await {
                    Ok(checked) => {
                        // Invariant violations are listed first, so that reports of lost writes are
                        // not hidden behind many messages about stale reads.
                        self.report.violations.extend(invariants::unmet(&checked.invariants));
                        self.report.checked = Some(checked);
                    }
                    // Data loss can keep the end-of-run consistency check from completing, so an
                    // error from that check is reported as a violation.
                    Err(error) if !history.violations().is_empty() => {
                        self.report.violations.push(error.to_string());
                    }
                    Err(error) => return Err(error),
                },
                Err(error) => self.report.violations.push(error.to_string()),
            }
        }
        self.report.violations.append(&mut self.cluster.violations);
        let message = history.violations().into_iter();
        let new: Vec<_> =
            message.filter(|message| !self.report.violations.contains(message)).collect();
        self.report.violations.extend(new);
        if self.report.violations.is_empty() && self.report.with_unsynced == 0 {
            let what = "no power loss hit unsynced data, so the run proves nothing";
            self.report.violations.push(what.to_owned());
        }
        self.report.victims = self.options.victims;
        self.report.seed = self.options.seed;
        self.report.counts = history.counts();
        if !self.report.violations.is_empty() {
            let kept = self.cluster.group.keep_files();
            eprintln!("the group's files are kept in {}", kept.display());
        }
        Ok(())
    }

    /// Returns the final invariant results, plus `power-loss-survived`, which requires every
    /// replica to recover unaided.
    fn invariant_records(&self) -> Vec<InvariantRecord> {
        let PowerLossReport { checked, violations, damage, with_unsynced, .. } = &self.report;
        let Damage { unsynced, lost, torn, .. } = damage;
        let verdict = match (checked, violations.is_empty()) {
            (Some(_), true) => Verdict::Held,
            (None, true) => Verdict::Unknown,
            (_, false) => Verdict::Violated,
        };
        let summary = format!("{unsynced} unsynced writes, {lost} of them lost and {torn} torn");
        let survived = InvariantRecord {
            invariant: "power-loss-survived".to_owned(),
            verdict,
            checked: u64::try_from(*with_unsynced).unwrap_or(u64::MAX),
            evidence: if verdict == Verdict::Violated { violations.join("; ") } else { summary },
        };
        let further = checked.iter().flat_map(|checked| checked.invariants.clone());
        std::iter::once(survived).chain(further).collect()
    }

    async fn save(
        &mut self,
        started: navarch_host::Instant,
        started_unix_ms: u64,
    ) -> Result<(), ChaosError> {
        let Some(directory) = self.options.record.clone() else { return Ok(()) };
        let PowerLossOptions { victims, rounds, seed, .. } = &self.options;
        let victims = format!("{victims:?}").to_lowercase();
        let took = self.host.clock.now().since(started).as_millis();
        let record = RunRecord {
            run: "power-loss".to_owned(),
            command: format!(
                "navarch-chaos power-loss --victims {victims} --rounds {rounds} --seed {seed}"
            ),
            name: victims,
            started_unix_ms,
            took_ms: u64::try_from(took).unwrap_or(u64::MAX),
            faults: std::mem::take(&mut self.faults),
            invariants: self.invariant_records(),
            ..Build::of(&self.cluster.program).await.record()
        };
        record.save(&directory).map(drop)
    }
}

/// Waits until more than `before` writes have been acknowledged.
async fn written_since(host: &Host, history: &History, before: u64) -> Result<(), ChaosError> {
    until(host, "an acknowledged write", LIMIT, || {
        let writes = history.counts().writes;
        let status = || format!("{:?}, {:?}", history.counts(), history.failures());
        std::future::ready(if writes > before { Ok(()) } else { Err(status()) })
    })
    .await
}

impl Report for PowerLossReport {
    fn rows(&self) -> Vec<Vec<String>> {
        let row = |name: &str, value: String| vec![name.to_owned(), value];
        let Damage { unsynced, lost, torn, unsynced_names, lost_names } = self.damage;
        let Counts { writes, failed_writes, reads, failed_reads, .. } = self.counts;
        let victims = format!("{:?}", self.victims).to_lowercase();
        let mut rows = vec![
            row("power losses", format!("{} times ({victims}), seed {}", self.cuts, self.seed)),
            row("replicas with unsynced data", self.with_unsynced.to_string()),
            row("unsynced writes", format!("{unsynced}: {lost} lost, {torn} torn")),
            row("unsynced directory entries", format!("{unsynced_names}: {lost_names} lost")),
            row("writes", format!("{writes} acknowledged, {failed_writes} failed")),
            row("reads", format!("{reads} answered, {failed_reads} failed")),
        ];
        if let Some(Checked { nodes, orders, applied_index, state_hash, invariants }) =
            &self.checked
        {
            rows.push(row("checked", format!("{nodes} nodes, {orders} commands")));
            rows.push(row("state hash", format!("{state_hash} at {applied_index}")));
            rows.extend(invariants.iter().map(InvariantRecord::row));
        }
        rows
    }

    fn violations(&self) -> &[String] {
        &self.violations
    }
}
