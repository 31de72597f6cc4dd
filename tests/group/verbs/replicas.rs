//! Covers the CLI commands that change the group itself. The restore runs last because it leaves
//! only one replica.

use navarch_chaos::proc::Group;
use serde_json::json;

use super::cli::Cli;
use crate::group::LIMIT;

pub(super) async fn run(cli: &Cli<'_>, group: &mut Group) {
    membership(cli, group).await;
    restore(cli, group).await;
}

async fn membership(cli: &Cli<'_>, group: &mut Group) {
    cli.shows("replica list", json!([{"name": "r1"}, {"name": "r2"}, {"name": "r3"}])).await;
    cli.shows("support-bundle bundle.json", json!({"file": "bundle.json", "missing": []})).await;
    cli.causes("replica level --hold", "replica level", json!({"held": true})).await;
    cli.causes("replica level --release", "replica level", json!({"held": false})).await;
    let follower = group.name((group.leader(LIMIT).await.unwrap() + 1) % 3);
    let line = format!("replica transfer-leader --to {follower}");
    cli.causes(&line, "status", json!({"leader": follower})).await;

    let fourth = group.start_another().unwrap();
    navarch_chaos::until(cli.host(), "the start of r4", LIMIT, || group.view(fourth))
        .await
        .unwrap();
    let line = format!("replica add r4 {}", group.peer_address(fourth));
    cli.causes(&line, "replica list", json!([{"name": "r4", "voter": false}])).await;
    cli.causes("replica promote r4", "replica list", json!([{"name": "r4", "voter": true}])).await;
    cli.removes("replica remove r4", "replica list", json!([{"name": "r4"}])).await;
    group.retire_last();
}

async fn restore(cli: &Cli<'_>, group: &mut Group) {
    let cluster_id = cli.output("status").await["cluster_id"].clone();
    let saved = json!({"pools": [{"name": "a", "target": 4}]});
    cli.shows("snapshot save backup", saved.clone()).await;
    cli.shows("snapshot inspect backup", saved.clone()).await;
    for index in 0..group.len() {
        group.terminate(index).await.unwrap();
        group.wipe(index).unwrap();
    }
    let config = group.directory().join("r1.yaml");
    let line = format!("snapshot restore backup --config {} --yes-take-over", config.display());
    cli.shows(&line, json!({"cluster_id": cluster_id})).await;
    group.start_replica(0).unwrap();
    cli.wait("status", saved).await;
    // After a restore, the group refuses to leave adopt mode until it has listed the cloud's
    // instances.
    cli.wait("snapshot end-adoption --dry-run", json!({"objections": []})).await;
    cli.causes("snapshot end-adoption --yes", "status", json!({"adopt_mode": null})).await;
}
