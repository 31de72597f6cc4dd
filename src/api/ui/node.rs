use maud::{Html, html};
use navarch_analysis::command_info;
use navarch_fleet::{EventKind, LogTime, Mode, Node, NodeState, SchedulingState};
use navarch_proto::api::{CommandInfo, GetNodeMetricsResponse};

use super::{
    form::{action_form, fieldset},
    format::{clean, in_query, money, node_url, pool_url, since, untrusted},
    gpus::gpus,
    hardware, lifecycle,
    page::{PageContext, lasting, page, recent_events},
    repair,
    square::Square,
};
use crate::{operator::explain_node, sentences::plain_sentence};

pub(super) fn node(
    ctx: &PageContext,
    node: &Node,
    metrics: &GetNodeMetricsResponse,
    jobs: &Html,
) -> Html {
    let id = node.id.as_str();
    let (square, state) = (Square::of(node, ctx), ctx.state(node));
    let pool = node.pool.as_ref().map(|pool| pool.as_str());
    let explained = explain_node(&ctx.fleet, id, &ctx.api.liveness, ctx.now);
    let brief = explained.ok().and_then(|one| one.brief).unwrap_or_default();
    let main = html! {
        div class="head of-one" id="head" data-live {
            // The node's state is refreshed as a separate element, because the page's auto-refresh
            // skips the enclosing section while its form is in use.
            div id="state" data-live {
                nav class="crumbs" aria-label="Breadcrumb" {
                    a href="/ui/" { "Fleet" }
                    @if let Some(pool) = pool { " / " a href=(pool_url(pool)) { (untrusted(pool)) } }
                    " / " (untrusted(if node.zone.is_empty() { &node.region } else { &node.zone }))
                }
                div class="title" {
                    (square.alone()) h1 { (untrusted(id)) }
                    span class=(if state.is_failed() { "pill bad" } else { "pill" }) { (state) }
                    @if state.is_failed() && matches!(node.scheduling_state, SchedulingState::Draining(_)) {
                        span class="pill" { (node.scheduling_state) }
                    }
                }
                p class="why" { (condition(ctx, node, square, &brief.cause)) }
                (lifecycle::list(&brief.answers))
            }
            @if !node.is_gone() { (actions(ctx, node)) }
        }
        (gpus(ctx, node, metrics))
        div class="columns" {
            div {
                (lifecycle::card(ctx, node, &brief.details))
                @if !node.is_gone() { (jobs) }
                (super::incidents::of_node(ctx, id))
                section class="card" id="news" data-live {
                    header { h2 { "Recent events" } span { "for this node" } }
                    (recent_events(ctx, &format!("node/{id}"), 12))
                    p class="more" { a href=(format!("/ui/journal?subject=node%2F{}", in_query(id))) { "All events" } }
                }
                (commands(ctx, id))
            }
            div {
                (facts(ctx, node))
                (hardware::record(ctx, node))
                @if !node.is_gone() && ctx.can_change() { (hardware::report_form(ctx, node)) }
            }
        }
    };
    page(ctx, id, "/ui/nodes", &main)
}

/// Describes whether the node accepts work, and if not, why.
fn condition(ctx: &PageContext, node: &Node, square: Square, cause: &str) -> Html {
    let is_replaced = ctx.fleet.instance_of(node).is_some_and(|one| one.replaced_by.is_some());
    html! {
        @if node.is_gone() { "The node accepts no work." }
        @else if square.is_trouble() { (untrusted(&plain_sentence(cause))) }
        @else if ctx.state(node) == NodeState::Spare { "The node is a standby spare, and accepts work only when its pool needs another node." }
        @else if ctx.state(node) == NodeState::Kept { "The node is kept " (untrusted(cause)) "." }
        @else {
            "The node accepts work."
            @if is_replaced { " A replacement has been requested." }
        }
        @if !node.is_gone() && !node.health.latched { (cleared_verdict(ctx, node)) }
    }
}

/// Shows the health failure that the node's last uncordon cleared. A fault such as an XID is
/// reported only once, so later healthy reports do not prove that it is gone.
fn cleared_verdict(ctx: &PageContext, node: &Node) -> Html {
    let (subject, scope) = (format!("node/{}", node.id), ctx.principal.scope());
    let uncordons = ctx.fleet.events_since(0, usize::MAX).filter(|event| {
        event.kind == EventKind::NodeUncordoned.as_str()
            && event.subject == subject
            && scope.has(&event.pool)
    });
    let Some(event) = uncordons.last() else { return Html::default() };
    let at = LogTime::from_ms(event.time.as_ref().map_or(0, navarch_proto::timestamp::to_unix_ms));
    html! {
        @if let Some(rule) = event.changes.iter().find(|change| change.field == "rule") {
            " " span class="warn" {
                "The node's unhealthy status (" (untrusted(&rule.before)) ") was cleared by " (untrusted(&event.actor)) " " (since(at, ctx.now)) " ago."
            }
        }
    }
}

fn actions(ctx: &PageContext, node: &Node) -> Html {
    let id = node.id.as_str();
    let is_active =
        matches!(node.scheduling_state, SchedulingState::Active) && !node.health.latched;
    // Offer a cordon even if a fault or an operation has already cordoned the node, because an
    // operator's cordon puts the node into maintenance, which suspends automatic repairs.
    let can_hold = node.operator_hold().is_none() && node.spare_since.is_none();
    let has_cordon = node.operator_hold().is_some() && !ctx.fleet.has_failed_preflight(node);
    let has_faults = node.health.latched
        || node.awaits_preflight
        || node.hand_over().is_some()
        || ctx.fleet.has_failed_preflight(node);
    let checks = node
        .pool
        .iter()
        .filter_map(|pool| ctx.fleet.pool_spec(pool.as_str()))
        .flat_map(|spec| &spec.active_checks);
    let (mode, chosen) = (ctx.fleet.mode_of(node), repair::chosen(ctx, node));
    let checks = checks.filter(|check| check.nodes == 1 && mode == Mode::Repair);
    let repairs =
        if ctx.can_change() && ctx.has_leader() { repair::allowed(ctx, node) } else { Vec::new() };
    let reason = html! { input name="reason" required maxlength="500" autocomplete="off" placeholder="Reason, recorded in the event log"; };
    html! {
        section class="card acts" id="acts" {
            @if mode > Mode::Observe || !is_active {
                (action_form(ctx, "act", &node_url(id), &html! { label { "Actions" (reason) } }))
                (fieldset(ctx, &html! { div class="buttons" {
                    @if mode > Mode::Observe && (is_active || can_hold) { button form="act" name="do" value="cordon" { "Cordon" } }
                    @if has_cordon { button form="act" name="do" value="uncordon" { "Uncordon" } }
                    @if has_faults { button form="act" name="do" value="clear-faults" { "Clear faults…" } }
                    @if mode > Mode::Observe { button form="act" name="do" value="drain" { "Drain" } }
                    @for check in checks {
                        button form="act" formnovalidate name="do" value={ "check:" (check.name) } { "Run check " (untrusted(&check.name)) }
                    }
                } }))
            }
            @if !repairs.is_empty() {
                div class="buttons" id="repairs" { @for one in repairs { (repair::button(node, one, Some(one) == chosen)) } }
                @if let Some(chosen) = chosen { p { "Navarch would choose " (chosen.name()) " for this fault." } }
            }
            @if mode < Mode::Repair { p { "In " (mode) " mode, " (mode.effect()) "." } }
        }
    }
}

fn facts(ctx: &PageContext, node: &Node) -> Html {
    let inventory = node.inventory();
    let metadata = inventory.metadata.unwrap_or_default();
    let instance = ctx.fleet.instance_of(node);
    let gpu = inventory.gpus.first();
    let labels: Vec<_> = metadata
        .labels
        .iter()
        .filter(|(key, _)| !key.starts_with("navarch."))
        .map(|(key, value)| format!("{key}={value}"))
        .collect();
    html! {
        section class="card" id="facts" data-live {
            header { h2 { "Machine" } }
            dl class="facts" {
                dt { "Type" } dd { (untrusted(&node.instance_type)) @if let Some(gpu) = gpu { @if !node.instance_type.is_empty() { ", " } (inventory.gpus.len()) " × " (untrusted(&gpu.name)) } }
                @if let Some(instance) = instance {
                    dt { "Cost" } dd { @if let Some(price) = ctx.fleet.price_of(instance) { (money(price.per_hour)) " per hour" @if price.is_upper_bound { " (the on-demand price, an upper bound)" } } @else { "unknown" } }
                    dt { "Running" } dd { (lasting(instance.rented_from(), ctx.now)) " at " (untrusted(instance.provider.as_str())) }
                    dt { "Instance" } dd { code { (clean(instance.id.as_str())) } }
                }
                dt { "Host" } dd { (untrusted(&metadata.hostname)) " " (untrusted(&metadata.internal_ip)) }
                (super::topology::facts(node))
                @if let Some(gpu) = gpu { dt { "Driver" } dd { (untrusted(&gpu.driver_version)) ", CUDA " (untrusted(&gpu.cuda_version)) } }
                dt { "Kernel" } dd { (untrusted(&metadata.kernel_version)) }
                dt { "Last heartbeat" } dd { (since(ctx.last_heartbeat(node), ctx.now)) " ago" }
                @if !labels.is_empty() { dt { "Labels" } dd { (untrusted(&labels.join(", "))) } }
            }
        }
    }
}

fn commands(ctx: &PageContext, id: &str) -> Html {
    let commands: Vec<CommandInfo> =
        ctx.fleet.commands_of(id).iter().rev().take(10).map(|one| command_info(one)).collect();
    html! {
        @if !commands.is_empty() {
            section class="card" id="commands" data-live {
                header { h2 { "Commands" } }
                @for command in &commands {
                    @let text = if command.output.is_empty() { &command.error } else { &command.output };
                    div class="command" {
                        p { span { b { (word(command)) } " " (untrusted(command.parameters.get("name").map_or("", String::as_str))) }
                            span class="soft" { (command.state().as_str_name().trim_start_matches("COMMAND_STATE_").to_lowercase())
                                @if let Some(at) = command.finished_at.or(command.issued_at) { " " (super::format::ago(&at, ctx.now)) }
                                ", by " (untrusted(&command.actor))
                            } }
                        @if !text.is_empty() { pre tabindex="0" { (clean_lines(text)) } }
                    }
                }
            }
        }
    }
}

fn word(command: &CommandInfo) -> String {
    let name = command.r#type().as_str_name().trim_start_matches("NODE_COMMAND_TYPE_");
    name.to_lowercase().replace('_', "-")
}

/// Sanitizes command output while keeping its line breaks.
fn clean_lines(text: &str) -> String {
    text.lines().map(clean).collect::<Vec<_>>().join("\n")
}
