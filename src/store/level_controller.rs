use std::time::Duration;

use async_trait::async_trait;
use navarch_fleet::{FleetState, HIGHEST_LEVEL};

use crate::{
    Author, Caller, NextLevel,
    leader::{Controller, LeaderSession, Report},
};

const NAME: &str = "level";
/// How often the controller runs in a new replica group, whose first configuration may need a
/// higher feature level.
const NEW_GROUP_PERIOD: Duration = Duration::from_secs(1);
/// How often the replicas' builds are polled while the group is below this build's highest feature
/// level.
const POLL_PERIOD: Duration = Duration::from_secs(10);
/// How often the controller runs once the group is at the highest feature level.
const SETTLED_PERIOD: Duration = Duration::from_hours(1);

/// The controller that raises the group's feature level once every replica has supported the next
/// level for a day, unless an operator has put the level on hold.
pub struct LevelController;

#[async_trait]
impl Controller for LevelController {
    fn name(&self) -> &'static str {
        NAME
    }

    fn period(&self, fleet: &FleetState, _: u64) -> Duration {
        match fleet.level() {
            HIGHEST_LEVEL.. => SETTLED_PERIOD,
            _ if fleet.spec().is_none() => NEW_GROUP_PERIOD,
            _ => POLL_PERIOD,
        }
    }

    fn has_own_timeouts(&self) -> bool {
        true
    }

    async fn reconcile(&mut self, leader: &LeaderSession) -> Report {
        let mut report = Report::default();
        let store = leader.store();
        if store.view().fleet.level() >= HIGHEST_LEVEL {
            return report;
        }
        // The replicated clock is used because this replica's wall clock may be wrong, and raising
        // the feature level is irreversible.
        match plan(&store.next_level().await, store.log_time_ms()) {
            Ok(level) => {
                let author = Author::controller(NAME, leader.session());
                match store.raise_level(level, Caller::default(), &author).await {
                    Ok(()) => report.steps += 1,
                    Err(error) => report.fail(error.to_string()),
                }
            }
            Err(waits_for) => report.summary = waits_for,
        }
        report
    }
}

/// Returns the feature level to raise the group to, or a message that explains the delay.
fn plan(next: &NextLevel, now_ms: u64) -> Result<u32, String> {
    let Some(level) = next.next else { return Err(String::new()) };
    let waits = |what: String| {
        Err(format!("the replica group is staying at feature level {}: {what}", next.level))
    };
    if next.hold.held {
        return waits(format!(
            "an operator has put the feature level on hold ({})",
            next.hold.reason
        ));
    }
    if let Some(obstacle) = next.obstacles().first() {
        return waits(obstacle.clone());
    }
    match next.due_ms().checked_sub(now_ms) {
        Some(left_ms @ 1..) => {
            let hours = left_ms.div_ceil(3_600_000);
            waits(format!(
                "the feature level will be raised to {level} in {hours} h; to raise it now, run \
                 `navarch replica level --raise`"
            ))
        }
        _ => Ok(level),
    }
}

#[cfg(test)]
mod tests {
    use navarch_cluster::{Build, LevelHold, ReplicaBuild, ReplicaId};

    use super::*;

    const HOUR_MS: u64 = 3_600_000;
    const NOW_MS: u64 = 1_000 * HOUR_MS;

    fn next(builds: &[Result<(u32, u64), &str>], held: bool) -> NextLevel {
        let build = |(id, build): (u64, &Result<(u32, u64), &str>)| ReplicaBuild {
            id: ReplicaId(id),
            name: format!("r{id}"),
            build: build.map_err(str::to_owned).map(|(highest_level, since_ms)| Build {
                version: "9".to_owned(),
                highest_level,
                since_ms,
                ..Build::default()
            }),
        };
        let builds = (1..).zip(builds).map(build).collect();
        let hold = LevelHold { held, ..LevelHold::default() };
        NextLevel { level: 0, next: Some(1), builds, hold }
    }

    #[test]
    fn majority_counts_only_replicas_that_respond_and_support_the_level() {
        let (new, old, dead) = (Ok((1, 0)), Ok((0, 0)), Err("refused"));
        for (builds, expected) in [
            (&[new, new, dead][..], true),
            (&[new, new, old], true),
            (&[new, old, dead], false),
            (&[new, old, old], false),
            (&[new, old], false),
            (&[new], true),
        ] {
            assert_eq!(next(builds, true).has_majority(), expected, "{builds:?}");
        }
    }

    #[test]
    fn feature_level_is_raised_after_all_replicas_support_it_for_a_day() {
        let day_ago = NOW_MS - 24 * HOUR_MS;
        let known = Ok((1, day_ago));
        let table = [
            ("supported for a day", next(&[known, known, known], false), Ok(1)),
            ("a new group", next(&[Ok((1, 0)), Ok((1, 0))], false), Ok(1)),
            ("a second short", next(&[known, Ok((1, day_ago + 1_000))], false), Err("in 1 h")),
            (
                "an old build",
                next(&[known, Ok((0, 0)), known], false),
                Err("replica r2 runs build 9"),
            ),
            (
                "silence",
                next(&[known, known, Err("refused")], false),
                Err("replica r3 does not respond"),
            ),
            (
                "held",
                next(&[known, known], true),
                Err("an operator has put the feature level on hold"),
            ),
            ("no replicas to query", next(&[], false), Ok(1)),
        ];
        for (case, next, expected) in table {
            match (plan(&next, NOW_MS), expected) {
                (Ok(level), Ok(expected)) => assert_eq!(level, expected, "{case}"),
                (Err(why), Err(part)) => assert!(why.contains(part), "{case}: {why}"),
                (planned, _) => panic!("{case}: {planned:?}"),
            }
        }
    }
}
