use std::fmt::Write as _;

use maud::{Markup, html};
use navarch_fleet::{EventKind, GpuIncident, LogTime, Node, SchedulingState};
use navarch_proto::api::{
    CommandInfo, GetNodeMetricsResponse, GpuIncidentKind, GpuInfo, GpuMetrics,
};

use super::{
    attention::why,
    chart::bar,
    form::{action_form, fieldset},
    format::{clean, in_query, money, node_url, pool_url, since, untrusted},
    lifecycle,
    page::{PageContext, lasting, page, recent_events},
    square::Square,
};

/// The width of the seven-day fault timeline, in units of ten minutes.
const WEEK_UNITS: u64 = 1_008;
const UNIT_MS: u64 = 600_000;
/// The full scale of the power bar, which is about the maximum draw of a current GPU.
const MAX_WATTS: i32 = 700;

pub(super) fn node(ctx: &PageContext, node: &Node, metrics: &GetNodeMetricsResponse) -> Markup {
    let id = node.id.as_str();
    let square = Square::of(node, ctx);
    let pool = node.pool.as_ref().map(|pool| pool.as_str());
    let main = html! {
        div class="head of-one" id="head" data-live {
            // The script does not refresh `head` while its form is in use, but still refreshes this
            // nested part.
            div id="state" data-live {
                nav class="crumbs" aria-label="Breadcrumb" {
                    a href="/ui/" { "Fleet" }
                    @if let Some(pool) = pool { " / " a href=(pool_url(pool)) { (untrusted(pool)) } }
                    " / " (untrusted(if node.zone.is_empty() { &node.region } else { &node.zone }))
                }
                div class="title" {
                    (square.alone()) h1 { (untrusted(id)) }
                    @if square != Square::Draining && !node.is_gone() {
                        span class=(if square < Square::Draining { "pill bad" } else { "pill" }) { (square.word()) }
                    }
                    @if node.is_gone() { span class="pill" { "terminated" } }
                    @if let SchedulingState::Draining(drain) = node.administrative {
                        span class="pill" { @if drain.drained { "drained" } @else { "draining" } }
                    }
                }
                p class="why" { (condition(ctx, node, square)) }
            }
            @if !node.is_gone() { (actions(ctx, node)) }
        }
        (gpus(ctx, node, metrics))
        div class="columns" {
            div {
                (lifecycle::cards(ctx, node))
                section class="card" id="news" data-live {
                    header { h2 { "Recent events" } span { "for this node" } }
                    (recent_events(ctx, &format!("node/{id}"), 12))
                    p class="more" { a href=(format!("/ui/journal?subject=node%2F{}", in_query(id))) { "All events" } }
                }
                (commands(ctx, id))
            }
            (facts(ctx, node))
        }
    };
    page(ctx, id, "/ui/", &main)
}

/// Describes whether the node accepts work, and if not, why.
fn condition(ctx: &PageContext, node: &Node, square: Square) -> Markup {
    let held = node.scheduler.as_ref().map_or("", |status| &status.cordoned_by_others);
    let is_replaced = ctx.fleet.instance_of(node).is_some_and(|one| one.replaced_by.is_some());
    html! {
        @if node.is_gone() { "The node accepts no work." }
        @else if square.is_trouble() { (why(node, ctx)) }
        @else if square == Square::Spare { "The node is a standby spare, and accepts work only when its pool needs another node." }
        @else {
            @if held.is_empty() { "The node accepts work." }
            @else { "The node accepts no new work, because it is cordoned in the scheduler: " (untrusted(held)) "." }
            @if is_replaced { " A replacement has been requested." }
        }
        @if !node.is_gone() && !node.health.latched { (cleared_verdict(ctx, node)) }
    }
}

/// Shows the verdict that the node's last uncordon cleared. A fault such as an XID is reported only
/// once, so later healthy reports do not prove that it is gone.
fn cleared_verdict(ctx: &PageContext, node: &Node) -> Markup {
    let (subject, scope) = (format!("node/{}", node.id), ctx.principal.scope());
    let uncordons = ctx.fleet.events_since(0, usize::MAX).filter(|event| {
        event.kind == EventKind::NodeUncordoned.as_str()
            && event.subject == subject
            && scope.has(&event.pool)
    });
    let Some(event) = uncordons.last() else { return Markup::default() };
    let at = LogTime::from_ms(event.time.as_ref().map_or(0, navarch_proto::timestamp::to_unix_ms));
    html! {
        @if let Some(rule) = event.changes.iter().find(|change| change.field == "rule") {
            " " span class="warn" {
                "The node's unhealthy status (" (untrusted(&rule.before)) ") was cleared by " (untrusted(&event.actor)) " " (since(at, ctx.now)) " ago."
            }
        }
    }
}

fn actions(ctx: &PageContext, node: &Node) -> Markup {
    let id = node.id.as_str();
    let is_active = matches!(node.administrative, SchedulingState::Active) && !node.health.latched;
    // A fault or an operation also cordons a node, and a cordon then puts it into maintenance.
    let can_hold =
        ctx.fleet.has_operations() && node.operator_hold().is_none() && node.spare_since.is_none();
    let reason = html! { input name="reason" required maxlength="500" autocomplete="off" placeholder="Reason, recorded in the event log"; };
    html! {
        section class="card acts" id="acts" {
            (action_form(ctx, "act", &node_url(id), &html! { label { "Actions" (reason) } }))
            (fieldset(ctx, &html! {
                div class="buttons" {
                    @if is_active || can_hold { button form="act" name="do" value="cordon" { "Cordon" } }
                    @if !is_active { button form="act" name="do" value="uncordon" { "Uncordon" } }
                    button form="act" name="do" value="drain" { "Drain" }
                    @if node.instance_id.is_some() { details {
                        summary class="main" { "Replace now" }
                        (action_form(ctx, "replace", &node_url(id), &html! {
                            label { "Reason for replacing" (reason) }
                            label class="check" { input type="checkbox" name="sure" value="yes" required; " Yes, terminate any job running on this node" }
                            button class="main" name="do" value="replace" { "Replace " (untrusted(id)) }
                        }))
                    } }
                }
            }))
        }
    }
}

fn gpus(ctx: &PageContext, node: &Node, metrics: &GetNodeMetricsResponse) -> Markup {
    let known = metrics.metrics.clone().unwrap_or_default().gpu_metrics;
    let at = metrics
        .reported_at
        .as_ref()
        .map(|at| LogTime::from_ms(navarch_proto::timestamp::to_unix_ms(at)));
    let inventory = node.inventory();
    html! {
        section class="card" id="gpus" data-live {
            header { h2 { "GPUs" } span { @match at {
                Some(at) => { "as of " (since(at, ctx.now)) " ago" },
                None => "no metrics reported",
            } } }
            @if inventory.gpus.is_empty() { p class="more soft" { "The agent found no GPUs." } } @else {
                table class="gpus" {
                    thead { tr {
                        @for name in ["GPU", "Temperature", "Power", "Utilization", "Memory", "Faults"] { th scope="col" { (name) } }
                        th scope="col" { "Last 7 days" }
                    } }
                    tbody { @for gpu in &inventory.gpus {
                        @let own = known.iter().find(|one| one.gpu_index == gpu.index);
                        (row(gpu, own, &Week::of(ctx, &gpu.uuid), ctx.now))
                    } }
                }
                div class="legend" {
                    span { "Last 7 days:" }
                    @for (class, word) in [("xid", "XID"), ("heat", "thermal"), ("fixed", "other fault")] {
                        span { svg class="tick" viewBox="0 0 4 14" aria-hidden="true" { path class=(class) d="M2 0v14" {} } (word) }
                    }
                }
            }
        }
    }
}

fn row(gpu: &GpuInfo, gpu_metrics: Option<&GpuMetrics>, week: &Week, now: LogTime) -> Markup {
    let cell = |name: &str, text: Option<(String, &str, i64)>| {
        html! { td data-l=(name) { @match text {
            Some((text, unit, percent)) => { (text) " " span class="unit" { (unit) } (bar(u32::try_from(percent.max(0)).unwrap_or(100))) },
            None => span class="faint" { "unknown" },
        } } }
    };
    let percent_of = |part: i64, whole: i64| (part * 100).checked_div(whole).unwrap_or(0);
    html! {
        tr class=[(week.faults > 0).then_some("hot")] {
            th scope="row" title=(clean(&gpu.uuid)) { (gpu.index) }
            (cell("Temperature", gpu_metrics.and_then(GpuMetrics::known_temperature).map(|degrees| (degrees.to_string(), "°C", degrees.into()))))
            (cell("Power", gpu_metrics.and_then(GpuMetrics::known_power_usage).map(|watts| (watts.to_string(), "W", percent_of(watts.into(), MAX_WATTS.into())))))
            (cell("Utilization", gpu_metrics.and_then(GpuMetrics::known_utilization).map(|percent| (format!("{percent:.0}"), "%", percent_from(percent)))))
            (cell("Memory", gpu_metrics.and_then(GpuMetrics::known_memory_used).map(|used| (format!("{}", used >> 30), "GiB", percent_of(used, gpu.memory_total)))))
            td data-l="Faults" { @if week.faults > 0 { b class="bad" { (week.faults) } } @else { span class="faint" { "none" } } }
            td class="week full" { (week.picture(now)) }
        }
    }
}

#[allow(clippy::cast_possible_truncation, reason = "the value is a percentage")]
fn percent_from(percent: f64) -> i64 {
    percent.round() as i64
}

/// A GPU's faults over the last seven days: their count, and an SVG path for each category.
#[derive(Default)]
struct Week {
    faults: u32,
    xid: String,
    heat: String,
    other: String,
}

impl Week {
    /// Collects a GPU's faults. As in `navarch gpu history`, a scoped token sees only faults since
    /// the node joined its pool.
    fn of(ctx: &PageContext, gpu: &str) -> Self {
        let mut week = Self::default();
        let sees_all = ctx.principal.scope().is_all();
        let is_shown = |one: &&GpuIncident| {
            let node = ctx.fleet.node(&one.node_id);
            one.kind == GpuIncidentKind::Fault
                && (sees_all || node.is_some_and(|node| one.at >= node.pool_since))
        };
        let record = ctx.fleet.gpu_record(gpu);
        for incident in record.map_or(&[][..], |one| one.incidents()).iter().filter(is_shown) {
            let ago = ctx.now.as_ms().saturating_sub(incident.last_at.as_ms()) / UNIT_MS;
            if ago >= WEEK_UNITS {
                continue;
            }
            let (x, text) = (WEEK_UNITS - ago, incident.text.to_lowercase());
            let path = if text.contains("xid") {
                &mut week.xid
            } else if text.contains("temperature") || text.contains("thermal") {
                &mut week.heat
            } else {
                &mut week.other
            };
            let _ = write!(path, "M{x} 1v20");
            week.faults = week.faults.saturating_add(incident.count);
        }
        week
    }

    fn picture(&self, now: LogTime) -> Markup {
        let midnight = now.as_ms() % 86_400_000 / UNIT_MS;
        let mut days = String::new();
        for day in 0..7 {
            let _ = write!(days, "M{} 2V22", WEEK_UNITS.saturating_sub(midnight + day * 144));
        }
        html! {
            svg viewBox="0 0 1008 22" preserveAspectRatio="none" role="img" aria-label=(format!("Last 7 days: {} faults", self.faults)) {
                path class="days" d={ (days) "M0 21.5H1008" } {}
                path class="fixed" d=(self.other) {} path class="heat" d=(self.heat) {} path class="xid" d=(self.xid) {}
            }
        }
    }
}

fn facts(ctx: &PageContext, node: &Node) -> Markup {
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
                dt { "Type" } dd { (untrusted(&node.instance_type)) @if let Some(gpu) = gpu { ", " (inventory.gpus.len()) " × " (untrusted(&gpu.name)) } }
                @if let Some(instance) = instance {
                    dt { "Cost" } dd { @if instance.price_per_hour > 0.0 { (money(instance.price_per_hour)) " per hour" } @else { "unknown" } }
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

fn commands(ctx: &PageContext, id: &str) -> Markup {
    let commands: Vec<CommandInfo> =
        ctx.fleet.commands_of(id).iter().rev().take(10).map(|one| one.to_info()).collect();
    html! {
        @if !commands.is_empty() {
            section class="card" id="commands" data-live {
                header { h2 { "Commands" } }
                @for command in &commands {
                    @let text = if command.output.is_empty() { &command.error } else { &command.output };
                    div class="command" {
                        p { b { (word(command)) } span class="soft" { (command.state().as_str_name().trim_start_matches("COMMAND_STATE_").to_lowercase()) } }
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
