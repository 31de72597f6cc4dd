use std::time::Duration;

use base64::{Engine as _, prelude::BASE64_STANDARD};
use navarch_host::{Clock, Environment};
use navarch_outbound::{Body, SentSecrets, Trust, causes, read_body};
use navarch_proto::fleet::PrometheusSpec;
use reqwest::{
    Client, Response, Url,
    header::{AUTHORIZATION, HeaderValue},
};
use tokio::sync::Semaphore;

use super::response;

/// The maximum number of concurrent queries per server.
const MAX_CONCURRENT_QUERIES: usize = 32;
/// The maximum response size. A valid response holds only one number.
const ANSWER_LIMIT: usize = 1024 * 1024;

/// An HTTP client for one Prometheus server.
pub(super) struct Server {
    client: Client,
    endpoint: Url,
    authorization: Option<HeaderValue>,
    permits: Semaphore,
}

impl Server {
    /// Creates a client from a pool's configuration without connecting, or returns why the
    /// configuration is unusable.
    pub(super) fn new(spec: &PrometheusSpec, environment: &Environment) -> Result<Self, String> {
        let mut endpoint =
            Url::parse(&spec.url).map_err(|error| format!("invalid URL: {error}"))?;
        endpoint
            .path_segments_mut()
            .map_err(|()| "the server URL must start with http:// or https://".to_owned())?
            .pop_if_empty()
            .extend(["api", "v1", "query"]);
        let authorization = match (spec.token_env.as_str(), spec.username.as_str()) {
            ("", "") => None,
            ("", user) => {
                let password = secret("password_env", &spec.password_env, environment)?;
                let pair = BASE64_STANDARD.encode(format!("{user}:{password}"));
                Some(header(&format!("Basic {pair}"), &spec.password_env)?)
            }
            (variable, _) => {
                let token = secret("token_env", variable, environment)?;
                Some(header(&format!("Bearer {token}"), variable)?)
            }
        };
        let trust = if endpoint.scheme() == "https" { Trust::System } else { Trust::Plaintext };
        let client =
            navarch_outbound::client(concat!("navarch/", env!("CARGO_PKG_VERSION")), trust)?;
        Ok(Self {
            client,
            endpoint,
            authorization,
            permits: Semaphore::new(MAX_CONCURRENT_QUERIES),
        })
    }

    /// Runs `query` and returns its single number, or the reason why there is none. `limit`
    /// includes the wait for a concurrency permit.
    pub(super) async fn query(
        &self,
        query: &str,
        clock: &Clock,
        limit: Duration,
    ) -> Result<f64, String> {
        let late = |_| format!("no response within {} s", limit.as_secs_f64());
        clock.timeout(limit, self.exchange(query, limit)).await.map_err(late)?
    }

    async fn exchange(&self, query: &str, limit: Duration) -> Result<f64, String> {
        let _turn = self.permits.acquire().await.map_err(|_| "the Prometheus client is closed")?;
        let timeout = format!("{}ms", limit.as_millis());
        let request = self.client.get(self.endpoint.clone());
        let request = request.query(&[("query", query), ("timeout", timeout.as_str())]);
        let request = match &self.authorization {
            Some(value) => request.header(AUTHORIZATION, value.clone()),
            None => request,
        };
        let sent = SentSecrets::send(request).await;
        let (response, secrets) = sent.map_err(|error| causes(&error.without_url()))?;
        let status = response.status();
        let body = body(response).await?;
        let body = if status.is_success() { body } else { secrets.hide(&body) };
        response::read(status.as_u16(), &body)
    }
}

async fn body(response: Response) -> Result<Vec<u8>, String> {
    let broken =
        |error: reqwest::Error| format!("the response was interrupted: {}", causes(&error));
    let Body { bytes, cut } = read_body(response, ANSWER_LIMIT).await.map_err(broken)?;
    if cut {
        return Err(format!("the response is longer than {ANSWER_LIMIT} bytes"));
    }
    Ok(bytes)
}

/// Reads a secret from the environment, so that it is never stored in the Raft log.
fn secret(key: &str, variable: &str, environment: &Environment) -> Result<String, String> {
    environment(variable).filter(|secret| !secret.is_empty()).ok_or_else(|| {
        format!(
            "{key} names {variable:?}, which is not set in this replica's environment; set it \
             and restart the replica"
        )
    })
}

fn header(text: &str, variable: &str) -> Result<HeaderValue, String> {
    let mut value = HeaderValue::from_str(text).map_err(|_| {
        format!("the token in {variable:?} has characters that are not allowed in an HTTP header")
    })?;
    value.set_sensitive(true);
    Ok(value)
}
