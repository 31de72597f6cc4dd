use std::{io, sync::Arc, time::Duration};

use async_trait::async_trait;
use navarch_config::BackupConfig;
use navarch_fleet::FleetState;
use navarch_host::{Clock, Spawner};
use navarch_proto::fleet::{RecordBackup, proposal::Kind};
use tokio_util::sync::CancellationToken;

use super::{
    BackupDirectory, BackupError, BackupName, Outcomes, Owner, SnapshotSource,
    command::run_command,
    directory::SavedFile,
    schedule::{pause_after, slot_ms},
};
use crate::leader::{Controller, LeaderSession, Report};

const NAME: &str = "backup";
/// Timeout for saving and verifying a backup file.
const SAVE_LIMIT: Duration = Duration::from_secs(600);
/// Maximum interval between runs of the backup controller. The replicated clock can run slightly
/// faster than the timer's clock, so a long sleep could overshoot the next scheduled backup.
const LONGEST_PERIOD: Duration = Duration::from_secs(60);

/// The dependencies of the backup controller.
#[derive(Clone)]
pub struct BackupParts {
    /// The backup schedule, destination and retention.
    pub config: BackupConfig,
    /// This replica's name and cluster, as used in file names.
    pub owner: Owner,
    /// Produces the snapshots to back up.
    pub source: Arc<dyn SnapshotSource>,
    /// Spawns the threads that write backup files.
    pub spawner: Arc<dyn Spawner>,
    /// The results of recent backups, shared with the API.
    pub outcomes: Arc<Outcomes>,
}

impl BackupParts {
    /// Saves a backup. With `level`, it is the last one of that feature level, and is never pruned.
    pub(crate) async fn save(
        &self,
        clock: &Clock,
        taken_ms: u64,
        level: Option<u32>,
    ) -> Result<SavedFile, BackupError> {
        let Self { config, owner, source, spawner, outcomes } = self;
        let name = BackupName::new(taken_ms, owner.clone());
        let ended = CancellationToken::new();
        // If this future is dropped, the guard cancels the thread that writes the backup file.
        let _guard = ended.clone().drop_guard();
        let directory = BackupDirectory::new(config);
        let saving = async {
            let turn = Arc::clone(&outcomes.turns).acquire_owned().await;
            let turn = turn.map_err(|_| BackupError::Ended)?;
            let chunks = source.export(clock.now() + SAVE_LIMIT).await?;
            let saved = spawner.on_thread("backup", move || {
                let _turn = turn;
                match level {
                    Some(level) => directory.save_level(&name, level, chunks, &ended),
                    None => directory.save(&name, chunks, &ended),
                }
            });
            saved.map_err(BackupError::Thread)?.await.unwrap_or_else(|_| {
                Err(BackupError::Thread(io::Error::other("the thread panicked")))
            })
        };
        let late = || BackupError::Late { directory: config.directory.clone(), limit: SAVE_LIMIT };
        clock.timeout(SAVE_LIMIT, saving).await.unwrap_or_else(|_| Err(late()))
    }
}

/// The controller that saves one snapshot of the fleet state in each period ("slot") of the backup
/// schedule.
pub struct Backups {
    parts: BackupParts,
    /// A saved backup for which the backup command has not succeeded yet.
    waiting: Option<RecordBackup>,
}

/// The remaining work for the current backup interval.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    /// Save a snapshot file, then run the backup command.
    Save,
    /// Retry the backup command on the already saved file.
    RunCommand,
}

/// The inputs for planning a backup. All times are milliseconds on the replicated clock.
#[derive(Clone, Copy, Debug, Default)]
struct Situation {
    now_ms: u64,
    every: Duration,
    /// The time of the latest fully completed backup.
    done_ms: Option<u64>,
    /// The time of the saved backup that is waiting for the backup command.
    waiting_ms: Option<u64>,
    /// The earliest retry time after a failure.
    not_before_ms: u64,
}

impl Situation {
    fn is_in_current_slot(&self, taken_ms: Option<u64>) -> bool {
        // A backup dated in the future does not count as the backup for the current period.
        taken_ms.is_some_and(|taken_ms| {
            (slot_ms(self.now_ms, self.every)..=self.now_ms).contains(&taken_ms)
        })
    }

    fn plan(&self) -> Option<Step> {
        if self.is_in_current_slot(self.done_ms) || self.now_ms < self.not_before_ms {
            return None;
        }
        Some(if self.is_in_current_slot(self.waiting_ms) { Step::RunCommand } else { Step::Save })
    }

    /// Returns the delay until the next backup step is due.
    fn rest(&self) -> Duration {
        let every_ms = u64::try_from(self.every.as_millis()).unwrap_or(u64::MAX);
        let next_ms = match self.is_in_current_slot(self.done_ms) {
            true => slot_ms(self.now_ms, self.every).saturating_add(every_ms),
            false => self.not_before_ms.max(self.now_ms + 1_000),
        };
        Duration::from_millis(next_ms - self.now_ms).min(LONGEST_PERIOD)
    }
}

impl Backups {
    /// Creates the controller for a new leader session.
    pub fn new(parts: BackupParts) -> Self {
        parts.outcomes.open_session();
        Self { parts, waiting: None }
    }

    fn situation(&self, fleet: &FleetState, now_ms: u64) -> Situation {
        let outcomes = &self.parts.outcomes;
        let known = outcomes.newest(fleet).map(|backup| backup.taken_ms);
        Situation {
            now_ms,
            every: self.parts.config.every,
            done_ms: known,
            waiting_ms: self.waiting.as_ref().map(|backup| backup.taken_ms),
            not_before_ms: match outcomes.failing() {
                Some(failing) => failing.next_ms,
                // A new, empty fleet is not backed up, because that backup would delay the first
                // useful one until the next backup interval.
                None if fleet.pools().next().is_none()
                    && fleet.node_count() == 0
                    && fleet.tokens().next().is_none()
                    && known.is_none() =>
                {
                    now_ms + 1
                }
                None => 0,
            },
        }
    }

    /// Returns the proposal that records this replica's latest backup in the Raft log, unless the
    /// backup is already recorded. The record keeps the next leader from repeating the backup. A
    /// failed proposal is retried on the controller's next run.
    fn note(&self, fleet: &FleetState) -> Option<Kind> {
        let last = self.parts.outcomes.last()?;
        let is_newer = fleet.last_backup().is_none_or(|noted| noted.taken_ms < last.taken_ms);
        is_newer.then(|| Kind::RecordBackup((*last).clone()))
    }

    /// Runs `step` and records the outcome for status and metrics.
    async fn attempt(&mut self, step: Step, leader: &LeaderSession, report: &mut Report) {
        match self.run_step(step, leader, report).await {
            Ok(backup) => {
                tracing::info!(path = backup.path, bytes = backup.bytes, "backup saved");
                report.steps += 1;
                report.summary = format!("saved backup {}", backup.path);
                self.parts.outcomes.succeeded(backup);
            }
            Err(error) => {
                let (now_ms, every) = (leader.now_ms(), self.parts.config.every);
                let next_ms = |failures| {
                    let pause = pause_after(failures, every).as_millis();
                    now_ms.saturating_add(u64::try_from(pause).unwrap_or(u64::MAX))
                };
                self.parts.outcomes.failed(now_ms, error.to_string(), next_ms);
                report.fail(error.to_string());
            }
        }
    }

    async fn run_step(
        &mut self,
        step: Step,
        leader: &LeaderSession,
        report: &mut Report,
    ) -> Result<RecordBackup, BackupError> {
        let clock = leader.store().clock();
        let backup = match (step, self.waiting.take()) {
            (Step::RunCommand, Some(waiting)) => waiting,
            (Step::RunCommand | Step::Save, _) => self.save(clock, leader.now_ms(), report).await?,
        };
        let BackupConfig { command, every, .. } = &self.parts.config;
        let ran = run_command(clock, command, backup.path.as_ref(), *every).await;
        if ran.is_err() {
            self.waiting = Some(backup.clone());
        }
        ran.map(|()| backup)
    }

    async fn save(
        &self,
        clock: &Clock,
        taken_ms: u64,
        report: &mut Report,
    ) -> Result<RecordBackup, BackupError> {
        let BackupParts { config, owner, .. } = &self.parts;
        let saved = self.parts.save(clock, taken_ms, None).await?;
        if let Some(error) = saved.unpruned {
            report.fail(format!("cannot remove an older backup: {error}"));
        }
        Ok(RecordBackup {
            replica: owner.replica.clone(),
            path: saved.path.to_string_lossy().into_owned(),
            taken_ms,
            slot_ms: slot_ms(taken_ms, config.every),
            bytes: saved.bytes,
            log_index: saved.index,
        })
    }
}

#[async_trait]
impl Controller for Backups {
    fn name(&self) -> &'static str {
        NAME
    }

    fn period(&self, fleet: &FleetState, now_ms: u64) -> Duration {
        self.situation(fleet, now_ms).rest()
    }

    fn works_while_adopting(&self) -> bool {
        true
    }

    fn has_own_timeouts(&self) -> bool {
        true
    }

    async fn reconcile(&mut self, leader: &LeaderSession) -> Report {
        let mut report = Report::default();
        let step = self.situation(&leader.view().fleet, leader.now_ms()).plan();
        match (step, leader.check_lease()) {
            (None, _) => {}
            (Some(_), Err(error)) => report.fail(error.to_string()),
            (Some(step), Ok(())) => self.attempt(step, leader, &mut report).await,
        }
        let _ = leader.apply_steps(self.note(&leader.view().fleet), &mut report).await;
        report
    }
}

#[cfg(test)]
#[path = "controller_test.rs"]
mod tests;
