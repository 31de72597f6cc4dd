//! Tests the requests, output and exit codes of CLI commands against a mock replica.

mod replica;

use std::{collections::BTreeMap, process::Command};

use serde_json::Value;

use self::replica::{MockServer, data, errors};

#[tokio::test(flavor = "multi_thread")]
async fn list_command_prints_nodes_from_all_result_pages_in_every_output_format() {
    let mock = MockServer::start().await;
    let empty = mock.run("list").await;
    assert_eq!((data(&empty).as_str(), errors(&empty).trim()), ("", "no nodes"));
    assert_eq!(mock.json("list -o json").await, serde_json::json!([]));
    mock.add_nodes(&["n-1", "n-2", "n-3"]);
    let table = data(&mock.run("list").await);
    let lines: Vec<_> = table.lines().collect();
    assert!(lines[0].starts_with("ID   Status  Health"), "{table}");
    assert!(lines.len() == 4 && lines[3].starts_with("n-3  active  healthy"), "{table}");
    assert!(!lines[0].contains("Reason"));
    assert!(data(&mock.run("list -o wide").await).contains("Reason"));
    assert_eq!(data(&mock.run("list -o name").await), "n-1\nn-2\nn-3\n");
    let list = mock.json("list -o json").await;
    assert_eq!(list.as_array().unwrap().len(), 3);
    assert_eq!(list[0]["status"], "NODE_STATUS_ACTIVE");
    assert_eq!(list[0]["health_status"], "HEALTH_STATUS_HEALTHY");
    let yaml = data(&mock.run("list -o yaml").await);
    let read: Value = serde_saphyr::from_str(&yaml).unwrap();
    assert_eq!(read, list);
    assert_eq!(mock.json("list --provider other -o json").await, serde_json::json!([]));
}

#[tokio::test(flavor = "multi_thread")]
async fn replica_errors_map_to_exit_codes() {
    let mock = MockServer::start().await;
    mock.add_nodes(&["n-1"]);
    assert_eq!(mock.json("get n-1 -o json").await["node_id"], "n-1");
    let page = data(&mock.run("get n-1").await);
    let fields: Vec<_> = page.lines().next().unwrap().split_whitespace().collect();
    assert_eq!(fields, ["ID:", "n-1"], "{page}");
    for (line, code, expected) in [
        ("get n-9", 3, "node n-9 is not known"),
        ("uncordon n-1", 1, "node is not cordoned"),
        ("pool list", 1, "unimplemented"),
        ("replica promote r9", 3, "known replicas: r1 (1), r2 (2)"),
        ("replica remove 9", 3, "no replica has the name or id 9"),
    ] {
        let output = mock.run(line).await;
        assert_eq!(output.status.code(), Some(code), "{line}: {}", errors(&output));
        assert!(errors(&output).contains(expected), "{line}: {}", errors(&output));
        assert_eq!(data(&output), "", "{line}");
    }
    let mut command = Command::new(env!("CARGO_BIN_EXE_navarch"));
    command.args(["get", "n-1", "-s", &mock.address.to_string()]).env_remove("NAVARCH_AUTH_TOKEN");
    let output = tokio::task::spawn_blocking(move || command.output().unwrap()).await.unwrap();
    assert_eq!(output.status.code(), Some(6), "{}", errors(&output));
    assert!(errors(&output).contains("NAVARCH_AUTH_TOKEN"), "{}", errors(&output));
}

#[tokio::test(flavor = "multi_thread")]
async fn node_commands_send_reason_deadline_and_parameters() {
    let mock = MockServer::start().await;
    let cordon = mock.json("cordon n-1 --reason maintenance -o json").await;
    assert_eq!((&cordon["command_id"], &cordon["node_id"]), (&"c-1".into(), &"n-1".into()));
    assert_eq!(data(&mock.run("drain n-1 --deadline 1h30m").await), "node n-1 is draining\n");
    let send = "command send n-1 run-diagnostic test=dcgm level=3";
    assert_eq!(data(&mock.run(&format!("{send} -o name")).await), "c-3\n");
    let issued = mock.replica.issued.lock().unwrap().clone();
    let shown: Vec<_> = issued
        .iter()
        .map(|request| {
            let parameters: BTreeMap<_, _> = request.parameters.iter().collect();
            format!("{} {parameters:?}", request.command_type().as_str_name())
        })
        .collect();
    assert_eq!(
        shown,
        [
            r#"NODE_COMMAND_TYPE_CORDON {"reason": "maintenance"}"#,
            r#"NODE_COMMAND_TYPE_DRAIN {"deadline": "1h30m"}"#,
            r#"NODE_COMMAND_TYPE_RUN_DIAGNOSTIC {"level": "3", "test": "dcgm"}"#,
        ]
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn replica_list_columns_and_json_keys_match_cli_contract() {
    let mock = MockServer::start().await;
    let table = data(&mock.run("replica list").await);
    let header: Vec<_> =
        table.lines().next().unwrap().split("  ").filter(|cell| !cell.is_empty()).collect();
    let header: Vec<_> = header.into_iter().map(str::trim).collect();
    assert_eq!(
        header,
        [
            "ID",
            "Name",
            "Address",
            "Role",
            "Voter",
            "Term",
            "Applied",
            "Lag",
            "Last contact",
            "Build"
        ]
    );
    let list = mock.json("replica list -o json").await;
    for key in [
        "id",
        "name",
        "address",
        "role",
        "voter",
        "term",
        "applied_index",
        "lag",
        "last_contact_ms",
    ] {
        assert!(list[0].get(key).is_some(), "{key} is missing in {list}");
    }
    assert_eq!(list[1]["last_contact_ms"], 90);
    assert_eq!(mock.json("replica transfer-leader --to r2 -o json").await["leader_id"], 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn bench_command_reports_the_same_request_counts_as_the_server_received() {
    let mock = MockServer::start().await;
    let writes = mock.json("bench writes --clients 4 --duration 300ms -o json").await;
    let nodes = mock.replica.nodes.lock().unwrap().len();
    assert_eq!(
        (writes["operation"].as_str(), writes["clients"].as_u64()),
        (Some("writes"), Some(4))
    );
    assert_eq!(writes["ok"].as_u64(), Some(nodes as u64));
    assert_eq!((&writes["failed"], &writes["errors"]), (&0.into(), &serde_json::json!({})));
    assert!(writes["latency_ms"]["p99"].as_f64().unwrap() > 0.0);

    // The mock server counts only distinct heartbeats. The node count is odd, because the benchmark
    // then generates different metrics for each of a node's ten heartbeats.
    let line = "bench heartbeats --nodes 25 --interval 100ms --duration 1s -o json";
    let heartbeats = mock.json(line).await;
    assert_eq!((heartbeats["ok"].as_u64(), heartbeats["clients"].as_u64()), (Some(250), Some(25)));
    let counted: Vec<_> =
        mock.replica.heartbeats.lock().unwrap().values().map(|distinct| distinct.len()).collect();
    assert_eq!(counted, [10; 25]);

    let reads =
        mock.json("bench reads --clients 2 --duration 200ms --consistency stale -o json").await;
    assert!(reads["ok"].as_u64().unwrap() > 0 && reads["failed"] == 0, "{reads}");
    let failed =
        mock.run("bench writes -s 127.0.0.1:1 --timeout 1s --clients 1 --duration 100ms").await;
    assert_eq!(failed.status.code(), Some(4), "{}", errors(&failed));
}
