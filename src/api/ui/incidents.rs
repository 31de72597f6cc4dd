//! The list of incidents, and the page of one incident.

use std::sync::Arc;

use axum::{
    extract::{Query, State},
    http::{HeaderMap, Uri, header},
    response::{IntoResponse as _, Response},
};
use maud::{Html, html};
use navarch_analysis::incident_text as text;
use navarch_fleet::IncidentClass;
use navarch_proto::api::{Incident, ListIncidentsRequest};
use serde::Deserialize;
use tonic::Status;

use super::{
    error_page::failed,
    form::{Named, action_form},
    format::{ago, clean, counted, date_and_time, in_query, incident_url, node_url, untrusted},
    page::{PageContext, page},
    state::Ui,
};
use crate::{
    operator::incident::{find, list},
    sentences::sentence,
    ticket::Ticket,
};

const PAGE: u32 = 50;
/// The number of incidents on a node's page.
const RECENT: usize = 5;

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct Filter {
    subject: String,
    pool: String,
    provider: String,
    class: String,
    fault: String,
    state: String,
    before: String,
}

impl Filter {
    fn to_request(&self) -> ListIncidentsRequest {
        ListIncidentsRequest {
            subject: self.subject.trim().to_owned(),
            pool: self.pool.trim().to_owned(),
            provider: self.provider.clone(),
            class: self.class.clone(),
            fault: self.fault.trim().to_owned(),
            only_open: self.state == "open",
            page_size: PAGE,
            page_token: self.before.clone(),
            ..ListIncidentsRequest::default()
        }
    }

    fn older(&self, before: &str) -> String {
        let [subject, pool, provider, class, fault, state] =
            [&self.subject, &self.pool, &self.provider, &self.class, &self.fault, &self.state]
                .map(|value| in_query(value));
        format!(
            "/ui/incidents?subject={subject}&pool={pool}&provider={provider}&class={class}\
             &fault={fault}&state={state}&before={before}"
        )
    }
}

pub(super) async fn show_list(
    State(ui): State<Arc<Ui>>,
    uri: Uri,
    headers: HeaderMap,
    Query(filter): Query<Filter>,
) -> Result<Html, Response> {
    let ctx = ui.page_context(&headers, &uri)?;
    let rendered = ui.dispatcher.run_offloaded(move || render_list(&ctx, &filter)).await;
    rendered.and_then(|page| page).map_err(|status| failed(&status))
}

fn render_list(ctx: &PageContext, filter: &Filter) -> Result<Html, Status> {
    let found = list(&ctx.fleet, &filter.to_request(), ctx.now)?;
    let open = ListIncidentsRequest { only_open: true, ..ListIncidentsRequest::default() };
    let open = ctx.fleet.find_incidents(&open, usize::MAX).len();
    let main = html! {
        div class="head" id="head" data-live { div {
            h1 { (counted(open, "incident is", "incidents are")) " open" }
            p { "One record for each outage of a node, kept for 13 months." }
        } }
        (form(filter))
        section class="card" id="incidents" data-live {
            header {
                h2 { "Incidents" }
                span { @if !filter.provider.is_empty() { "at " (untrusted(&filter.provider)) ", " } "newest first" }
            }
            @if found.incidents.is_empty() { p class="more soft" { "No incidents match." } }
            @else { (table(ctx, &found.incidents)) }
            @if !found.next_page_token.is_empty() {
                nav class="more pages" aria-label="More incidents" {
                    a rel="next" href=(filter.older(&found.next_page_token)) { "← Older" }
                }
            }
        }
    };
    Ok(page(ctx, "Incidents", "/ui/incidents", &main))
}

fn form(filter: &Filter) -> Html {
    let field = |label: &str, name: &str, value: &str, example: &str| {
        html! { label { (label) input name=(name) value=(clean(value)) placeholder=(example) autocomplete="off"; } }
    };
    html! {
        section class="card" {
            form class="filter" action="/ui/incidents" method="get" aria-label="Filter" {
                (field("Node or GPU", "subject", &filter.subject, "Name, UUID or serial"))
                (field("Pool", "pool", &filter.pool, ""))
                (field("Fault", "fault", &filter.fault, "xid-79"))
                label { "Class" select name="class" {
                    option value="" { "all" }
                    @for one in IncidentClass::ALL.iter().rev() { option selected[one.name() == filter.class] { (one.name()) } }
                } }
                label { "State" select name="state" {
                    option value="" { "all" } option selected[filter.state == "open"] { "open" }
                } }
                button class="main" { "Filter" }
            }
        }
    }
}

fn duration(ms: u64) -> String {
    super::format::span(std::time::Duration::from_millis(ms))
}

/// Returns the downtime, the lost GPU-hours and the cost.
fn losses(one: &Incident) -> [String; 3] {
    let all = [
        duration(one.downtime_ms),
        text::amount(one.lost_gpu_hours),
        text::cost(one.estimated_dollars),
    ];
    let is_unknown = one.downtime_ms == 0 && one.unobserved_ms > 0;
    all.map(|value| if is_unknown { "unknown".to_owned() } else { value })
}

fn state(one: &Incident) -> Html {
    let class = match one.ended_at {
        Some(_) => "pill",
        None if IncidentClass::of(one).is_failure() => "pill bad",
        None => "pill warn",
    };
    html! { span class=(class) { (text::state(one)) } }
}

/// Renders the node's ID, as a link if the node still has a page.
fn node(ctx: &PageContext, id: &str) -> Html {
    html! { @if ctx.fleet.node(id).is_some() { a href=(node_url(id)) { (untrusted(id)) } } @else { (untrusted(id)) } }
}

fn table(ctx: &PageContext, incidents: &[Incident]) -> Html {
    let headers = ["Incident", "Node", "State", "Started", "Downtime", "GPU-hours", "Fault"];
    html! {
        table class="incidents" {
            thead { tr { @for name in headers { th scope="col" { (name) } } } }
            tbody { @for one in incidents {
                @let [downtime, gpu_hours, _] = losses(one);
                tr {
                    td { a href=(incident_url(&one.id)) { b { (one.id) } } }
                    td class="half" { (node(ctx, &one.node_id)) p class="soft" { (untrusted(&one.pool)) } }
                    td { (state(one)) }
                    td data-l="Started" { (ago(&one.started_at.unwrap_or_default(), ctx.now)) }
                    td data-l="Downtime" { (downtime) }
                    td data-l="GPU-hours" { (gpu_hours) }
                    td class="full" {
                        b { (untrusted(&text::fault(one))) } span class="soft" { " · " (one.class) }
                        @if !one.ticket.is_empty() { span class="soft" { " · ticket " (untrusted(&one.ticket)) } }
                        p class="soft" { (untrusted(&sentence(&one.description))) }
                    }
                }
            } }
        }
    }
}

/// Renders a node's latest incidents, for its page.
pub(super) fn of_node(ctx: &PageContext, id: &str) -> Html {
    let filter = ListIncidentsRequest { subject: id.to_owned(), ..ListIncidentsRequest::default() };
    let ids = ctx.fleet.find_incidents(&filter, RECENT);
    html! {
        section class="card" id="incidents" data-live hidden[ids.is_empty()] {
            header { h2 { "Incidents" } span { "of this node" } }
            ol class="news timeline" { @for one in ids.iter().filter_map(|id| ctx.fleet.incident(*id, ctx.now)) { li {
                (time(&one.started_at.unwrap_or_default()))
                div { a href=(incident_url(&one.id)) { b { (one.id) } } " " (untrusted(&text::fault(&one))) ", " (text::state(&one)) }
            } } }
            p class="more" { a href={ "/ui/incidents?subject=" (in_query(id)) } { "All incidents" } }
        }
    }
}

fn time(at: &prost_types::Timestamp) -> Html {
    let (date, clock, whole) = date_and_time(at);
    html! { time datetime=(whole) { (date) " " (clock) } }
}

pub(super) async fn show_one(
    State(ui): State<Arc<Ui>>,
    uri: Uri,
    headers: HeaderMap,
    Query(named): Query<Named>,
) -> Result<Html, Response> {
    let ctx = ui.page_context(&headers, &uri)?;
    let one = find(&ctx.fleet, &named.id, ctx.now).map_err(|status| failed(&status))?;
    let ticket = ticket(&ctx, one.clone()).map_err(|status| failed(&status))?;
    let labels = ["Downtime", "GPU-hours lost", "Estimated cost"];
    let main = html! {
        div class="head of-one" id="head" data-live {
            div {
                nav class="crumbs" aria-label="Breadcrumb" { a href="/ui/incidents" { "Incidents" } " / " (one.id) }
                div class="title" { h1 { (untrusted(&text::fault(&one))) " on " (untrusted(&one.node_id)) } (state(&one)) }
                p class="why" { (untrusted(&sentence(&one.description))) }
            }
            dl class="stats" { @for (label, value) in labels.into_iter().zip(losses(&one)) { div { dt { (label) } dd { b { (value) } } } } }
        }
        div class="columns" {
            div {
                section class="card" id="timeline" data-live {
                    header { h2 { "Timeline" } span { "times in UTC" } }
                    ol class="news timeline" { @for (at, kind, line) in text::timeline(&one) {
                        @let line = if matches!(kind, "Fault" | "Outage") { sentence(&line) } else { line };
                        li { (time(&at)) div { b { (kind) } p { (untrusted(&line)) } } }
                    } }
                }
                section class="card" id="ticket" data-live {
                    header { h2 { "Ticket for the vendor" } span { "without the names of users and jobs" } }
                    div class="more buttons" {
                        a class="button main" href={ "/ui/ticket?id=" (one.id) } download { "Download" }
                        details { summary { "Preview" } pre tabindex="0" { (ticket) } }
                    }
                }
                section class="card" {
                    header { h2 { "Annotate" } }
                    (action_form(&ctx, "annotate", &incident_url(&one.id), &html! {
                        div class="row" {
                            label { "Note" input name="reason" required maxlength="500" autocomplete="off"; }
                            label { "Ticket number " span { "optional" } input name="ticket" maxlength="200" autocomplete="off"; }
                        }
                        button class="main" name="do" value="annotate" { "Add note" }
                    }))
                }
            }
            (facts(&ctx, &one))
        }
    };
    Ok(page(&ctx, &one.id, "/ui/incidents", &main))
}

fn ticket(ctx: &PageContext, incident: Incident) -> Result<String, Status> {
    let mut found = Vec::new();
    for search in Ticket::searches(&incident) {
        found.extend(list(&ctx.fleet, &search, ctx.now)?.incidents);
    }
    Ok(Ticket::new(incident, found).text() + "\n")
}

pub(super) async fn download_ticket(
    State(ui): State<Arc<Ui>>,
    uri: Uri,
    headers: HeaderMap,
    Query(named): Query<Named>,
) -> Result<Response, Response> {
    let ctx = ui.page_context(&headers, &uri)?;
    let one = find(&ctx.fleet, &named.id, ctx.now).map_err(|status| failed(&status))?;
    let file = format!("attachment; filename=\"{}.txt\"", one.id);
    let text = ticket(&ctx, one).map_err(|status| failed(&status))?;
    Ok(([(header::CONTENT_DISPOSITION, file)], text).into_response())
}

fn facts(ctx: &PageContext, one: &Incident) -> Html {
    html! {
        section class="card" id="facts" data-live {
            header { h2 { "Details" } }
            dl class="facts" {
                dt { "Node" } dd { (node(ctx, &one.node_id)) }
                @for (label, value) in [("Pool", &one.pool), ("Class", &one.class), ("Ticket", &one.ticket)] {
                    @if !value.is_empty() { dt { (label) } dd { (untrusted(value)) } }
                }
                @if !one.same_cause_as.is_empty() { dt { "Same cause" } dd { a href=(incident_url(&one.same_cause_as)) { (one.same_cause_as) } } }
                @for (label, ms) in [("Wait for jobs", one.job_wait_ms), ("Unobserved", one.unobserved_ms)] {
                    @if ms >= 1_000 { dt { (label) } dd { (duration(ms)) } }
                }
                @for (label, value) in text::machine(one) { dt { (label) } dd { (untrusted(&value)) } }
            }
        }
    }
}
