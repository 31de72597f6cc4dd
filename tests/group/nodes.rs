//! Machines that speak for themselves alone.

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

use crate::group::{LIMIT, Turn, group, people::said_to, restore::restore_as};

pub(crate) const OPERATORS: &str = "of-operators";
pub(crate) const AGENTS: &str = "of-agents";

pub(crate) fn variables(variables: &[(&str, &str)]) -> Vec<(String, String)> {
    variables.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
}

/// A group whose operators share one token and whose agents share another.
pub(crate) async fn guarded(turn: &Turn) -> Group {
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

/// An agent with a directory of its own, which is started with `token`.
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

/// The code with which a fault that is told of a node is refused.
pub(crate) async fn condemn(client: &Client, node_id: &str) -> Option<Code> {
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

/// Without it whoever has the token of all agents, or the secret of one node, could have any machine replaced.
#[tokio::test]
async fn nobody_speaks_for_a_node_that_has_a_secret() {
    let turn = Turn::take().await;
    let group = guarded(&turn).await;
    let (operator, shared) = (client(&turn, &group, OPERATORS), client(&turn, &group, AGENTS));
    let mut agent_a = agent(&group, "node-a", AGENTS);
    let agent_b = agent(&group, "node/b ä", AGENTS);
    healthy(&turn, &operator, &agent_a, "node-a").await;
    healthy(&turn, &operator, &agent_b, "node/b ä").await;
    assert_eq!(condemn(&shared, "node-a").await, Some(Code::PermissionDenied));
    let secret = fs::read_to_string(group.directory().join("node-a/state/secret")).unwrap();
    let own = client(&turn, &group, &format!("nvn_{}_node%2Da", secret.trim()));
    assert_eq!(condemn(&own, "node/b ä").await, Some(Code::PermissionDenied));
    let beat = api::HeartbeatRequest { node_id: "node/b ä".to_owned(), ..Default::default() };
    let refused = own.call::<Heartbeat>(beat, &CallOptions::default()).await.unwrap_err();
    assert_eq!(refused.code(), Code::PermissionDenied);
    // Nor does anybody take its name while it is heard from.
    let take = api::RegisterNodeRequest {
        node_id: "node-a".to_owned(),
        secret_hash: vec![1; 32],
        ..api::RegisterNodeRequest::default()
    };
    let refused = shared.call::<RegisterNode>(take, &CallOptions::default()).await.unwrap_err();
    assert_eq!(refused.code(), Code::AlreadyExists, "{refused}");
    assert_eq!(status_of(&operator, "node-a").await, Ok(api::HealthStatus::Healthy));

    // Its agent comes back with the secret, whatever token it is started with.
    agent_a.kill().await.unwrap();
    let agent_a = agent(&group, "node-a", "changed meanwhile");
    healthy(&turn, &operator, &agent_a, "node-a").await;
    assert!(agent_a.log_tail().contains("registered"), "{}", agent_a.log_tail());
}

/// Without it a rack could not be brought in without a token that speaks for every other machine.
#[tokio::test]
async fn a_rack_joins_with_a_token_of_its_own() {
    let turn = Turn::take().await;
    let group = guarded(&turn).await;
    let operator = client(&turn, &group, OPERATORS);
    let folder = tempfile::tempdir().unwrap();
    let (admin, file) = (folder.path().join("admin"), folder.path().join("rack"));
    fs::write(&admin, OPERATORS).unwrap();
    let server = &group.addresses()[0];
    let made = format!(
        "token create rack-a --role join --pool racks --nodes rack-a-* --uses 1 --out {}",
        file.display()
    );
    assert!(said_to(&admin, server, &made).starts_with("0 "));
    let token = fs::read_to_string(&file).unwrap().trim().to_owned();
    let first = agent(&group, "rack-a-1", &token);
    healthy(&turn, &operator, &first, "rack-a-1").await;
    let joined = said_to(&admin, server, "list --pool racks -o name");
    assert!(joined.contains("rack-a-1"), "{joined}");
    let second = agent(&group, "rack-a-2", &token);
    until(&turn.host, "a refusal", LIMIT, || async {
        let log = second.log_tail();
        if log.contains("used up") { Ok(()) } else { Err(log) }
    })
    .await
    .unwrap();
    assert!(status_of(&operator, "rack-a-2").await.is_err());
    let may = said_to(&file, server, "list");
    assert!(may.starts_with("6 "), "{may}");
}

/// Restarts one replica after the other with these variables.
async fn restart(turn: &Turn, group: &mut Group, changed: &[(&str, &str)]) {
    for index in 0..group.len() {
        group.terminate(index).await.unwrap();
        group.set_environment(index, &variables(changed));
        group.start_replica(index).unwrap();
        let address = group.address(index).to_owned();
        until(&turn.host, "a replica that serves", LIMIT, || async {
            let answer = http::get(&turn.host, &address, "/readyz", LIMIT).await?;
            if answer.status == 200 { Ok(()) } else { Err(answer.body) }
        })
        .await
        .unwrap();
    }
}

/// Cordons and uncordons a node until it is told to stop; how often it did, or the first refusal.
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

/// Without it a change of the tokens would refuse whoever has the old one, and nodes be lost until their agents have the new one.
#[tokio::test]
async fn tokens_are_changed_without_refusing_anybody() {
    let turn = Turn::take().await;
    let mut group = guarded(&turn).await;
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

    // People go on with tokens of their own, and nobody has the old ones any more.
    let folder = tempfile::tempdir().unwrap();
    let (admin, file) = (folder.path().join("admin"), folder.path().join("ada"));
    fs::write(&admin, "new-of-operators").unwrap();
    let made = format!("token create ada --role admin --out {}", file.display());
    assert!(said_to(&admin, &group.addresses()[0], &made).starts_with("0 "));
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
    assert_eq!(condemn(&operator, "node-b").await, Some(Code::Unauthenticated));
    // Both agents were started with a token that admits no more.
    for (agent, node) in [(&agent_a, "node-a"), (&agent_b, "node-b")] {
        healthy(&turn, &named, agent, node).await;
    }
    let events = said_to(&file, &group.addresses()[0], "events --since 0 -o json");
    assert!(!events.contains("node-lost") && events.contains("node-cordoned"));
}

/// Starts the agent again a day later, and waits until its node speaks with another secret.
async fn with_another_secret(
    turn: &Turn,
    group: &Group,
    (mut agent_before, secret): (Process, &Path),
) -> Process {
    agent_before.kill().await.unwrap();
    let first = fs::read_to_string(secret).unwrap();
    let yesterday = fs::metadata(secret).unwrap().modified().unwrap() - Duration::from_hours(25);
    fs::File::options().write(true).open(secret).unwrap().set_modified(yesterday).unwrap();
    let agent = agent(group, "before", AGENTS);
    until(&turn.host, "another secret", LIMIT, || async {
        match fs::read_to_string(secret) {
            Ok(now) if now != first => Ok(()),
            other => Err(format!("{}: {}", other.is_ok(), agent.log_tail())),
        }
    })
    .await
    .unwrap();
    agent
}

/// Without it a fleet would be lost with the group that is restored from a backup: nodes that joined since have secrets that it
/// never heard of.
#[tokio::test]
async fn nodes_come_back_to_a_restored_group_by_themselves() {
    let turn = Turn::take().await;
    let mut group = guarded(&turn).await;
    let operator = client(&turn, &group, OPERATORS);
    let folder = tempfile::tempdir().unwrap();
    let (admin, file) = (folder.path().join("admin"), folder.path().join("saved"));
    fs::write(&admin, OPERATORS).unwrap();
    let before = agent(&group, "before", AGENTS);
    healthy(&turn, &operator, &before, "before").await;
    let saved =
        said_to(&admin, &group.addresses()[0], &format!("snapshot save {}", file.display()));
    assert!(saved.starts_with("0 "), "{saved}");
    let secret = group.directory().join("before/state/secret");
    let of_the_backup = fs::read_to_string(&secret).unwrap();
    let before = with_another_secret(&turn, &group, (before, &secret)).await;
    healthy(&turn, &operator, &before, "before").await;
    let since = agent(&group, "since", AGENTS);
    healthy(&turn, &operator, &since, "since").await;
    assert!(group.directory().join("since/state/secret").exists());

    let first = group.client_of(0).with_token(&SecretString::from(OPERATORS)).unwrap();
    restore_as(&first, &mut group, &turn.host, &file).await;
    for (agent, node) in [(&before, "before"), (&since, "since")] {
        until(&turn.host, "a node that is heard", LIMIT, || async {
            match status_of(&operator, node).await {
                Ok(api::HealthStatus::Healthy) => Ok(()),
                other => Err(format!("{other:?}: {}", agent.log_tail())),
            }
        })
        .await
        .unwrap();
        assert_eq!(
            condemn(&client(&turn, &group, AGENTS), node).await,
            Some(Code::PermissionDenied)
        );
    }
    until(&turn.host, "the secret that the backup knows", LIMIT, || async {
        match fs::read_to_string(&secret) {
            Ok(now) if now == of_the_backup => Ok(()),
            other => Err(format!("{}: {}", other.is_ok(), before.log_tail())),
        }
    })
    .await
    .unwrap();
}

/// Without it a replica with a new disk, or with old state, would tell agents that their secrets are wrong, and the agents would give them up.
#[tokio::test]
async fn a_replica_without_current_state_refuses_no_secret() {
    let turn = Turn::take().await;
    let mut group = guarded(&turn).await;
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
            // The replica that kept running notices only after some elections that it is alone.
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
