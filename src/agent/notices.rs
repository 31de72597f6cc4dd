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
    outbox::{Seen, Sighting},
    shared::Shared,
};

/// How often the cloud is asked, as AWS advises ("Spot Instance interruption notices").
const ASK_EVERY: Duration = Duration::from_secs(5);
/// How long one question may take.
const LONGEST_CALL: Duration = Duration::from_secs(2);
/// Bytes of an answer.
const MAX_ANSWER: usize = 64 << 10;
/// Questions without an answer until a person is told.
const TOLD_AFTER: u32 = 12;
/// What Google Cloud leaves a machine after it was preempted, and a GPU machine before its host is maintained ("Handling GPU host
/// maintenance events").
const GCP_PREEMPTED_MS: u64 = 30_000;
const GCP_MAINTENANCE_MS: u64 = 3_600_000;

/// Where a machine learns that its cloud takes it away: the metadata service, which answers on the machine alone.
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

    /// The id under which the provider knows the machine that asks.
    pub(super) async fn machine_id(&self, clock: &Clock) -> Result<String, String> {
        let client = navarch_outbound::client("navarch-agent", Trust::Plaintext)?;
        let url = self.url.trim_end_matches('/');
        let mut reader = Reader { client, url, token: String::new(), seen: BTreeMap::new() };
        let asked = clock.timeout(LONGEST_CALL, reader.machine_id(self.cloud)).await;
        let id = asked.map_err(|_| format!("no answer within {LONGEST_CALL:?}"))??;
        Ok(id.trim().to_owned())
    }

    /// The same service at another address, such as a proxy's.
    #[must_use]
    pub fn at(self, url: impl Into<String>) -> Self {
        Self { url: url.into(), ..self }
    }
}

/// That a machine goes, and when.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Notice {
    kind: &'static str,
    at_ms: u64,
    words: String,
}

/// Asks until the agent stops, and reports each notice once.
pub(super) async fn run(shared: &Shared) {
    let Some(source) = &shared.notices else { return };
    let client = match navarch_outbound::client("navarch-agent", Trust::Plaintext) {
        Ok(client) => client,
        Err(error) => return tracing::error!(error, "notices of the cloud are not read"),
    };
    let url = source.url.trim_end_matches('/');
    let mut reader = Reader { client, url, token: String::new(), seen: BTreeMap::new() };
    let (mut told, mut failures) = (BTreeSet::new(), 0);
    loop {
        let now_ms = shared.clock.wall_ms();
        let asked = shared.clock.timeout(LONGEST_CALL, reader.ask(source.cloud, now_ms));
        let Some(asked) = shared.until_stopped(asked).await else { return };
        match asked.unwrap_or_else(|_| Err(format!("no answer within {LONGEST_CALL:?}"))) {
            Ok(notices) => {
                failures = 0;
                let fresh: Vec<_> =
                    notices.into_iter().filter(|notice| !told.contains(notice)).collect();
                let events = fresh.iter().map(|notice| event(notice, now_ms)).collect();
                let sighting = Sighting { events, ..Sighting::by(Seen::Cloud) };
                // What finds no place is seen again at the next look.
                if shared.outbox.try_add(sighting).is_ok() {
                    told.extend(fresh);
                }
            }
            Err(error) => {
                failures += 1;
                if failures == TOLD_AFTER {
                    let url = reader.url;
                    tracing::warn!(url, error, "the cloud's notices are not read");
                }
            }
        }
        if !shared.pause(ASK_EVERY).await {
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
        message: format!("the cloud takes the machine away at {at}: {}", notice.words),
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
    /// Of AWS; empty: none yet, or it has expired.
    token: String,
    /// When the machine goes by what Google Cloud plans, which tells no time.
    seen: BTreeMap<&'static str, u64>,
}

/// `spot/instance-action`: what happens, and about when.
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
    async fn ask(&mut self, cloud: Cloud, now_ms: u64) -> Result<Vec<Notice>, String> {
        match cloud {
            Cloud::Aws => self.ask_aws().await,
            Cloud::Gcp => self.ask_gcp(now_ms).await,
        }
    }

    async fn machine_id(&mut self, cloud: Cloud) -> Result<String, String> {
        let id = match cloud {
            Cloud::Aws => {
                let token = self.aws_token().await?;
                let header = ("x-aws-ec2-metadata-token", token.as_str());
                self.get((Method::GET, "latest/meta-data/instance-id"), header).await?
            }
            Cloud::Gcp => {
                let name = (Method::GET, "computeMetadata/v1/instance/name");
                self.get(name, ("metadata-flavor", "Google")).await?
            }
        };
        id.ok_or_else(|| "it has no such entry".to_owned())
    }

    async fn aws_token(&mut self) -> Result<String, String> {
        if self.token.is_empty() {
            let ttl = ("x-aws-ec2-metadata-token-ttl-seconds", "21600");
            let token = self.get((Method::PUT, "latest/api/token"), ttl).await?;
            self.token = token.ok_or("there is no token service: IMDSv2 is off")?;
        }
        Ok(self.token.clone())
    }

    async fn ask_aws(&mut self) -> Result<Vec<Notice>, String> {
        let token = self.aws_token().await?;
        let header = ("x-aws-ec2-metadata-token", token.as_str());
        let spot = (Method::GET, "latest/meta-data/spot/instance-action");
        let planned = (Method::GET, "latest/meta-data/events/maintenance/scheduled");
        let answers =
            async { Ok((self.get(spot, header).await?, self.get(planned, header).await?)) };
        let answers: Result<_, String> = answers.await;
        // A token ends after its time, or with the machine's pause.
        let (spot, planned) = answers.inspect_err(|_| self.token.clear())?;
        let mut notices = Vec::new();
        if let Some(text) = spot {
            let spot: InstanceAction = read(&text)?;
            let at = spot.time.parse().map_err(|error| format!("{:?}: {error}", spot.time))?;
            let words = format!("spot interruption ({})", spot.action);
            notices.push(Notice { kind: "reclaim", at_ms: millis(at), words });
        }
        let planned: Vec<ScheduledEvent> = planned.map_or(Ok(Vec::new()), |text| read(&text))?;
        let is_over = |event: &ScheduledEvent| ["completed", "canceled"].contains(&&*event.state);
        for event in planned.into_iter().filter(|event| !is_over(event)) {
            let at = jiff::fmt::rfc2822::parse(&event.not_before);
            let at = at.map_err(|error| format!("{:?}: {error}", event.not_before))?.timestamp();
            let words = format!("{}: {}", event.code, event.description);
            notices.push(Notice { kind: "maintenance", at_ms: millis(at), words });
        }
        Ok(notices)
    }

    async fn ask_gcp(&mut self, now_ms: u64) -> Result<Vec<Notice>, String> {
        let header = ("metadata-flavor", "Google");
        let instance = "computeMetadata/v1/instance";
        let preempted = self.get((Method::GET, &format!("{instance}/preempted")), header).await?;
        let path = format!("{instance}/maintenance-event");
        let maintenance = self.get((Method::GET, &path), header).await?;
        let is = |answer: Option<String>, text: &str| answer.is_some_and(|one| one.trim() == text);
        let signs = [
            ("reclaim", is(preempted, "TRUE"), GCP_PREEMPTED_MS, "preempted"),
            (
                "maintenance",
                is(maintenance, "TERMINATE_ON_HOST_MAINTENANCE"),
                GCP_MAINTENANCE_MS,
                "its host is maintained",
            ),
        ];
        let mut notices = Vec::new();
        for (kind, is_planned, wait_ms, words) in signs {
            if is_planned {
                // The time is counted from when it was first seen.
                let at_ms = *self.seen.entry(kind).or_insert(now_ms + wait_ms);
                notices.push(Notice { kind, at_ms, words: words.to_owned() });
            } else {
                self.seen.remove(kind);
            }
        }
        Ok(notices)
    }

    /// The text at a path; none: there is none, which is how a metadata service says that nothing is planned.
    async fn get(
        &self,
        (method, path): (Method, &str),
        (name, value): (&str, &str),
    ) -> Result<Option<String>, String> {
        let request = self.client.request(method, format!("{}/{path}", self.url));
        let response = request.header(name, value).send().await.map_err(|error| causes(&error))?;
        let status = response.status();
        let body = read_body(response, MAX_ANSWER).await.map_err(|error| causes(&error))?;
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
