use maud::{Markup, html};
use navarch_fleet::Pool;

use super::{
    chart::{bar, chart},
    fleet::{bands, state_of, zones},
    form::action_form,
    page::{Seen, news, page},
    square::unit,
    words::{foreign, money, number, pool_url},
};

pub(super) fn pool(seen: &Seen, pool: &Pool) -> Markup {
    let name = pool.name.as_str();
    let info = seen.fleet.pool_info(pool);
    let short = seen.fleet.wanted_size(pool).saturating_sub(info.size);
    let main = html! {
        div class="head of-one" id="head" data-live {
            div {
                nav class="crumbs" aria-label="Where" { a href="/ui/" { "Fleet" } " / pool" }
                div class="title" {
                    h1 { (foreign(name)) }
                    @if info.paused { span class="pill warn" { "paused" } }
                    @if info.retiring { span class="pill" { "being removed" } }
                }
                p class="why" { (state_of(pool, short)) }
                @if !info.scale_down_held.is_empty() { p { "Nothing is given back: " (foreign(&info.scale_down_held)) } }
                @if !info.replacement_held.is_empty() { p { "Nothing is replaced: " (foreign(&info.replacement_held)) } }
            }
            dl class="figures" {
                div { dt { "Machines" } dd { b { (number(info.size.into())) } " of " (number(seen.fleet.wanted_size(pool).into())) } }
                div { dt { "Allowed" } dd { b { (info.min_nodes) " to " (info.max_nodes) } } }
                div { dt { "Healthy" } dd { b { (number(info.healthy_nodes.into())) } } }
            }
        }
        div class="columns" {
            div {
                section class="card" id="machines" data-live {
                    header { h2 { "Machines" } span { (foreign(&info.instance_type)) } }
                    div class="large" { (bands(&zones(seen, name, false), (unit(info.nodes as usize), short))) }
                }
                section class="card" id="day" data-live {
                    header { h2 { "Last 24 hours" } span { "machines, and how many were wanted" } }
                    div class="pair" { figure { (chart(&seen.api.day.of(&seen.api, name), true)) } figure { (use_of(seen, name)) } }
                }
                section class="card" id="news" data-live {
                    header { h2 { "Journal" } span { "about this pool" } }
                    (news(seen, &format!("pool/{name}"), 12))
                    p class="more" { a href=(format!("/ui/journal?subject=pool%2F{}", super::words::in_query(name))) { "All of it" } }
                }
            }
            div { (actions(seen, &info)) (costs(seen, name)) }
        }
    };
    page(seen, (name, "/ui/"), &main)
}

fn use_of(seen: &Seen, name: &str) -> Markup {
    html! {
        figcaption { span { "Use of its GPUs" } b { @match crate::metrics::pool_history::busy(&seen.api, name) {
            Some(busy) => { (busy) " %" },
            None => "not told",
        } } }
        (bar(crate::metrics::pool_history::busy(&seen.api, name).map_or(0, u32::from)))
    }
}

fn actions(seen: &Seen, info: &navarch_proto::api::PoolInfo) -> Markup {
    let name = &info.name;
    let pause = if info.paused { ("resume", "Go on") } else { ("pause", "Pause the pool") };
    html! {
        section class="card" {
            header { h2 { "Do something about it" } }
            (action_form(seen, ("scale", &pool_url(name)), &html! {
                label { "Machines" input type="number" name="nodes" required min=(info.min_nodes) max=(info.max_nodes) value=(info.target); }
                label { "Why?" input name="reason" required maxlength="500" autocomplete="off" placeholder="The journal keeps it"; }
                label class="check" { input type="checkbox" name="sure" value="yes" required; " Yes, also if that ends machines" }
                button class="main" name="do" value="scale" { "Scale" }
            }))
            (action_form(seen, ("pause-pool", &pool_url(name)), &html! {
                label { "Why?" input name="reason" required maxlength="500" autocomplete="off" placeholder="The journal keeps it"; }
                button name="do" value=(pause.0) { (pause.1) }
            }))
        }
    }
}

fn costs(seen: &Seen, name: &str) -> Markup {
    let an_hour: f64 = seen
        .fleet
        .instances_in_pool(name)
        .filter(|one| one.may_have_machine())
        .map(|one| one.price_per_hour)
        .sum();
    let spent = seen.fleet.spent_this_month(name, seen.now);
    let spares = seen.fleet.pool(name).and_then(|pool| seen.fleet.spares_info(pool, seen.now));
    let budget = seen.fleet.pool_spec(name).and_then(|spec| spec.budget.as_ref());
    html! {
        section class="card" id="costs" data-live {
            header { h2 { "Costs" } }
            dl class="facts" {
                dt { "An hour" } dd { (money(an_hour)) }
                dt { "This month" } dd { (money(spent)) }
                @if let Some(spares) = &spares { dt { "Spares" } dd { (navarch_fleet::spares_summary(spares)) } }
                @if let Some(budget) = budget {
                    @let percent = percent_of(spent, budget.dollars_a_month);
                    dt { "Budget" }
                    dd { (money(budget.dollars_a_month)) " a month, " (percent) " % spent" (bar(percent))
                        @if budget.hold { "Above it only lost machines are bought again." } }
                }
            }
        }
    }
}

#[allow(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "a cast stops at the largest"
)]
fn percent_of(spent: f64, budget: f64) -> u32 {
    (spent / budget * 100.0) as u32
}
