use std::collections::{BTreeSet, HashMap};

use navarch_analysis::ProblemKind;
use navarch_api::redundancy::{Outlook, Redundancy, UNWATCHED};
use navarch_fleet::HIGHEST_LEVEL;
use navarch_proto::api::{self, ControllerReport, ReplicaInfo};
use navarch_util::{one_line, plural};

use super::problems;
use crate::{
    choices::short,
    failure::{Failure, FailureKind},
    group::backup,
    operation::maintenance,
    output::{Cell, CellStyle, Column, Record, Screen, age, render, render_pairs},
};

const CONTROLLER_COLUMNS: [Column; 6] = [
    Column::always("Controller"),
    Column::always("Finished"),
    Column::wide("Took"),
    Column::always("Steps"),
    Column::always("Failed"),
    Column::always("Summary"),
];

/// The data for the status screen: the fleet and the replica group.
#[derive(Clone, Debug, Default)]
pub(crate) struct Overview {
    pub(crate) fleet: api::GetFleetStatusResponse,
    pub(crate) group: api::ListReplicasResponse,
}

impl Overview {
    pub(crate) fn leader(&self) -> Option<&ReplicaInfo> {
        let id = self.group.leader_id;
        self.group.replicas.iter().find(|replica| id != 0 && replica.id == id)
    }

    pub(crate) fn leader_name(&self) -> Option<&str> {
        self.leader().map(|leader| leader.name.as_str())
    }

    /// Fails if the group cannot commit writes, so that scripts can detect the outage.
    pub(crate) fn require_majority(&self) -> Result<(), Failure> {
        let redundancy = Redundancy::of(&self.group);
        let (message, help) = match redundancy.outlook() {
            Outlook::Tolerates(_) | Outlook::Unknown => return Ok(()),
            Outlook::NoMajority => (
                redundancy.to_string(),
                "start the replicas that are down; see \"The majority is lost\" in \
                 docs/runbook.md",
            ),
            Outlook::NoHealthyMajority => {
                (redundancy.to_string(), "see \"A replica is unhealthy\" in docs/runbook.md")
            }
            Outlook::NoLeader => (
                "the responding replica has no known leader, so its writes fail".to_owned(),
                "query the other replicas, and start those that are down; see \"The majority is \
                 lost\" in docs/runbook.md",
            ),
        };
        Err(Failure::new(FailureKind::Unreachable, message).help(help))
    }

    /// Returns whether both parts come from a working leader. A replica that is cut off responds
    /// with its own view, even if the leader has responded to the other call.
    pub(super) fn is_from_leader(&self) -> bool {
        self.require_majority().is_ok() && self.fleet.problems_incomplete != UNWATCHED
    }

    pub(crate) fn render(&self, now_ms: u64, wide: bool, screen: Screen) -> String {
        let shows_raft = wide || !Redundancy::of(&self.group).is_complete();
        let mut top = self.stops(now_ms);
        top.push(("Problems", problems::summary(&self.fleet)));
        let summary = self.summary(now_ms, wide, shows_raft);
        let summary = [summary, maintenance::lines(&self.fleet, now_ms)].concat();
        let mut parts = match problems::list(&self.fleet, now_ms, wide, screen) {
            Some(list) => vec![render_pairs(&top, screen), list, render_pairs(&summary, screen)],
            None => vec![render_pairs(&[top, summary].concat(), screen)],
        };
        parts.extend(problems::out_of_service(&self.fleet, screen));
        parts.extend(section(&self.fleet.pools, now_ms, wide, screen));
        parts.extend(section(&self.group.replicas, now_ms, wide, screen).filter(|_| shows_raft));
        parts.extend(controllers(&self.fleet.controllers, now_ms, wide, screen));
        parts.join("\n\n")
    }

    /// Returns the lines about what has stopped Navarch in the whole fleet.
    fn stops(&self, now_ms: u64) -> Vec<(&'static str, Cell)> {
        let fleet = &self.fleet;
        let adoption = fleet.adopt_mode.as_ref().map(|mode| ("Adopt mode", adopt_mode_line(mode)));
        let superseded = (!fleet.superseded.is_empty())
            .then(|| ("Stopped", Cell::styled(fleet.superseded.as_str(), CellStyle::Bad)));
        let pause = fleet.pause.as_ref().map(|pause| crate::pause::line(pause, now_ms));
        [adoption, superseded, pause].into_iter().flatten().collect()
    }

    fn summary(&self, now_ms: u64, wide: bool, shows_raft: bool) -> Vec<(&'static str, Cell)> {
        let fleet = &self.fleet;
        let (breakers, level) = (breakers(fleet, wide), self.level_line());
        let is_changing = fleet.instances_by_state.iter().any(|(state, count)| {
            *count > 0
                && !matches!(
                    &*short(&state.to_uppercase(), "INSTANCE_STATE"),
                    "running" | "terminated"
                )
        });
        let lines = [
            (true, "Nodes", problems::states(fleet).to_string().into()),
            (
                wide || is_changing,
                "Instances",
                counts(&fleet.instances_by_state, "INSTANCE_STATE").into(),
            ),
            (wide || breakers.is_some(), "Breakers", breakers.unwrap_or_else(|| "none".into())),
            (true, "Redundancy", redundancy_line(&self.group)),
            (true, "Leader", self.leader_line(shows_raft)),
            (shows_raft, "Voters", self.voters_line()),
            (wide || level.text() != HIGHEST_LEVEL.to_string(), "Level", level),
            (wide, "Cluster", fleet.cluster_id.as_str().into()),
            (wide, "State", format!("index {}", fleet.applied_index).into()),
        ];
        let shown = lines.into_iter().filter(|(is_shown, ..)| *is_shown);
        let mut pairs: Vec<_> = shown.map(|(_, label, cell)| (label, cell)).collect();
        if fleet.single_replica_nodes > 0 && self.group.replicas.len() > 1 {
            pairs.push(("Agents", single_replica(fleet)));
        }
        if !self.group.timing_warning.is_empty() {
            let warning = self.group.timing_warning.as_str();
            pairs.push(("Timings", Cell::styled(warning, CellStyle::Warning)));
        }
        for (label, warnings) in [
            ("Clocks", &self.group.clock_warnings),
            ("Repairs", &fleet.repair_warnings),
            ("Costs", &fleet.cost_warnings),
            ("Security", &fleet.weaknesses),
        ] {
            for warning in warnings {
                pairs.push((label, Cell::styled(warning.clone(), CellStyle::Warning)));
            }
        }
        if let Some(status) = &fleet.backup {
            pairs.push(("Backup", backup::line(status, now_ms)));
        }
        pairs
    }

    fn leader_line(&self, shows_raft: bool) -> Cell {
        match self.leader() {
            Some(leader) if !shows_raft => Cell::styled(leader.name.as_str(), CellStyle::Good),
            Some(leader) => {
                let text = format!(
                    "{} (term {}, session {})",
                    leader.name, leader.term, self.fleet.session
                );
                Cell::styled(text, CellStyle::Good)
            }
            None => Cell::styled("none", CellStyle::Bad),
        }
    }

    /// Formats the group's feature level, and lists the replicas' versions if they differ.
    fn level_line(&self) -> Cell {
        let builds: BTreeSet<_> = self.group.replicas.iter().map(|one| &*one.version).collect();
        let builds: Vec<_> = builds.into_iter().filter(|version| !version.is_empty()).collect();
        let level = self.fleet.level;
        match builds.as_slice() {
            [_, _, ..] => {
                let text = format!("{level} (replicas run versions {})", builds.join(" and "));
                Cell::styled(text, CellStyle::Warning)
            }
            _ => level.to_string().into(),
        }
    }

    fn voters_line(&self) -> Cell {
        let redundancy = Redundancy::of(&self.group);
        let (voters, needed) = (redundancy.voters(), redundancy.needed());
        let text = match redundancy.reachable() {
            Some(reachable) => format!("{reachable} of {voters} reachable, {needed} needed"),
            None => {
                format!(
                    "{voters}, {needed} needed for a majority; only the leader knows how many \
                     are reachable"
                )
            }
        };
        Cell::styled(text, style(redundancy))
    }
}

/// Formats which voters are not live and how many more failures the group tolerates.
pub(crate) fn redundancy_line(group: &api::ListReplicasResponse) -> Cell {
    let redundancy = Redundancy::of(group);
    Cell::styled(redundancy.to_string(), style(redundancy))
}

fn style(redundancy: Redundancy<'_>) -> CellStyle {
    match (redundancy.is_complete(), redundancy.is_critical()) {
        (true, _) => CellStyle::Good,
        (false, true) => CellStyle::Bad,
        (false, false) => CellStyle::Warning,
    }
}

/// Formats counts by status, such as `16 (15 active, 1 unhealthy)`. Zero counts are omitted.
pub(crate) fn counts(counts: &HashMap<String, u32>, prefix: &str) -> String {
    let mut known: Vec<_> = counts.iter().filter(|(_, count)| **count > 0).collect();
    if known.is_empty() {
        return "0".to_owned();
    }
    known.sort_by_key(|(name, count)| (std::cmp::Reverse(**count), name.as_str()));
    let total: u64 = known.iter().map(|(_, count)| u64::from(**count)).sum();
    let parts: Vec<_> = known
        .iter()
        .map(|(name, count)| format!("{count} {}", short(&name.to_uppercase(), prefix)))
        .collect();
    format!("{total} ({})", parts.join(", "))
}

/// Formats the open and overridden breakers. Only the wide format repeats those that are problems.
fn breakers(fleet: &api::GetFleetStatusResponse, wide: bool) -> Option<Cell> {
    let is_problem = |line: &str| {
        let opening = line.split_once(':').map_or(line, |(opening, _)| opening);
        let opening = opening.trim_start_matches("the breaker of ");
        let mut problems =
            fleet.problems.iter().filter(|one| one.kind == ProblemKind::Breaker.name());
        problems.any(|one| one.text.contains(opening))
    };
    let lines = fleet.breakers.iter().map(String::as_str);
    let lines: Vec<_> = lines.filter(|line| wide || !is_problem(line)).collect();
    (!lines.is_empty()).then(|| Cell::styled(lines.join("; "), CellStyle::Bad))
}

/// Formats the warning about agents that have the address of only one replica.
fn single_replica(fleet: &api::GetFleetStatusResponse) -> Cell {
    let count = fleet.single_replica_nodes;
    let named = &fleet.single_replica_node_ids;
    let more = if count as usize > named.len() { ", ..." } else { "" };
    let subject = plural(count, "agent knows", "agents know");
    let text = format!(
        "{count} {subject} only one replica and would be disconnected if it fails ({}{more}); \
         give each agent the addresses of all replicas, or a DNS name that resolves to all",
        one_line(&named.join(", "))
    );
    Cell::styled(text, CellStyle::Warning)
}

/// Formats the notice that launches and terminations are paused after a snapshot restore (adopt
/// mode).
fn adopt_mode_line(mode: &api::AdoptMode) -> Cell {
    let mut text = format!(
        "launches, terminations, scaling and changes in Slurm and Kubernetes are paused because the fleet was restored from a \
         snapshot (index {}); {} machines adopted",
        mode.snapshot_index, mode.adopted
    );
    if mode.unknown_agents > 0 {
        let ids = mode.unknown_agent_ids.join(", ");
        text.push_str(&format!(
            "; {} unregistered agents are sending heartbeats ({ids})",
            mode.unknown_agents
        ));
    }
    text.push_str("; run `navarch snapshot end-adoption` to resume");
    Cell::styled(text, CellStyle::Warning)
}

fn section<R: Record>(records: &[R], now_ms: u64, wide: bool, screen: Screen) -> Option<String> {
    if records.is_empty() {
        return None;
    }
    let rows: Vec<_> = records.iter().map(|record| record.cells(now_ms)).collect();
    Some(render(R::COLUMNS, &rows, wide, screen))
}

fn controllers(
    reports: &[ControllerReport],
    now_ms: u64,
    wide: bool,
    screen: Screen,
) -> Option<String> {
    // A summary that many controllers share says that the fleet is stopped, as the first line does.
    let has_news = |one: &ControllerReport| {
        !one.summary.is_empty()
            && reports.iter().filter(|it| it.summary == one.summary).count() == 1
    };
    let reports: Vec<_> =
        reports.iter().filter(|one| wide || one.failed > 0 || has_news(one)).collect();
    if reports.is_empty() {
        return None;
    }
    let rows: Vec<Vec<Cell>> = reports
        .iter()
        .map(|report| {
            let style = if report.failed == 0 { CellStyle::Plain } else { CellStyle::Bad };
            let summary =
                if report.last_error.is_empty() { &report.summary } else { &report.last_error };
            vec![
                report.controller.as_str().into(),
                age::age(report.finished_at.as_ref(), now_ms).into(),
                format!("{}us", report.duration_us).into(),
                report.steps.to_string().into(),
                Cell::styled(report.failed.to_string(), style),
                Cell::styled(summary.as_str(), style),
            ]
        })
        .collect();
    Some(render(&CONTROLLER_COLUMNS, &rows, wide, screen))
}

#[cfg(test)]
#[path = "overview_test.rs"]
mod tests;
