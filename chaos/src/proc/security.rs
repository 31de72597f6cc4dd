use std::{
    fs,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use navarch_client::{Client, ClientOptions};
use serde::{Deserialize, Serialize};
use tokio::process::Command;

use super::{Group, http, replica_paths::quoted};
use crate::error::ChaosError;

/// The certificates and tokens of a group that uses TLS on both ports.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Security {
    directory: PathBuf,
    operator_token: String,
    pub(crate) agent_token: String,
}

impl Security {
    /// Creates random tokens, and certificates for 127.0.0.1 in `directory`.
    ///
    /// # Errors
    /// Fails if `navarch tls init` fails.
    pub async fn create(program: &Path, directory: PathBuf) -> Result<Self, ChaosError> {
        let mut init = Command::new(program);
        let made =
            init.args(["tls", "init", "--hosts", "127.0.0.1"]).arg(&directory).output().await;
        let made = made.map_err(ChaosError::system("create certificates"))?;
        if !made.status.success() {
            return Err(ChaosError::tool(
                "navarch tls init",
                String::from_utf8_lossy(&made.stderr),
            ));
        }
        let token = || format!("{:032x}", rand::random::<u128>());
        Ok(Self { directory, operator_token: token(), agent_token: token() })
    }

    pub(crate) fn ca_file(&self) -> PathBuf {
        self.directory.join("ca.pem")
    }

    /// Returns a builder of HTTPS clients that trust the group's CA.
    pub(crate) fn https(&self) -> Result<reqwest::ClientBuilder, ChaosError> {
        // Installing the rustls crypto provider fails only if one is already installed.
        let _ = rustls::crypto::ring::default_provider().install_default();
        let pem = fs::read(self.ca_file()).map_err(ChaosError::system("read the CA"))?;
        let ca = reqwest::Certificate::from_pem(&pem);
        let ca = ca.map_err(|error| ChaosError::tool("ca.pem", error))?;
        Ok(reqwest::Client::builder().no_proxy().tls_certs_only([ca]))
    }

    /// Returns the TLS settings for the `server:` and `cluster:` sections of the configuration.
    pub(super) fn tls_lines(&self) -> (String, String) {
        let [ca, cert, key] = ["ca.pem", "127.0.0.1.pem", "127.0.0.1-key.pem"]
            .map(|name| quoted(&self.directory.join(name).to_string_lossy()));
        let own = format!("cert: {cert}, key: {key}");
        (format!("tls: {{{own}}}"), format!("tls: {{ca: {ca}, {own}}}"))
    }

    pub(super) fn environment(&self) -> [(String, String); 2] {
        [("NAVARCH_AUTH_TOKEN", &self.operator_token), ("NAVARCH_AGENT_TOKEN", &self.agent_token)]
            .map(|(name, token)| (name.to_owned(), token.clone()))
    }
}

impl Group {
    /// Returns a client for `addresses` that uses the operator token, if the group requires one.
    pub(super) fn client_for(&self, addresses: &[String]) -> Result<Client, ChaosError> {
        let Some(security) = &self.options.security else { return self.host.client(addresses) };
        let options = ClientOptions {
            token: Some(security.operator_token.clone().into()),
            ca_file: Some(security.ca_file()),
            unreachable_after: None,
            ..ClientOptions::new(self.host.clock.clone(), Arc::clone(&self.host.spawner))
        };
        Ok(Client::new(addresses, options)?)
    }

    /// Returns the group's `navarch` binary as a command with an operator's settings.
    pub(crate) fn command_line(&self) -> Command {
        let mut command = Command::new(&self.options.program);
        command.arg("--server").arg(self.addresses().join(",")).kill_on_drop(true);
        if let Some(security) = &self.options.security {
            command.arg("--ca-file").arg(security.ca_file()).envs(security.environment());
        }
        command
    }

    /// Sends a GET request for `path` to replica `index`, with the operator token if one is
    /// required.
    ///
    /// # Errors
    /// Returns a message if the replica does not respond.
    pub async fn get(
        &self,
        index: usize,
        path: &str,
        limit: Duration,
    ) -> Result<http::Answer, String> {
        let Some(security) = &self.options.security else {
            return http::get(&self.host, self.address(index), path, limit).await;
        };
        let builder = security.https().map_err(|error| error.to_string())?.timeout(limit);
        let exchange = async {
            let request = builder.build()?.get(format!("https://{}{path}", self.address(index)));
            let response = request.bearer_auth(&security.operator_token).send().await?;
            Ok(http::Answer { status: response.status().as_u16(), body: response.text().await? })
        };
        exchange.await.map_err(|error: reqwest::Error| error.to_string())
    }
}
