use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
    process::Stdio,
    sync::Arc,
    time::Duration,
};

use jiff::Timestamp;
use navarch_host::{Clock, run_program};
use secrecy::{ExposeSecret as _, SecretString};
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::{process::Command, sync::Mutex};

use super::{IgnoredKeys, checks::check_client_certificate};
use crate::quote;

/// The credential plugin's timeout.
const LIMIT: Duration = Duration::from_secs(30);
const ANSWER_LIMIT: usize = 256 * 1024;
/// How long before its expiry a token is refreshed, in milliseconds.
const REFRESH_MARGIN_MS: u64 = 60_000;
/// How long a token without an expiry time is cached, in milliseconds.
const DEFAULT_LIFETIME_MS: u64 = 600_000;

/// An exec credential plugin, such as `aws eks get-token`. Source: "client-go credential plugins",
/// Kubernetes documentation.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct CredentialProgram {
    api_version: String,
    command: PathBuf,
    #[serde(default)]
    args: Option<Vec<String>>,
    #[serde(default)]
    env: Option<Vec<Variable>>,
    install_hint: Option<String>,
    interactive_mode: Option<String>,
    provide_cluster_info: Option<bool>,
    #[serde(flatten)]
    unknown: BTreeMap<String, Value>,
    #[serde(skip)]
    cluster: Option<Value>,
    #[serde(skip)]
    last: Mutex<Option<(u64, Credential)>>,
}

/// The credentials for one request.
#[derive(Clone, Default)]
pub struct Credential {
    /// The bearer token.
    pub token: Option<SecretString>,
    /// A client certificate from a credential plugin. The same `Arc` is returned until the plugin
    /// runs again, so a pointer comparison detects a new certificate.
    pub certificate: Option<Arc<ClientCertificate>>,
}

/// A client certificate in PEM format.
pub struct ClientCertificate {
    /// The certificate chain, leaf first.
    pub chain: String,
    /// The private key.
    pub key: SecretString,
}

#[derive(Deserialize)]
struct Variable {
    name: String,
    value: String,
}

#[derive(Deserialize)]
struct Output {
    status: Option<Status>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Status {
    #[serde(default)]
    token: Option<SecretString>,
    #[serde(default)]
    expiration_timestamp: Option<String>,
    client_certificate_data: Option<String>,
    client_key_data: Option<SecretString>,
}

impl CredentialProgram {
    /// Resolves the command against `folder` if it is a relative path rather than a bare name.
    pub fn within(mut self, folder: &Path) -> Self {
        if self.command.components().count() > 1 {
            self.command = folder.join(&self.command);
        }
        self
    }

    /// Stores the cluster information to pass to the plugin if `provideClusterInfo` is true, and
    /// records the keys of the `exec` section that are not applied.
    pub fn for_cluster(mut self, mut cluster: Value, ignored: &mut IgnoredKeys) -> Self {
        ignored.add_all("exec", &self.unknown);
        // Navarch cannot prompt for input, so a plugin always runs without a terminal.
        if self.interactive_mode.as_deref() == Some("Always") {
            ignored.add("exec", "interactiveMode");
        }
        if let Value::Object(keys) = &mut cluster {
            keys.retain(|_, value| !value.is_null());
        }
        self.cluster = (self.provide_cluster_info == Some(true)).then_some(cluster);
        self
    }

    /// Returns the cached token. Runs the credential plugin first if the token is missing or about
    /// to expire.
    pub async fn token(&self, clock: &Clock) -> Result<SecretString, String> {
        let Credential { token, .. } = self.credential(clock).await?;
        token.ok_or_else(|| {
            "the plugin returned only clientCertificateData, which the Kubernetes provider does \
             not support; use a plugin that returns a token"
                .to_owned()
        })
    }

    /// Discards the cached credential.
    pub(super) async fn invalidate(&self) {
        *self.last.lock().await = None;
    }

    /// Returns the cached credential. Runs the plugin first if the credential is missing or about
    /// to expire.
    pub(super) async fn credential(&self, clock: &Clock) -> Result<Credential, String> {
        let mut last = self.last.lock().await;
        let now = clock.wall_ms();
        if let Some((until, credential)) = &*last
            && now < *until
        {
            return Ok(credential.clone());
        }
        let status = self.run(clock).await?;
        let chain = status.client_certificate_data.filter(|chain| !chain.is_empty());
        let certificate = match chain.zip(status.client_key_data) {
            Some((chain, key)) => {
                check_client_certificate(chain.as_bytes())?;
                Some(Arc::new(ClientCertificate { chain, key }))
            }
            None => None,
        };
        let token = status.token.filter(|token| !token.expose_secret().is_empty());
        if token.is_none() && certificate.is_none() {
            return Err("the plugin returned neither a token nor a certificate and key".to_owned());
        }
        let credential = Credential { token, certificate };
        let ends = status.expiration_timestamp.and_then(|at| at.parse::<Timestamp>().ok());
        let ends = ends.map(|at| u64::try_from(at.as_millisecond()).unwrap_or(0));
        let until =
            ends.map_or(now + DEFAULT_LIFETIME_MS, |at| at.saturating_sub(REFRESH_MARGIN_MS));
        *last = Some((until, credential.clone()));
        Ok(credential)
    }

    async fn run(&self, clock: &Clock) -> Result<Status, String> {
        let mut info = json!({ "apiVersion": self.api_version, "kind": "ExecCredential", "spec": { "interactive": false } });
        if let Some(cluster) = &self.cluster {
            info["spec"]["cluster"] = cluster.clone();
        }
        let variables = self.env.iter().flatten().map(|one| (&one.name, &one.value));
        let mut command = Command::new(&self.command);
        for name in navarch_host::TOKEN_VARIABLES {
            command.env_remove(name);
        }
        command
            .args(self.args.iter().flatten())
            .envs(variables.collect::<BTreeMap<_, _>>())
            .env("KUBERNETES_EXEC_INFO", info.to_string())
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped());
        let ended = run_program(clock, command, LIMIT, ANSWER_LIMIT).await;
        let ended = ended.map_err(|error| {
            let hint = self.install_hint.as_deref().unwrap_or("install it on every replica");
            format!("the plugin cannot be started: {error}; {}", quote(hint.as_bytes()))
        })?;
        let ended =
            ended.map_err(|_| format!("the plugin ran longer than {} s", LIMIT.as_secs()))?;
        if !ended.status.success() {
            return Err(format!(
                "the plugin exited with {}: {}",
                ended.status,
                quote(&ended.errors)
            ));
        }
        // The output is left out of the error because it may contain the token.
        let output: Option<Output> = serde_json::from_slice(&ended.output).ok();
        output
            .and_then(|output| output.status)
            .ok_or_else(|| "the plugin's output is not an ExecCredential".to_owned())
    }

    /// Returns the plugin's command.
    pub fn name(&self) -> String {
        self.command.display().to_string()
    }
}

#[cfg(test)]
mod tests {
    use std::{fs, os::unix::fs::PermissionsExt as _};

    use super::*;

    #[tokio::test]
    async fn credential_plugin_runs_once_and_its_token_is_cached() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("login");
        let script = r#"#!/bin/sh
echo run >>"$LOG"
case $KUBERNETES_EXEC_INFO in *client.authentication.k8s.io/v1*) ;; *) exit 1 ;; esac
echo '{"kind": "ExecCredential", "status": {"token": "'"$1"'", "expirationTimestamp": "2999-01-01T00:00:00Z"}}'
"#;
        fs::write(&path, script).unwrap();
        fs::set_permissions(&path, fs::Permissions::from_mode(0o700)).unwrap();
        let log = folder.path().join("log");
        let program = json!({
            "apiVersion": "client.authentication.k8s.io/v1", "command": "./login", "args": ["secret"],
            "env": [{ "name": "LOG", "value": log }],
        });
        let program: CredentialProgram = serde_json::from_value(program).unwrap();
        let program = program.within(folder.path());
        for _ in 0..2 {
            let token = program.token(&Clock::system()).await.unwrap();
            assert_eq!(token.expose_secret(), "secret");
        }
        assert_eq!(fs::read_to_string(log).unwrap(), "run\n");
    }
}
