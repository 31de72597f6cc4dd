use cel::{
    common::{
        types::{CelInt, CelString},
        value::CowVal,
    },
    context::VariableResolver,
};
use navarch_agent_protocol::REPEAT_OF;
use navarch_fleet::{
    LogTime, NodeHistory, RememberedEvent,
    limits::{MAX_KIND_HISTORY, RETAIN_HISTORY_MS},
};
use navarch_proto::api::{HealthEvent, HealthEventType};

use super::history_query::{HistoryFunction, HistoryQuery, VARIABLE};

/// An XID floods the history if a GPU has reported it this often within [`FLOOD_WINDOW_MS`].
const FLOOD_REPEATS: usize = 2;
const FLOOD_WINDOW_MS: u64 = 10 * 60_000;
/// These XIDs are always recorded, because their time shows that a memory error spared other jobs.
const CONTAINING_XIDS: [u32; 2] = [63, 94];

/// The context in which a health report is evaluated.
#[derive(Clone, Copy, Debug, Default)]
pub struct ReportContext<'a> {
    /// The node's recent events, if any.
    pub history: Option<&'a NodeHistory>,
    /// The fleet's current time. Agent clocks are not used because they may be years off.
    pub now: LogTime,
    /// The report's request ID, or empty if it has none. Deduplication uses the ID to distinguish
    /// events that have no timestamp.
    pub request_id: &'a str,
}

/// A node's event history as queried by rules. The report's events are added one at a time.
pub(super) struct History<'a> {
    past: ReportContext<'a>,
    queries: &'a [HistoryQuery],
    /// Events, indexed by the numeric value of their type.
    by_kind: Vec<Vec<RememberedEvent>>,
    fresh: Vec<RememberedEvent>,
}

impl<'a> History<'a> {
    pub(super) fn new(past: ReportContext<'a>, queries: &'a [HistoryQuery]) -> Self {
        let mut history = Self { past, queries, by_kind: Vec::new(), fresh: Vec::new() };
        for event in past.history.map(NodeHistory::events).unwrap_or_default() {
            history.push(*event);
        }
        history
    }

    /// Converts a health event to an entry of the node's event history.
    pub(super) fn entry(&self, position: usize, event: &HealthEvent) -> RememberedEvent {
        RememberedEvent {
            at: self.past.now,
            identity: identity(event, self.past.request_id, position),
            kind: event.event_type(),
            code: code(event),
            gpu_index: event.gpu_index,
        }
    }

    /// Adds the report's next event to the history. A duplicate event is counted only once.
    pub(super) fn join(&mut self, position: usize, event: &HealthEvent) -> RememberedEvent {
        let entry = self.entry(position, event);
        let known = self.of_kind(entry.kind).iter().any(|one| one.identity == entry.identity);
        if !known && entry.kind != HealthEventType::Unknown && !self.is_flood(entry) {
            self.push(entry);
            self.fresh.push(entry);
        }
        entry
    }

    /// Returns whether an event repeats an XID that no rule counts, while a rule counts another one.
    /// All XIDs share one limit in the history, so such repeats would displace what the rule needs.
    fn is_flood(&self, entry: RememberedEvent) -> bool {
        let queries = || self.queries.iter().filter(|query| query.kind == entry.kind);
        let is_of_other = |query: &HistoryQuery| query.code.is_some_and(|code| code != entry.code);
        if !queries().any(is_of_other) || CONTAINING_XIDS.contains(&entry.code) {
            return false;
        }
        let mut window_ms = FLOOD_WINDOW_MS;
        for query in queries().filter(|query| !is_of_other(query)) {
            match query.function {
                HistoryFunction::Distinct => window_ms = window_ms.min(query.window_ms / 2),
                HistoryFunction::Count | HistoryFunction::Since => return false,
            }
        }
        let since = self.past.now.minus_ms(window_ms);
        let repeats = self.of_kind(entry.kind).iter().filter(|one| {
            (one.code, one.gpu_index) == (entry.code, entry.gpu_index) && one.at >= since
        });
        repeats.count() >= FLOOD_REPEATS
    }

    /// Returns the events that the report adds to the node's history, limited to the history's
    /// capacity.
    pub(super) fn into_fresh(mut self) -> Vec<RememberedEvent> {
        let kept: Vec<u64> = self.by_kind.iter().flatten().map(|event| event.identity).collect();
        if self.fresh.len() > MAX_KIND_HISTORY {
            self.fresh.retain(|event| kept.contains(&event.identity));
        }
        self.fresh
    }

    fn of_kind(&self, kind: HealthEventType) -> &[RememberedEvent] {
        self.by_kind.get(kind_index(kind)).map(Vec::as_slice).unwrap_or_default()
    }

    /// Appends an event. If its type is at capacity, the oldest event of that type is evicted, as
    /// in the fleet state.
    fn push(&mut self, event: RememberedEvent) {
        let kind_index = kind_index(event.kind);
        if self.by_kind.len() <= kind_index {
            self.by_kind.resize_with(kind_index + 1, Vec::new);
        }
        let of_kind = &mut self.by_kind[kind_index];
        if of_kind.len() == MAX_KIND_HISTORY {
            of_kind.remove(0);
        }
        of_kind.push(event);
    }

    /// Returns the events that match a history query.
    fn within<'b>(
        &'b self,
        query: &'b HistoryQuery,
        current: RememberedEvent,
    ) -> impl DoubleEndedIterator<Item = &'b RememberedEvent> {
        let since = self.past.now.minus_ms(query.window_ms);
        self.of_kind(query.kind).iter().filter(move |event| {
            event.at >= since
                && query.code.is_none_or(|code| code == event.code)
                && (!query.same_gpu || event.gpu_index == current.gpu_index)
        })
    }

    fn count(&self, query: &HistoryQuery, current: RememberedEvent) -> usize {
        self.within(query, current).count()
    }

    fn distinct(&self, query: &HistoryQuery, current: RememberedEvent) -> usize {
        let mut codes: Vec<u32> = self.within(query, current).map(|event| event.code).collect();
        codes.sort_unstable();
        codes.dedup();
        codes.len()
    }

    /// Returns the time since the previous event that matches the query, excluding the event being
    /// evaluated. If there is none, returns the history's retention period.
    fn since_ms(&self, query: &HistoryQuery, current: RememberedEvent) -> u64 {
        let mut others = self.within(query, current).filter(|one| one.identity != current.identity);
        let last = others.next_back();
        last.map_or(RETAIN_HISTORY_MS, |last| self.past.now.as_ms().saturating_sub(last.at.as_ms()))
    }
}

fn kind_index(kind: HealthEventType) -> usize {
    usize::try_from(i32::from(kind)).unwrap_or_default()
}

/// Resolves a policy's history queries for one event, as CEL variables.
pub(super) struct HistoryResolver<'a> {
    pub(super) queries: &'a [HistoryQuery],
    pub(super) history: &'a History<'a>,
    pub(super) current: RememberedEvent,
}

impl VariableResolver for HistoryResolver<'_> {
    fn resolve<'b>(&'b self, variable: &str) -> Option<CowVal<'b, 'b>> {
        let number: usize = variable.strip_prefix(VARIABLE)?.parse().ok()?;
        let query = self.queries.get(number)?;
        let integer =
            |count: usize| CowVal::owned(CelInt::from(i64::try_from(count).unwrap_or(i64::MAX)));
        Some(match query.function {
            HistoryFunction::Count => integer(self.history.count(query, self.current)),
            HistoryFunction::Distinct => integer(self.history.distinct(query, self.current)),
            HistoryFunction::Since => {
                let text = format!("{}ms", self.history.since_ms(query, self.current));
                CowVal::owned(CelString::from(text))
            }
        })
    }
}

/// Returns the event's XID code, or 0 if the event is not an XID or has no valid code.
pub(super) fn code(event: &HealthEvent) -> u32 {
    if event.event_type() != HealthEventType::Xid {
        return 0;
    }
    let text = event.metrics.get("xid_code").map(String::as_str).unwrap_or_default();
    // Parse the XID code as a float, because health rules also accept `79.0` for XID 79.
    let number = text.parse::<f64>().unwrap_or_default();
    if number.fract() == 0.0 && (1.0..=65_535.0).contains(&number) {
        #[allow(
            clippy::cast_possible_truncation,
            clippy::cast_sign_loss,
            reason = "a whole number from 1 to 65,535"
        )]
        return number as u32;
    }
    0
}

/// Returns the hash used to deduplicate an event. The hash covers the agent-assigned event ID if
/// there is one, and otherwise the event's time, GPU, type and metrics. If the time is also
/// missing, the request ID and the event's index replace it, so that separate events are not
/// mistaken for duplicates.
fn identity(event: &HealthEvent, request_id: &str, position: usize) -> u64 {
    let mut hasher = blake3::Hasher::new();
    let mut part = |bytes: &[u8]| {
        hasher.update(&(bytes.len() as u64).to_le_bytes());
        hasher.update(bytes);
    };
    // A repeated report of a fault gets the same hash as the first report, so that the fault is
    // counted once.
    let id = event.metrics.get(REPEAT_OF).unwrap_or(&event.event_id);
    if !id.is_empty() {
        part(id.as_bytes());
        return first_bytes(&hasher);
    }
    match event.timestamp {
        Some(time) => {
            part(&time.seconds.to_le_bytes());
            part(&time.nanos.to_le_bytes());
        }
        None => {
            part(request_id.as_bytes());
            part(&(position as u64).to_le_bytes());
        }
    }
    part(&event.event_type.to_le_bytes());
    part(&event.gpu_index.to_le_bytes());
    part(event.gpu_uuid.as_bytes());
    let mut metrics: Vec<_> = event.metrics.iter().collect();
    metrics.sort_unstable();
    for (name, value) in metrics {
        part(name.as_bytes());
        part(value.as_bytes());
    }
    first_bytes(&hasher)
}

fn first_bytes(hasher: &blake3::Hasher) -> u64 {
    let mut first = [0; 8];
    hasher.finalize_xof().fill(&mut first);
    u64::from_be_bytes(first)
}
