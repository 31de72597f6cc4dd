//! Tests interoperability with third-party clients, which `tests/peers/install.sh` installs.

use std::{process::Stdio, sync::Arc};

use tokio::process::Command;

use crate::toy::{Server, Setup, TokenAuthorizer};

#[tokio::test]
async fn grpcio_and_buf_clients_get_consistent_results() {
    let python = navarch_testing::workspace_path("target/peers/bin/python");
    if !python.exists() {
        navarch_testing::skip("grpcio and buf are missing; run tests/peers/install.sh");
        return;
    }
    let nodes = crate::toy::Nodes::default();
    let mut servers = Vec::new();
    for _ in 0..3 {
        let setup = Setup {
            nodes: Arc::clone(&nodes),
            gate: Arc::new(TokenAuthorizer),
            ..Setup::default()
        };
        servers.push(Server::start(setup).await);
    }
    let urls: Vec<_> = servers.iter().map(|server| server.url("")).collect();
    let check = Command::new(python)
        .arg(navarch_testing::workspace_path("tests/peers/check.py"))
        .args([&urls.join(","), "--token", "secret"])
        .stdin(Stdio::null())
        .output()
        .await
        .unwrap();
    let text = String::from_utf8_lossy(&check.stdout);
    let errors = String::from_utf8_lossy(&check.stderr);
    text.lines().filter_map(|line| line.strip_prefix("SKIPPED: ")).for_each(navarch_testing::skip);
    assert!(check.status.success(), "{text}{errors}");
}
