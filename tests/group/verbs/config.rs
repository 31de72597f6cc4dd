//! Adds an identity provider to the live configuration, signs in, and rolls the change back.

use std::fs;

use navarch_testing::issuer::{TestIssuer, sign};
use serde_json::{Value, json};

use super::cli::Cli;

pub(super) async fn run(cli: &Cli<'_>) {
    let issuer = TestIssuer::start().await;
    let mut config = cli.shows("config get", json!({"pools": {"jobs": {"max_nodes": 2}}})).await;
    config["identity"] =
        serde_saphyr::from_str::<Value>(&issuer.block("role: viewer")).unwrap()["identity"].take();
    fs::write(cli.folder().join("live.json"), config.to_string()).unwrap();
    cli.output("apply live.json --reason sso").await;
    cli.shows("config history", json!([{"reason": "sso"}])).await;
    fs::write(
        cli.folder().join("jwt"),
        sign(1, "EdDSA", &issuer.claims(cli.host().clock.wall_ms())),
    )
    .unwrap();
    let user = json!({"actor": "user:corp/u1", "role": "TOKEN_ROLE_VIEWER"});
    cli.causes("login --jwt-file jwt", "token whoami", user.clone()).await;
    cli.removes("logout", "token whoami", user).await;
    cli.removes("config rollback", "config get", json!({"identity": config["identity"]})).await;
}
