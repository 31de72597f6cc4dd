use navarch::client::{
    CallOptions,
    rpc::{AddReplica, RegisterNode},
};
use navarch_chaos::{
    Host,
    proc::{Group, GroupOptions},
    until,
};
use navarch_proto::api;

use crate::group::{LIMIT, Turn, command_line::run, group, web_ui::get};

/// Waits until the CLI and the web UI of each `running` replica show the same redundancy line.
async fn all_views_show(host: &Host, group: &Group, running: &[usize], line: &str) {
    for &index in running {
        let address = group.address(index);
        for command in ["status", "top --once", "replica list"] {
            let shown = until(host, command, LIMIT, || async {
                let (_, text) = run(address, command);
                if text.contains(&format!("Redundancy: {line}\n")) { Ok(()) } else { Err(text) }
            });
            shown.await.unwrap();
        }
        for path in ["/ui/", "/ui/replicas"] {
            page_with(host, address, path, &format!("Redundancy: <bdi>{line}</bdi>")).await;
        }
    }
}

async fn page_with(host: &Host, address: &str, path: &str, part: &str) -> String {
    let shown = until(host, part, LIMIT, || async {
        let page = get(address, path).await;
        if page.contains(part) { Ok(page) } else { Err(page) }
    });
    shown.await.unwrap()
}

fn all_but(count: usize, down: &[usize]) -> Vec<usize> {
    (0..count).filter(|index| !down.contains(index)).collect()
}

#[tokio::test]
async fn stopped_former_leader_is_shown_as_unreachable_by_every_running_replica() {
    let turn = Turn::take().await;
    let host = &turn.host;
    let mut group = Group::start(host, group()).await.unwrap();
    let register = api::RegisterNodeRequest { node_id: "n".to_owned(), ..Default::default() };
    group.client().unwrap().call::<RegisterNode>(register, &CallOptions::default()).await.unwrap();
    all_views_show(host, &group, &[0, 1, 2], "one replica may fail").await;
    page_with(host, group.address(0), "/ui/", "<h1>No problems").await;

    let down = group.leader(LIMIT).await.unwrap();
    let running = all_but(3, &[down]);
    group.kill(down).await.unwrap();
    let line = format!("{} is unreachable; no further replica may fail", group.name(down));
    all_views_show(host, &group, &running, &line).await;
    let address = group.address(running[0]);
    assert!(!get(address, "/ui/").await.contains("No problems"));
    assert!(!get(address, "/ui/replicas").await.contains("The replica group is healthy"));
    let reported = until(host, "the JSON and the metrics", LIMIT, || async {
        let leader = group.leader(LIMIT).await.map_err(|error| error.to_string())?;
        let address = group.address(leader);
        let text = run(address, "status -o json").1 + &get(address, "/metrics").await;
        let parts = [
            r#""voters_heard": 2"#,
            r#""failure_tolerance": 0"#,
            r#""state": "unreachable""#,
            "navarch_raft_voters 3\n",
            "navarch_raft_live_voters 2\n",
        ];
        if parts.iter().all(|part| text.contains(part)) { Ok(()) } else { Err(text) }
    });
    reported.await.unwrap();

    // The running replicas are restarted, so that the next leader has no record of when the stopped
    // replica was last seen.
    for &index in &running {
        group.kill(index).await.unwrap();
    }
    for &index in &running {
        group.start_replica(index).unwrap();
    }
    for &index in &running {
        group.wait_ready(index, LIMIT).await.unwrap();
    }
    all_views_show(host, &group, &running, &line).await;

    group.restart_and_wait(down, LIMIT).await.unwrap();
    all_views_show(host, &group, &[down], "one replica may fail").await;
}

#[tokio::test]
async fn failure_tolerance_drops_for_frozen_or_stopped_voters_but_not_for_learners() {
    let turn = Turn::take().await;
    let host = &turn.host;
    let mut group = Group::start(host, GroupOptions { replicas: 5, ..group() }).await.unwrap();
    let learner = group.start_another().unwrap();
    let add = api::AddReplicaRequest {
        name: group.name(learner).to_owned(),
        address: group.peer_address(learner).to_owned(),
        voter: false,
    };
    let client = group.client_of(0);
    let added = until(host, "the learner", LIMIT, || async {
        let added = client.call::<AddReplica>(add.clone(), &CallOptions::default()).await;
        added.map_err(|error| error.to_string())
    });
    added.await.unwrap();
    group.wait_ready(learner, LIMIT).await.unwrap();
    all_views_show(host, &group, &[0, learner], "2 voters may fail").await;

    group.pause(3).unwrap();
    let line = format!("{} is unreachable; one further voter may fail", group.name(3));
    all_views_show(host, &group, &[0], &line).await;

    group.kill(4).await.unwrap();
    let names = format!("{} and {}", group.name(3), group.name(4));
    let line = format!("{names} are unreachable; no further voter may fail");
    all_views_show(host, &group, &[0, learner], &line).await;
    group.resume(3).unwrap();
}

#[tokio::test]
async fn follower_without_a_leader_reports_failure_tolerance_as_unknown() {
    let turn = Turn::take().await;
    let host = &turn.host;
    let mut group = Group::start(host, group()).await.unwrap();
    let alone = (group.leader(LIMIT).await.unwrap() + 1) % 3;
    for index in all_but(3, &[alone]) {
        group.kill(index).await.unwrap();
    }
    let address = group.address(alone);
    let line = format!("unknown, because {} knows no leader", group.name(alone));
    let page = page_with(host, address, "/ui/replicas", &line).await;
    assert!(!page.contains("may fail"), "{page}");
    let (code, text) = run(address, "status");
    assert!(code == 4 && text.contains(&line) && !text.contains(" of 3"), "{code}: {text}");
    let (_, json) = run(address, "status -o json");
    assert!(json.contains(r#""failure_tolerance": null"#), "{json}");
    assert!(!get(address, "/metrics").await.contains("navarch_raft_live_voters"));
}

#[tokio::test]
async fn status_command_waits_for_a_leader_to_be_elected_and_then_succeeds() {
    let turn = Turn::take().await;
    let host = &turn.host;
    let mut group = Group::start(host, group()).await.unwrap();
    let alone = (group.leader(LIMIT).await.unwrap() + 1) % 3;
    for index in all_but(3, &[alone]) {
        group.kill(index).await.unwrap();
    }
    let address = group.address(alone).to_owned();
    page_with(host, &address, "/ui/replicas", "knows no leader").await;
    let mut status = tokio::process::Command::new(env!("CARGO_BIN_EXE_navarch"));
    let status = status.args(["-s", &address, "status", "--timeout", "60s"]).kill_on_drop(true);
    let mut status = status.spawn().unwrap();
    // The delay makes `navarch status` query the replica while there is still no leader.
    host.clock.sleep(std::time::Duration::from_secs(3)).await;
    group.start_replica((alone + 1) % 3).unwrap();
    assert_eq!(status.wait().await.unwrap().code(), Some(0));
}

#[tokio::test]
async fn reported_time_without_a_leader_is_counted_from_when_the_leader_lost_its_majority() {
    let turn = Turn::take().await;
    let host = &turn.host;
    let mut group = Group::start(host, group()).await.unwrap();
    // The group first runs with a leader for 3 s, which the reported time without a leader must not
    // include.
    host.clock.sleep(std::time::Duration::from_secs(3)).await;
    let leader = group.leader(LIMIT).await.unwrap();
    let killed_at = host.clock.now();
    for index in all_but(3, &[leader]) {
        group.kill(index).await.unwrap();
    }
    let banner = "No leader known for ";
    let page = page_with(host, group.address(leader), "/ui/replicas", banner).await;
    let shown = page.split(banner).nth(1).unwrap().split(" s").next().unwrap();
    let elapsed = host.clock.now().since(killed_at).as_secs();
    assert!(shown.parse::<u64>().unwrap() <= elapsed + 1, "{shown} s after {elapsed} s");
}
