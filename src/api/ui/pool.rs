use maud::{Html, html};
use navarch_analysis::selection_gap;
use navarch_fleet::Pool;

use super::{
    chart::{bar, with_axes},
    fleet::{bands, state_of, zones},
    form::action_form,
    format::{money, number, pool_url, untrusted},
    page::{PageContext, page, recent_events},
    square::unit,
};

pub(super) fn pool(ctx: &PageContext, pool: &Pool, by_topology: bool) -> Html {
    let name = pool.name.as_str();
    let info = crate::pool_info::info(&ctx.fleet, &ctx.api.liveness, pool, ctx.now);
    let short = ctx.fleet.wanted_size(pool).saturating_sub(info.size);
    let groups = match by_topology {
        true => super::topology::by_location(ctx, name),
        false => zones(ctx, name, false).into_iter().collect(),
    };
    let main = html! {
        div class="head of-one" id="head" data-live {
            div {
                nav class="crumbs" aria-label="Breadcrumb" { a href="/ui/" { "Fleet" } " / pool" }
                div class="title" {
                    h1 { (untrusted(name)) }
                    @if info.paused { span class="pill warn" { "paused" } }
                    @if ctx.fleet.pool_restriction(name).is_some() { span class="pill warn" { (info.mode) " mode" } }
                    @if info.retiring { span class="pill" { "being removed" } }
                }
                p class="why" { (state_of(ctx, pool, short)) }
                @if let Some((what, remedy)) = selection_gap(&ctx.fleet, pool) { p { "Members: " (untrusted(&what)) "; " (untrusted(&remedy)) } }
                @if !info.scale_down_held.is_empty() { p { "Scale-down is blocked: " (untrusted(&info.scale_down_held)) } }
                @if !info.replacement_held.is_empty() { p { "Replacements are blocked: " (untrusted(&info.replacement_held)) } }
            }
            dl class="stats" {
                div { dt { "Nodes" } dd { b { (number(info.size.into())) } @if !info.external { " of " (number(ctx.fleet.wanted_size(pool).into())) } } }
                @if !info.external { div { dt { "Size limits" } dd { b { (info.min_nodes) " to " (info.max_nodes) } } } }
                @if let Some(busy) = ctx.api.pool_utilization(name) { div { dt { "Utilization" } dd { b { (busy) " %" } } } }
                div { dt { "In service" } dd { b { (number(ctx.counts(ctx.fleet.nodes_in_pool(name)).count(navarch_fleet::NodeState::is_in_service).into())) } } }
            }
        }
        div class="columns" {
            div {
                (super::rollouts::cards(ctx, Some(name)))
                section class="card" id="machines" data-live {
                    header {
                        h2 { "Nodes" } span { (untrusted(&info.instance_type)) }
                        nav class="views" aria-label="View" {
                            a href=(pool_url(name)) aria-current=[(!by_topology).then_some("true")] { "By zone" }
                            a href={ (pool_url(name)) "&by=topology" } aria-current=[by_topology.then_some("true")] { "By topology" }
                            a href={ "/ui/nodes?pool=" (super::format::in_query(name)) } { "Table" }
                        }
                    }
                    div class="large" { (bands(groups, unit(info.nodes as usize), short)) }
                }
                section class="card" id="day" data-live {
                    header { h2 { "Last 24 hours" } span { "times in UTC" } }
                    div class="pair" { (with_axes(&ctx.api.pool_history(name), ctx.now))
                    }
                }
                section class="card" id="news" data-live {
                    header { h2 { "Recent events" } span { "for this pool" } }
                    (recent_events(ctx, &format!("pool/{name}"), 12))
                    p class="more" { a href=(format!("/ui/journal?subject=pool%2F{}", super::format::in_query(name))) { "All events" } }
                }
            }
            div { (actions(ctx, &info)) (costs(ctx, name)) }
        }
    };
    page(ctx, name, "/ui/", &main)
}

fn actions(ctx: &PageContext, info: &navarch_proto::api::PoolInfo) -> Html {
    let name = &info.name;
    let pause =
        if info.pool_paused { ("resume", "Resume the pool") } else { ("pause", "Pause the pool") };
    html! {
        section class="card" {
            header { h2 { "Actions" } }
            @if !info.external { (action_form(ctx, "scale", &pool_url(name), &html! {
                label { "Nodes" input type="number" name="nodes" required min=(info.min_nodes) max=(info.max_nodes) value=(info.target); }
                label { "Reason" input name="reason" required maxlength="500" autocomplete="off" placeholder="Recorded in the event log"; }
                label class="check" { input type="checkbox" name="sure" value="yes" required; " Yes, even if this terminates instances" }
                button class="main" name="do" value="scale" { "Scale" }
            })) }
            (action_form(ctx, "pause-pool", &pool_url(name), &html! {
                label { "Reason" input name="reason" required maxlength="500" autocomplete="off" placeholder="Recorded in the event log"; }
                button name="do" value=(pause.0) { (pause.1) }
            }))
        }
    }
}

fn costs(ctx: &PageContext, name: &str) -> Html {
    let cost = crate::unpriced::HourlyCost::of_pool(&ctx.fleet, name);
    let spent = ctx.fleet.spent_this_month(name, ctx.now);
    let spares = ctx
        .fleet
        .pool(name)
        .and_then(|pool| crate::pool_info::spares(&ctx.fleet, &ctx.api.liveness, pool, ctx.now));
    let budget = ctx.fleet.pool_spec(name).and_then(|spec| spec.budget.as_ref());
    html! {
        section class="card" id="costs" data-live {
            header { h2 { "Costs" } }
            dl class="facts" {
                dt { "Per hour" } dd { @if cost.is_unknown() { "unknown" } @else { (money(cost.dollars)) } }
                dt { "This month" } dd { @if cost.is_unknown() && spent <= 0.0 { "unknown" } @else { (money(spent)) } }
                @if let Some(caveat) = cost.caveat() { dt { "Each sum here" } dd { (caveat) } }
                @if let Some(spares) = &spares { dt { "Spares" } dd { (navarch_analysis::spares_summary(spares)) } }
                @if let Some(budget) = budget {
                    @let percent = percent_of(spent, budget.dollars_a_month);
                    dt { "Cost budget" }
                    dd { (money(budget.dollars_a_month)) " per month, " (percent) " % spent" (bar(percent))
                        @if budget.hold { "Once the cost budget is exceeded, the pool does not grow, but failed machines are still replaced." } }
                }
            }
        }
    }
}

#[allow(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "float-to-integer casts saturate"
)]
fn percent_of(spent: f64, budget: f64) -> u32 {
    (spent / budget * 100.0) as u32
}
