use std::{collections::BTreeMap, sync::Arc};

use maud::{Markup, html};
use navarch_fleet::{Node, Pool, dollars};
use navarch_proto::api::ListReplicasResponse;
use serde::Deserialize;

use super::{
    attention,
    chart::chart,
    page::{Seen, news, page},
    replicas::{leadership, redundancy_line},
    square::{Square, band, is_booting, unit},
    words::{counted, foreign, money, number, pool_url},
};
use crate::metrics::pool_history::busy;

/// What the address of the fleet's page may say.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct Look {
    pub(super) by: String,
    pub(super) only: String,
    pub(super) find: String,
}

/// Squares of a group of machines, by zone.
type Zones = BTreeMap<String, Vec<(String, Square)>>;

pub(super) fn fleet(seen: &Seen, look: &Look, group: &ListReplicasResponse) -> Markup {
    if seen.fleet.pools().next().is_none() && seen.fleet.node_count() == 0 {
        return empty(seen, group);
    }
    let wants = attention::wants(seen, group);
    let title = match wants.0.len() + wants.1 {
        0 => "All is well".to_owned(),
        count => format!("{} your attention", counted(count, "thing wants", "things want")),
    };
    let main = html! {
        div class="head" id="head" data-live {
            div { h1 { (title) } p { (sentence(seen, group)) " " (redundancy_line(group)) } }
            (figures(seen))
        }
        div class="columns fleet" {
            (attention::list(&wants, seen.now))
            (machines(seen, look))
            section class="card" id="news" data-live {
                header { h2 { "Journal" } }
                (news(seen, "", 6))
                p class="more" { a href="/ui/journal" { "All of it" } }
            }
        }
    };
    page(seen, (&title, "/ui/"), &main)
}

fn sentence(seen: &Seen, group: &ListReplicasResponse) -> String {
    let there: Vec<_> = seen.fleet.nodes().filter(|node| !node.is_gone()).collect();
    let serving =
        there.iter().filter(|node| matches!(seen.square(node), Square::Serving(_))).count();
    format!(
        "{} of {} machines take work, and {}.",
        number(serving as u64),
        number(there.len() as u64),
        leadership(group)
    )
}

fn figures(seen: &Seen) -> Markup {
    let there = || seen.fleet.nodes().filter(|node| !node.is_gone());
    let gpus = |only_serving: bool| -> u64 {
        let wanted =
            there().filter(|node| !only_serving || matches!(seen.square(node), Square::Serving(_)));
        wanted.map(|node| u64::from(node.gpu_count)).sum()
    };
    let told: Vec<u64> = there().filter_map(|node| seen.utilization(node)).map(u64::from).collect();
    let busy = told.iter().sum::<u64>().checked_div(told.len() as u64);
    let an_hour: f64 = seen.fleet.billed_instances().map(|one| one.price_per_hour).sum();
    let month = (seen.now.first_day_of_month(), seen.now.day());
    let spent = dollars(seen.fleet.spending(month, seen.now).values().sum());
    html! {
        dl class="figures" {
            div { dt { "GPUs at work" } dd { b { (number(gpus(true))) } " of " (number(gpus(false))) } }
            div { dt { "Busy" } dd { b { @match busy {
                Some(busy) => { (busy) " %" },
                None => span class="faint" { "not told" },
            } } } }
            div { dt { "An hour" } dd { b { (money(an_hour)) } } }
            div { dt { "This month" } dd { b { (money(spent)) } } }
        }
    }
}

fn machines(seen: &Seen, look: &Look) -> Markup {
    let unit = unit(seen.fleet.node_count());
    let view = |by: &str, only: &str, name: &str| {
        let is_current = (look.by == by && look.only == only).then_some("true");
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
                h2 { "Machines" }
                span { "one square is " @if unit == 1 { "one" } @else { (number(unit as u64)) } }
                a class="skip" href="#news" { "Skip the machines" }
                nav class="views" aria-label="View" {
                    (view("", "", "By pool")) (view("zone", "", "By zone")) (view("", "trouble", "Only trouble"))
                }
            }
            @if look.by == "zone" { (by_zone(seen, unit)) } @else {
                @for pool in seen.fleet.pools() { (one_pool(seen, pool, (look, unit))) }
                (standalone(seen, (look, unit)))
            }
            (legend())
        }
    }
}

/// The squares of a pool by zone.
pub(super) fn zones(seen: &Seen, pool: &str, only_trouble: bool) -> Zones {
    let mut zones = of_nodes(seen, seen.fleet.nodes_in_pool(pool), only_trouble);
    if !only_trouble {
        for instance in
            seen.fleet.instances_in_pool(pool).filter(|one| is_booting(&seen.fleet, one))
        {
            let zone = zone_of(instance.provider.as_str(), &instance.region, &instance.zone);
            zones.entry(zone).or_default().push((instance.id.to_string(), Square::Booting));
        }
    }
    zones
}

/// The squares of nodes that belong to no pool, or to one that the configuration does not have.
fn zones_of_standalone(seen: &Seen, only_trouble: bool) -> Zones {
    let is_alone = |node: &&Arc<Node>| {
        node.pool.as_ref().is_none_or(|pool| seen.fleet.pool(pool.as_str()).is_none())
    };
    of_nodes(seen, seen.fleet.nodes().filter(is_alone), only_trouble)
}

fn of_nodes<'a>(
    seen: &Seen,
    nodes: impl Iterator<Item = &'a Arc<Node>>,
    only_trouble: bool,
) -> Zones {
    let mut zones = Zones::new();
    for node in nodes.filter(|node| !node.is_gone()) {
        let square = seen.square(node);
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
    let place = if zone.is_empty() { region } else { zone };
    [provider, place]
        .iter()
        .filter(|part| !part.is_empty())
        .copied()
        .collect::<Vec<_>>()
        .join(" / ")
}

pub(super) fn bands(zones: &Zones, (unit, wanted): (usize, u32)) -> Markup {
    html! {
        div class="zones" {
            @for (zone, squares) in zones {
                div { @if !zone.is_empty() { p class="zone" { (foreign(zone)) } } (band(zone, squares, unit)) }
            }
            @if wanted > 0 {
                div { p class="zone" { "wanted" } div class="sq" role="img" aria-label=(format!("{wanted} machines are wanted")) {
                    @for _ in 0..(wanted as usize).div_ceil(unit).min(200) { i class="w" {} }
                } }
            }
        }
    }
}

fn one_pool(seen: &Seen, pool: &Pool, (look, unit): (&Look, usize)) -> Markup {
    let name = pool.name.as_str();
    let only_trouble = look.only == "trouble";
    let zones = zones(seen, name, only_trouble);
    if only_trouble && zones.is_empty() {
        return Markup::default();
    }
    let size = seen.fleet.pool_counts(name).size();
    let short = seen.fleet.wanted_size(pool).saturating_sub(size);
    let spec = seen.fleet.pool_spec(name);
    let an_hour: f64 = seen.fleet.billed_in_pool(name).map(|one| one.price_per_hour).sum();
    html! {
        section class="pool" {
            div class="name" {
                h3 { a href=(pool_url(name)) { (foreign(name)) } }
                p class="size" { b class=[(short > 0).then_some("warn")] { (number(size.into())) } " of " (number(seen.fleet.wanted_size(pool).into())) }
                @if let Some(spec) = spec { p class="soft" { (foreign(&spec.instance_type)) } }
            }
            div {
                (bands(&zones, (unit, if only_trouble { 0 } else { short })))
                p { (state_of(pool, short)) }
            }
            div class="day" {
                p { "last 24 hours" }
                (chart(&seen.api.day.of(&seen.api, name), false))
                p class="sums" {
                    span { @match busy(&seen.api, name) {
                        Some(busy) => { b { (busy) " %" } " busy" },
                        None => span class="faint" { "use not told" },
                    } }
                    span { b { (money(an_hour)) } " an hour" }
                }
            }
        }
    }
}

/// Why a pool has the size it has, in words.
pub(super) fn state_of(pool: &Pool, short: u32) -> Markup {
    html! {
        @if pool.paused { b class="warn" { "Paused. " } }
        @if short > 0 && !pool.held_reason.is_empty() {
            b class="warn" { (short) " short. " } (foreign(&pool.held_reason))
        } @else { (foreign(&pool.reason)) }
    }
}

/// Machines that belong to no pool.
fn standalone(seen: &Seen, (look, unit): (&Look, usize)) -> Markup {
    let zones = zones_of_standalone(seen, look.only == "trouble");
    if zones.is_empty() {
        return Markup::default();
    }
    html! {
        section class="pool" {
            div class="name" { h3 { "standalone" } p class="soft" { "watched, never ended" } }
            div { (bands(&zones, (unit, 0))) }
        }
    }
}

fn by_zone(seen: &Seen, unit: usize) -> Markup {
    let mut all = Zones::new();
    let in_pools = seen.fleet.pools().flat_map(|pool| zones(seen, pool.name.as_str(), false));
    for (zone, squares) in in_pools.chain(zones_of_standalone(seen, false)) {
        all.entry(zone).or_default().extend(squares);
    }
    html! {
        @for (zone, squares) in &all {
            section class="pool" {
                div class="name" { h3 { (foreign(if zone.is_empty() { "nowhere told" } else { zone })) } p class="size" { b { (number(squares.len() as u64)) } } }
                div { (band(zone, squares, unit)) }
            }
        }
    }
}

fn legend() -> Markup {
    let entry = |letters: &[&str], word: &str| {
        html! { span { span class="sq" { @for letter in letters { i class=(letter) {} } } (word) } }
    };
    html! {
        div class="legend" aria-hidden="true" {
            span { "idle" span class="sq" { i class="a" {} i class="b" {} i class="c" {} i class="d" {} } "busy" }
            (entry(&["u"], "utilization unknown")) (entry(&["n"], "booting")) (entry(&["r"], "spare")) (entry(&["k"], "cordoned")) (entry(&["h"], "draining")) (entry(&["o"], "degraded"))
            (entry(&["s"], "silent")) (entry(&["x"], "unhealthy")) (entry(&["w"], "wanted, not there yet"))
        }
    }
}

/// A group that has nothing to do yet.
fn empty(seen: &Seen, group: &ListReplicasResponse) -> Markup {
    let file = "providers:\n  cloud: {type: lambda, region: us-east-1}\npools:\n  training:\n    provider: cloud\n    \
                instance_type: h100-8x\n    ssh_keys: [ops]\n    min_nodes: 1\n    max_nodes: 4";
    let main = html! {
        div class="head" id="head" data-live {
            div {
                h1 { "There is no pool yet" }
                p { "A pool says which machines you want, and how many." }
                p { "Group: " (leadership(group)) ". " (redundancy_line(group)) }
            }
        }
        section class="card" {
            header { h2 { "Make the first pool" } }
            ol class="steps" {
                li { "Write down what you want, in " code { "fleet.yaml" } ":" pre { (file) } }
                li { "See what it would change, then apply it:" pre { "navarch apply -f fleet.yaml --dry-run\nnavarch apply -f fleet.yaml" } }
            }
        }
    };
    page(seen, ("There is no pool yet", "/ui/"), &main)
}
