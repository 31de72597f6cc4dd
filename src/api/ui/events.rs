use axum::extract::Query;
use maud::{Html, html};
use navarch_fleet::EventKind;
use navarch_proto::api::FleetEvent;
use serde::Deserialize;

use super::{
    format::{about, clean, date_and_time, in_query, untrusted},
    page::{PageContext, page},
};
use crate::sentences;

/// The number of events per page.
const PAGE: usize = 200;

/// The event filters in the page's query string.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct Filter {
    subject: String,
    kind: String,
    actor: String,
    /// The start of the time range, in UTC and in the format of a `datetime-local` input.
    from: String,
    to: String,
    /// Shows only events before this index.
    before: Option<u64>,
}

impl Filter {
    fn has(&self, event: &FleetEvent) -> bool {
        let bare = |text: &str, wanted: &str| {
            wanted.is_empty()
                || text == wanted
                || text.split_once([':', '/']).is_some_and(|(_, name)| name == wanted)
        };
        let time = event.time.unwrap_or_default().to_string();
        bare(&event.subject, &self.subject)
            && bare(&event.actor, &self.actor)
            && (self.kind.is_empty() || event.kind == self.kind)
            && (self.from.is_empty() || time.as_str() >= self.from.as_str())
            && (self.to.is_empty() || time.as_str() < self.to.as_str())
            && self.before.is_none_or(|before| event.index < before)
    }

    /// Returns the URL of the page of events before index `before`, with the same filters.
    fn older(&self, before: u64) -> String {
        let fields = [
            ("subject", &self.subject),
            ("kind", &self.kind),
            ("actor", &self.actor),
            ("from", &self.from),
            ("to", &self.to),
        ];
        let set = fields.iter().filter(|(_, value)| !value.is_empty());
        let set = set.map(|(name, value)| format!("{name}={}&", in_query(value)));
        format!("/ui/journal?{}before={before}", set.collect::<String>())
    }
}

pub(super) fn journal(ctx: &PageContext, Query(filter): Query<Filter>) -> Html {
    let scope = ctx.principal.scope();
    let all: Vec<_> = ctx.fleet.events_since(0, usize::MAX).collect();
    let first = all.first().map(|event| date_and_time(&event.time.unwrap_or_default()).0);
    let mut events: Vec<&FleetEvent> = all
        .iter()
        .rev()
        .map(|event| event.as_ref())
        .filter(|event| scope.has(&event.pool) && filter.has(event))
        .take(PAGE + 1)
        .collect();
    let more = (events.len() > PAGE).then(|| events.pop()).flatten().is_some();
    let last = events.last().map(|event| event.index);
    let main = html! {
        div class="head" id="head" {
            div {
                h1 { "Events" }
                p { "Who changed what, when and why." @if let Some(first) = first { " The event log goes back to " (first) "." } }
            }
            button type="button" id="pause" hidden { "Pause" }
        }
        (form(&filter))
        section class="card" id="news" data-live {
            header { h2 { "Event log" } }
            @if events.is_empty() { p class="more soft" { "No events match." } } @else { (table(&events)) }
            @if let Some(last) = last.filter(|_| more) {
                nav class="more pages" aria-label="More events" { a rel="next" href=(filter.older(last)) { "← Older" } }
            }
        }
    };
    page(ctx, "Events", "/ui/journal", &main)
}

fn form(filter: &Filter) -> Html {
    let field = |label: &str, name: &str, value: &str, example: &str| {
        html! { label { (label) " " input name=(name) value=(clean(value)) placeholder=(example) autocomplete="off"; } }
    };
    let time = |label: &str, name: &str, value: &str| {
        html! { label { (label) " " span { "UTC" } input type="datetime-local" name=(name) value=(clean(value)); } }
    };
    html! {
        section class="card" {
            form class="filter" action="/ui/journal" method="get" aria-label="Filter" {
                (field("Subject", "subject", &filter.subject, "node/gpu-7"))
                label {
                    "Kind "
                    select name="kind" {
                        option value="" { "all" }
                        @for kind in EventKind::ALL {
                            option selected[kind.as_str() == filter.kind] { (kind.as_str()) }
                        }
                    }
                }
                (field("Actor", "actor", &filter.actor, "ada"))
                (time("From", "from", &filter.from)) (time("To", "to", &filter.to))
                button class="main" { "Show" }
            }
        }
    }
}

pub(super) fn table(events: &[&FleetEvent]) -> Html {
    let dates = events.chunk_by(|left, right| date(left) == date(right));
    html! {
        table class="log events" {
            thead { tr {
                th scope="col" { "Time (UTC)" } th scope="col" { "Subject" } th scope="col" { "Event" } th scope="col" { "Actor" }
            } }
            @for day in dates {
                tbody {
                    tr { th class="date" colspan="4" scope="rowgroup" { (day.first().map(|one| date(one)).unwrap_or_default()) } }
                    @for event in day { (row(event)) }
                }
            }
        }
    }
}

fn row(event: &FleetEvent) -> Html {
    let (_, time, whole) = date_and_time(&event.time.unwrap_or_default());
    let details = sentences::details(event, &event.reason);
    html! {
        tr {
            td { time datetime=(whole) { (time) } }
            td { (about(&event.subject)) }
            td { b { (untrusted(&sentences::capitalized(&sentences::what(event)))) "." } " " (untrusted(&details))
            }
            td { (untrusted(&event.actor)) }
        }
    }
}

fn date(event: &FleetEvent) -> String {
    date_and_time(&event.time.unwrap_or_default()).0
}
