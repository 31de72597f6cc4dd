use std::{error::Error, sync::Arc, time::Duration};

use base64::{Engine as _, engine::general_purpose::STANDARD};
use http::{
    HeaderValue, Method, Request, Response, StatusCode,
    header::{AUTHORIZATION, RETRY_AFTER, USER_AGENT},
};
use http_body_util::{BodyExt as _, Limited};
use kube::{
    Client, Config,
    client::{Body, ClientBuilder},
};
use navarch_host::{Clock, Instant, Mutex};
use navarch_outbound::{
    ANSWER_LIMIT, Reply,
    kubernetes::{ClientCertificate, Token},
    quote,
};
use secrecy::{ExposeSecret as _, SecretString};

use super::kubeconfig::Settings;
use crate::SchedulerError;

/// The shortest wait before a throttled request is repeated.
const SHORTEST_WAIT: Duration = Duration::from_secs(1);

/// Sends requests through `kube`, and adds credentials, time limits and size limits.
pub(super) struct Transport {
    config: Config,
    token: Token,
    /// The `kube` client, and the client certificate from a credential plugin that it was built
    /// with.
    client: Mutex<Option<(Client, Option<Arc<ClientCertificate>>)>>,
    pub clock: Clock,
    pub timeout: Duration,
}

impl Transport {
    pub(super) fn new(settings: Settings, clock: Clock, timeout: Duration) -> Result<Self, String> {
        let Settings { mut config, token, .. } = settings;
        // `kube` uses the process-wide crypto provider. If one is installed, this call keeps it.
        navarch_host::install_crypto_provider();
        let agent = HeaderValue::from_static(concat!("navarch/", env!("CARGO_PKG_VERSION")));
        config.headers.push((USER_AGENT, agent));
        // Retries are disabled, because `kube` would also retry an eviction that a Pod disruption
        // budget refuses with 429.
        config.default_retry = false;
        ClientBuilder::try_from(config.clone()).map_err(|error| invalid(&error))?;
        Ok(Self { config, token, client: Mutex::new(None), clock, timeout })
    }

    /// Sends a request and reads the whole response.
    pub(super) async fn exchange(
        &self,
        request: Request<Vec<u8>>,
    ) -> Result<Reply, SchedulerError> {
        let (response, deadline) = self.open(request).await?;
        self.read(response, deadline).await
    }

    /// Sends a request, and returns the response and the deadline for reading its body. A throttled
    /// GET is repeated until the waits add up to the timeout. Source: "API Priority and Fairness",
    /// Kubernetes documentation.
    pub(super) async fn open(
        &self,
        request: Request<Vec<u8>>,
    ) -> Result<(Response<Body>, Instant), SchedulerError> {
        let mut time_left = self.timeout;
        loop {
            let (response, deadline) = self.send(request.clone()).await?;
            let seconds = response.headers().get(RETRY_AFTER);
            let seconds = seconds.and_then(|seconds| seconds.to_str().ok()?.parse().ok());
            let wait = Duration::from_secs(seconds.unwrap_or(0)).max(SHORTEST_WAIT);
            let is_throttled = response.status() == StatusCode::TOO_MANY_REQUESTS;
            if !is_throttled || request.method() != Method::GET || wait > time_left {
                return Ok((response, deadline));
            }
            time_left -= wait;
            self.clock.sleep(wait).await;
        }
    }

    pub(super) async fn read(
        &self,
        response: Response<Body>,
        deadline: Instant,
    ) -> Result<Reply, SchedulerError> {
        let status = response.status();
        let body = Limited::new(response.into_body(), ANSWER_LIMIT).collect();
        let body = self.clock.timeout_at(deadline, body).await.map_err(|_| self.timed_out())?;
        let body = body.map_err(|error| match error.is::<http_body_util::LengthLimitError>() {
            true => too_large(),
            false => self.lost(&root_cause(&*error)),
        });
        let body = body?.to_bytes().into();
        Ok(Reply { status, retry_after: None, location: None, date_ms: None, body })
    }

    async fn send(
        &self,
        mut request: Request<Vec<u8>>,
    ) -> Result<(Response<Body>, Instant), SchedulerError> {
        let credential =
            self.token.credential(&self.clock).await.map_err(SchedulerError::Failed)?;
        if let Some(token) = &credential.token {
            request.headers_mut().insert(AUTHORIZATION, bearer(token)?);
        }
        let client = self.client(credential.certificate).map_err(SchedulerError::Refused)?;
        let deadline = self.clock.now() + self.timeout;
        let response = self.clock.timeout_at(deadline, client.send(request.map(Body::from))).await;
        let response = response.map_err(|_| self.timed_out())?;
        let response = response.map_err(|error| self.failed(&error))?;
        if response.status() == StatusCode::UNAUTHORIZED {
            self.token.invalidate().await;
        }
        Ok((response, deadline))
    }

    /// Returns the client, which is replaced when a credential plugin issues a new certificate.
    fn client(&self, certificate: Option<Arc<ClientCertificate>>) -> Result<Client, String> {
        let mut cached = self.client.lock();
        if let Some((client, presented)) = &*cached
            && presented.as_ref().map(Arc::as_ptr) == certificate.as_ref().map(Arc::as_ptr)
        {
            return Ok(client.clone());
        }
        let mut config = self.config.clone();
        if let Some(ClientCertificate { chain, key }) = certificate.as_deref() {
            config.auth_info.client_certificate_data = Some(STANDARD.encode(chain));
            config.auth_info.client_key_data = Some(STANDARD.encode(key.expose_secret()).into());
        }
        let client = Client::try_from(config).map_err(|error| invalid(&error))?;
        *cached = Some((client.clone(), certificate));
        Ok(client)
    }

    fn failed(&self, error: &kube::Error) -> SchedulerError {
        let why = root_cause(error);
        let cause = error.source().and_then(|cause| cause.downcast_ref());
        if !cause.is_some_and(hyper_util::client::legacy::Error::is_connect) {
            return self.lost(&why);
        }
        let proxy = if self.config.proxy_url.is_some() { " and `proxy-url`" } else { "" };
        SchedulerError::Failed(format!(
            "cannot connect to the API server {}: {why}; check the network, and `server`{proxy} in \
             the kubeconfig",
            self.config.cluster_url
        ))
    }

    fn timed_out(&self) -> SchedulerError {
        self.lost(&format!("no answer within {} s", self.timeout.as_secs_f64()))
    }

    /// Returns the error for a broken connection, and closes the idle connections, which are
    /// probably broken as well.
    pub(super) fn lost(&self, why: &str) -> SchedulerError {
        *self.client.lock() = None;
        SchedulerError::Failed(format!(
            "no complete response from the API server {}: {why}; check its load and its log",
            self.config.cluster_url
        ))
    }
}

pub(super) fn too_large() -> SchedulerError {
    SchedulerError::Failed(format!(
        "the API server's response is larger than {} MiB, which is Navarch's limit",
        ANSWER_LIMIT >> 20
    ))
}

fn bearer(token: &SecretString) -> Result<HeaderValue, SchedulerError> {
    let header = HeaderValue::try_from(format!("Bearer {}", token.expose_secret()));
    let mut header = header.map_err(|_| {
        let message =
            "the Kubernetes token contains a line break or another control character; correct it";
        SchedulerError::Refused(message.to_owned())
    })?;
    header.set_sensitive(true);
    Ok(header)
}

fn invalid(error: &kube::Error) -> String {
    use kube::{Error::*, client::RustlsTlsError::*};
    let (keys, why) = match error {
        RustlsTls(InvalidServerName(why)) => ("`tls-server-name`", why.to_string()),
        RustlsTls(AddRootCertificate(why)) => ("`certificate-authority`", why.to_string()),
        // The parser's error is dropped because it may quote a line of the key.
        RustlsTls(InvalidIdentityPem(_)) => ("`client-key`", "it is not in PEM format".to_owned()),
        RustlsTls(why) => ("`client-certificate` or `client-key`", why.to_string()),
        HttpError(why) => ("`as`, `as-uid`, `as-groups` or `as-user-extra`", why.to_string()),
        why => ("the cluster or the user", why.to_string()),
    };
    format!("{keys} in the kubeconfig is invalid: {why}; correct it")
}

/// Returns the innermost cause of an error. The outer ones only name layers of the HTTP client.
pub(super) fn root_cause(mut error: &(dyn Error + 'static)) -> String {
    while let Some(cause) = error.source() {
        error = cause;
    }
    quote(error.to_string().as_bytes())
}
