use std::{collections::BTreeMap, sync::Arc};

use maud::{Html, html};
use navarch_fleet::{LogTime, Node, NodeState, Pool, dollars};
use navarch_proto::api::ListReplicasResponse;
use serde::Deserialize;

use super::{
    attention,
    chart::chart,
    format::{counted, money, number, pool_url, untrusted},
    page::{PageContext, page, page_with_problems, recent_events},
    replicas::{leadership, redundancy_line},
    square::{Square, band, is_booting, unit},
};
use crate::{problem_list::ProblemList, unpriced::HourlyCost};

/// The query parameters of the fleet page.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct FleetParams {
    pub(super) by: String,
    pub(super) only: String,
    pub(super) find: String,
}

/// Node or instance ids with their status squares (the colored cells of the fleet map), grouped by
/// zone.
type Zones = BTreeMap<String, Vec<(String, Square)>>;

pub(super) fn fleet(ctx: &PageContext, params: &FleetParams, group: &ListReplicasResponse) -> Html {
    let problems = ProblemList::of(&ctx.fleet, &ctx.principal.scope(), group, ctx.now);
    if ctx.fleet.pools().next().is_none() && ctx.fleet.node_count() == 0 && problems.all.is_empty()
    {
        return empty(ctx, group);
    }
    let title = attention::title(ctx, &problems);
    let main = html! {
        div class="head" id="head" data-live {
            div { h1 { (title) } p { (sentence(ctx, group)) " " (redundancy_line(group)) } }
        }
        (super::problems::card(ctx, &problems, params.only == "trouble"))
        div class="totals-row" { div id="totals" data-live { (key_metrics(ctx)) } (super::pause::button(ctx)) }
        (super::rollouts::cards(ctx, None))
        div class="columns fleet" {
            (machines(ctx, params))
            div {
                (attention::out_of_service(ctx, &problems))
                section class="card" id="news" data-live {
                    header { h2 { "Recent events" } }
                    (recent_events(ctx, "", 6))
                    p class="more" { a href="/ui/journal" { "All events" } }
                }
            }
        }
    };
    page_with_problems(ctx, &title, "/ui/", &main, &problems.all)
}

fn sentence(ctx: &PageContext, group: &ListReplicasResponse) -> String {
    let counts = ctx.counts(ctx.fleet.nodes());
    format!(
        "{} of {} nodes are in service{}, and {}.",
        number(counts.count(NodeState::is_in_service).into()),
        number(counts.total().into()),
        counts.others(),
        leadership(group)
    )
}

fn key_metrics(ctx: &PageContext) -> Html {
    let there = || ctx.fleet.nodes().filter(|node| !node.is_gone());
    let gpus = |only_serving: bool| -> u64 {
        let wanted = there().filter(|node| !only_serving || ctx.state(node).is_in_service());
        wanted.map(|node| u64::from(node.gpu_count)).sum()
    };
    let reported: Vec<u64> =
        there().filter_map(|node| ctx.utilization(node)).map(u64::from).collect();
    let busy = reported.iter().sum::<u64>().checked_div(reported.len() as u64);
    let cost = HourlyCost::of_fleet(&ctx.fleet);
    let month = (ctx.now.first_day_of_month(), ctx.now.day());
    let next_month = LogTime::of_day(LogTime::of_day(month.0 + 31).first_day_of_month());
    let hours_left = (next_month.as_ms().saturating_sub(ctx.now.as_ms())) as f64 / 3.6e6;
    let spent = dollars(ctx.fleet.spending(month, ctx.now).values().sum());
    html! {
        dl class="stats" {
            div { dt { "GPUs in service" } dd { b { (number(gpus(true))) } " of " (number(gpus(false))) } }
            div { dt { "Utilization" } dd { b { @match busy {
                Some(busy) => { (busy) " %" },
                None => span class="faint" { "not reported" },
            } } } }
            div { dt { "Cost per hour" } dd { b { @if cost.is_unknown() { "unknown" } @else { (money(cost.dollars)) } }
                @if let Some(caveat) = cost.caveat() { " " span class="faint" { (caveat) } } } }
            div { dt { "Cost this month" } dd { @if cost.is_unknown() && spent <= 0.0 { b { "unknown" } } @else { b { (money(spent)) } " " span title="Projected total for the month at the current cost per hour" { "heading for " (money(spent + cost.dollars * hours_left)) } }
                @if let Some(caveat) = cost.caveat() { " " span class="faint" { (caveat) } } } }
        }
    }
}

fn machines(ctx: &PageContext, params: &FleetParams) -> Html {
    let unit = unit(ctx.fleet.node_count());
    let view = |by: &str, only: &str, name: &str| {
        let is_current = (params.by == by && params.only == only).then_some("true");
        let href = match (by, only) {
            ("", "") => "/ui/".to_owned(),
            ("", only) => format!("/ui/?only={only}"),
            (by, _) => format!("/ui/?by={by}"),
        };
        html! { a href=(href) aria-current=[is_current] { (name) } }
    };
    html! {
        section class="card" id="machines" data-live {
            header {
                h2 { "Nodes" }
                span { "nodes per square: " @if unit == 1 { "1" } @else { (number(unit as u64)) } }
                a class="skip" href="#news" { "Skip the nodes" }
                nav class="views" aria-label="View" {
                    (view("", "", "By pool")) (view("zone", "", "By zone")) (view("rack", "", "By rack")) (view("", "trouble", "Problems only"))
                }
            }
            @if params.by == "zone" { (groups(&by_zone(ctx), "unknown zone", unit)) }
            @else if params.by == "rack" { (groups(&by_rack(ctx), "unknown rack", unit)) } @else {
                @for pool in ctx.fleet.pools() { (one_pool(ctx, pool, params, unit)) }
                (standalone(ctx, params, unit))
            }
            (legend())
        }
    }
}

/// Returns the status squares of a pool's nodes and booting instances, grouped by zone.
pub(super) fn zones(ctx: &PageContext, pool: &str, only_trouble: bool) -> Zones {
    let mut zones = of_nodes(ctx, ctx.fleet.nodes_in_pool(pool), only_trouble);
    if !only_trouble {
        for instance in ctx.fleet.instances_in_pool(pool).filter(|one| is_booting(&ctx.fleet, one))
        {
            let zone = zone_of(instance.provider.as_str(), &instance.region, &instance.zone);
            zones.entry(zone).or_default().push((instance.id.to_string(), Square::Booting));
        }
    }
    zones
}

/// Returns the status squares of nodes that have no pool or whose pool is not configured.
fn zones_of_standalone(ctx: &PageContext, only_trouble: bool) -> Zones {
    let is_alone = |node: &&Arc<Node>| {
        node.pool.as_ref().is_none_or(|pool| ctx.fleet.pool(pool.as_str()).is_none())
    };
    of_nodes(ctx, ctx.fleet.nodes().filter(is_alone), only_trouble)
}

fn of_nodes<'a>(
    ctx: &PageContext,
    nodes: impl Iterator<Item = &'a Arc<Node>>,
    only_trouble: bool,
) -> Zones {
    let mut zones = Zones::new();
    for node in nodes.filter(|node| !node.is_gone()) {
        let square = ctx.square(node);
        if !only_trouble || square.is_trouble() {
            zones
                .entry(zone_of(&node.provider, &node.region, &node.zone))
                .or_default()
                .push((node.id.to_string(), square));
        }
    }
    zones
}

fn zone_of(provider: &str, region: &str, zone: &str) -> String {
    let location = if zone.is_empty() { region } else { zone };
    [provider, location]
        .iter()
        .filter(|part| !part.is_empty())
        .copied()
        .collect::<Vec<_>>()
        .join(" / ")
}

pub(super) fn bands(
    zones: impl IntoIterator<Item = (String, Vec<(String, Square)>)>,
    unit: usize,
    wanted: u32,
) -> Html {
    html! {
        div class="zones" {
            @for (zone, squares) in zones {
                div { @if !zone.is_empty() { p class="zone" { (untrusted(&zone)) } } (band(&zone, &squares, unit)) }
            }
            @if wanted > 0 {
                div { p class="zone" { "not launched yet" } div class="sq" role="img" aria-label=(format!("{wanted} nodes are not launched yet")) {
                    @for _ in 0..(wanted as usize).div_ceil(unit).min(200) { i class="w" {} }
                } }
            }
        }
    }
}

fn one_pool(ctx: &PageContext, pool: &Pool, params: &FleetParams, unit: usize) -> Html {
    let name = pool.name.as_str();
    let only_trouble = params.only == "trouble";
    let zones = zones(ctx, name, only_trouble);
    if only_trouble && zones.is_empty() {
        return Html::default();
    }
    let (size, wanted) = ctx.fleet.pool_size(pool);
    let short = wanted.saturating_sub(size);
    let spec = ctx.fleet.pool_spec(name);
    let nodes = ctx.counts(ctx.fleet.nodes_in_pool(name));
    let serving = nodes.count(NodeState::is_in_service);
    let is_short = serving < pool.target || nodes.count(NodeState::is_out_of_service) > 0;
    let cost = HourlyCost::of_pool(&ctx.fleet, name);
    html! {
        section class="pool" {
            div class="name" {
                h3 { a href=(pool_url(name)) { (untrusted(name)) } }
                p class="size" { b class=[is_short.then_some("warn")] { (number(serving.into())) } " of " (number(nodes.total().into())) " in service" }
                @if let Some(spec) = spec { p class="soft" { (untrusted(&spec.instance_type)) } }
            }
            div {
                (bands(zones, unit, if only_trouble { 0 } else { short }))
                p { (state_of(ctx, pool, short)) }
            }
            div class="day" {
                p { "last 24 hours" }
                (chart(&ctx.api.pool_history(name)))
                p class="sums" {
                    span { @match ctx.api.pool_utilization(name) {
                        Some(busy) => { b { (busy) " %" } " utilization" },
                        None => span class="faint" { "utilization not reported" },
                    } }
                    span { b { @if cost.is_unknown() { "unknown cost" } @else { (money(cost.dollars)) } } " per hour"
                        @if let Some(caveat) = cost.caveat() { " (" (caveat) ")" } }
                }
            }
        }
    }
}

/// Renders the reason for a pool's current size.
pub(super) fn state_of(ctx: &PageContext, pool: &Pool, short: u32) -> Html {
    html! {
        @let out = ctx.counts(ctx.fleet.nodes_in_pool(pool.name.as_str())).count(NodeState::is_out_of_service);
        @if out > 0 { b class="warn" { (counted(out as usize, "node is", "nodes are")) " out of service. " } }
        @if ctx.fleet.is_paused(pool.name.as_str()) { b class="warn" { "Paused. " } }
        @if short > 0 && !pool.held_reason.is_empty() {
            b class="warn" { (counted(short as usize, "machine is", "machines are")) " missing. " } (untrusted(&pool.held_reason))
        } @else if let Some(demand) = &pool.demand {
            (untrusted(&demand.summary))
        } @else { (untrusted(&crate::sentences::sentence(match &*crate::pool_info::target_reason(pool, ctx.now) { "its minimum" => "the target is the pool's minimum", reason => reason }))) }
    }
}

/// Renders the section for nodes that belong to no pool.
fn standalone(ctx: &PageContext, params: &FleetParams, unit: usize) -> Html {
    let zones = zones_of_standalone(ctx, params.only == "trouble");
    if zones.is_empty() {
        return Html::default();
    }
    html! {
        section class="pool" {
            div class="name" { h3 { "standalone" } p class="soft" { "monitored, and terminated only if orphaned" } }
            div { (bands(zones, unit, 0)) }
        }
    }
}

fn by_zone(ctx: &PageContext) -> Zones {
    let mut all = Zones::new();
    let in_pools = ctx.fleet.pools().flat_map(|pool| zones(ctx, pool.name.as_str(), false));
    for (zone, squares) in in_pools.chain(zones_of_standalone(ctx, false)) {
        all.entry(zone).or_default().extend(squares);
    }
    all
}

/// Groups the nodes by their lowest switch, or else by their NVLink domain.
fn by_rack(ctx: &PageContext) -> Zones {
    let mut all = Zones::new();
    for node in ctx.fleet.nodes().filter(|node| !node.is_gone()) {
        let path = Some(node.path()).filter(|path| !path.is_empty());
        let rack = path.or(node.nvlink_domain()).unwrap_or_default();
        all.entry(rack.to_owned()).or_default().push((node.id.to_string(), ctx.square(node)));
    }
    all
}

fn groups(all: &Zones, unknown: &str, unit: usize) -> Html {
    html! {
        @for (zone, squares) in all {
            section class="pool" {
                div class="name" { h3 { (untrusted(if zone.is_empty() { unknown } else { zone })) } p class="size" { b { (number(squares.len() as u64)) } } }
                div { (band(zone, squares, unit)) }
            }
        }
    }
}

fn legend() -> Html {
    let entry = |letters: &[&str], word: &str| {
        html! { span { span class="sq" { @for letter in letters { i class=(letter) {} } } (word) } }
    };
    html! {
        div class="legend" aria-hidden="true" {
            span { "idle" span class="sq" { i class="a" {} i class="b" {} i class="c" {} i class="d" {} } "busy" }
            (entry(&["u"], "utilization unknown")) (entry(&["n"], "booting")) (entry(&["r"], "spare")) (entry(&["k"], "cordoned")) (entry(&["h"], "draining")) (entry(&["o"], "degraded"))
            (entry(&["s"], "silent")) (entry(&["x"], "unhealthy")) (entry(&["w"], "not launched yet"))
        }
    }
}

/// Renders the getting-started page for a fleet without pools or nodes.
fn empty(ctx: &PageContext, group: &ListReplicasResponse) -> Html {
    let file = "providers:\n  cloud: {type: lambda, region: us-east-1}\npools:\n  training:\n    provider: cloud\n    \
                instance_type: h100-8x\n    ssh_keys: [ops]\n    min_nodes: 1\n    max_nodes: 4";
    let main = html! {
        div class="head" id="head" data-live {
            div {
                h1 { "No pools yet" }
                p { "A pool defines which instances to run, and how many." }
                p { "Group: " (leadership(group)) ". " (redundancy_line(group)) }
            }
        }
        section class="card" {
            header { h2 { "Create your first pool" } }
            ol class="steps" {
                li { "Define your first node pool in the configuration file " code { "fleet.yaml" } ":" pre { (file) } }
                li { "Preview the changes, then apply them:" pre { "navarch apply -f fleet.yaml --dry-run\nnavarch apply -f fleet.yaml" } }
            }
        }
    };
    page(ctx, "No pools yet", "/ui/", &main)
}
