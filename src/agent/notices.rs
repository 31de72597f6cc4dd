use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use navarch_host::Clock;
use navarch_outbound::{Trust, causes, read_body};
use navarch_proto::{
    api::{HealthEvent, HealthEventType},
    timestamp::from_unix_ms,
};
use reqwest::{Client, Method, StatusCode};
use serde::Deserialize;

use super::{
    outbox::{EventBatch, EventSource},
    shared::Shared,
};

/// Polling interval for the metadata service, as recommended by AWS ("Spot Instance interruption
/// notices").
const POLL_INTERVAL: Duration = Duration::from_secs(5);
/// Timeout for one poll of the metadata service.
const CALL_TIMEOUT: Duration = Duration::from_secs(2);
/// Maximum response size in bytes.
const MAX_RESPONSE_BYTES: usize = 64 << 10;
/// Number of consecutive failed polls before a warning is logged.
const WARN_AFTER_FAILURES: u32 = 12;
/// Notice periods on Google Cloud: for preemption, and for host maintenance of a GPU machine
/// ("Handling GPU host maintenance events").
const GCP_PREEMPTED_MS: u64 = 30_000;
const GCP_MAINTENANCE_MS: u64 = 3_600_000;

/// The cloud's instance metadata service, which announces interruptions and maintenance. It is
/// reachable only from the machine itself.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NoticeSource {
    cloud: Cloud,
    url: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Cloud {
    Aws,
    Gcp,
}

impl NoticeSource {
    /// The metadata service of AWS.
    pub fn aws() -> Self {
        Self { cloud: Cloud::Aws, url: "http://169.254.169.254".to_owned() }
    }

    /// The metadata service of Google Cloud.
    pub fn gcp() -> Self {
        Self { cloud: Cloud::Gcp, url: "http://metadata.google.internal".to_owned() }
    }

    /// Returns the provider's ID for this machine.
    pub(super) async fn machine_id(&self, clock: &Clock) -> Result<String, String> {
        let client = navarch_outbound::client("navarch-agent", Trust::Plaintext)?;
        let url = self.url.trim_end_matches('/');
        let mut reader = Reader { client, url, token: String::new(), seen: BTreeMap::new() };
        let polled = clock.timeout(CALL_TIMEOUT, reader.machine_id(self.cloud)).await;
        let id = polled.map_err(|_| format!("no response within {CALL_TIMEOUT:?}"))??;
        Ok(id.trim().to_owned())
    }

    /// Overrides the metadata service's URL, for example to use a proxy.
    #[must_use]
    pub fn at(self, url: impl Into<String>) -> Self {
        Self { url: url.into(), ..self }
    }
}

/// A cloud's announcement that it will reclaim or maintain the machine at a given time.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Notice {
    kind: &'static str,
    at_ms: u64,
    summary: String,
}

/// Polls for notices until the agent stops, and reports each notice once.
pub(super) async fn run(shared: &Shared) {
    let Some(source) = &shared.notices else { return };
    let client = match navarch_outbound::client("navarch-agent", Trust::Plaintext) {
        Ok(client) => client,
        Err(error) => {
            return tracing::error!(
                error,
                "cannot create an HTTP client; cloud notices are disabled"
            );
        }
    };
    let url = source.url.trim_end_matches('/');
    let mut reader = Reader { client, url, token: String::new(), seen: BTreeMap::new() };
    let (mut reported, mut failures) = (BTreeSet::new(), 0);
    loop {
        let now_ms = shared.clock.wall_ms();
        let polled = shared.clock.timeout(CALL_TIMEOUT, reader.poll(source.cloud, now_ms));
        let Some(polled) = shared.until_stopped(polled).await else { return };
        match polled.unwrap_or_else(|_| Err(format!("no response within {CALL_TIMEOUT:?}"))) {
            Ok(notices) => {
                failures = 0;
                let fresh: Vec<_> =
                    notices.into_iter().filter(|notice| !reported.contains(notice)).collect();
                let events = fresh.iter().map(|notice| event(notice, now_ms)).collect();
                let batch = EventBatch { events, ..EventBatch::by(EventSource::Cloud) };
                // If the outbox is full, the next poll finds the same notices again.
                if shared.outbox.try_add(batch).is_ok() {
                    reported.extend(fresh);
                }
            }
            Err(error) => {
                failures += 1;
                if failures == WARN_AFTER_FAILURES {
                    let url = reader.url;
                    tracing::warn!(url, error, "failed to read cloud notices");
                }
            }
        }
        if !shared.pause(POLL_INTERVAL).await {
            return;
        }
    }
}

fn event(notice: &Notice, now_ms: u64) -> HealthEvent {
    let at = from_unix_ms(notice.at_ms);
    HealthEvent {
        timestamp: Some(from_unix_ms(now_ms)),
        gpu_index: -1,
        event_type: HealthEventType::Unknown.into(),
        message: format!("the cloud will interrupt the machine at {at}: {}", notice.summary),
        metrics: [
            ("notice".to_owned(), notice.kind.to_owned()),
            ("notice_at".to_owned(), (notice.at_ms / 1_000).to_string()),
        ]
        .into(),
        ..HealthEvent::default()
    }
}

struct Reader<'a> {
    client: Client,
    url: &'a str,
    /// The AWS IMDSv2 session token. Empty if none has been fetched or it has expired.
    token: String,
    /// Estimated time of each Google Cloud notice, by kind. Google Cloud does not provide a time.
    seen: BTreeMap<&'static str, u64>,
}

/// The response of `spot/instance-action`: the planned action and its approximate time.
#[derive(Deserialize)]
struct InstanceAction {
    action: String,
    time: String,
}

/// An entry of `events/maintenance/scheduled`.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct ScheduledEvent {
    code: String,
    #[serde(default)]
    description: String,
    not_before: String,
    #[serde(default)]
    state: String,
}

impl Reader<'_> {
    async fn poll(&mut self, cloud: Cloud, now_ms: u64) -> Result<Vec<Notice>, String> {
        match cloud {
            Cloud::Aws => self.poll_aws().await,
            Cloud::Gcp => self.poll_gcp(now_ms).await,
        }
    }

    async fn machine_id(&mut self, cloud: Cloud) -> Result<String, String> {
        let id = match cloud {
            Cloud::Aws => {
                let token = self.aws_token().await?;
                let header = ("x-aws-ec2-metadata-token", token.as_str());
                self.get(Method::GET, "latest/meta-data/instance-id", header).await?
            }
            Cloud::Gcp => {
                let name = "computeMetadata/v1/instance/name";
                self.get(Method::GET, name, ("metadata-flavor", "Google")).await?
            }
        };
        id.ok_or_else(|| "metadata entry not found".to_owned())
    }

    async fn aws_token(&mut self) -> Result<String, String> {
        if self.token.is_empty() {
            let ttl = ("x-aws-ec2-metadata-token-ttl-seconds", "21600");
            let token = self.get(Method::PUT, "latest/api/token", ttl).await?;
            self.token = token.ok_or("token endpoint not found: IMDSv2 is disabled")?;
        }
        Ok(self.token.clone())
    }

    async fn poll_aws(&mut self) -> Result<Vec<Notice>, String> {
        let token = self.aws_token().await?;
        let header = ("x-aws-ec2-metadata-token", token.as_str());
        let spot = "latest/meta-data/spot/instance-action";
        let planned = "latest/meta-data/events/maintenance/scheduled";
        let answers = async {
            Ok((
                self.get(Method::GET, spot, header).await?,
                self.get(Method::GET, planned, header).await?,
            ))
        };
        let answers: Result<_, String> = answers.await;
        // Fetch a new token after an error, because tokens expire and are invalidated when the
        // machine is stopped.
        let (spot, planned) = answers.inspect_err(|_| self.token.clear())?;
        let mut notices = Vec::new();
        if let Some(text) = spot {
            let spot: InstanceAction = read(&text)?;
            let at = spot.time.parse().map_err(|error| format!("{:?}: {error}", spot.time))?;
            let summary = format!("spot interruption ({})", spot.action);
            notices.push(Notice { kind: "reclaim", at_ms: millis(at), summary });
        }
        let planned: Vec<ScheduledEvent> = planned.map_or(Ok(Vec::new()), |text| read(&text))?;
        let is_over = |event: &ScheduledEvent| ["completed", "canceled"].contains(&&*event.state);
        for event in planned.into_iter().filter(|event| !is_over(event)) {
            let at = jiff::fmt::rfc2822::parse(&event.not_before);
            let at = at.map_err(|error| format!("{:?}: {error}", event.not_before))?.timestamp();
            let summary = format!("{}: {}", event.code, event.description);
            notices.push(Notice { kind: "maintenance", at_ms: millis(at), summary });
        }
        Ok(notices)
    }

    async fn poll_gcp(&mut self, now_ms: u64) -> Result<Vec<Notice>, String> {
        let header = ("metadata-flavor", "Google");
        let instance = "computeMetadata/v1/instance";
        let preempted = self.get(Method::GET, &format!("{instance}/preempted"), header).await?;
        let path = format!("{instance}/maintenance-event");
        let maintenance = self.get(Method::GET, &path, header).await?;
        let is = |answer: Option<String>, text: &str| answer.is_some_and(|one| one.trim() == text);
        let signs = [
            ("reclaim", is(preempted, "TRUE"), GCP_PREEMPTED_MS, "preempted"),
            (
                "maintenance",
                is(maintenance, "TERMINATE_ON_HOST_MAINTENANCE"),
                GCP_MAINTENANCE_MS,
                "host maintenance",
            ),
        ];
        let mut notices = Vec::new();
        for (kind, is_planned, wait_ms, summary) in signs {
            if is_planned {
                // The notice period starts when the notice is first observed.
                let at_ms = *self.seen.entry(kind).or_insert(now_ms + wait_ms);
                notices.push(Notice { kind, at_ms, summary: summary.to_owned() });
            } else {
                self.seen.remove(kind);
            }
        }
        Ok(notices)
    }

    /// Returns the response body for a path, or `None` on 404, which means that no event is
    /// planned.
    async fn get(
        &self,
        method: Method,
        path: &str,
        (name, value): (&str, &str),
    ) -> Result<Option<String>, String> {
        let request = self.client.request(method, format!("{}/{path}", self.url));
        let response = request.header(name, value).send().await.map_err(|error| causes(&error))?;
        let status = response.status();
        let body = read_body(response, MAX_RESPONSE_BYTES).await.map_err(|error| causes(&error))?;
        match status {
            StatusCode::OK => Ok(Some(String::from_utf8_lossy(&body.bytes).into_owned())),
            StatusCode::NOT_FOUND => Ok(None),
            _ => Err(format!("{path}: {status}")),
        }
    }
}

fn read<'a, T: Deserialize<'a>>(text: &'a str) -> Result<T, String> {
    serde_json::from_str(text).map_err(|error| format!("{error} in {text:?}"))
}

fn millis(time: jiff::Timestamp) -> u64 {
    u64::try_from(time.as_millisecond()).unwrap_or(0)
}

#[cfg(test)]
#[path = "notices_test.rs"]
mod tests;
