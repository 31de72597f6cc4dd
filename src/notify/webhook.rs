use std::{collections::BTreeMap, time::Duration};

use async_trait::async_trait;
use navarch_host::{Clock, Environment};
use navarch_outbound::Trust;
use navarch_util::one_line;
use reqwest::{Client, RequestBuilder, Url};
use serde::{Deserialize, Serialize};

use super::{
    DrainStatus, HealthTransition, NodeHealthObserver, Notice, Notifier, NotifyError,
    ReplaceRequest,
    exchange::{Answer, exchange, quote},
    headers::expand,
};

/// The configuration of a [`Webhook`]. An empty URL disables that call.
pub struct WebhookParts {
    /// The URL that receives cordon notifications.
    pub cordon_url: String,
    /// The URL that receives uncordon notifications.
    pub uncordon_url: String,
    /// The URL that receives drain requests.
    pub drain_url: String,
    /// The URL that is polled for drain progress.
    pub drain_status_url: String,
    /// The URL that receives node health changes.
    pub health_url: String,
    /// Headers for every request. Values may contain `${VARIABLE}`.
    pub headers: BTreeMap<String, String>,
    /// The timeout for one request, including connecting.
    pub timeout: Duration,
    /// The clock for timeouts.
    pub clock: Clock,
    /// The environment from which header variables are read.
    pub environment: Environment,
}

/// A notifier that calls a workload system's HTTP endpoints.
pub struct Webhook {
    parts: WebhookParts,
    client: Client,
}

#[derive(Serialize)]
struct NoticeBody<'a> {
    event: &'a str,
    node_id: &'a str,
    reason: String,
    timestamp: String,
}

#[derive(Serialize)]
struct HealthBody<'a> {
    event: &'a str,
    event_index: u64,
    node_id: &'a str,
    from: &'a str,
    to: &'a str,
    rule: &'a str,
    reason: String,
    timestamp: String,
}

#[derive(Deserialize)]
struct StatusBody {
    drained: bool,
    #[serde(default)]
    message: String,
}

impl Webhook {
    /// Creates the webhook client without connecting.
    ///
    /// # Errors
    ///
    /// Returns an error if the HTTP client cannot be created.
    pub fn new(parts: WebhookParts) -> Result<Self, NotifyError> {
        let urls = [
            &parts.cordon_url,
            &parts.uncordon_url,
            &parts.drain_url,
            &parts.drain_status_url,
            &parts.health_url,
        ];
        let encrypted = urls.iter().any(|url| url.starts_with("https:"));
        let client = client(encrypted)?;
        Ok(Self { parts, client })
    }

    async fn notify<B: Serialize + Sync>(
        &self,
        key: &str,
        url: &str,
        body: &B,
    ) -> Result<(), NotifyError> {
        if url.is_empty() {
            return Ok(());
        }
        let sent = async { self.send(self.client.post(parsed(url)?).json(body)).await };
        sent.await.map(|_| ()).map_err(|error| with_config_key(key, error))
    }

    async fn send(&self, request: RequestBuilder) -> Result<Answer, NotifyError> {
        let headers = expand(&self.parts.headers, &self.parts.environment)?;
        exchange(request.headers(headers), &self.parts.clock, self.parts.timeout).await
    }

    async fn query_drain_status(&self, node_id: &str) -> Result<DrainStatus, NotifyError> {
        let url = parsed(&self.parts.drain_status_url)?;
        let answer = self.send(self.client.get(url).query(&[("node_id", node_id)])).await?;
        let StatusBody { drained, message } = answer.json()?;
        let message = if message.is_empty() { message } else { quote(message.as_bytes()) };
        Ok(DrainStatus { drained, message })
    }
}

#[async_trait]
impl Notifier for Webhook {
    async fn cordon(&self, notice: &Notice) -> Result<(), NotifyError> {
        self.notify("cordon_url", &self.parts.cordon_url, &body("cordon", notice)).await
    }

    async fn uncordon(&self, notice: &Notice) -> Result<(), NotifyError> {
        self.notify("uncordon_url", &self.parts.uncordon_url, &body("uncordon", notice)).await
    }

    async fn drain(&self, notice: &Notice) -> Result<(), NotifyError> {
        // A draining node must get no new work, even if its system cannot move the old.
        match self.parts.drain_url.as_str() {
            "" => self.cordon(notice).await,
            url => self.notify("drain_url", url, &body("drain", notice)).await,
        }
    }

    async fn replace(&self, request: &ReplaceRequest) -> Result<(), NotifyError> {
        let faults = request.faults.iter().map(|fault| one_line(fault)).collect();
        let body = ReplaceRequest { reason: one_line(&request.reason), faults, ..request.clone() };
        let post = self.client.post(parsed(&self.parts.drain_url)?).json(&body);
        self.send(post.header("idempotency-key", request.id.as_str())).await.map(drop)
    }

    async fn drain_status(&self, node_id: &str) -> Result<DrainStatus, NotifyError> {
        if self.parts.drain_status_url.is_empty() {
            // The webhook has no objection. The node's agent decides whether it is free.
            return Ok(DrainStatus { drained: true, message: String::new() });
        }
        self.query_drain_status(node_id)
            .await
            .map_err(|error| with_config_key("drain_status_url", error))
    }
}

#[async_trait]
impl NodeHealthObserver for Webhook {
    async fn on_health_transition(&self, transition: &HealthTransition) -> Result<(), NotifyError> {
        let body = HealthBody {
            event: "health",
            event_index: transition.event_index,
            node_id: &transition.node_id,
            from: &transition.from,
            to: &transition.to,
            rule: &transition.rule,
            reason: one_line(&transition.reason),
            timestamp: rfc_3339(transition.at_ms),
        };
        self.notify("health_url", &self.parts.health_url, &body).await
    }
}

fn body<'a>(event: &'a str, notice: &'a Notice) -> NoticeBody<'a> {
    NoticeBody {
        event,
        node_id: &notice.node_id,
        reason: one_line(&notice.reason),
        timestamp: rfc_3339(notice.at_ms),
    }
}

/// Prefixes a retryable error with the configuration key of the URL that was called.
fn with_config_key(key: &str, error: NotifyError) -> NotifyError {
    match error {
        NotifyError::Refused(detail) => NotifyError::Refused(detail),
        NotifyError::Failed(why) => NotifyError::Failed(format!("{key}: {why}")),
    }
}

fn parsed(url: &str) -> Result<Url, NotifyError> {
    Url::parse(url).map_err(|error| NotifyError::Failed(format!("invalid URL: {error}")))
}

/// Formats a time as RFC 3339 in UTC with milliseconds. Times after the year 9999 are clamped.
fn rfc_3339(at_ms: u64) -> String {
    let at = i64::try_from(at_ms).ok();
    let at = at.and_then(|ms| jiff::Timestamp::from_millisecond(ms).ok());
    format!("{:.3}", at.unwrap_or(jiff::Timestamp::MAX))
}

fn client(encrypted: bool) -> Result<Client, NotifyError> {
    let trust = if encrypted { Trust::System } else { Trust::Plaintext };
    let made = navarch_outbound::client(concat!("navarch/", env!("CARGO_PKG_VERSION")), trust);
    made.map_err(|why| NotifyError::Failed(format!("cannot create the HTTP client: {why}")))
}
