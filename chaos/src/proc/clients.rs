//! Calls a group's replicas as an operator.

use std::{sync::Arc, time::Duration};

use navarch_client::{Client, ClientOptions};
use tokio::process::Command;

use super::{Group, http};
use crate::error::ChaosError;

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
