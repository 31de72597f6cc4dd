//! The list of problems, with the buttons for their remedies and their acknowledgment.

use maud::{Html, html};
use navarch_analysis::{Problem, ProblemKind, Severity};
use navarch_fleet::{LogTime, RepairAction};

use super::{
    form::action_form,
    format::{about, in_query, incident_url, node_url, number, pool_url, since, untrusted},
    page::PageContext,
    repair,
};
use crate::{
    durations::relative,
    problem_list::{MAX_PROBLEMS, ProblemList},
    sentences::{plain_sentence, sentence},
};

/// The maximum number of problems that the list shows at first.
const MAX_LISTED: usize = 10;
/// The maximum number of nodes that a problem links to.
const MAX_LINKED: usize = 5;
/// The durations of an acknowledgment, in hours. The first is the default.
const DURATIONS: [(u32, &str); 4] =
    [(24, "24 hours"), (4, "4 hours"), (168, "7 days"), (720, "30 days")];

/// Renders the card. `shows_all` lifts the limit on the number of problems.
pub(super) fn card(ctx: &PageContext, problems: &ProblemList, shows_all: bool) -> Html {
    let limit = if shows_all { MAX_PROBLEMS } else { MAX_LISTED };
    let more = problems.all.len().saturating_sub(limit);
    html! {
        section class="card" id="problems" data-live hidden[problems.all.is_empty() && problems.incomplete.is_none()] {
            header { h2 { "Problems" } }
            @if let Some(why) = problems.incomplete { p class="more warn" { "This list may be incomplete: " (why) "." } }
            ul class="problems" { @for one in problems.all.iter().take(limit) { (entry(ctx, one)) } }
            @if more > 0 { p class="more" { a href="/ui/?only=trouble" { (number(more as u64)) " more" } } }
        }
    }
}

fn entry(ctx: &PageContext, problem: &Problem) -> Html {
    let Problem { subject, nodes, acknowledgment, .. } = problem;
    let (class, severity) = match problem.severity() {
        _ if acknowledgment.is_some() => ("pill", "acknowledged"),
        Severity::Critical => ("pill bad", Severity::Critical.name()),
        Severity::Warning => ("pill warn", Severity::Warning.name()),
    };
    let is_of_node = subject.starts_with("node/");
    let text = if is_of_node { sentence(&problem.text) } else { plain_sentence(&problem.text) };
    html! { li {
        div {
            h3 {
                span class=(class) { (severity) }
                span { (problem.title()) @if subject.contains('/') && !subject.ends_with('/') { ": " (about(subject)) } }
                @if let Some(at) = problem.since { time { (since(at, ctx.now)) } }
            }
            p { (untrusted(&text)) }
            @if !nodes.is_empty() && !is_of_node { p {
                @for (place, id) in nodes.iter().take(MAX_LINKED).enumerate() {
                    @if place == 0 { "Nodes: " } @else { ", " } a href=(node_url(id.as_str())) { (untrusted(id.as_str())) }
                }
                @if nodes.len() > MAX_LINKED { " and " (number((nodes.len() - MAX_LINKED) as u64)) " more" }
            } }
            @if let Some(one) = acknowledgment { p class="acknowledged" {
                "Acknowledged" @if !one.actor.is_empty() { " by " (untrusted(&one.actor)) }
                ", expires " (relative(LogTime::from_ms(one.until_ms), ctx.now))
                @if !one.reason.is_empty() { ": " (untrusted(&one.reason)) }
            } }
            p class="faint" { "Next: " code { (untrusted(&problem.next)) } }
        }
        div class="buttons" { (remedy(ctx, problem)) (acknowledge(ctx, problem)) }
    } }
}

/// Renders the link to the page on which the problem is solved. The link itself changes nothing.
fn remedy(ctx: &PageContext, problem: &Problem) -> Html {
    let node = problem.subject.strip_prefix("node/").and_then(|id| ctx.fleet.node(id));
    let incident = node.and_then(|node| ctx.fleet.open_incident_id(node.id.as_str()));
    let is_broken = matches!(problem.kind, ProblemKind::NoRepair | ProblemKind::NeedsReplacement);
    // A hand-over only asks the machine's owner for a repair, and that needs the ticket.
    if let Some(node) = node.filter(|_| ctx.can_change())
        && let Some(action) = repair::chosen(ctx, node)
        && (action != RepairAction::Replace || node.instance_id.is_some())
    {
        return repair::button(node, action, true);
    }
    let (url, label) = match (problem.subject.split_once('/'), incident) {
        (_, Some(id)) if is_broken && node.is_some_and(|node| node.faults().next().is_some()) => {
            (incident_url(&id.to_string()) + "#ticket", "Get the vendor's ticket")
        }
        (Some(("node", id)), _) => (node_url(id), "Open the node"),
        (Some(("rollout", _)), _) => ("/ui/operations".to_owned(), "Open the rollout"),
        (Some(("domain", _)), _) => ("/ui/?by=rack#machines".to_owned(), "Show the racks"),
        (Some(("pool", name)), _) if !problem.nodes.is_empty() => {
            (format!("/ui/nodes?pool={}&state=out-of-service", in_query(name)), "Show the nodes")
        }
        (Some(("pool", name)), _) => (pool_url(name), "Open the pool"),
        _ if problem.kind == ProblemKind::Breaker => {
            ("/ui/nodes?state=out-of-service".to_owned(), "Show the nodes")
        }
        _ if problem.next.starts_with("navarch replica") => {
            ("/ui/replicas".to_owned(), "Show the replicas")
        }
        _ => return Html::default(),
    };
    html! { a class="button main" href=(url) { (label) } }
}

/// Renders the form that acknowledges a problem or takes that back, for a caller that may do so.
fn acknowledge(ctx: &PageContext, problem: &Problem) -> Html {
    let scope = ctx.principal.scope();
    let is_own =
        scope.is_all() || ctx.fleet.pool_of(&problem.subject).is_some_and(|pool| scope.has(pool));
    if !ctx.can_change() || !is_own {
        return Html::default();
    }
    let is_new = problem.acknowledgment.is_none();
    let (action, label) =
        if is_new { ("acknowledge", "Acknowledge") } else { ("undo", "Alert again") };
    let fields = html! {
        label { "Reason" input name="reason" required maxlength="500" autocomplete="off"; }
        @if is_new { label { "Send no alert for" select name="hours" {
            @for (hours, name) in DURATIONS { option value=(hours) { (name) } }
        } } }
        button name="do" value=(action) { (label) }
    };
    let key = in_query(&problem.key);
    let form =
        action_form(ctx, &format!("problem-{key}"), &format!("/ui/problem?id={key}"), &fields);
    html! { details { summary { (label) "…" } (form) } }
}
