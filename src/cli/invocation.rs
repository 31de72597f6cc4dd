use std::sync::Arc;

use navarch_client::{CallOptions, Client, ClientOptions, Rpc};
use navarch_host::{Clock, Spawner};

use super::{failure::Failure, output::Printer, settings::Settings};

/// The settings, printer, clock and spawner available to a running command.
pub(crate) struct Invocation {
    /// Settings merged from flags, the environment and the context file.
    pub(crate) settings: Settings,
    /// Writes command output to stdout.
    pub(crate) printer: Printer,
    /// Source of the current time and of timers.
    pub(crate) clock: Clock,
    /// Spawns background tasks.
    pub(crate) spawner: Arc<dyn Spawner>,
}

impl Invocation {
    /// Returns client options with the token and TLS options from the settings.
    pub(crate) fn client_options(&self) -> ClientOptions {
        let mut options = ClientOptions::new(self.clock.clone(), Arc::clone(&self.spawner));
        options.token.clone_from(&self.settings.token);
        options.ca_file.clone_from(&self.settings.ca_file);
        options.insecure = self.settings.insecure;
        options
    }

    /// Creates a client for the configured replicas.
    pub(crate) fn client(&self) -> Result<Client, Failure> {
        self.client_with(self.client_options())
    }

    /// Creates a client for the configured replicas with custom `options`.
    pub(crate) fn client_with(&self, options: ClientOptions) -> Result<Client, Failure> {
        Client::new(&self.settings.endpoints, options)
            .map_err(|error| Failure::usage(error.to_string()))
    }

    /// Returns call options with the configured timeout.
    pub(crate) fn call_options(&self) -> CallOptions {
        CallOptions::within(self.settings.timeout)
    }

    /// Makes one RPC on a new client. `what` names the operation in errors, such as
    /// `list the nodes`.
    pub(crate) async fn call<R: Rpc>(
        &self,
        what: &str,
        request: R::Request,
    ) -> Result<R::Response, Failure> {
        let client = self.client()?;
        self.call_on::<R>(&client, what, request).await
    }

    /// Makes an RPC on an existing client. `what` names the operation in errors.
    pub(crate) async fn call_on<R: Rpc>(
        &self,
        client: &Client,
        what: &str,
        request: R::Request,
    ) -> Result<R::Response, Failure> {
        let answer = client.call::<R>(request, &self.call_options()).await;
        let answer = answer.map_err(|error| Failure::from_call(what, &error))?;
        Ok(answer.message)
    }
}
