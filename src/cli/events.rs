use std::{str::FromStr, time::Duration};

use clap::Args;
use navarch_client::{Client, rpc::ListEvents};
use navarch_proto::{
    api::{self, FleetEvent, ListEventsRequest},
    timestamp::to_unix_ms,
};
use tonic::Code;

use super::{
    duration,
    failure::{Failure, FailureKind},
    invocation::Invocation,
    output::{Format, Record as _, age, message, message_value},
};

/// Events read at a time.
const PAGE: u32 = 1_000;

/// How many events are shown when the person does not say since when.
const RECENT: u64 = 100;

/// Between two tries of a broken watch.
const RETRY_AFTER: Duration = Duration::from_millis(500);

/// `navarch events`
#[derive(Clone, Debug, Args)]
pub(crate) struct EventsArguments {
    /// Go on with new events as they happen
    #[arg(long)]
    follow: bool,
    /// Only events of the last 1h30m, since a time like 2026-12-18T17:00:00Z, or after an index; 0: all that are kept
    /// [default: the newest 100]
    #[arg(long, value_name = "DURATION|TIME|INDEX")]
    since: Option<Since>,
    /// Only events about this, like node/n-1, pool/training, or a bare id
    #[arg(long, value_name = "ID")]
    subject: Option<String>,
    /// Only events of this kind, like node-lost
    #[arg(long)]
    kind: Option<String>,
    /// Only what this one did, like token:ada, controller:replacer or operator; a bare name will do
    #[arg(long)]
    actor: Option<String>,
}

/// Where to begin in the journal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Since {
    Index(u64),
    /// So long ago.
    Ago(Duration),
    /// Milliseconds since the Unix epoch.
    Time(u64),
}

impl FromStr for Since {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if let Ok(index) = text.parse() {
            return Ok(Self::Index(index));
        }
        if let Ok(ago) = duration::parse(text) {
            return Ok(Self::Ago(ago));
        }
        let time = text.parse::<jiff::Timestamp>().ok();
        let ms = time.and_then(|time| u64::try_from(time.as_millisecond()).ok());
        ms.map(Self::Time).ok_or_else(|| {
            format!(
                "`{text}` is no duration like 1h30m, no time like 2026-12-18T17:00:00Z and no index"
            )
        })
    }
}

impl EventsArguments {
    pub(crate) async fn run(self, invocation: &mut Invocation) -> Result<(), Failure> {
        let wanted = ListEventsRequest {
            subject: self.subject.unwrap_or_default(),
            kind: self.kind.unwrap_or_default(),
            actor: self.actor.unwrap_or_default(),
            ..ListEventsRequest::default()
        };
        let mut journal = Journal::open(wanted, self.since, invocation).await?;
        if self.follow {
            return journal.follow(invocation).await;
        }
        let events = journal.read(invocation).await?;
        invocation.printer.list(&events, "no events")
    }
}

/// Reads the journal from an index on.
pub(super) struct Journal {
    client: Client,
    /// Which events; where to begin is told apart.
    wanted: ListEventsRequest,
    since: Option<u64>,
}

impl Journal {
    pub(super) async fn open(
        wanted: ListEventsRequest,
        since: Option<Since>,
        invocation: &Invocation,
    ) -> Result<Self, Failure> {
        let mut journal = Self { client: invocation.client()?, wanted, since: None };
        let now_ms = invocation.clock.wall_ms();
        let time_ms = match since {
            None => return Ok(journal),
            Some(Since::Index(index)) => {
                journal.since = Some(index);
                return Ok(journal);
            }
            Some(Since::Time(ms)) => ms,
            Some(Since::Ago(ago)) => now_ms.saturating_sub(duration::millis(ago)),
        };
        journal.since = Some(journal.before(time_ms, invocation).await?);
        Ok(journal)
    }

    /// All events up to now.
    pub(super) async fn read(&self, invocation: &Invocation) -> Result<Vec<FleetEvent>, Failure> {
        let mut since = match self.since {
            Some(since) => since,
            // Those that are asked for are few, and so is what people do: all of them.
            None if self.wanted != ListEventsRequest::default() => 0,
            None => self.newest(invocation).await?.saturating_sub(RECENT),
        };
        let mut events = Vec::new();
        loop {
            let page = self.page(since, PAGE, invocation).await?;
            let asked_for_more =
                !self.wanted.audit && self.since.is_some_and(|asked| asked > 0 && asked == since);
            if asked_for_more && page.first_index > since.saturating_add(1) {
                message(&format!(
                    "the journal starts at index {}: events before it are no longer kept",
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

    /// The index after which the events are of `time_ms` or later; by halves, since the journal is in order.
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

    /// The index of the newest event.
    async fn newest(&self, invocation: &Invocation) -> Result<u64, Failure> {
        Ok(self.page(0, 1, invocation).await?.last_index)
    }

    async fn page(
        &self,
        since: u64,
        limit: u32,
        invocation: &Invocation,
    ) -> Result<api::ListEventsResponse, Failure> {
        let request = ListEventsRequest { since, limit, ..self.wanted.clone() };
        invocation.call_on::<ListEvents>(&self.client, "read the journal", request).await
    }

    /// Prints events as they happen, over failures of replicas, until the person stops it.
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
                if !passing(failure.kind()) || waited >= invocation.settings.timeout {
                    return Err(failure);
                }
            } else {
                silent_since = now;
            }
            invocation.clock.sleep(RETRY_AFTER).await;
        }
    }

    /// Prints what one replica tells until the stream breaks.
    async fn follow_one_stream(&mut self, invocation: &mut Invocation) -> Result<(), Failure> {
        const WHAT: &str = "follow the journal";
        let ListEventsRequest { subject, audit, actor, kind, .. } = self.wanted.clone();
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
                Err(status) if broken(status.code()) => return Ok(()),
                Err(status) => return Err(Failure::from_status(WHAT, &status)),
            }
        }
    }
}

/// Whether a stream ended for its replica's sake, so that another one may go on with it.
fn broken(code: Code) -> bool {
    matches!(
        code,
        Code::Unavailable | Code::Cancelled | Code::Unknown | Code::Internal | Code::Aborted
    )
}

/// Whether another try may go better.
fn passing(kind: FailureKind) -> bool {
    match kind {
        FailureKind::Unreachable | FailureKind::TimedOut => true,
        FailureKind::OutputClosed
        | FailureKind::Refused
        | FailureKind::Usage
        | FailureKind::NotFound
        | FailureKind::NotAllowed => false,
    }
}

fn print(event: &FleetEvent, invocation: &mut Invocation) -> Result<(), Failure> {
    match invocation.printer.format() {
        Format::Table | Format::Wide => invocation.printer.line(&line(event)),
        Format::Name => invocation.printer.line(&event.name()),
        Format::Json | Format::Yaml => {
            let value = message_value(FleetEvent::MESSAGE, event)?;
            invocation.printer.item(&value)
        }
    }
}

/// One event as one line: a stream has no widths to agree on.
pub(crate) fn line(event: &FleetEvent) -> String {
    let cells = event.cells(0);
    let changes = cells.get(5).map(|cell| cell.text()).filter(|text| *text != "-");
    let parts = [
        Some(event.index.to_string()),
        Some(age::rfc3339(event.time.as_ref())),
        Some(event.subject.clone()),
        Some(event.kind.clone()),
        Some(event.actor.clone()).filter(|actor| !actor.is_empty()),
        changes.map(|changes| format!("[{changes}]")),
        Some(event.reason.clone()).filter(|reason| !reason.is_empty()),
    ];
    let parts: Vec<_> = parts.into_iter().flatten().collect();
    parts.join("  ").replace(navarch_outbound::is_unprintable, " ")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Without it `--since 1h` would be refused, or a time be taken for another.
    #[test]
    fn since_takes_spans_times_and_indexes() {
        let read = |text: &str| text.parse::<Since>();
        assert_eq!(read("3"), Ok(Since::Index(3)));
        assert_eq!(read("1h"), Ok(Since::Ago(Duration::from_hours(1))));
        assert_eq!(read("1970-01-01T00:00:01Z"), Ok(Since::Time(1_000)));
        assert!(read("yesterday").unwrap_err().contains("`yesterday`"));
    }
}
