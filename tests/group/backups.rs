use std::{fs, os::unix::fs::PermissionsExt as _, path::PathBuf};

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
use tokio::process::Command;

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

/// Starts a group of one replica with a node, and without a `backup` block.
async fn plain_group(host: &Host, prepare: impl FnOnce(&mut Group)) -> Group {
    let mut group =
        Group::prepare(host, GroupOptions { replicas: 1, cloud: None, ..group() }).unwrap();
    prepare(&mut group);
    group.start_replica(0).unwrap();
    group.wait_ready(0, LIMIT).await.unwrap();
    register(&group).await;
    group
}

async fn register(group: &Group) {
    let node = api::RegisterNodeRequest { node_id: "n".to_owned(), ..Default::default() };
    group.client_of(0).call::<RegisterNode>(node, &CallOptions::within(LIMIT)).await.unwrap();
}

/// Waits for a scheduled backup, and returns its path.
async fn first_backup(host: &Host, group: &Group) -> PathBuf {
    let client = group.client_of(0);
    let path = until(host, "a backup", LIMIT, || async {
        let status = backup(&client).await?;
        if status.path.is_empty() { Err(status.last_error) } else { Ok(status.path) }
    });
    path.await.unwrap().into()
}

#[tokio::test]
async fn group_without_a_backup_block_takes_backups_that_do_not_pause_a_new_group() {
    let turn = Turn::take().await;
    let host = &turn.host;
    let mut group = plain_group(host, |_| {}).await;
    let path = first_backup(host, &group).await;
    assert_eq!(path.parent().unwrap(), directory(&group, 0));
    assert_eq!(fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o600);

    group.kill(0).await.unwrap();
    group.wipe(0).unwrap();
    group.start_replica(0).unwrap();
    group.wait_ready(0, LIMIT).await.unwrap();
    register(&group).await;
    assert_ne!(first_backup(host, &group).await, path);
    host.clock.sleep(std::time::Duration::from_secs(3)).await;
    let (request, options) = (api::GetFleetStatusRequest::default(), CallOptions::within(LIMIT));
    let status = group.client_of(0).call::<GetFleetStatus>(request, &options).await.unwrap();
    assert_eq!(status.message.pause, None);
}

#[tokio::test]
async fn backups_are_inside_the_data_directory_if_there_is_no_place_beside_it() {
    let turn = Turn::take().await;
    // Root ignores permissions, so a file takes the directory's name instead.
    let name_is_taken = |group: &mut Group| fs::write(directory(group, 0), "").unwrap();
    let parent_is_shared = |group: &mut Group| {
        fs::set_permissions(group.directory(), fs::Permissions::from_mode(0o1777)).unwrap();
    };
    for prepare in [name_is_taken as fn(&mut Group), parent_is_shared] {
        let group = plain_group(&turn.host, prepare).await;
        let path = first_backup(&turn.host, &group).await;
        assert_eq!(path.parent().unwrap(), group.data_dir(0).join("backups"));
    }
}

#[tokio::test]
async fn variable_turns_backups_off() {
    let turn = Turn::take().await;
    let off = [("NAVARCH_BACKUP_EVERY".to_owned(), "0s".to_owned())];
    let group = plain_group(&turn.host, |group| group.set_environment(0, &off)).await;
    turn.host.clock.sleep(std::time::Duration::from_secs(3)).await;
    assert_eq!(backup(&group.client_of(0)).await.unwrap_err(), "no backup");
}

#[tokio::test]
async fn snapshot_goes_through_pipes_and_links_and_is_private() {
    let turn = Turn::take().await;
    let group = plain_group(&turn.host, |_| {}).await;
    let script = r#"
        set -euo pipefail
        umask 022
        fails() { if "$@"; then exit 1; fi; }
        "$0" snapshot save - -o json | "$0" snapshot inspect -
        "$0" snapshot save /dev/stdout >redirected
        "$0" snapshot inspect <(cat redirected)
        head -c -1 redirected | fails "$0" snapshot inspect -
        fails "$0" snapshot save - >/dev/full
        test ! -e ./-

        mkfifo pipe
        timeout 60 cat pipe >received &
        "$0" snapshot save pipe --force
        wait $!
        test -p pipe
        "$0" snapshot inspect received

        ln -s target link
        "$0" snapshot save link
        fails "$0" snapshot save link
        "$0" snapshot save link --force
        test -L link
        test "$(stat -c %a target)" = 600
    "#;
    let mut shell = Command::new("bash");
    shell.args(["-xc", script, env!("CARGO_BIN_EXE_navarch")]).current_dir(group.directory());
    let output = shell.env("NAVARCH_SERVER", group.address(0)).output().await.unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
}
