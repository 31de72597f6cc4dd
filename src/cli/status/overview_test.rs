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
        state: if last_contact_ms > Some(2_000) { "unreachable" } else { "live" }.to_owned(),
        ..Default::default()
    }
}

fn overview() -> Overview {
    Overview {
        fleet: api::GetFleetStatusResponse {
            nodes_by_state: [("active".to_owned(), 15), ("unhealthy".to_owned(), 1)].into(),
            pools: vec![api::PoolInfo { name: "training".to_owned(), ..Default::default() }],
            session: 42,
            ..Default::default()
        },
        group: api::ListReplicasResponse {
            replicas: vec![
                replica(1, true, Some(80)),
                replica(2, true, None),
                replica(3, true, Some(60_000)),
                replica(4, false, Some(10)),
            ],
            leader_id: 2,
            answered_by: 2,
            ..Default::default()
        },
    }
}

#[test]
fn status_answered_by_a_follower_omits_replica_reachability_and_replication_progress() {
    let mut overview = overview();
    let replicas = (1..=3).map(|id| ReplicaInfo {
        applied_index: 0,
        state: "unknown".to_owned(),
        ..replica(id, true, None)
    });
    overview.group.replicas = replicas.collect();
    overview.group.answered_by = 1;
    let text = overview.render(0, false, Screen::default());
    assert!(text.contains("Redundancy: unknown") && !text.contains("1 of 3"), "{text}");
    let leader = text.lines().find(|line| line.starts_with("2 ")).unwrap();
    assert!(!leader.split_whitespace().any(|cell| cell == "0"), "{leader}");
}

#[test]
fn fleet_status_of_a_replica_that_is_cut_off_is_not_taken_for_the_leaders() {
    let mut overview = overview();
    assert!(overview.is_from_leader());
    overview.fleet.problems_incomplete = UNWATCHED.to_owned();
    assert!(overview.require_majority().is_ok() && !overview.is_from_leader());
}

#[test]
fn status_fails_without_quorum_or_leader() {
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
fn status_first_line_shows_that_launches_are_paused_after_a_snapshot_restore() {
    let mut overview = overview();
    overview.fleet.adopt_mode = Some(api::AdoptMode {
        adopted: 3,
        unknown_agents: 1,
        unknown_agent_ids: vec!["old-1".to_owned()],
        ..Default::default()
    });
    let text = overview.render(0, false, Screen::default());
    assert!(
        text.starts_with("Adopt mode: launches, terminations, scaling and changes in Slurm"),
        "{text}"
    );
    let counts = "3 machines adopted; 1 unregistered agents are sending heartbeats (old-1)";
    assert!(text.contains(counts), "{text}");
}

#[test]
fn status_warns_about_agents_configured_with_only_one_replica_address() {
    let mut overview = overview();
    overview.fleet.single_replica_nodes = 7;
    overview.fleet.single_replica_node_ids = vec!["n-1".to_owned(), "n-2".to_owned()];
    let text = overview.render(0, false, Screen::default());
    assert!(
        text.contains(
            "7 agents know only one replica and would be disconnected if it fails (n-1, n-2, ...)"
        ),
        "{text}"
    );
    // A single-replica group has no other address to configure, so the warning about agents that
    // know only one replica is omitted.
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
        "Nodes:      15 of 16 in service (1 unhealthy)",
        "training",
        "follower (unreachable)",
        "60s",
    ] {
        assert!(text.contains(part), "{part} is missing in\n{text}");
    }
    assert!(Overview::default().render(0, false, Screen::default()).contains("Leader:     none"));
}

#[test]
fn status_prints_the_first_problems_and_counts_the_others() {
    let mut overview = Overview::default();
    let problem =
        navarch_analysis::Problem::new(ProblemKind::Provider, "", "a call failed", "navarch");
    (overview.fleet.problems, overview.fleet.problem_count) = (vec![problem.to_info(); 12], 12);
    overview.fleet.problems_incomplete = UNWATCHED.to_owned();
    let text = overview.render(0, false, Screen::default());
    for part in ["12 or more", "provider (warning): a call failed\n  next: navarch", "\nand 2 more"]
    {
        assert!(text.contains(part), "{part} is missing in\n{text}");
    }
}

#[test]
fn status_begins_with_the_problems_and_omits_raft_while_all_replicas_are_live() {
    let mut overview = overview();
    overview.group.replicas = vec![replica(1, true, Some(80)), replica(2, true, None)];
    let text = "the circuit breaker of pool a is open, so nothing is replaced";
    let problem = navarch_analysis::Problem::new(ProblemKind::Breaker, "", text, "navarch list");
    let report = |name: &str| ControllerReport {
        controller: name.to_owned(),
        summary: "stopped".to_owned(),
        ..Default::default()
    };
    overview.fleet = api::GetFleetStatusResponse {
        problems: vec![problem.to_info()],
        problem_count: 1,
        breakers: vec!["pool a is open: 3 of 4".to_owned(), "pool b is open: by hand".to_owned()],
        controllers: vec![report("drainer"), report("spares")],
        level: HIGHEST_LEVEL,
        ..overview.fleet
    };
    let [short, wide] = [false, true].map(|wide| overview.render(0, wide, Screen::default()));
    assert!(short.starts_with("Problems: 1") && short.contains("Redundancy: "), "{short}");
    assert!(short.contains("Breakers:   pool b is open: by hand\n"), "{short}");
    for part in ["term 7", "Voters:", "Level:", "Last contact", "drainer", "3 of 4"] {
        assert!(!short.contains(part) && wide.contains(part), "{part}\n{short}\n{wide}");
    }
}
