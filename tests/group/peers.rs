use std::{path::Path, process::Stdio};

use navarch_chaos::proc::Group;
use tokio::process::Command;

use crate::group::{Turn, group, skip};

/// Third-party clients catch protocol mistakes that Navarch's client and server share.
#[tokio::test]
async fn third_party_rpc_clients_can_register_a_node_on_one_replica_and_read_it_from_others() {
    let python = Path::new("target/peers/bin/python");
    if !python.exists() {
        return skip("grpcio and buf curl against a group; run tests/peers/install.sh first");
    }
    let turn = Turn::take().await;
    let group = Group::start(&turn.host, group()).await.unwrap();
    let urls: Vec<_> =
        group.addresses().iter().map(|address| format!("http://{address}")).collect();
    let check = Command::new(python)
        .arg("tests/peers/check.py")
        .arg(urls.join(","))
        .stdin(Stdio::null())
        .kill_on_drop(true)
        .output()
        .await
        .unwrap();
    let text = String::from_utf8_lossy(&check.stdout);
    let errors = String::from_utf8_lossy(&check.stderr);
    text.lines().filter_map(|line| line.strip_prefix("SKIPPED: ")).for_each(skip);
    assert!(check.status.success(), "{text}{errors}");
}
