use std::{fs, path::Path, process::Command, sync::Arc};

use navarch::client::{
    CallOptions, Client, ClientOptions,
    rpc::{GetNode, ListReplicas, RegisterNode},
};
use navarch_chaos::{
    Host,
    proc::{FleetFile, Group, GroupOptions},
    until,
};
use navarch_proto::api;

use crate::group::{LIMIT, Turn, group};

#[tokio::test]
async fn all_replicas_serve_reads_and_writes_over_tls() {
    let turn = Turn::take().await;
    let host = &turn.host;
    let directory = tempfile::tempdir().unwrap();
    let certificates = directory.path().join("certificates");
    navarch_cluster::init_tls(&certificates, &["127.0.0.1".to_owned()]).unwrap();
    let mut group = Group::prepare(host, options(directory.path(), &certificates)).unwrap();
    for index in 0..group.len() {
        group.start_replica(index).unwrap();
    }
    let ca = certificates.join("ca.pem");
    let clients: Vec<_> =
        (0..group.len()).map(|index| client(host, group.address(index), &ca)).collect();
    for (index, client) in clients.iter().enumerate() {
        group.check_running().unwrap();
        let node_id = format!("n{index}");
        let register = api::RegisterNodeRequest { node_id, ..Default::default() };
        until(host, "a registration over TLS", LIMIT, || async {
            let options = CallOptions::default();
            let answer = client.call::<RegisterNode>(register.clone(), &options).await;
            answer.map_err(|error| error.to_string())
        })
        .await
        .unwrap();
    }
    for client in &clients {
        for index in 0..group.len() {
            let request = api::GetNodeRequest { node_id: format!("n{index}") };
            client.call::<GetNode>(request, &CallOptions::default()).await.unwrap();
        }
        let request = api::ListReplicasRequest {};
        let replicas = client.call::<ListReplicas>(request, &CallOptions::default()).await.unwrap();
        for replica in replicas.message.replicas {
            assert!(replica.public_address.starts_with("https://127.0.0.1:"), "{replica:?}");
        }
    }
    assert_cli_tls_hints(group.address(0), &ca);
}

#[tokio::test]
async fn changed_certificate_is_reloaded_and_invalid_one_is_reported() {
    let turn = Turn::take().await;
    let directory = tempfile::tempdir().unwrap();
    let [certificates, others] = ["certificates", "others"].map(|name| directory.path().join(name));
    for made in [&certificates, &others] {
        navarch_cluster::init_tls(made, &["127.0.0.1".to_owned()]).unwrap();
    }
    let options = GroupOptions { replicas: 1, ..options(directory.path(), &certificates) };
    let mut group = Group::prepare(&turn.host, options).unwrap();
    group.start_replica(0).unwrap();
    let status = |ca: &Path| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_navarch"));
        command.args(["status", "--timeout", "5s", "--server", group.address(0), "--ca-file"]);
        let output = command.arg(ca.join("ca.pem")).output().unwrap();
        let cli_output = [output.stdout, output.stderr].concat();
        (output.status.success(), String::from_utf8_lossy(&cli_output).into_owned())
    };
    let reports = async |ca: &Path, of_problem: bool| {
        until(&turn.host, "a status over TLS", LIMIT, || async {
            let (succeeded, cli_output) = status(ca);
            let reports = cli_output.contains("server.tls: cannot use the changed files");
            if succeeded && reports == of_problem { Ok(()) } else { Err(cli_output) }
        })
        .await
        .unwrap();
    };
    reports(&certificates, false).await;
    fs::write(certificates.join("127.0.0.1.pem"), "broken").unwrap();
    reports(&certificates, true).await;
    for name in ["127.0.0.1.pem", "127.0.0.1-key.pem"] {
        fs::copy(others.join(name), certificates.join(name)).unwrap();
    }
    reports(&others, false).await;
    // A read of a pipe without a writer never ends, like one from a hung mount.
    fs::remove_file(certificates.join("127.0.0.1.pem")).unwrap();
    assert!(
        Command::new("mkfifo").arg(certificates.join("127.0.0.1.pem")).status().unwrap().success()
    );
    reports(&others, true).await;
}

fn options(directory: &Path, certificates: &Path) -> GroupOptions {
    let mut options = group();
    options.directory = Some(directory.to_owned());
    let file = |name: &str| certificates.join(name).display().to_string();
    let (cert, key) = (file("127.0.0.1.pem"), file("127.0.0.1-key.pem"));
    let mut fleet = FleetFile::quiet();
    fleet.server.push(format!("tls: {{cert: {cert}, key: {key}}}"));
    options.fleet = fleet;
    options
}

fn client(host: &Host, address: &str, ca: &Path) -> Client {
    let options = ClientOptions::new(host.clock.clone(), Arc::clone(&host.spawner));
    let options = ClientOptions { ca_file: Some(ca.to_owned()), ..options };
    Client::new(&[address.to_owned()], options).unwrap()
}

/// Checks the CLI's exit codes and hints with and without the options needed to trust the replica.
fn assert_cli_tls_hints(address: &str, ca: &Path) {
    let run = |address: &str, more: &[&str]| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_navarch"));
        command.args(["list", "--timeout", "5s", "--server", address]).args(more);
        let output = command.env_remove("NAVARCH_AUTH_TOKEN").output().unwrap();
        let errors = String::from_utf8_lossy(&output.stderr).into_owned();
        (output.status.code(), errors)
    };
    let url = format!("https://{address}");
    let ca = ca.display().to_string();
    let (code, errors) = run(address, &["--ca-file", &ca]);
    assert_eq!(code, Some(0), "{errors}");
    let (code, errors) = run(&url, &["--insecure"]);
    assert_eq!(code, Some(0), "{errors}");
    let (code, errors) = run(&url, &[]);
    assert!(code == Some(4) && errors.contains("with --ca-file"), "{errors}");
    assert!(errors.contains(": 1 attempt(s) on") && !errors.contains("majority"), "{errors}");
    let (code, errors) = run(address, &[]);
    assert!(code != Some(0) && errors.contains("https://"), "{errors}");
}
