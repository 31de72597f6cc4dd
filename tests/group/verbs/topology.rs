//! Covers `navarch topology`, with real agents.

use std::fs;

use serde_json::json;

use super::cli::Cli;

/// An InfiniBand topology listing in which the host `cabled` is connected to the switch `leaf-2`.
const LISTING: &str = "Switch 8 \"S-a1\" # \"leaf-2\"\n[1] \"H-b1\"[1]\n\n\
                       Ca 1 \"H-b1\" # \"cabled mlx5_0\"\n[1](b1) \"S-a1\"[1]\n";

pub(super) async fn run(cli: &Cli<'_>) {
    let proc_dir = cli.folder().join("cabled");
    fs::create_dir_all(proc_dir.join("sys/kernel")).unwrap();
    fs::write(proc_dir.join("sys/kernel/hostname"), "cabled\n").unwrap();
    fs::write(cli.folder().join("listing"), LISTING).unwrap();
    let agent = |id: &str, flags: [&str; 2]| {
        let common = ["agent", "--node-id", id, "--fake-gpus", "1", "--server", &cli.servers];
        cli.start(&[&common[..], &flags].concat())
    };
    let agents = [
        ("stated", agent("stated", ["--topology", "spine/leaf-1"])),
        ("listed", agent("listed", ["--proc-dir", proc_dir.to_str().unwrap()])),
    ];
    cli.wait("list", json!([{"node_id": "stated"}, {"node_id": "listed"}])).await;
    let tree = json!([
        {"name": "spine/leaf-1", "depth": 1, "nodes": 1, "node_ids": ["stated"]},
        {"kind": "unknown", "node_ids": ["listed"]},
    ]);
    cli.shows("topology", tree).await;

    cli.shows("topology import listing --dry-run", json!({"changed": 1})).await;
    let imported = json!({"location": {"path": "leaf-2", "path_source": "import"}});
    cli.causes("topology import listing", "get listed", imported).await;
    let error = cli.try_output("topology import listing --pool a").await.unwrap_err();
    assert!(error.contains("no node's location was found"), "{error}");

    let export = "topology export --names node-id --format";
    cli.shows(&format!("{export} slurm-tree"), json!("SwitchName=leaf-2 Nodes=listed\n")).await;
    cli.shows(&format!("{export} slurm-block"), json!("BlockName=leaf-1 Nodes=stated\n")).await;

    let open = json!([{"name": "spine", "open_breaker": "cabling"}]);
    let line = "breaker override domain spine --open --for 1h --reason cabling";
    cli.causes(line, "topology", open.clone()).await;
    cli.removes("breaker reset domain spine --reason done", "topology", open).await;
    for (id, agent) in agents {
        cli.stop(agent).await;
        cli.output(&format!("node forget {id}")).await;
    }
}
