use std::{collections::BTreeSet, time::Duration};

use futures::future::join_all;
use navarch_host::Instant;
use rand::RngExt as _;
use serde::Serialize;

use super::progress;
use crate::{
    error::ChaosError,
    host::Host,
    load::Stream,
    proc::{Group, GroupOptions},
    report::{Report, Spread},
};

/// Timeout for a group to form after the last kill.
const LIMIT: Duration = Duration::from_secs(60);

/// Maximum number of times that replicas are killed while one group forms. The test then lets that
/// group form and continues with a new group.
const KILLS_PER_GROUP: usize = 10;

/// Maximum delay between kills, in milliseconds. A replica starts in tens of milliseconds and a
/// group forms in hundreds, so kills occur at every step of group formation.
const LONGEST_PAUSE_MS: u64 = 250;

/// Options for `navarch-chaos formation`.
#[derive(Clone, Copy, Debug)]
pub struct FormationOptions {
    /// The total number of kills, spread over as many groups as needed.
    pub kills: usize,
}

/// The results of `navarch-chaos formation`.
#[derive(Clone, Debug, Serialize)]
pub struct FormationReport {
    /// The number of kills that happened before a group was ready.
    pub kills: usize,
    /// The number of groups formed.
    pub groups: usize,
    /// The time from the last kill until every replica was ready.
    pub recovery: Spread,
    /// The violations found.
    pub violations: Vec<String>,
}

/// Kills random replicas during group formation, `kills` times in total. Each group must become
/// ready with a single cluster ID and every replica as a voter.
///
/// # Errors
///
/// Fails if the run cannot be completed, including when a group does not form.
pub async fn formation(
    host: &Host,
    group: GroupOptions,
    options: FormationOptions,
) -> Result<FormationReport, ChaosError> {
    let mut report = FormationReport {
        kills: 0,
        groups: 0,
        recovery: Spread::default(),
        violations: Vec::new(),
    };
    let mut recoveries = Vec::new();
    while report.kills < options.kills {
        let group = GroupOptions { directory: None, ..group.clone() };
        let mut group = Group::prepare(host, group)?;
        for index in 0..group.len() {
            group.start_replica(index)?;
        }
        let most = KILLS_PER_GROUP.min(options.kills - report.kills);
        let (kills, last_kill) = kill_repeatedly(host, &mut group, most).await?;
        if let Err(error) = group.wait_all_ready(LIMIT).await {
            eprintln!("the group's files are kept in {}", group.keep_files().display());
            return Err(error);
        }
        recoveries.push(host.clock.now().since(last_kill));
        report.kills += kills;
        report.groups += 1;
        let wrong = examine(host, &group).await?;
        if !wrong.is_empty() {
            eprintln!("the group's files are kept in {}", group.keep_files().display());
        }
        report.violations.extend(wrong);
        let details = format!("{} groups, {} violations", report.groups, report.violations.len());
        progress::print_progress(report.kills, options.kills, &details);
    }
    report.recovery = Spread::of(&recoveries);
    Ok(report)
}

/// Kills and immediately restarts random replicas, until `most` kills or until the group is ready.
/// Returns the number of kills and the time of the last one.
async fn kill_repeatedly(
    host: &Host,
    group: &mut Group,
    most: usize,
) -> Result<(usize, Instant), ChaosError> {
    let mut last_kill = host.clock.now();
    for kill in 0..most {
        let pause_ms = rand::rng().random_range(0..=LONGEST_PAUSE_MS);
        host.clock.sleep(Duration::from_millis(pause_ms)).await;
        let probes =
            (0..group.len()).map(|index| group.readiness(index, Duration::from_millis(50)));
        let ready = join_all(probes).await;
        if ready.iter().all(|ready| matches!(ready, Ok(answer) if answer.status == 200)) {
            return Ok((kill, last_kill));
        }
        let victim = rand::rng().random_range(0..group.len());
        group.kill(victim).await?;
        last_kill = host.clock.now();
        group.start_replica(victim)?;
    }
    Ok((most, last_kill))
}

/// Checks a formed group's membership, IDs and ability to accept writes, and returns any
/// violations.
async fn examine(host: &Host, group: &Group) -> Result<Vec<String>, ChaosError> {
    let views = join_all((0..group.len()).map(|index| group.view(index))).await;
    let mut wrong = Vec::new();
    let (mut clusters, mut ids) = (BTreeSet::new(), BTreeSet::new());
    for (index, view) in views.into_iter().enumerate() {
        match view {
            Ok(view) => {
                let voters = view.replicas.iter().filter(|(_, _, voter)| *voter).count();
                if voters != group.len() || view.replicas.len() != group.len() {
                    wrong.push(format!(
                        "{} has an unexpected membership: {view:?}",
                        group.name(index)
                    ));
                }
                clusters.insert(view.cluster_id);
                ids.insert(view.id);
            }
            Err(error) => wrong.push(format!("{} did not respond: {error}", group.name(index))),
        }
    }
    if clusters.len() != 1 || clusters.contains("") {
        wrong.push(format!("expected a single cluster ID, got {clusters:?}"));
    }
    if ids.len() != group.len() || ids.contains(&0) {
        wrong.push(format!("replica IDs are missing or not unique: {ids:?}"));
    }
    let stream = Stream::start(host, group, 1)?;
    stream.probe().await?;
    let failures = stream.stop().await.failures;
    wrong.extend(failures.into_iter().map(|(_, failure)| format!("failed write: {failure}")));
    Ok(wrong)
}

impl Report for FormationReport {
    fn rows(&self) -> Vec<Vec<String>> {
        vec![
            vec!["replicas killed while the group was forming".to_owned(), self.kills.to_string()],
            vec!["groups formed".to_owned(), self.groups.to_string()],
            vec![
                "time from the last kill until all replicas serve requests".to_owned(),
                self.recovery.words(),
            ],
        ]
    }

    fn violations(&self) -> &[String] {
        &self.violations
    }
}
