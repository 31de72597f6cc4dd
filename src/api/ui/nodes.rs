//! The node table, which also shows the results of a search.

use std::sync::Arc;

use axum::{
    extract::{Query, State},
    http::{HeaderMap, Uri},
    response::Response,
};
use maud::{Html, html};
use navarch_fleet::Node;

use super::{
    attention::why,
    bulk::ACTIONS,
    error_page::failed,
    form::action_form,
    format::{clean, counted, node_url, number, pool_url, untrusted},
    node_filter::{NodeFilter, location_of, pool_of, states},
    page::{PageContext, page},
    state::Ui,
};

const PAGE: usize = 50;
/// The largest fleet whose node table refreshes automatically. Each refresh scans the whole fleet.
const MAX_LIVE_NODES: usize = 20_000;

pub(super) async fn show(
    State(ui): State<Arc<Ui>>,
    uri: Uri,
    headers: HeaderMap,
    Query(filter): Query<NodeFilter>,
) -> Result<Html, Response> {
    let ctx = ui.page_context(&headers, &uri)?;
    filter.check_size().map_err(|status| failed(&status))?;
    ui.dispatcher
        .run_offloaded(move || render(&ctx, filter))
        .await
        .map_err(|status| failed(&status))
}

fn render(ctx: &PageContext, mut filter: NodeFilter) -> Html {
    let nodes = filter.select(ctx);
    let last = nodes.len().saturating_sub(1) / PAGE;
    filter.page = filter.page.min(last);
    let link = |page| NodeFilter { page, ..filter.clone() }.url();
    let main = html! {
        div class="head" id="head" data-static[ctx.fleet.node_count() > MAX_LIVE_NODES] { h1 { "Nodes" } }
        (search(ctx, &filter))
        section class="card" id="nodes" data-live {
            header {
                h2 { (counted(nodes.len(), "node", "nodes")) }
                @if last > 0 {
                    nav class="views" aria-label="Pages" {
                        @if filter.page > 0 { a rel="prev" href=(link(filter.page - 1)) { "← Previous" } }
                        span { "Page " (filter.page + 1) " of " (number(last as u64 + 1)) }
                        @if filter.page < last { a rel="next" href=(link(filter.page + 1)) { "Next →" } }
                    }
                }
            }
            @if nodes.is_empty() {
                p class="more soft" { "Nothing matches. " a href="/ui/nodes" { "Show all nodes" } }
            } @else {
                @if ctx.can_change() { (actions(ctx, &filter, nodes.len())) }
                table class="nodes" {
                    (headings(&filter))
                    tbody { @for node in nodes.iter().skip(filter.page * PAGE).take(PAGE) { (row(ctx, node)) } }
                }
            }
        }
    };
    page(ctx, "Nodes", "/ui/nodes", &main)
}

fn search(ctx: &PageContext, filter: &NodeFilter) -> Html {
    let mut pools: std::collections::BTreeSet<_> =
        ctx.fleet.nodes().map(|node| pool_of(node)).collect();
    pools.insert(&filter.pool);
    let menu = |name: &str, chosen: &str, options: &[&str]| {
        html! {
            select name=(name) {
                option value="" { "all" }
                @for one in options.iter().filter(|one| !one.is_empty()) { option value=(one) selected[*one == chosen] { (clean(one)) } }
            }
        }
    };
    html! {
        section class="card" {
            form class="filter short" action="/ui/nodes" method="get" aria-label="Filter" {
                label { "Search " input type="search" name="q" value=(clean(&filter.q)) placeholder="Name, address, zone, rack, GPU, reason or key=value"; }
                label { "Pool " (menu("pool", &filter.pool, &Vec::from_iter(pools))) }
                label { "State " (menu("state", &filter.state, &states())) }
                button class="main" { "Show" }
                input type="hidden" name="sort" value=(filter.sort);
            }
        }
    }
}

fn actions(ctx: &PageContext, filter: &NodeFilter, count: usize) -> Html {
    let fields = html! {
        select name="action" aria-label="Action" { @for (action, label) in ACTIONS { option value=(action) { (label) } } }
        button name="do" value="selected" { "Selected nodes…" }
        button name="do" value="matching" { "All " (number(count as u64)) " that match…" }
        p { "You can review the action before it starts." }
    };
    action_form(ctx, "bulk", &filter.url(), &fields)
}

fn headings(filter: &NodeFilter) -> Html {
    let current = if filter.sort.is_empty() { "state" } else { &filter.sort };
    html! {
        thead { tr {
            @for label in ["Node", "State", "Pool", "Location", "GPUs", "Utilization"] {
                @let key = label.to_lowercase();
                @let order = (current.trim_start_matches('-') == key).then_some(if current == key { "ascending" } else { "descending" });
                @let sort = if current == key { format!("-{key}") } else { key };
                th scope="col" aria-sort=[order] { a href=(NodeFilter { sort, page: 0, ..filter.clone() }.url()) { (label) } }
            }
            th scope="col" { "Reason" }
        } }
    }
}

fn row(ctx: &PageContext, node: &Node) -> Html {
    let (id, square, pool) = (node.id.as_str(), ctx.square(node), pool_of(node));
    html! {
        tr {
            td class="half" { div class="check" {
                @if ctx.can_change() { input type="checkbox" form="bulk" name="node" value=(id) aria-label={ "Select " (clean(id)) }; }
                a href=(node_url(id)) { (untrusted(id)) }
            } }
            td class="half" { div class="check" { (square.alone()) (square.word()) } }
            td data-l="Pool" { @if ctx.fleet.pool(pool).is_some() { a href=(pool_url(pool)) { (untrusted(pool)) } } @else { (untrusted(pool)) } }
            td data-l="Location" { (untrusted(location_of(node))) }
            td data-l="GPUs" { (node.gpu_count) }
            td data-l="Utilization" {
                @match ctx.utilization(node) {
                    Some(percent) => { (percent) " %" },
                    None => span class="faint" { "unknown" },
                }
            }
            td class="full soft" { @if square.is_trouble() { (why(node, ctx)) } }
        }
    }
}
