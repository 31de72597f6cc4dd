//! `navarch events` and `navarch audit`.

pub(crate) mod audit;
mod rows;

use std::{str::FromStr, time::Duration};

use clap::Args;
use navarch_client::{Client, rpc::ListEvents};
use navarch_proto::{
    api::{self, FleetEvent, ListEventsRequest},
    timestamp::to_unix_ms,
};
use navarch_util::{one_line, typed};
use tonic::Code;

use super::{
    failure::{Failure, FailureKind},
    invocation::Invocation,
    names,
    node::resolve,
    output::{Format, Record as _, age, message, message_value},
    time::Time,
};

/// Maximum number of events per request.
const PAGE: u32 = 1_000;

/// Number of events shown when `--since` is not set.
const RECENT: u64 = 100;

/// Delay before reopening an interrupted event stream.
const RETRY_AFTER: Duration = Duration::from_millis(500);

/// `navarch events`
#[derive(Clone, Debug, Args)]
pub(crate) struct EventsArguments {
    /// Stream new events as they are recorded
    #[arg(long)]
    follow: bool,
    /// Only show events newer than a duration (1h30m), a time (2026-12-18T17:00:00Z) or an index; 0
    /// shows all retained events [default: the newest 100]
    #[arg(long, value_name = "DURATION|TIME|INDEX")]
    since: Option<Since>,
    /// Only show events about this subject, such as node/n-1, pool/training, an ID or a host name
    #[arg(long, value_name = "ID")]
    subject: Option<String>,
    /// Only show events of this kind, such as node-lost
    #[arg(long)]
    kind: Option<String>,
    /// Only show events by this actor, such as token:ada, controller:operations or operator; the
    /// prefix is optional
    #[arg(long)]
    actor: Option<String>,
}

/// The position in the event log at which to start reading.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Since {
    Index(u64),
    Time(Time),
}

impl FromStr for Since {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match typed::name(text).parse() {
            Ok(index) => Ok(Self::Index(index)),
            Err(_) => {
                text.parse().map(Self::Time).map_err(|error| format!("{error}, nor an index"))
            }
        }
    }
}

impl EventsArguments {
    pub(crate) async fn run(self, invocation: &mut Invocation) -> Result<(), Failure> {
        let filter = ListEventsRequest {
            subject: resolve_subject(self.subject.unwrap_or_default(), invocation).await?,
            kind: self.kind.unwrap_or_default(),
            actor: self.actor.unwrap_or_default(),
            ..ListEventsRequest::default()
        };
        names::check_events(&filter, invocation).await;
        let mut reader = EventReader::open(filter, self.since, invocation).await?;
        if self.follow {
            return reader.follow(invocation).await;
        }
        let events = reader.read(invocation).await?;
        invocation.printer.list(&events, "no events")
    }
}

/// Replaces a host name or an address with its node's ID.
async fn resolve_subject(subject: String, invocation: &Invocation) -> Result<String, Failure> {
    if let Some(name) = subject.strip_prefix("node/") {
        return Ok(format!("node/{}", resolve::one(name, invocation).await?));
    }
    if subject.is_empty() || subject.contains('/') {
        return Ok(subject);
    }
    // A pool, an instance or a replica keeps its name if a host has it too.
    let request = ListEventsRequest { subject: subject.clone(), limit: 1, ..Default::default() };
    match invocation.call::<ListEvents>("read the event log", request).await?.events.is_empty() {
        true => resolve::one(&subject, invocation).await,
        false => Ok(subject),
    }
}

/// Reads the event log, starting after a given index.
pub(super) struct EventReader {
    client: Client,
    /// The event filter. The start position is tracked separately in `since`.
    filter: ListEventsRequest,
    since: Option<u64>,
}

impl EventReader {
    pub(super) async fn open(
        filter: ListEventsRequest,
        since: Option<Since>,
        invocation: &Invocation,
    ) -> Result<Self, Failure> {
        let mut reader = Self { client: invocation.client()?, filter, since: None };
        let now_ms = invocation.clock.wall_ms();
        let time_ms = match since {
            None => return Ok(reader),
            Some(Since::Index(index)) => {
                reader.since = Some(index);
                return Ok(reader);
            }
            Some(Since::Time(time)) => time.unix_ms(now_ms),
        };
        reader.since = Some(reader.before(time_ms, invocation).await?);
        Ok(reader)
    }

    /// Returns the matching events that have been recorded so far.
    pub(super) async fn read(&self, invocation: &Invocation) -> Result<Vec<FleetEvent>, Failure> {
        let mut since = match self.since {
            Some(since) => since,
            // With a filter, as for the audit log, few events match, so the whole event log is
            // searched instead of only the recent events.
            None if self.filter != ListEventsRequest::default() => 0,
            None => self.newest(invocation).await?.saturating_sub(RECENT),
        };
        let mut events = Vec::new();
        loop {
            let page = self.page(since, PAGE, invocation).await?;
            let is_explicit_start = !self.filter.audit
                && self.since.is_some_and(|requested| requested > 0 && requested == since);
            if is_explicit_start && page.first_index > since.saturating_add(1) {
                message(&format!(
                    "the event log starts at index {}: earlier events are no longer retained",
                    page.first_index
                ));
            }
            let Some(last) = page.events.last() else {
                return Ok(events);
            };
            since = last.index;
            events.extend(page.events);
        }
    }

    /// Returns the index after which all events are from `time_ms` or later. Uses binary search,
    /// because the event log is ordered by time.
    async fn before(&self, time_ms: u64, invocation: &Invocation) -> Result<u64, Failure> {
        let (mut before, mut end) = (0, self.newest(invocation).await?);
        while before < end {
            let middle = before.midpoint(end);
            let page = self.page(middle, 1, invocation).await?;
            match page.events.first() {
                Some(event) if event.time.as_ref().map_or(0, to_unix_ms) < time_ms => {
                    before = event.index;
                }
                _ => end = middle,
            }
        }
        Ok(before)
    }

    /// Returns the index of the newest event.
    async fn newest(&self, invocation: &Invocation) -> Result<u64, Failure> {
        Ok(self.page(0, 1, invocation).await?.last_index)
    }

    async fn page(
        &self,
        since: u64,
        limit: u32,
        invocation: &Invocation,
    ) -> Result<api::ListEventsResponse, Failure> {
        let request = ListEventsRequest { since, limit, ..self.filter.clone() };
        invocation.call_on::<ListEvents>(&self.client, "read the event log", request).await
    }

    /// Prints new events until interrupted, reconnecting when a replica fails.
    pub(super) async fn follow(&mut self, invocation: &mut Invocation) -> Result<(), Failure> {
        if self.since.is_none() {
            self.since = Some(self.newest(invocation).await?);
        }
        let mut silent_since = invocation.clock.now();
        loop {
            let before = self.since;
            let failure = self.follow_one_stream(invocation).await;
            let now = invocation.clock.now();
            if self.since != before {
                silent_since = now;
            }
            if let Err(failure) = failure {
                let waited = now.since(silent_since);
                if !is_transient(failure.kind()) || waited >= invocation.settings.timeout {
                    return Err(failure);
                }
            } else {
                silent_since = now;
            }
            invocation.clock.sleep(RETRY_AFTER).await;
        }
    }

    /// Prints the events from one replica until its stream ends.
    async fn follow_one_stream(&mut self, invocation: &mut Invocation) -> Result<(), Failure> {
        const WHAT: &str = "follow the event log";
        let ListEventsRequest { subject, audit, actor, kind, .. } = self.filter.clone();
        let request = api::WatchEventsRequest { since: self.since, subject, audit, actor, kind };
        let opened = self.client.watch_events(request).await;
        let mut stream = opened.map_err(|error| Failure::from_call(WHAT, &error))?;
        loop {
            match stream.message().await {
                Ok(Some(event)) => {
                    self.since = Some(event.index);
                    print(&event, invocation)?;
                }
                Ok(None) => return Ok(()),
                Err(status) if is_replica_failure(status.code()) => return Ok(()),
                Err(status) => return Err(Failure::from_status(WHAT, &status)),
            }
        }
    }
}

/// Returns whether a stream ended because its replica failed, in which case another replica can
/// resume it.
fn is_replica_failure(code: Code) -> bool {
    matches!(
        code,
        Code::Unavailable | Code::Cancelled | Code::Unknown | Code::Internal | Code::Aborted
    )
}

/// Returns whether a retry may succeed.
fn is_transient(kind: FailureKind) -> bool {
    match kind {
        FailureKind::Unreachable | FailureKind::TimedOut => true,
        FailureKind::OutputClosed
        | FailureKind::Reported(_)
        | FailureKind::Refused
        | FailureKind::Usage
        | FailureKind::NotFound
        | FailureKind::NotAllowed => false,
    }
}

fn print(event: &FleetEvent, invocation: &mut Invocation) -> Result<(), Failure> {
    match invocation.printer.format() {
        Format::Wide if !event.changes.is_empty() => {
            let text = format!("{}  [{}]", line(event), rows::changes(event));
            invocation.printer.line(&one_line(&text))
        }
        Format::Table | Format::Wide => invocation.printer.line(&line(event)),
        Format::Name => invocation.printer.line(&event.name()),
        Format::Json | Format::Yaml => {
            let value = message_value(FleetEvent::MESSAGE, event)?;
            invocation.printer.item(&value)
        }
    }
}

/// Formats an event as one line. Columns are not aligned, because a stream's widths are not known
/// in advance.
pub(crate) fn line(event: &FleetEvent) -> String {
    let parts = [
        Some(event.index.to_string()),
        Some(age::rfc3339(event.time.as_ref())),
        Some(event.subject.clone()),
        Some(event.kind.clone()),
        Some(event.actor.clone()).filter(|actor| !actor.is_empty()),
        Some(navarch_api::sentences::reason_or_changes(event)).filter(|text| !text.is_empty()),
    ];
    let parts: Vec<_> = parts.into_iter().flatten().collect();
    one_line(&parts.join("  "))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn since_flag_parses_durations_times_and_indexes() {
        let read = |text: &str| text.parse::<Since>();
        assert_eq!(read("3"), Ok(Since::Index(3)));
        assert_eq!(read("1h"), Ok(Since::Time(Time::Ago(Duration::from_hours(1)))));
        assert_eq!(read("1970-01-01T00:00:01Z"), Ok(Since::Time(Time::At(1_000))));
        assert!(read("soon").unwrap_err().contains("`soon`"));
    }
}
