use std::collections::{BTreeSet, HashMap};

use navarch_api::redundancy::{Outlook, Redundancy};
use navarch_proto::api::{self, ControllerReport, ReplicaInfo};

use super::{
    backup,
    choices::short,
    failure::{Failure, FailureKind},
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
            Outlook::NoLeader => (
                "the replica that responded knows no leader, so writes through it fail".to_owned(),
                "query the other replicas, and start those that are down; see \"The majority is \
                 lost\" in docs/runbook.md",
            ),
        };
        Err(Failure::new(FailureKind::Unreachable, message).help(help))
    }

    pub(crate) fn render(&self, now_ms: u64, wide: bool, screen: Screen) -> String {
        let mut parts = vec![render_pairs(&self.summary(now_ms), screen)];
        parts.extend(section(&self.group.replicas, now_ms, wide, screen));
        parts.extend(section(&self.fleet.pools, now_ms, wide, screen));
        parts.extend(controllers(&self.fleet.controllers, now_ms, wide, screen));
        if !self.fleet.unhealthy_nodes.is_empty() {
            parts.push("Nodes that need attention".to_owned());
            parts.extend(section(&self.fleet.unhealthy_nodes, now_ms, wide, screen));
            // The wide table already has a column for the causes.
            parts.extend(self.causes(screen).filter(|_| !wide));
        }
        parts.join("\n\n")
    }

    /// Returns why the first few unhealthy nodes are unhealthy.
    fn causes(&self, screen: Screen) -> Option<String> {
        let nodes = self.fleet.unhealthy_nodes.iter();
        let nodes = nodes.filter(|node| !node.health_rule.is_empty() && !node.reason.is_empty());
        let causes: Vec<_> = nodes
            .take(5)
            .map(|node| (node.node_id.as_str(), Cell::from(node.reason.as_str())))
            .collect();
        (!causes.is_empty()).then(|| render_pairs(&causes, screen))
    }

    fn summary(&self, now_ms: u64) -> Vec<(&'static str, Cell)> {
        let fleet = &self.fleet;
        let mut pairs = vec![
            ("Leader", self.leader_line()),
            ("Voters", self.voters_line()),
            ("Redundancy", redundancy_line(&self.group)),
            ("Nodes", counts(&fleet.nodes_by_status, "NODE_STATUS").into()),
            ("Instances", counts(&fleet.instances_by_state, "INSTANCE_STATE").into()),
            ("Breakers", breakers(&fleet.breakers)),
            ("Level", self.level_line()),
            ("Cluster", fleet.cluster_id.as_str().into()),
            ("State", format!("index {}", fleet.applied_index).into()),
        ];
        if fleet.single_replica_nodes > 0 && self.group.replicas.len() > 1 {
            pairs.push(("Agents", single_replica(fleet)));
        }
        if !fleet.weaknesses.is_empty() {
            pairs.push(("Security", Cell::styled(fleet.weaknesses.join("; "), CellStyle::Warning)));
        }
        if !fleet.duplicate_node_ids.is_empty() {
            let text = format!(
                "{}: a second machine tried to register with this ID and was rejected; give each \
                 machine a unique --node-id",
                fleet.duplicate_node_ids.join(", ")
            );
            pairs.push(("Duplicate ids", Cell::styled(text, CellStyle::Bad)));
        }
        if let Some(status) = &fleet.backup {
            pairs.push(("Backup", backup::line(status, now_ms)));
        }
        if !fleet.failing_rules.is_empty() {
            let cell = Cell::styled(fleet.failing_rules.join("; "), CellStyle::Bad);
            pairs.push(("Failing rules", cell));
        }
        if !fleet.superseded.is_empty() {
            pairs.insert(0, ("Stopped", Cell::styled(fleet.superseded.as_str(), CellStyle::Bad)));
        }
        if let Some(mode) = &fleet.adopt_mode {
            pairs.insert(0, ("Adopt mode", adopt_mode_line(mode)));
        }
        pairs
    }

    fn leader_line(&self) -> Cell {
        match self.leader() {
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
                format!("{voters}, {needed} needed; only the leader knows how many are reachable")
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

fn breakers(breakers: &[String]) -> Cell {
    if breakers.is_empty() {
        return "none".into();
    }
    Cell::styled(breakers.join("; "), CellStyle::Bad)
}

/// Formats the warning about agents that have the address of only one replica.
fn single_replica(fleet: &api::GetFleetStatusResponse) -> Cell {
    let count = fleet.single_replica_nodes;
    let named = &fleet.single_replica_node_ids;
    let more = if count as usize > named.len() { ", ..." } else { "" };
    let text = format!(
        "{count} agents are configured with only one replica and disconnect if it fails \
         ({}{more}); give them the addresses of all replicas, or a DNS name that resolves to all",
        named.join(", ").replace(navarch_outbound::is_unprintable, " ")
    );
    Cell::styled(text, CellStyle::Warning)
}

/// Formats the notice that a restored fleet is in adopt mode.
fn adopt_mode_line(mode: &api::AdoptMode) -> Cell {
    let mut text = format!(
        "launches, terminations and scaling are paused because the fleet was restored from a \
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
mod tests {
    use navarch_api::redundancy::with_states;

    use super::*;

    fn replica(id: u64, voter: bool, last_contact_ms: Option<u64>) -> ReplicaInfo {
        ReplicaInfo {
            id,
            name: format!("r{id}"),
            role: if id == 2 { "leader" } else { "follower" }.to_owned(),
            voter,
            term: 7,
            applied_index: 90,
            last_contact_ms,
            ..Default::default()
        }
    }

    fn overview() -> Overview {
        Overview {
            fleet: api::GetFleetStatusResponse {
                nodes_by_status: [
                    ("NODE_STATUS_ACTIVE".to_owned(), 15),
                    ("NODE_STATUS_UNHEALTHY".to_owned(), 1),
                ]
                .into(),
                pools: vec![api::PoolInfo { name: "training".to_owned(), ..Default::default() }],
                session: 42,
                ..Default::default()
            },
            group: with_states(api::ListReplicasResponse {
                replicas: vec![
                    replica(1, true, Some(80)),
                    replica(2, true, None),
                    replica(3, true, Some(60_000)),
                    replica(4, false, Some(10)),
                ],
                leader_id: 2,
                answered_by: 2,
                ..Default::default()
            }),
        }
    }

    #[test]
    fn status_answered_by_a_follower_omits_reachable_count_and_replication_progress() {
        let mut overview = overview();
        let replicas =
            (1..=3).map(|id| ReplicaInfo { applied_index: 0, ..replica(id, true, None) });
        overview.group.replicas = replicas.collect();
        overview.group.answered_by = 1;
        overview.group = with_states(overview.group);
        let text = overview.render(0, false, Screen::default());
        assert!(text.contains("Redundancy: unknown") && !text.contains("1 of 3"), "{text}");
        let leader = text.lines().find(|line| line.starts_with("2 ")).unwrap();
        assert!(!leader.split_whitespace().any(|cell| cell == "0"), "{leader}");
    }

    #[test]
    fn require_majority_fails_without_quorum_or_leader() {
        let mut overview = overview();
        assert!(overview.require_majority().is_ok());
        overview.group.replicas[0].state = "unreachable".to_owned();
        let failure = overview.require_majority().unwrap_err();
        assert_eq!(failure.kind(), FailureKind::Unreachable);
        assert!(failure.to_string().contains("r1 and r3 are unreachable"), "{failure}");
        // A follower does not know which replicas the leader can reach.
        overview.group.answered_by = 1;
        overview.group.replicas.iter_mut().for_each(|replica| replica.state.clear());
        assert!(overview.require_majority().is_ok());
        overview.group.leader_id = 0;
        assert!(overview.require_majority().is_err());
    }

    #[test]
    fn status_shows_adopt_mode_on_first_line() {
        let mut overview = overview();
        overview.fleet.adopt_mode = Some(api::AdoptMode {
            adopted: 3,
            unknown_agents: 1,
            unknown_agent_ids: vec!["old-1".to_owned()],
            ..Default::default()
        });
        let text = overview.render(0, false, Screen::default());
        assert!(
            text.starts_with("Adopt mode: launches, terminations and scaling are paused"),
            "{text}"
        );
        let counts = "3 machines adopted; 1 unregistered agents are sending heartbeats (old-1)";
        assert!(text.contains(counts), "{text}");
    }

    #[test]
    fn status_warns_about_agents_configured_with_one_replica() {
        let mut overview = overview();
        overview.fleet.single_replica_nodes = 7;
        overview.fleet.single_replica_node_ids = vec!["n-1".to_owned(), "n-2".to_owned()];
        let text = overview.render(0, false, Screen::default());
        assert!(
            text.contains(
                "7 are configured with only one replica and disconnect if it fails (n-1, n-2, \
                 ...)"
            ),
            "{text}"
        );
        // A single-replica group has no other address to configure, so the warning is omitted.
        overview.group.replicas.truncate(1);
        assert!(!overview.render(0, false, Screen::default()).contains("only one replica"));
    }

    #[test]
    fn status_shows_leader_voters_nodes_and_pools() {
        let text = overview().render(0, false, Screen::default());
        for part in [
            "Leader:     r2 (term 7, session 42)",
            "Voters:     2 of 3 reachable, 2 needed",
            "Redundancy: r3 is unreachable; no further voter may fail",
            "Nodes:      16 (15 active, 1 unhealthy)",
            "Breakers:   none",
            "training",
            "follower (unreachable)",
            "60s",
        ] {
            assert!(text.contains(part), "{part} is missing in\n{text}");
        }
        assert!(
            Overview::default().render(0, false, Screen::default()).contains("Leader:     none")
        );
    }
}
