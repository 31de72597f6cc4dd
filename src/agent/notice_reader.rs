use std::time::Duration;

use navarch_host::Clock;
use navarch_outbound::{Trust, causes, read_body};
use reqwest::{Client, Method, StatusCode};
use serde::Deserialize;
use serde_json::Value;

use super::notice_dates::NoticeDates;

/// Timeout for reading one endpoint of the metadata service.
const CALL_TIMEOUT: Duration = Duration::from_secs(2);
/// Maximum response size in bytes.
const MAX_RESPONSE_BYTES: usize = 64 << 10;
/// Notice periods on Google Cloud: for preemption, and for host maintenance of a GPU machine
/// ("Handling GPU host maintenance events").
const GCP_PREEMPTED_MS: u64 = 30_000;
const GCP_MAINTENANCE_MS: u64 = 3_600_000;
/// The kinds of cloud notice, as named in a health event's `notice` metric. Each kind has its own
/// metadata service endpoint.
const RECLAIM: &str = "reclaim";
const MAINTENANCE: &str = "maintenance";
/// Google's endpoint for advance maintenance notices. `NONE_YET` is its response if there are none.
/// Source: "Monitor and plan for a host maintenance event", Compute Engine.
const UPCOMING: &str = "upcoming-maintenance?alt=json";
const NONE_YET: &str = "no notifications have been received";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Cloud {
    Aws,
    Gcp,
}

/// A cloud's announcement that it will reclaim or maintain the machine at a given time.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Notice {
    pub(super) kind: &'static str,
    pub(super) at_ms: u64,
    pub(super) summary: String,
    /// Whether the notice announces only a reboot, after which the machine returns.
    pub(super) is_reboot: bool,
    /// The end of a reboot's maintenance window, if the cloud names one.
    pub(super) until_ms: Option<u64>,
    /// The cloud's ID for the notice. It may be empty.
    id: String,
}

/// Reads a cloud's metadata service, and keeps the last notices of each endpoint.
pub(super) struct NoticeReader {
    client: Client,
    clock: Clock,
    cloud: Cloud,
    url: String,
    /// The AWS IMDSv2 session token. Empty if none has been fetched or it has expired.
    token: String,
    dates: NoticeDates,
    /// The latest notices from the metadata endpoints for interruptions and for maintenance. Each
    /// is `None` until its endpoint has been read.
    known: [Option<Vec<Notice>>; 2],
    /// Google Cloud's advance maintenance notice, which not every machine type provides.
    upcoming: Option<Notice>,
}

/// The notices in one metadata service response, and the parse errors of any malformed entries.
#[derive(Default)]
struct Listing {
    notices: Vec<Notice>,
    problems: Vec<String>,
}

/// The response of `spot/instance-action`: the planned action and its approximate time.
#[derive(Deserialize)]
struct InstanceAction {
    action: String,
    time: String,
}

impl NoticeReader {
    pub(super) fn new(
        cloud: Cloud,
        url: &str,
        clock: Clock,
        dates: NoticeDates,
    ) -> Result<Self, String> {
        let client = navarch_outbound::client("navarch-agent", Trust::Plaintext)?;
        let url = url.trim_end_matches('/').to_owned();
        let (token, known, upcoming) = Default::default();
        Ok(Self { client, clock, cloud, url, token, dates, known, upcoming })
    }

    /// Returns the provider's ID for this machine.
    pub(super) async fn machine_id(&mut self) -> Result<String, String> {
        let path = match self.cloud {
            Cloud::Aws => "instance-id",
            Cloud::Gcp => "name",
        };
        let id = self.read(path).await?.ok_or("metadata entry not found")?;
        Ok(id.trim().to_owned())
    }

    /// Reads every endpoint and returns any errors. A failed endpoint keeps its previous notices.
    pub(super) async fn poll(&mut self, now_ms: u64) -> Vec<String> {
        let mut problems = Vec::new();
        for (position, kind) in [RECLAIM, MAINTENANCE].into_iter().enumerate() {
            let listing = match (self.cloud, kind) {
                (Cloud::Aws, RECLAIM) => self.aws_spot().await,
                (Cloud::Aws, _) => self.aws_scheduled().await,
                (Cloud::Gcp, _) => self.gcp(kind, now_ms).await,
            };
            match listing {
                Ok(listing) => {
                    self.known[position] = Some(listing.notices);
                    problems.extend(listing.problems);
                }
                Err(problem) => problems.push(problem),
            }
        }
        if self.cloud == Cloud::Gcp {
            match self.read(UPCOMING).await.and_then(|text| upcoming_notice(text.as_deref())) {
                Ok(notice) => self.upcoming = notice,
                Err(problem) => problems.push(problem),
            }
        }
        problems
    }

    pub(super) fn notices(&self) -> impl Iterator<Item = &Notice> {
        self.known.iter().flatten().flatten().chain(&self.upcoming)
    }

    /// Returns whether every endpoint has been read at least once.
    pub(super) fn is_complete(&self) -> bool {
        self.known.iter().all(Option::is_some)
    }

    async fn aws_spot(&mut self) -> Result<Listing, String> {
        let Some(text) = self.read("spot/instance-action").await? else {
            return Ok(Listing::default());
        };
        let spot: InstanceAction = parse(&text)?;
        let at = spot.time.parse().map_err(|error| format!("{:?}: {error}", spot.time))?;
        let summary = format!("spot interruption ({})", spot.action);
        let notice = Notice { kind: RECLAIM, at_ms: millis(at), summary, ..Notice::default() };
        Ok(Listing { notices: vec![notice], problems: Vec::new() })
    }

    async fn aws_scheduled(&mut self) -> Result<Listing, String> {
        let text = self.read("events/maintenance/scheduled").await?;
        let entries: Vec<Value> = text.map_or(Ok(Vec::new()), |text| parse(&text))?;
        let mut listing = Listing::default();
        for entry in &entries {
            match scheduled_notice(entry) {
                Ok(notice) => listing.notices.extend(notice),
                Err(problem) => {
                    // The cloud still lists this event, although it cannot be parsed. Keep the
                    // notice from an earlier poll, so that the event does not look canceled.
                    let is_earlier = |notice: &&Notice| {
                        notice.kind == MAINTENANCE && notice.id == field(entry, "EventId")
                    };
                    listing.notices.extend(self.notices().filter(is_earlier).cloned());
                    listing.problems.push(problem);
                }
            }
        }
        listing.notices.sort();
        listing.notices.dedup();
        Ok(listing)
    }

    async fn gcp(&mut self, kind: &'static str, now_ms: u64) -> Result<Listing, String> {
        let (path, planned, wait_ms, summary) = match kind {
            RECLAIM => ("preempted", "TRUE", GCP_PREEMPTED_MS, "preempted"),
            _ => (
                "maintenance-event",
                "TERMINATE_ON_HOST_MAINTENANCE",
                GCP_MAINTENANCE_MS,
                "host maintenance",
            ),
        };
        if self.read(path).await?.is_none_or(|text| text.trim() != planned) {
            self.dates.withdraw(kind);
            return Ok(Listing::default());
        }
        // Google Cloud's notice includes no time, so count the notice period from when the agent
        // first observed the notice.
        let at_ms = self.dates.keep(kind, now_ms + wait_ms);
        let notice = Notice { kind, at_ms, summary: summary.to_owned(), ..Notice::default() };
        Ok(Listing { notices: vec![notice], problems: Vec::new() })
    }

    /// Returns an entry of the machine's metadata, or `None` if there is none.
    async fn read(&mut self, path: &str) -> Result<Option<String>, String> {
        let clock = self.clock.clone();
        let answer = clock.timeout(CALL_TIMEOUT, self.authorized_get(path)).await;
        let answer = answer.unwrap_or(Err(format!("{path}: no response within {CALL_TIMEOUT:?}")));
        // Fetch a new token after an error, because tokens expire and are invalidated when the
        // machine is stopped.
        answer.inspect_err(|_| self.token.clear())
    }

    async fn authorized_get(&mut self, path: &str) -> Result<Option<String>, String> {
        if self.cloud == Cloud::Gcp {
            let path = format!("computeMetadata/v1/instance/{path}");
            return self.request(Method::GET, &path, ("metadata-flavor", "Google")).await;
        }
        if self.token.is_empty() {
            let ttl = ("x-aws-ec2-metadata-token-ttl-seconds", "21600");
            let token = self.request(Method::PUT, "latest/api/token", ttl).await?;
            self.token = token.ok_or("token endpoint not found: IMDSv2 is disabled")?;
        }
        let header = ("x-aws-ec2-metadata-token", self.token.as_str());
        self.request(Method::GET, &format!("latest/meta-data/{path}"), header).await
    }

    /// Returns the response body for a path, or `None` on 404.
    async fn request(
        &self,
        method: Method,
        path: &str,
        (name, value): (&str, &str),
    ) -> Result<Option<String>, String> {
        let request = self.client.request(method, format!("{}/{path}", self.url));
        let response = request.header(name, value).send().await.map_err(|error| causes(&error))?;
        let status = response.status();
        let body = read_body(response, MAX_RESPONSE_BYTES).await.map_err(|error| causes(&error))?;
        let text = String::from_utf8_lossy(&body.bytes).into_owned();
        match status {
            _ if text.contains(NONE_YET) => Ok(None),
            StatusCode::OK if body.cut => Err(format!(
                "{path}: the response is larger than {} KiB; check that {} is the metadata service",
                MAX_RESPONSE_BYTES >> 10,
                self.url
            )),
            StatusCode::OK => Ok(Some(text)),
            StatusCode::NOT_FOUND => Ok(None),
            _ => Err(format!("{path}: {status}")),
        }
    }
}

/// Converts an entry of `events/maintenance/scheduled`. Returns `None` for an event that is over,
/// which AWS marks by its state or by a prefix of its description (`InstanceStatusEvent` in the EC2
/// API reference).
fn scheduled_notice(entry: &Value) -> Result<Option<Notice>, String> {
    let (code, description) = (field(entry, "Code"), field(entry, "Description"));
    if ["completed", "canceled"].contains(&field(entry, "State"))
        || ["[Completed]", "[Canceled]"].iter().any(|prefix| description.starts_with(prefix))
    {
        return Ok(None);
    }
    let time =
        |name| jiff::fmt::rfc2822::parse(field(entry, name)).map(|at| millis(at.timestamp()));
    let is_reboot = ["system-reboot", "instance-reboot"].contains(&code);
    Ok(Some(Notice {
        kind: MAINTENANCE,
        at_ms: time("NotBefore").map_err(|error| format!("NotBefore of {entry}: {error}"))?,
        summary: format!("{code}: {description}"),
        is_reboot,
        until_ms: time("NotAfter").ok().filter(|_| is_reboot),
        id: field(entry, "EventId").to_owned(),
    }))
}

/// Parses Google's `UpcomingMaintenance`, whose field names may be in camel case or snake case.
fn upcoming_notice(text: Option<&str>) -> Result<Option<Notice>, String> {
    let text = text.unwrap_or_default().trim().trim_matches('"');
    if ["", "NONE", "{}", "null"].contains(&text) {
        return Ok(None);
    }
    let entry: Value = parse(text)?;
    let mut starts =
        ["windowStartTime", "window_start_time"].into_iter().map(|name| field(&entry, name));
    let start = starts.find(|start| !start.is_empty()).unwrap_or_default();
    let at = start.parse().map_err(|error| format!("windowStartTime of {entry}: {error}"))?;
    let summary = "upcoming host maintenance".to_owned();
    Ok(Some(Notice { kind: MAINTENANCE, at_ms: millis(at), summary, ..Notice::default() }))
}

fn field<'a>(entry: &'a Value, name: &str) -> &'a str {
    entry.get(name).and_then(Value::as_str).unwrap_or_default()
}

fn parse<'a, T: Deserialize<'a>>(text: &'a str) -> Result<T, String> {
    serde_json::from_str(text).map_err(|error| format!("{error} in {text:?}"))
}

fn millis(time: jiff::Timestamp) -> u64 {
    u64::try_from(time.as_millisecond()).unwrap_or(0)
}

#[cfg(test)]
#[path = "notice_reader_test.rs"]
mod tests;
