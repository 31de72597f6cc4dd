use std::{fs, path::PathBuf};

use navarch::client::{
    CallOptions, Client,
    rpc::{GetFleetStatus, ListEvents, RegisterNode},
};
use navarch_chaos::{
    Host,
    proc::{FleetFile, Group, GroupOptions, http},
    until,
};
use navarch_proto::api;

use crate::group::{
    LIMIT, Turn, group,
    restore::{assert_ends, navarch, restore},
};

/// Number of backup files that each replica retains.
const RETAINED: usize = 3;

/// Returns a configuration that takes a backup every two seconds into the default directory, next
/// to each replica's data directory.
fn fleet() -> FleetFile {
    let mut fleet = FleetFile::quiet();
    fleet.server.push(format!("backup: {{every: 2s, keep: {RETAINED}}}"));
    fleet
}

/// Returns the backup file names of replica `index`, oldest first.
fn files(group: &Group, index: usize) -> Vec<String> {
    let Ok(entries) = fs::read_dir(directory(group, index)) else { return Vec::new() };
    let name = |entry: fs::DirEntry| entry.file_name().into_string().unwrap();
    let mut names: Vec<_> = entries.map(|entry| name(entry.unwrap())).collect();
    names.sort_unstable();
    names
}

fn directory(group: &Group, index: usize) -> PathBuf {
    let data_dir = group.data_dir(index);
    data_dir.with_file_name(format!("{}-backups", group.name(index)))
}

async fn backup(client: &Client) -> Result<api::BackupStatus, String> {
    let request = api::GetFleetStatusRequest::default();
    let answer = client.call::<GetFleetStatus>(request, &CallOptions::within(LIMIT)).await;
    answer.map_err(|error| error.to_string())?.message.backup.ok_or("no backup".to_owned())
}

/// Waits until the backup directory of replica `index` has exactly `count` snapshots and no other
/// files.
async fn wait_for(host: &Host, group: &Group, index: usize, count: usize) {
    until(host, "backups", LIMIT, || async {
        let files = files(group, index);
        let whole = files.iter().all(|file| file.ends_with(".snapshot"));
        if files.len() == count && whole { Ok(()) } else { Err(format!("{files:?}")) }
    })
    .await
    .unwrap();
}

#[tokio::test]
async fn backups_continue_after_failover_and_can_be_restored() {
    let turn = Turn::take().await;
    let host = &turn.host;
    let mut group = Group::start(host, GroupOptions { fleet: fleet(), ..group() }).await.unwrap();
    let first = group.leader(LIMIT).await.unwrap();
    host.clock.sleep(std::time::Duration::from_secs(3)).await;
    assert!(files(&group, first).is_empty(), "an empty fleet is not backed up");
    let node = api::RegisterNodeRequest { node_id: "n".to_owned(), ..Default::default() };
    group.client().unwrap().call::<RegisterNode>(node, &CallOptions::default()).await.unwrap();
    wait_for(host, &group, first, RETAINED).await;
    let oldest = files(&group, first)[0].clone();
    until(host, "the oldest backup to be deleted", LIMIT, || async {
        if files(&group, first).contains(&oldest) { Err(oldest.clone()) } else { Ok(()) }
    })
    .await
    .unwrap();

    group.kill(first).await.unwrap();
    let next = group.leader(LIMIT).await.unwrap();
    assert_ne!(first, next);
    wait_for(host, &group, next, RETAINED).await;
    group.start_replica(first).unwrap();
    group.wait_ready(first, LIMIT).await.unwrap();
    let status = backup(&group.client_of(next)).await.unwrap();
    assert_eq!(
        (status.replica.as_str(), status.failed_attempts),
        (group.name(next), 0),
        "{status:?}"
    );
    assert!(status.path.starts_with(directory(&group, next).to_str().unwrap()), "{status:?}");
    let metrics = http::get(host, group.address(next), "/metrics", LIMIT).await.unwrap().body;
    for series in [
        "navarch_last_backup_timestamp_seconds 1",
        "navarch_backup_successes_total ",
        "navarch_backup_failures_total 0",
    ] {
        assert!(metrics.contains(series), "{series} is not in\n{metrics}");
    }

    let kept = files(&group, next);
    let file = directory(&group, next).join(kept.last().unwrap());
    let copy = group.directory().join("copy");
    fs::copy(file, &copy).unwrap();
    let (client, options) = (group.client().unwrap(), CallOptions::default());
    let node = api::RegisterNodeRequest { node_id: "lost".to_owned(), ..Default::default() };
    client.call::<RegisterNode>(node, &options).await.unwrap();
    let events = client.call::<ListEvents>(api::ListEventsRequest::default(), &options).await;
    let since = events.unwrap().message.events.last().unwrap().index;
    restore(&mut group, host, &copy).await;
    let resume = ["events", "--follow", "--since", &since.to_string()];
    assert_ends(&navarch(&group, &resume).await, 1, &format!("event {since} is lost"));
    let before = files(&group, 0);
    until(host, "a backup of the restored fleet", LIMIT, || async {
        let now = files(&group, 0);
        if now.iter().any(|file| !before.contains(file)) { Ok(()) } else { Err(format!("{now:?}")) }
    })
    .await
    .unwrap();
}

#[tokio::test]
async fn empty_group_pauses_if_any_replica_has_a_backup_of_an_earlier_cluster() {
    let turn = Turn::take().await;
    let host = &turn.host;
    let mut group = Group::start(host, GroupOptions { fleet: fleet(), ..group() }).await.unwrap();
    let leader = group.leader(LIMIT).await.unwrap();
    let (client, options) = (group.client().unwrap(), CallOptions::within(LIMIT));
    let node = api::RegisterNodeRequest { node_id: "n".to_owned(), ..Default::default() };
    client.call::<RegisterNode>(node, &options).await.unwrap();
    wait_for(host, &group, leader, RETAINED).await;
    group.kill_together(&[0, 1, 2]).await.unwrap();
    for index in 0..group.len() {
        group.wipe(index).unwrap();
        group.start_replica(index).unwrap();
    }
    let pause = until(host, "the fleet to be paused", LIMIT, || async {
        let status =
            client.call::<GetFleetStatus>(api::GetFleetStatusRequest::default(), &options).await;
        status.map_err(|error| error.to_string())?.message.pause.ok_or("not paused".to_owned())
    });
    let reason = pause.await.unwrap().reason;
    let newest = files(&group, leader).into_iter().rfind(|file| file.ends_with(".snapshot"));
    for part in [&newest.unwrap(), "navarch snapshot restore", "navarch resume"] {
        assert!(reason.contains(part), "{reason}");
    }
}
