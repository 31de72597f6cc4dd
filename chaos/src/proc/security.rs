use std::{
    fs,
    path::{Path, PathBuf},
};

use serde::{Deserialize, Serialize};
use tokio::process::Command;

use super::replica_paths::quoted;
use crate::error::ChaosError;

/// The certificates and tokens of a group that uses TLS on both ports.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Security {
    directory: PathBuf,
    pub(super) operator_token: String,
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
        navarch_host::install_crypto_provider();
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
