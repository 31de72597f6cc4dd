//! Tests of named tokens and their roles.

use std::{fs, os::unix::fs::PermissionsExt as _, path::Path, process::Command};

use navarch_chaos::proc::Group;

use crate::group::{Turn, group, workloads::cli_output};

/// Runs the CLI with the token in `file`. Returns the exit code followed by the output.
pub(crate) fn cli_output_as(file: &Path, server: &str, line: &str) -> String {
    let mut command = Command::new(env!("CARGO_BIN_EXE_navarch"));
    command.args(["--server", server]).args(line.split_whitespace());
    let output = command.env("NAVARCH_TOKEN_FILE", file).output().unwrap();
    let cli_output = [output.stdout, output.stderr].concat();
    format!("{} {}", output.status.code().unwrap(), String::from_utf8_lossy(&cli_output))
}

#[tokio::test]
async fn roles_limit_actions_and_event_log_records_the_token_name() {
    let turn = Turn::take().await;
    let group = Group::start(&turn.host, group()).await.unwrap();
    let servers = group.addresses();
    let folder = tempfile::tempdir().unwrap();
    let file = |name: &str| folder.path().join(name);
    for (name, role) in [("vic", "viewer"), ("ola", "operator"), ("ada", "admin")] {
        let out = file(name);
        let line = format!("token create {name} --role {role} --out {}", out.display());
        let made = cli_output(&servers[0], &line).await;
        assert!(made.starts_with("0 "), "{made}");
        assert_eq!(fs::metadata(&out).unwrap().permissions().mode() & 0o777, 0o600);
    }
    // The leader must authorize with the caller's token, regardless of which replica receives the
    // call.
    for server in &servers {
        for (who, line, expected) in [
            ("vic", "list", "0 "),
            ("vic", "breaker override fleet --open --reason x --for 1m", "vic has the role viewer"),
            ("vic", "token list", "vic has the role viewer"),
            ("ola", "breaker override fleet --open --reason x --for 1m", "0 "),
            ("ola", "token revoke vic", "ola has the role operator"),
            ("ada", "breaker reset fleet --reason x", "0 "),
        ] {
            let cli_output = cli_output_as(&file(who), server, line);
            let holds = if expected == "0 " {
                cli_output.starts_with("0 ")
            } else {
                cli_output.contains(expected)
            };
            assert!(holds, "{who}: {line}: {cli_output}");
        }
    }
    let events = cli_output(&servers[0], "events --subject fleet").await;
    assert!(events.contains("token:ola") && events.contains("token:ada"), "{events}");

    let revoked = cli_output_as(&file("ada"), &servers[1], "token revoke vic --reason left");
    assert!(revoked.starts_with("0 "), "{revoked}");
    let refused = cli_output_as(&file("vic"), &servers[1], "list");
    assert!(refused.contains("revoked"), "{refused}");
    let rotated = format!("token rotate ola --out {}", file("new").display());
    assert!(cli_output_as(&file("ada"), &servers[2], &rotated).starts_with("0 "));
    for who in ["ola", "new"] {
        let listed = cli_output_as(&file(who), &servers[2], "list");
        assert!(listed.starts_with("0 "), "{who}: {listed}");
    }
    // The old secret may be stolen, so during its grace period it must not be able to rotate the
    // token.
    for server in &servers {
        let taken = format!("token rotate ola --out {}", file("taken").display());
        let refused = cli_output_as(&file("ola"), server, &taken);
        assert!(refused.contains("the old secret cannot change tokens"), "{refused}");
    }
    let longer = format!("token rotate ola --expires never --out {}", file("longer").display());
    let refused = cli_output_as(&file("new"), &servers[0], &longer);
    assert!(refused.contains("only an admin can set a token's expiry"), "{refused}");
    assert!(
        cli_output_as(&file("new"), &servers[0], &longer.replace("--expires never ", ""))
            .starts_with("0 ")
    );
}

/// An operator who could change provider or webhook URLs could send the group's credentials to any
/// server.
#[tokio::test]
async fn only_admin_can_change_provider_and_webhook_destinations() {
    let turn = Turn::take().await;
    let group = Group::start(&turn.host, group()).await.unwrap();
    let (servers, folder) = (group.addresses(), tempfile::tempdir().unwrap());
    let token = folder.path().join("ola");
    let made = format!("token create ola --role operator --out {}", token.display());
    assert!(cli_output(&servers[0], &made).await.starts_with("0 "));
    let file = folder.path().join("fleet.yaml");
    let apply = |text: &str| {
        fs::write(&file, text).unwrap();
        cli_output_as(&token, &servers[1], &format!("apply {}", file.display()))
    };
    let refused =
        apply("providers: {mine: {type: http, url: 'http://127.0.0.1:9', token_env: RACK}}\n");
    assert!(refused.contains("only an admin may change providers.mine"), "{refused}");
    let hooks =
        "server: {notifier: {type: webhook, webhook: {cordon_url: 'http://127.0.0.1:9'}}}\n";
    assert!(apply(hooks).contains("only an admin may change"));
    let accepted = apply("server: {heartbeat_interval: 1h, heartbeat_timeout: 24h}\n");
    assert!(accepted.starts_with("0 "), "{accepted}");
}
