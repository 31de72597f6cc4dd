//! Raises the group's feature level. That cannot be undone, so a backup comes first.

use std::time::Duration;

use navarch_fleet::FleetState;
use navarch_proto::fleet::{SetLevel, proposal::Kind};

use crate::{
    Author, Caller, FleetStore, NextLevel, OPERATING_LEVEL, ProposeError, backup::BackupParts,
    leader::crash_point, level::precondition,
};

/// How long the entry for one level may take to be applied.
const STEP_TIMEOUT: Duration = Duration::from_secs(10);

/// Returns where and under which name this replica saves a backup of the given fleet.
pub type BackupTarget = Box<dyn Fn(&FleetState) -> BackupParts + Send + Sync>;

impl FleetStore {
    /// Sets where the backup before a rise of the feature level is saved. Only the first call counts.
    /// A group without a disk, such as that of a simulation, saves none.
    #[doc(hidden)]
    pub fn back_up_before_raises(&self, target: BackupTarget) {
        self.backup_target.get_or_init(|| target);
    }

    /// Saves a backup, and then raises the feature level step by step to `level`. The caller must
    /// have checked that the replicas support that level.
    #[doc(hidden)]
    pub async fn raise_level(
        &self,
        level: u32,
        caller: Caller<'_>,
        author: &Author,
    ) -> Result<(), ProposeError> {
        let current = self.view().fleet.level();
        if current < level {
            Box::pin(self.back_up()).await?;
        }
        for level in current + 1..=level {
            let deadline = self.clock.now() + STEP_TIMEOUT;
            self.commit(caller, Kind::SetLevel(SetLevel { level }), author, deadline).await?;
            crash_point::pass(|| "level.SetLevel.after".to_owned());
        }
        Ok(())
    }

    /// Raises a group below [`OPERATING_LEVEL`] to that level. A majority of the voters suffices and a
    /// hold does not count, because this build cannot run the fleet until then.
    pub(crate) async fn raise_to_operating_level(&self, session: u64) -> Result<(), ProposeError> {
        let mut next = NextLevel { next: Some(OPERATING_LEVEL), ..self.next_level().await };
        if let Some(status) = self.consensus.group_status() {
            let is_voter = |id| status.replicas.iter().any(|one| one.id == id && one.voter);
            next.builds.retain(|replica| is_voter(replica.id));
        }
        if !next.has_majority() {
            return Err(precondition(format!(
                "a majority of the replicas must support feature level {OPERATING_LEVEL}: {}",
                next.obstacles().join("; ")
            )));
        }
        let author = Author::controller("level", session);
        self.raise_level(OPERATING_LEVEL, Caller::default(), &author).await
    }

    async fn back_up(&self) -> Result<(), ProposeError> {
        let fleet = self.view().fleet;
        // A new group can get its configuration before its last level, and has nothing to roll back to.
        let has_one_build = |next: NextLevel| !next.builds.is_empty() && next.due_ms() == 0;
        let is_new = fleet.node_count() == 0
            && (fleet.spec().is_none()
                || (fleet.restored_ms() == 0 && has_one_build(self.next_level().await)));
        let Some(target) = self.backup_target.get().filter(|_| !is_new) else { return Ok(()) };
        let (parts, level) = (target(&fleet), fleet.level());
        match parts.save(&self.clock, self.log_time_ms(), Some(level)).await {
            Ok(saved) => {
                let path = saved.path.display();
                tracing::info!(%path, level, "saved a backup before raising the feature level");
                Ok(())
            }
            Err(error) => Err(precondition(format!(
                "the group stays at feature level {level} until a backup is saved: {error}"
            ))),
        }
    }
}
