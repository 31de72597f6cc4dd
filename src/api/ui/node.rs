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
    page::{Seen, lasting, news, page},
    square::Square,
    words::{clean, foreign, in_query, money, node_url, pool_url, since},
};

/// The picture of a week: a unit is ten minutes.
const WEEK_UNITS: u64 = 1_008;
const UNIT_MS: u64 = 600_000;
/// What a GPU of today draws at most, for the length of a bar.
const MOST_WATTS: i32 = 700;

pub(super) fn node(seen: &Seen, node: &Node, figures: &GetNodeMetricsResponse) -> Markup {
    let id = node.id.as_str();
    let square = Square::of(node, seen);
    let pool = node.pool.as_ref().map(|pool| pool.as_str());
    let main = html! {
        div class="head of-one" id="head" data-live {
            // The script skips `head` while its form is in use, and still updates this part.
            div id="state" data-live {
                nav class="crumbs" aria-label="Where" {
                    a href="/ui/" { "Fleet" }
                    @if let Some(pool) = pool { " / " a href=(pool_url(pool)) { (foreign(pool)) } }
                    " / " (foreign(if node.zone.is_empty() { &node.region } else { &node.zone }))
                }
                div class="title" {
                    (square.alone()) h1 { (foreign(id)) }
                    @if square != Square::Draining && !node.is_gone() {
                        span class=(if square < Square::Draining { "pill bad" } else { "pill" }) { (square.word()) }
                    }
                    @if node.is_gone() { span class="pill" { "its machine is gone" } }
                    @if let SchedulingState::Draining(drain) = node.administrative {
                        span class="pill" { @if drain.drained { "drained" } @else { "draining" } }
                    }
                }
                p class="why" { (condition(seen, node, square)) }
            }
            @if !node.is_gone() { (actions(seen, node)) }
        }
        (gpus(seen, node, figures))
        div class="columns" {
            div {
                section class="card" id="news" data-live {
                    header { h2 { "Journal" } span { "about this node" } }
                    (news(seen, &format!("node/{id}"), 12))
                    p class="more" { a href=(format!("/ui/journal?subject=node%2F{}", in_query(id))) { "All of it" } }
                }
                (commands(seen, id))
            }
            (facts(seen, node))
        }
    };
    page(seen, (id, "/ui/"), &main)
}

/// Says whether the node takes work, and if not, why.
fn condition(seen: &Seen, node: &Node, square: Square) -> Markup {
    let held = node.scheduler.as_ref().map_or("", |status| &status.cordoned_by_others);
    let is_replaced = seen.fleet.instance_of(node).is_some_and(|one| one.replaced_by.is_some());
    html! {
        @if node.is_gone() { "It takes no work." }
        @else if square.is_trouble() { (why(node, seen)) }
        @else if square == Square::Spare { "It is a spare, and takes work when its pool lacks a node." }
        @else {
            @if held.is_empty() { "It takes work." }
            @else { "It takes no new work, because it is cordoned in the scheduler: " (foreign(held)) "." }
            @if is_replaced { " Its replacement is ordered." }
        }
        @if !node.is_gone() && !node.health.latched { (cleared_verdict(seen, node)) }
    }
}

/// Names the verdict that the node's last uncordon cleared. A fault such as an XID is reported only
/// once, so the healthy reports that follow do not show that it is gone.
fn cleared_verdict(seen: &Seen, node: &Node) -> Markup {
    let (subject, scope) = (format!("node/{}", node.id), seen.principal.scope());
    let uncordons = seen.fleet.events_since(0, usize::MAX).filter(|event| {
        event.kind == EventKind::NodeUncordoned.as_str()
            && event.subject == subject
            && scope.has(&event.pool)
    });
    let Some(event) = uncordons.last() else { return Markup::default() };
    let at = LogTime::from_ms(event.time.as_ref().map_or(0, navarch_proto::timestamp::to_unix_ms));
    html! {
        @if let Some(rule) = event.changes.iter().find(|change| change.field == "rule") {
            " " span class="warn" {
                "Its unhealthy verdict (" (foreign(&rule.before)) ") was cleared by " (foreign(&event.actor)) " " (since(at, seen.now)) " ago."
            }
        }
    }
}

fn actions(seen: &Seen, node: &Node) -> Markup {
    let id = node.id.as_str();
    let is_active = matches!(node.administrative, SchedulingState::Active) && !node.health.latched;
    let reason = html! { input name="reason" required maxlength="500" autocomplete="off" placeholder="Why? The journal keeps it"; };
    html! {
        section class="card acts" id="acts" {
            (action_form(seen, ("act", &node_url(id)), &html! { label { "Do something about it" (reason) } }))
            (fieldset(seen, &html! {
                div class="buttons" {
                    @if is_active { button form="act" name="do" value="cordon" { "Cordon" } }
                    @else { button form="act" name="do" value="uncordon" { "Uncordon" } }
                    button form="act" name="do" value="drain" { "Drain" }
                    details {
                        summary class="main" { "Replace now" }
                        (action_form(seen, ("replace", &node_url(id)), &html! {
                            label { "Why replace it?" (reason) }
                            label class="check" { input type="checkbox" name="sure" value="yes" required; " Yes, end the job that runs here" }
                            button class="main" name="do" value="replace" { "Replace " (foreign(id)) }
                        }))
                    }
                }
            }))
        }
    }
}

fn gpus(seen: &Seen, node: &Node, figures: &GetNodeMetricsResponse) -> Markup {
    let known = figures.metrics.clone().unwrap_or_default().gpu_metrics;
    let at = figures
        .reported_at
        .as_ref()
        .map(|at| LogTime::from_ms(navarch_proto::timestamp::to_unix_ms(at)));
    let inventory = node.inventory();
    html! {
        section class="card" id="gpus" data-live {
            header { h2 { "GPUs" } span { @match at {
                Some(at) => { "as of " (since(at, seen.now)) " ago" },
                None => "nobody told how they are",
            } } }
            @if inventory.gpus.is_empty() { p class="more soft" { "The agent found none." } } @else {
                table class="gpus" {
                    thead { tr {
                        @for name in ["GPU", "Heat", "Power", "Use", "Memory", "Faults"] { th scope="col" { (name) } }
                        th scope="col" { "Last 7 days" }
                    } }
                    tbody { @for gpu in &inventory.gpus {
                        @let own = known.iter().find(|one| one.gpu_index == gpu.index);
                        (row(gpu, own, &Week::of(seen, &gpu.uuid), seen.now))
                    } }
                }
                div class="legend" {
                    span { "Last 7 days:" }
                    @for (class, word) in [("xid", "XID"), ("heat", "heat"), ("fixed", "another fault")] {
                        span { svg class="tick" viewBox="0 0 4 14" aria-hidden="true" { path class=(class) d="M2 0v14" {} } (word) }
                    }
                }
            }
        }
    }
}

fn row(gpu: &GpuInfo, own: Option<&GpuMetrics>, week: &Week, now: LogTime) -> Markup {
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
            (cell("Heat", own.and_then(GpuMetrics::known_temperature).map(|degrees| (degrees.to_string(), "°C", degrees.into()))))
            (cell("Power", own.and_then(GpuMetrics::known_power_usage).map(|watts| (watts.to_string(), "W", percent_of(watts.into(), MOST_WATTS.into())))))
            (cell("Use", own.and_then(GpuMetrics::known_utilization).map(|percent| (format!("{percent:.0}"), "%", percent_from(percent)))))
            (cell("Memory", own.and_then(GpuMetrics::known_memory_used).map(|used| (format!("{}", used >> 30), "GiB", percent_of(used, gpu.memory_total)))))
            td data-l="Faults" { @if week.faults > 0 { b class="bad" { (week.faults) } } @else { span class="faint" { "none" } } }
            td class="week full" { (week.picture(now)) }
        }
    }
}

#[allow(clippy::cast_possible_truncation, reason = "it is a percentage")]
fn percent_from(percent: f64) -> i64 {
    percent.round() as i64
}

/// What happened to a GPU within seven days.
#[derive(Default)]
struct Week {
    faults: u32,
    xid: String,
    heat: String,
    other: String,
}

impl Week {
    /// Whoever may not see all pools sees what happened since its node came to his, as in `navarch gpu history`.
    fn of(seen: &Seen, gpu: &str) -> Self {
        let mut week = Self::default();
        let sees_all = seen.principal.scope().is_all();
        let is_shown = |one: &&GpuIncident| {
            let node = seen.fleet.node(&one.node_id);
            one.kind == GpuIncidentKind::Fault
                && (sees_all || node.is_some_and(|node| one.at >= node.pool_since))
        };
        let record = seen.fleet.gpu_record(gpu);
        for incident in record.map_or(&[][..], |one| one.incidents()).iter().filter(is_shown) {
            let ago = seen.now.as_ms().saturating_sub(incident.last_at.as_ms()) / UNIT_MS;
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

fn facts(seen: &Seen, node: &Node) -> Markup {
    let inventory = node.inventory();
    let metadata = inventory.metadata.unwrap_or_default();
    let instance = seen.fleet.instance_of(node);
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
                dt { "Type" } dd { (foreign(&node.instance_type)) @if let Some(gpu) = gpu { ", " (inventory.gpus.len()) " × " (foreign(&gpu.name)) } }
                @if let Some(instance) = instance {
                    dt { "Costs" } dd { (money(instance.price_per_hour)) " an hour" }
                    dt { "Rented" } dd { (lasting(instance.rented_from(), seen.now)) " from " (foreign(instance.provider.as_str())) }
                    dt { "Instance" } dd { code { (clean(instance.id.as_str())) } }
                }
                dt { "Host" } dd { (foreign(&metadata.hostname)) " " (foreign(&metadata.internal_ip)) }
                @if let Some(gpu) = gpu { dt { "Driver" } dd { (foreign(&gpu.driver_version)) ", CUDA " (foreign(&gpu.cuda_version)) } }
                dt { "Kernel" } dd { (foreign(&metadata.kernel_version)) }
                dt { "Heartbeat" } dd { (since(seen.heard_at(node), seen.now)) " ago" }
                @if !labels.is_empty() { dt { "Labels" } dd { (foreign(&labels.join(", "))) } }
            }
        }
    }
}

fn commands(seen: &Seen, id: &str) -> Markup {
    let commands: Vec<CommandInfo> =
        seen.fleet.commands_of(id).iter().rev().take(10).map(|one| one.to_info()).collect();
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

/// The output of a command keeps its lines.
fn clean_lines(text: &str) -> String {
    text.lines().map(clean).collect::<Vec<_>>().join("\n")
}
