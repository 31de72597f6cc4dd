use std::time::Duration;

use navarch_cluster::{LevelHold, ReplicaBuild};
use navarch_fleet::{HIGHEST_LEVEL, required_level};
use navarch_proto::fleet::{Rejection, RejectionCode, proposal::Kind};

use super::{FleetStore, ProposeError};

/// The lowest feature level at which this build runs a fleet. It only replays the logs of lower ones,
/// which a new leader raises. A release runs its own level and the one before it, which a rolling
/// upgrade and its rollback need.
pub const OPERATING_LEVEL: u32 = 4;
const _: () = assert!(matches!(HIGHEST_LEVEL - OPERATING_LEVEL, 0 | 1));

/// How long every replica must run a build that supports the next feature level before the level is
/// raised automatically. This leaves time to roll back a bad build.
const TRIAL: Duration = Duration::from_hours(24);

/// The preconditions for raising the group's feature level.
#[derive(Clone, Debug, Default)]
pub struct NextLevel {
    /// The group's current feature level.
    pub level: u32,
    /// The next feature level, or `None` if this build supports no higher level.
    pub next: Option<u32>,
    /// Each replica's build, or the error from querying it.
    pub builds: Vec<ReplicaBuild>,
    /// Whether an operator has pinned the group at its current feature level.
    pub hold: LevelHold,
}

impl NextLevel {
    /// Returns one message for each replica that does not support the next feature level or does
    /// not respond.
    pub fn obstacles(&self) -> Vec<String> {
        let Some(next) = self.next else { return Vec::new() };
        let held_back = self.builds.iter().filter_map(|replica| match &replica.build {
            Ok(build) if build.highest_level >= next => None,
            Ok(build) => Some(format!(
                "replica {} runs {build}, which supports no feature level above {}; upgrade that \
                 replica",
                replica.name, build.highest_level
            )),
            Err(_) => Some(format!(
                "replica {} does not respond; start it, or remove it from the replica group",
                replica.name
            )),
        });
        held_back.collect()
    }

    /// Returns whether more than half of the replicas respond and support the next feature level.
    pub(crate) fn has_majority(&self) -> bool {
        self.builds.is_empty() || 2 * self.obstacles().len() < self.builds.len()
    }

    /// Returns when the feature level is raised automatically unless something blocks it, in
    /// milliseconds since the Unix epoch.
    pub fn due_ms(&self) -> u64 {
        let since =
            self.builds.iter().filter_map(|replica| Some(replica.build.as_ref().ok()?.since_ms));
        let trial = u64::try_from(TRIAL.as_millis()).unwrap_or(u64::MAX);
        // If only this build has ever opened the data directory, there is no earlier version to
        // roll back to, so the feature level is raised without a waiting period.
        since.max().filter(|since| *since > 0).map_or(0, |since| since.saturating_add(trial))
    }

    /// Returns a message that explains why the group is below feature level `needed` and how to
    /// raise it.
    fn refusal(&self, needed: u32) -> String {
        let obstacles = self.obstacles();
        let why = if !obstacles.is_empty() {
            obstacles.join("; ")
        } else if self.hold.held {
            format!(
                "an operator has put the feature level on hold ({}); run `navarch replica level \
                 --release` to remove the hold",
                self.hold.reason
            )
        } else {
            "every replica supports the next feature level; run `navarch replica level --raise` \
             to raise it"
                .to_owned()
        };
        format!(
            "this operation requires feature level {needed}, but the group is at level {}: {why}",
            self.level
        )
    }
}

impl FleetStore {
    /// Queries every replica for the highest feature level it supports.
    pub async fn next_level(&self) -> NextLevel {
        let level = self.view().fleet.level();
        let next = (level < HIGHEST_LEVEL).then_some(level + 1);
        let builds = self.consensus().ask_builds().await;
        NextLevel { level, next, builds, hold: self.consensus().level_hold() }
    }

    /// Checks that every replica can apply `kind`. An unsupported proposal would stop a replica or
    /// make its state diverge.
    pub async fn check_level(&self, kind: &Kind) -> Result<(), ProposeError> {
        let level = self.view().fleet.level();
        let is_opening = matches!(kind, Kind::OpenSession(_) | Kind::SetLevel(_));
        if level < OPERATING_LEVEL && !is_opening && self.leadership_state().session().is_none() {
            let reason = format!(
                "the group is at feature level {level}, and accepts writes once a leader has raised \
                 it to {OPERATING_LEVEL}"
            );
            return Err(ProposeError::NotProposed { reason });
        }
        let needed = required_level(kind);
        if needed <= level {
            return Ok(());
        }
        Err(precondition(self.next_level().await.refusal(needed)))
    }
}

/// Returns the error for a proposal that the group's feature level keeps out of the log.
pub(crate) fn precondition(message: String) -> ProposeError {
    let rejection = Rejection { code: RejectionCode::Precondition.into(), message };
    ProposeError::Rejected { index: 0, rejection }
}
