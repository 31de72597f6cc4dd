//! Tests of node authentication: per-node secrets, join tokens and token rotation.

use std::{fs, path::Path, time::Duration};

use navarch::client::{
    CallOptions, Client, ClientOptions,
    rpc::{GetNode, Heartbeat, IssueCommand, RegisterNode, ReportHealth},
};
use navarch_chaos::{
    proc::{FleetFile, Group, GroupOptions, Process, http},
    until,
};
use navarch_proto::api;
use secrecy::SecretString;
use tokio_util::sync::CancellationToken;
use tonic::Code;

use crate::group::{LIMIT, Turn, group, restore::restore_as, roles::cli_output_as};

pub(crate) const OPERATORS: &str = "of-operators";
pub(crate) const AGENTS: &str = "of-agents";

pub(crate) fn variables(variables: &[(&str, &str)]) -> Vec<(String, String)> {
    variables.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
}

/// Starts a group with one shared operator token and one shared agent token.
pub(crate) async fn start_with_tokens(turn: &Turn) -> Group {
    let environment =
        variables(&[("NAVARCH_AUTH_TOKEN", OPERATORS), ("NAVARCH_AGENT_TOKEN", AGENTS)]);
    let server = ["heartbeat_interval: 1s", "heartbeat_timeout: 30s"].map(str::to_owned).into();
    let fleet = FleetFile { server, sections: String::new() };
    let options = GroupOptions { environment, fleet, ..group() };
    Group::start(&turn.host, options).await.unwrap()
}

pub(crate) fn client(turn: &Turn, group: &Group, token: &str) -> Client {
    let options = ClientOptions {
        token: Some(SecretString::from(token.to_owned())),
        ..ClientOptions::new(turn.host.clock.clone(), turn.host.spawner.clone())
    };
    Client::new(&group.addresses(), options).unwrap()
}

/// Starts an agent process with `token` and a separate state directory.
pub(crate) fn agent(group: &Group, node_id: &str, token: &str) -> Process {
    let folder = group.directory().join(node_id);
    fs::create_dir_all(&folder).unwrap();
    let state = folder.join("state").display().to_string();
    let servers = group.addresses().join(",");
    let own = ["agent", "--server", &servers, "--node-id", node_id, "--state-dir", &state];
    let program = env!("CARGO_BIN_EXE_navarch").to_owned();
    let arguments = ["-u".to_owned(), "NAVARCH_AUTH_TOKEN".to_owned()]
        .into_iter()
        .chain([format!("NAVARCH_AGENT_TOKEN={token}"), program])
        .chain(own.iter().chain(&["--fake-gpus", "1"]).map(|text| (*text).to_owned()));
    let log = folder.join("agent.log");
    let mut agent = Process::new(node_id, Path::new("/usr/bin/env"), arguments.collect(), log);
    agent.start().unwrap();
    agent
}

async fn status_of(client: &Client, node_id: &str) -> Result<api::HealthStatus, String> {
    let request = api::GetNodeRequest { node_id: node_id.to_owned() };
    let answer = client.call::<GetNode>(request, &CallOptions::default()).await;
    let node = answer.map_err(|error| error.to_string())?.message.node;
    Ok(node.map(|node| node.health_status()).unwrap_or_default())
}

pub(crate) async fn healthy(turn: &Turn, client: &Client, agent: &Process, node_id: &str) {
    until(&turn.host, "a healthy node", LIMIT, || async {
        match status_of(client, node_id).await? {
            api::HealthStatus::Healthy => Ok(()),
            other => Err(format!("{other:?}: {}", agent.log_tail())),
        }
    })
    .await
    .unwrap();
}

/// Reports a fatal XID for a node. Returns the error code if the report is rejected.
pub(crate) async fn report_fatal_xid(client: &Client, node_id: &str) -> Option<Code> {
    let event = api::HealthEvent {
        event_type: api::HealthEventType::Xid.into(),
        metrics: [("xid_code".to_owned(), "79".to_owned())].into(),
        ..api::HealthEvent::default()
    };
    let request = api::ReportHealthRequest {
        node_id: node_id.to_owned(),
        events: vec![event],
        ..api::ReportHealthRequest::default()
    };
    client
        .call::<ReportHealth>(request, &CallOptions::default())
        .await
        .err()
        .map(|error| error.code())
}

#[tokio::test]
async fn agents_without_a_state_dir_keep_separate_state_across_a_restart() {
    let turn = Turn::take().await;
    let group = start_with_tokens(&turn).await;
    let operator = client(&turn, &group, OPERATORS);
    let (folder, servers) = (group.directory(), group.addresses().join(","));
    let start = |node_id: &str, token: &str| {
        let flags = format!("agent --server {servers} --node-id {node_id} --fake-gpus 1");
        let mut words = vec![format!("NAVARCH_AGENT_TOKEN={token}")];
        words.push(env!("CARGO_BIN_EXE_navarch").to_owned());
        words.extend(flags.split(' ').map(str::to_owned));
        let log = folder.join(format!("{node_id}-{token}.log"));
        let mut agent = Process::new(node_id, Path::new("/usr/bin/env"), words, log);
        agent.start().unwrap();
        agent
    };
    let (mut first, other) = (start("a", AGENTS), start("b", AGENTS));
    healthy(&turn, &operator, &first, "a").await;
    healthy(&turn, &operator, &other, "b").await;
    assert_eq!(fs::read_dir(folder.join("state-home/navarch/agents")).unwrap().count(), 2);
    first.kill().await.unwrap();
    let again = start("a", "wrong");
    until(&turn.host, "a registration with the stored secret", LIMIT, || async {
        let log = again.log_tail();
        if log.contains("registered") { Ok(()) } else { Err(log) }
    })
    .await
    .unwrap();
}

#[tokio::test]
async fn node_with_its_own_secret_cannot_be_impersonated_by_a_shared_token_or_another_node() {
    let turn = Turn::take().await;
    let group = start_with_tokens(&turn).await;
    let (operator, shared) = (client(&turn, &group, OPERATORS), client(&turn, &group, AGENTS));
    let mut agent_a = agent(&group, "node-a", AGENTS);
    let agent_b = agent(&group, "node/b ä", AGENTS);
    healthy(&turn, &operator, &agent_a, "node-a").await;
    healthy(&turn, &operator, &agent_b, "node/b ä").await;
    assert_eq!(report_fatal_xid(&shared, "node-a").await, Some(Code::PermissionDenied));
    let secret = fs::read_to_string(group.directory().join("node-a/state/secret")).unwrap();
    let own = client(&turn, &group, &format!("nvn_{}_node%2Da", secret.trim()));
    assert_eq!(report_fatal_xid(&own, "node/b ä").await, Some(Code::PermissionDenied));
    let heartbeat = api::HeartbeatRequest { node_id: "node/b ä".to_owned(), ..Default::default() };
    let refused = own.call::<Heartbeat>(heartbeat, &CallOptions::default()).await.unwrap_err();
    assert_eq!(refused.code(), Code::PermissionDenied);
    // The node's ID cannot be registered again while its agent is connected.
    let take = api::RegisterNodeRequest {
        node_id: "node-a".to_owned(),
        secret_hash: vec![1; 32],
        ..api::RegisterNodeRequest::default()
    };
    let refused = shared.call::<RegisterNode>(take, &CallOptions::default()).await.unwrap_err();
    assert_eq!(refused.code(), Code::AlreadyExists, "{refused}");
    assert_eq!(status_of(&operator, "node-a").await, Ok(api::HealthStatus::Healthy));

    // A restarted agent authenticates with its stored secret, even if its token is wrong.
    agent_a.kill().await.unwrap();
    let agent_a = agent(&group, "node-a", "changed meanwhile");
    healthy(&turn, &operator, &agent_a, "node-a").await;
    assert!(agent_a.log_tail().contains("registered"), "{}", agent_a.log_tail());
}

#[tokio::test]
async fn join_token_admits_nodes_to_its_pool_until_its_uses_run_out() {
    let turn = Turn::take().await;
    let group = start_with_tokens(&turn).await;
    let operator = client(&turn, &group, OPERATORS);
    let folder = tempfile::tempdir().unwrap();
    let (admin, file) = (folder.path().join("admin"), folder.path().join("rack"));
    fs::write(&admin, OPERATORS).unwrap();
    let server = &group.addresses()[0];
    let made = format!(
        "token create rack-a --role join --pool racks --nodes rack-a-* --uses 1 --out {}",
        file.display()
    );
    assert!(cli_output_as(&admin, server, &made).starts_with("0 "));
    let token = fs::read_to_string(&file).unwrap().trim().to_owned();
    let first = agent(&group, "rack-a-1", &token);
    healthy(&turn, &operator, &first, "rack-a-1").await;
    let joined = cli_output_as(&admin, server, "list --pool racks -o name");
    assert!(joined.contains("rack-a-1"), "{joined}");
    let second = agent(&group, "rack-a-2", &token);
    until(&turn.host, "a refusal", LIMIT, || async {
        let log = second.log_tail();
        if log.contains("no uses left") { Ok(()) } else { Err(log) }
    })
    .await
    .unwrap();
    assert!(status_of(&operator, "rack-a-2").await.is_err());
    let may = cli_output_as(&file, server, "list");
    assert!(may.starts_with("6 "), "{may}");
}

/// Performs a rolling restart with the given environment variables.
async fn restart(turn: &Turn, group: &mut Group, changed: &[(&str, &str)]) {
    for index in 0..group.len() {
        group.terminate(index).await.unwrap();
        group.set_environment(index, &variables(changed));
        group.start_replica(index).unwrap();
        let address = group.address(index).to_owned();
        until(&turn.host, "the replica to be ready", LIMIT, || async {
            let answer = http::get(&turn.host, &address, "/readyz", LIMIT).await?;
            if answer.status == 200 { Ok(()) } else { Err(answer.body) }
        })
        .await
        .unwrap();
    }
}

/// Alternately cordons and uncordons a node until `stop` is canceled. Returns the number of
/// commands, or the first error.
async fn keep_writing(client: Client, stop: CancellationToken) -> Result<usize, String> {
    for count in 0.. {
        if stop.is_cancelled() {
            return Ok(count);
        }
        let command_type = match count % 2 {
            0 => api::NodeCommandType::Cordon,
            _ => api::NodeCommandType::Uncordon,
        };
        let request = api::IssueCommandRequest {
            node_id: "node-a".to_owned(),
            command_type: command_type.into(),
            ..api::IssueCommandRequest::default()
        };
        let issued = client.call::<IssueCommand>(request, &CallOptions::default()).await;
        issued.map_err(|error| error.to_string())?;
    }
    Ok(0)
}

#[tokio::test]
async fn shared_token_rotation_rejects_no_calls_and_loses_no_nodes() {
    let turn = Turn::take().await;
    let mut group = start_with_tokens(&turn).await;
    let operator = client(&turn, &group, OPERATORS);
    let agent_a = agent(&group, "node-a", AGENTS);
    healthy(&turn, &operator, &agent_a, "node-a").await;
    let stop = CancellationToken::new();
    let old = tokio::spawn(keep_writing(operator.clone(), stop.clone()));
    let changed = [
        ("NAVARCH_AUTH_TOKEN", "new-of-operators"),
        ("NAVARCH_AGENT_TOKEN", "new-of-agents"),
        ("NAVARCH_AUTH_TOKEN_OLD", OPERATORS),
        ("NAVARCH_AGENT_TOKEN_OLD", AGENTS),
    ];
    restart(&turn, &mut group, &changed).await;
    let agent_b = agent(&group, "node-b", AGENTS);
    healthy(&turn, &operator, &agent_b, "node-b").await;

    // Operators switch to named tokens, after which the old shared tokens are removed.
    let folder = tempfile::tempdir().unwrap();
    let (admin, file) = (folder.path().join("admin"), folder.path().join("ada"));
    fs::write(&admin, "new-of-operators").unwrap();
    let made = format!("token create ada --role admin --out {}", file.display());
    assert!(cli_output_as(&admin, &group.addresses()[0], &made).starts_with("0 "));
    stop.cancel();
    let written = old.await.unwrap();
    assert!(written.as_ref().is_ok_and(|count| *count > 20), "{written:?}");
    let named = client(&turn, &group, fs::read_to_string(&file).unwrap().trim());
    let stop = CancellationToken::new();
    let writing = tokio::spawn(keep_writing(named.clone(), stop.clone()));
    let removed = [("NAVARCH_AUTH_TOKEN_OLD", ""), ("NAVARCH_AGENT_TOKEN_OLD", "")];
    restart(&turn, &mut group, &removed).await;
    stop.cancel();
    let written = writing.await.unwrap();
    assert!(written.as_ref().is_ok_and(|count| *count > 20), "{written:?}");
    assert_eq!(report_fatal_xid(&operator, "node-b").await, Some(Code::Unauthenticated));
    // Both agents were started with a token that is no longer valid, but they have node secrets.
    for (agent, node) in [(&agent_a, "node-a"), (&agent_b, "node-b")] {
        healthy(&turn, &named, agent, node).await;
    }
    let events = cli_output_as(&file, &group.addresses()[0], "events --since 0 -o json");
    assert!(!events.contains("node-lost") && events.contains("node-cordoned"));
}

/// Backdates the agent's secret by a day, restarts the agent and waits until it rotates the secret.
async fn rotate_agent_secret(
    turn: &Turn,
    group: &Group,
    (mut agent_before, secret): (Process, &Path),
) -> Process {
    agent_before.kill().await.unwrap();
    let first = fs::read_to_string(secret).unwrap();
    let yesterday = fs::metadata(secret).unwrap().modified().unwrap() - Duration::from_hours(25);
    fs::File::options().write(true).open(secret).unwrap().set_modified(yesterday).unwrap();
    let agent = agent(group, "before", AGENTS);
    until(&turn.host, "a rotated secret", LIMIT, || async {
        match fs::read_to_string(secret) {
            Ok(now) if now != first => Ok(()),
            other => Err(format!("{}: {}", other.is_ok(), agent.log_tail())),
        }
    })
    .await
    .unwrap();
    agent
}

/// Secrets that were created or rotated after the backup are unknown to the restored group.
#[tokio::test]
async fn nodes_whose_secrets_are_newer_than_the_backup_rejoin_automatically_after_a_restore() {
    let turn = Turn::take().await;
    let mut group = start_with_tokens(&turn).await;
    let operator = client(&turn, &group, OPERATORS);
    let folder = tempfile::tempdir().unwrap();
    let (admin, file) = (folder.path().join("admin"), folder.path().join("saved"));
    fs::write(&admin, OPERATORS).unwrap();
    let before = agent(&group, "before", AGENTS);
    healthy(&turn, &operator, &before, "before").await;
    let saved =
        cli_output_as(&admin, &group.addresses()[0], &format!("snapshot save {}", file.display()));
    assert!(saved.starts_with("0 "), "{saved}");
    let secret = group.directory().join("before/state/secret");
    let of_the_backup = fs::read_to_string(&secret).unwrap();
    let before = rotate_agent_secret(&turn, &group, (before, &secret)).await;
    healthy(&turn, &operator, &before, "before").await;
    let since = agent(&group, "since", AGENTS);
    healthy(&turn, &operator, &since, "since").await;
    assert!(group.directory().join("since/state/secret").exists());

    let first = group.client_of(0).with_token(&SecretString::from(OPERATORS)).unwrap();
    restore_as(&first, &mut group, &turn.host, &file).await;
    for (agent, node) in [(&before, "before"), (&since, "since")] {
        until(&turn.host, "the node to be healthy", LIMIT, || async {
            match status_of(&operator, node).await {
                Ok(api::HealthStatus::Healthy) => Ok(()),
                other => Err(format!("{other:?}: {}", agent.log_tail())),
            }
        })
        .await
        .unwrap();
        assert_eq!(
            report_fatal_xid(&client(&turn, &group, AGENTS), node).await,
            Some(Code::PermissionDenied)
        );
    }
    until(&turn.host, "the secret from the backup", LIMIT, || async {
        match fs::read_to_string(&secret) {
            Ok(now) if now == of_the_backup => Ok(()),
            other => Err(format!("{}: {}", other.is_ok(), before.log_tail())),
        }
    })
    .await
    .unwrap();
}

/// An agent discards a secret that is rejected, so only an up-to-date replica may reject one.
#[tokio::test]
async fn wiped_or_stale_replica_does_not_reject_node_secrets() {
    let turn = Turn::take().await;
    let mut group = start_with_tokens(&turn).await;
    for index in 1..group.len() {
        group.kill(index).await.unwrap();
    }
    group.wipe(1).unwrap();
    group.start_replica(1).unwrap();
    let tokens = ["nvn_secret_node", "nvr_id_secret"];
    for (replica, token) in
        [1, 0].into_iter().flat_map(|replica| tokens.map(|token| (replica, token)))
    {
        let client = group.client_of(replica).with_token(&SecretString::from(token)).unwrap();
        let options = CallOptions::within(Duration::from_secs(1));
        until(&turn.host, "the advice to call another replica", LIMIT, || async {
            let error = client.call::<Heartbeat>(Default::default(), &options).await.err().unwrap();
            // The surviving replica detects its loss of quorum only after a few election timeouts.
            assert!(replica == 0 || error.code() != Code::Unauthenticated, "{error}");
            error
                .to_string()
                .contains("cannot check the token")
                .then_some(())
                .ok_or(error.to_string())
        })
        .await
        .unwrap();
    }
}
