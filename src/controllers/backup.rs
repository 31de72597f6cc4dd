use std::{io, sync::Arc, time::Duration};

use async_trait::async_trait;
use navarch_config::BackupConfig;
use navarch_fleet::{FleetState, required_level};
use navarch_host::{Clock, Spawner};
use navarch_proto::fleet::{RecordBackup, proposal::Kind};
use navarch_store::{
    backup::{
        BackupDirectory, BackupError, BackupName, Outcomes, Owner, SnapshotSource, pause_after,
        run_command, slot_ms,
    },
    leader::{Controller, LeaderSession, Report},
};
use tokio_util::sync::CancellationToken;

const NAME: &str = "backup";
/// How long it may take to save and check a file; a disk that has not answered by then will hardly do so.
const SAVE_LIMIT: Duration = Duration::from_secs(600);
/// The same for a look at the directory.
const LOOK_LIMIT: Duration = Duration::from_secs(10);
/// `LogTime` may run a little faster than the clock that is waited on.
const LONGEST_PERIOD: Duration = Duration::from_secs(60);

/// What backups are made with.
#[derive(Clone)]
pub struct BackupParts {
    pub config: BackupConfig,
    /// This replica.
    pub owner: Owner,
    pub source: Arc<dyn SnapshotSource>,
    /// Starts the threads that write.
    pub spawner: Arc<dyn Spawner>,
    pub outcomes: Arc<Outcomes>,
}

/// Saves a snapshot of the group in each slot of the schedule.
pub struct Backups {
    parts: BackupParts,
    directory: BackupDirectory,
    /// The newest backup that lies in the directory, once somebody has looked.
    found_ms: Option<Option<u64>>,
    /// Saved, and the command has not done its part yet.
    waiting: Option<RecordBackup>,
}

/// What is to be done for the present slot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    /// Save a file, then run the command.
    Save,
    /// Run the command again.
    RunCommand,
}

/// What a plan is made of; times are `LogTime` in milliseconds.
#[derive(Clone, Copy, Debug, Default)]
struct Situation {
    now_ms: u64,
    every: Duration,
    /// The newest backup for which everything was done.
    done_ms: Option<u64>,
    /// The one that waits for the command.
    waiting_ms: Option<u64>,
    /// After a failure: when to try again.
    not_before_ms: u64,
}

impl Situation {
    fn is_served(&self, taken_ms: Option<u64>) -> bool {
        // A time to come is no backup of this slot, whoever noted it.
        taken_ms.is_some_and(|taken_ms| {
            (slot_ms(self.now_ms, self.every)..=self.now_ms).contains(&taken_ms)
        })
    }

    fn plan(&self) -> Option<Step> {
        if self.is_served(self.done_ms) || self.now_ms < self.not_before_ms {
            return None;
        }
        Some(if self.is_served(self.waiting_ms) { Step::RunCommand } else { Step::Save })
    }

    /// How long until there is something to do, if nobody does anything before.
    fn rest(&self) -> Duration {
        let every_ms = u64::try_from(self.every.as_millis()).unwrap_or(u64::MAX);
        let next_ms = match self.is_served(self.done_ms) {
            true => slot_ms(self.now_ms, self.every).saturating_add(every_ms),
            false => self.not_before_ms.max(self.now_ms + 1_000),
        };
        Duration::from_millis(next_ms - self.now_ms).min(LONGEST_PERIOD)
    }
}

impl Backups {
    pub fn new(parts: BackupParts) -> Self {
        parts.outcomes.open_session();
        let directory = BackupDirectory::new(&parts.config);
        Self { parts, directory, found_ms: None, waiting: None }
    }

    fn situation(&self, fleet: &FleetState, now_ms: u64) -> Situation {
        let outcomes = &self.parts.outcomes;
        let known = outcomes.newest(fleet).map(|backup| backup.taken_ms);
        // Files prove less than what is noted: their leader may have died before all was done.
        let found = self.found_ms.flatten().filter(|_| !is_noted(fleet));
        Situation {
            now_ms,
            every: self.parts.config.every,
            done_ms: known.max(found),
            waiting_ms: self.waiting.as_ref().map(|backup| backup.taken_ms),
            not_before_ms: outcomes.failing().map_or(0, |failing| failing.next_ms),
        }
    }

    /// What is noted in the log, so that whoever leads next knows which slots are served; a pass that could not do so leaves it
    /// to the next one.
    fn note(&self, fleet: &FleetState) -> Option<Kind> {
        let last = self.parts.outcomes.last().filter(|_| is_noted(fleet))?;
        let is_newer = fleet.last_backup().is_none_or(|noted| noted.taken_ms < last.taken_ms);
        is_newer.then(|| Kind::RecordBackup((*last).clone()))
    }

    /// Looks, once a session, how new the newest file is that lies here. With a command it proves nothing: the leader may
    /// have died before it ran.
    async fn look(&mut self, clock: &Clock, now_ms: u64) {
        if self.found_ms.is_some() {
            return;
        }
        self.found_ms = Some(None);
        if !self.parts.config.command.is_empty() {
            return;
        }
        let (directory, owner) = (self.directory.clone(), self.parts.owner.clone());
        let look = move || directory.newest_ms(&owner, now_ms);
        // What cannot be read is told by the attempt that follows.
        if let Ok(looked) = self.parts.spawner.on_thread("backup-look", look)
            && let Ok(Ok(newest)) = clock.timeout(LOOK_LIMIT, looked).await
        {
            self.found_ms = Some(newest);
        }
    }

    /// Does what is due, and keeps what came of it for whoever asks.
    async fn attempt(&mut self, step: Step, leader: &LeaderSession, report: &mut Report) {
        match self.carry_out(step, leader, report).await {
            Ok(backup) => {
                tracing::info!(path = backup.path, bytes = backup.bytes, "backup saved");
                report.steps += 1;
                report.summary = format!("saved {}", backup.path);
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

    async fn carry_out(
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
        let BackupParts { config, owner, source, spawner, outcomes } = &self.parts;
        let name = BackupName::new(taken_ms, owner.clone());
        let ended = CancellationToken::new();
        // When this pass is dropped, the thread gives up.
        let _guard = ended.clone().drop_guard();
        let directory = self.directory.clone();
        let saving = async {
            let turn = Arc::clone(&outcomes.turns).acquire_owned().await;
            let turn = turn.map_err(|_| BackupError::Ended)?;
            let chunks = source.export(clock.now() + SAVE_LIMIT).await?;
            let saved = spawner.on_thread("backup", move || {
                let _turn = turn;
                directory.save(&name, chunks, &ended)
            });
            saved.map_err(BackupError::Thread)?.await.unwrap_or_else(|_| {
                Err(BackupError::Thread(io::Error::other("it ended with a panic")))
            })
        };
        let late = || BackupError::Late { directory: config.directory.clone(), limit: SAVE_LIMIT };
        let saved = clock.timeout(SAVE_LIMIT, saving).await.unwrap_or_else(|_| Err(late()))?;
        if let Some(error) = saved.unpruned {
            report.fail(format!("an older backup stays: {error}"));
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

    async fn reconcile(&mut self, leader: &LeaderSession) -> Report {
        let mut report = Report::default();
        self.look(leader.store().clock(), leader.now_ms()).await;
        let step = self.situation(&leader.view().fleet, leader.now_ms()).plan();
        match (step, leader.check_lease()) {
            (None, _) => {}
            (Some(_), Err(doubt)) => report.fail(doubt.to_string()),
            (Some(step), Ok(())) => self.attempt(step, leader, &mut report).await,
        }
        let _ = leader.carry_out(self.note(&leader.view().fleet), &mut report).await;
        report
    }
}

/// Whether all replicas know the entry that notes a backup.
fn is_noted(fleet: &FleetState) -> bool {
    fleet.level() >= required_level(&Kind::RecordBackup(RecordBackup::default()))
}

#[cfg(test)]
#[path = "backup_test.rs"]
mod tests;
