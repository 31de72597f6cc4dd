//! The client for an API server, with the credentials of a kubeconfig or of the replica's Pod.

use std::{path::Path, sync::Arc};

use navarch_host::{Clock, Mutex};
use navarch_outbound::{
    Reply,
    kubernetes::{Access, Route, Token},
};
use reqwest::{Method, RequestBuilder, StatusCode};
use secrecy::ExposeSecret as _;

use crate::{
    ProviderError,
    call_kind::Kind,
    cloud::{Caller, CloudApi, CloudOptions},
    environment::Environment,
};

/// A client that reads its kubeconfig again whenever the server refuses a request.
pub(super) struct Connection {
    /// The path of the kubeconfig, or empty for the replica's Pod.
    kubeconfig: String,
    context: String,
    user_agent: String,
    pub(super) clock: Clock,
    /// The namespace that the credentials name.
    pub(super) namespace: String,
    client: Mutex<Arc<Client>>,
}

struct Client {
    server: String,
    api: CloudApi,
    route: Route,
    token: Token,
}

impl Client {
    fn new(access: Access, caller: Caller<'_>) -> Result<Self, String> {
        let Access { server, trust, token, route, .. } = access;
        let api = CloudApi::over(route.client(caller.user_agent, trust)?, &server, caller)?;
        Ok(Self { server, api, route, token })
    }
}

impl Connection {
    pub(super) fn new(
        options: CloudOptions<'_>,
        environment: &Environment,
        caller: Caller<'_>,
    ) -> Result<Self, String> {
        let (kubeconfig, context) = (options.text("kubeconfig"), options.text("context"));
        let access = match kubeconfig {
            "" => Access::of_pod(environment)?,
            path => Access::of_file(Path::new(path), context)?,
        };
        Ok(Self {
            kubeconfig: kubeconfig.to_owned(),
            context: context.to_owned(),
            user_agent: caller.user_agent.to_owned(),
            clock: caller.clock.clone(),
            namespace: access.namespace.trim().to_owned(),
            client: Mutex::new(Arc::new(Client::new(access, caller)?)),
        })
    }

    fn client(&self) -> Arc<Client> {
        Arc::clone(&self.client.lock())
    }

    /// Builds an authenticated request.
    pub(super) async fn request(
        &self,
        method: Method,
        path: &[&str],
    ) -> Result<RequestBuilder, ProviderError> {
        let client = self.client();
        let request = client.api.request(method, path).headers(client.route.headers());
        Ok(match client.token.read(&self.clock).await.map_err(ProviderError::Unreachable)? {
            Some(token) => request.bearer_auth(token.expose_secret()),
            None => request,
        })
    }

    /// Sends a request that changes something, in the name of a leader session.
    pub(super) async fn change(
        &self,
        request: RequestBuilder,
        session: u64,
    ) -> Result<Reply, ProviderError> {
        self.send(self.client().api.with_session(request, session), Kind::Change).await
    }

    pub(super) async fn send(
        &self,
        request: RequestBuilder,
        kind: Kind,
    ) -> Result<Reply, ProviderError> {
        let reply = self.client().api.send(request, kind).await?;
        if [StatusCode::UNAUTHORIZED, StatusCode::FORBIDDEN].contains(&reply.status)
            && !self.kubeconfig.is_empty()
            && let Err(error) = self.reload()
        {
            tracing::warn!(kubeconfig = self.kubeconfig, error, "cannot read new credentials");
        }
        Ok(reply)
    }

    fn reload(&self) -> Result<(), String> {
        let access = Access::of_file(Path::new(&self.kubeconfig), &self.context)?;
        // In another cluster, all Pods would seem to be gone.
        if access.server != self.client().server {
            return Err(format!("it now names another server, {}", access.server));
        }
        let caller = Caller { user_agent: &self.user_agent, clock: &self.clock };
        *self.client.lock() = Arc::new(Client::new(access, caller)?);
        Ok(())
    }
}
