//! People with tokens of their own.

use std::{fs, os::unix::fs::PermissionsExt as _, path::Path, process::Command};

use navarch_chaos::proc::Group;

use crate::group::{Turn, group, workloads::said};

/// What `navarch` says to whoever has the token in `file`.
pub(crate) fn said_to(file: &Path, server: &str, line: &str) -> String {
    let mut command = Command::new(env!("CARGO_BIN_EXE_navarch"));
    command.args(["--server", server]).args(line.split_whitespace());
    let output = command.env("NAVARCH_TOKEN_FILE", file).output().unwrap();
    let said = [output.stdout, output.stderr].concat();
    format!("{} {}", output.status.code().unwrap(), String::from_utf8_lossy(&said))
}

/// Without it everybody who may look could change the fleet, and the journal would call all of them the same.
#[tokio::test]
async fn each_does_what_the_role_allows_and_the_journal_names_who_did() {
    let turn = Turn::take().await;
    let group = Group::start(&turn.host, group()).await.unwrap();
    let servers = group.addresses();
    let folder = tempfile::tempdir().unwrap();
    let file = |name: &str| folder.path().join(name);
    for (name, role) in [("vic", "viewer"), ("ola", "operator"), ("ada", "admin")] {
        let out = file(name);
        let line = format!("token create {name} --role {role} --out {}", out.display());
        let made = said(&servers[0], &line).await;
        assert!(made.starts_with("0 "), "{made}");
        assert_eq!(fs::metadata(&out).unwrap().permissions().mode() & 0o777, 0o600);
    }
    // Whichever replica is asked, the leader judges by the same token.
    for server in &servers {
        for (who, line, expected) in [
            ("vic", "list", "0 "),
            ("vic", "breaker override fleet --open --reason x --for 1m", "vic is viewer"),
            ("vic", "token list", "vic is viewer"),
            ("ola", "breaker override fleet --open --reason x --for 1m", "0 "),
            ("ola", "token revoke vic", "ola is operator"),
            ("ada", "breaker reset fleet --reason x", "0 "),
        ] {
            let said = said_to(&file(who), server, line);
            let holds =
                if expected == "0 " { said.starts_with("0 ") } else { said.contains(expected) };
            assert!(holds, "{who}: {line}: {said}");
        }
    }
    let events = said(&servers[0], "events --subject fleet").await;
    assert!(events.contains("token:ola") && events.contains("token:ada"), "{events}");

    let revoked = said_to(&file("ada"), &servers[1], "token revoke vic --reason left");
    assert!(revoked.starts_with("0 "), "{revoked}");
    let refused = said_to(&file("vic"), &servers[1], "list");
    assert!(refused.contains("revoked"), "{refused}");
    let rotated = format!("token rotate ola --out {}", file("new").display());
    assert!(said_to(&file("ada"), &servers[2], &rotated).starts_with("0 "));
    for who in ["ola", "new"] {
        let listed = said_to(&file(who), &servers[2], "list");
        assert!(listed.starts_with("0 "), "{who}: {listed}");
    }
    // Whoever stole the old one has it for a while, and no longer.
    for server in &servers {
        let taken = format!("token rotate ola --out {}", file("taken").display());
        let refused = said_to(&file("ola"), server, &taken);
        assert!(refused.contains("the old one changes no tokens"), "{refused}");
    }
    let longer = format!("token rotate ola --expires never --out {}", file("longer").display());
    let refused = said_to(&file("new"), &servers[0], &longer);
    assert!(refused.contains("only an admin can say when"), "{refused}");
    assert!(
        said_to(&file("new"), &servers[0], &longer.replace("--expires never ", ""))
            .starts_with("0 ")
    );
}

/// Without it an operator could have the tokens of clouds, and the one of all operators, sent to a server of their own.
#[tokio::test]
async fn only_an_admin_says_where_secrets_go() {
    let turn = Turn::take().await;
    let group = Group::start(&turn.host, group()).await.unwrap();
    let (servers, folder) = (group.addresses(), tempfile::tempdir().unwrap());
    let token = folder.path().join("ola");
    let made = format!("token create ola --role operator --out {}", token.display());
    assert!(said(&servers[0], &made).await.starts_with("0 "));
    let file = folder.path().join("fleet.yaml");
    let apply = |text: &str| {
        fs::write(&file, text).unwrap();
        said_to(&token, &servers[1], &format!("apply {}", file.display()))
    };
    let refused =
        apply("providers: {mine: {type: http, url: 'http://127.0.0.1:9', token_env: RACK}}\n");
    assert!(refused.contains("providers.mine says where calls go"), "{refused}");
    let hooks =
        "server: {notifier: {type: webhook, webhook: {cordon_url: 'http://127.0.0.1:9'}}}\n";
    assert!(apply(hooks).contains("only an admin may change"));
    let accepted = apply("server: {heartbeat_interval: 1h, heartbeat_timeout: 24h}\n");
    assert!(accepted.starts_with("0 "), "{accepted}");
}
