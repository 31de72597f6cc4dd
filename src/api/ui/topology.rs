//! Renders network topology: a pool's nodes grouped by location.

use maud::{Html, html};
use navarch_fleet::{Domain, Node};
use navarch_topology::{Member, neighborhoods};

use super::{
    format::untrusted,
    page::PageContext,
    square::{Square, is_booting},
};

/// Returns the status squares of a pool's nodes and booting instances, grouped by location.
pub(super) fn by_location(ctx: &PageContext, pool: &str) -> Vec<(String, Vec<(String, Square)>)> {
    let nodes: Vec<_> = ctx.fleet.nodes_in_pool(pool).filter(|node| !node.is_gone()).collect();
    let members: Vec<_> = nodes.iter().map(|node| member(node)).collect();
    let square = |index: &usize| (nodes[*index].id.to_string(), ctx.square(nodes[*index]));
    let mut groups = Vec::new();
    for group in neighborhoods(&members) {
        let name = match (group.path, group.nvlink_domain) {
            ("", "") => "unknown location".to_owned(),
            (path, "") => path.to_owned(),
            ("", name) => Domain::Nvlink(name).to_string(),
            (path, name) => format!("{path}, {}", Domain::Nvlink(name)),
        };
        groups.push((name, group.members.iter().map(square).collect()));
    }
    let booting = ctx.fleet.instances_in_pool(pool).filter(|one| is_booting(&ctx.fleet, one));
    let booting: Vec<_> = booting.map(|one| (one.id.to_string(), Square::Booting)).collect();
    if !booting.is_empty() {
        groups.push(("booting".to_owned(), booting));
    }
    groups
}

fn member(node: &Node) -> Member<'_> {
    let nvlink_domain = node.nvlink_domain().unwrap_or_default();
    Member { id: node.id.as_str(), path: node.path(), nvlink_domain, ..Member::default() }
}

/// Renders a node's location as entries of a description list.
pub(super) fn facts(node: &Node) -> Html {
    let location = node.location().unwrap_or_default();
    let with_source = |value: &str, source: &str| {
        html! { (untrusted(value)) " " span class="faint" { "(source: " (source) ")" } }
    };
    html! {
        dt { "Location" }
        dd { @if location.path.is_empty() { "unknown" } @else { (with_source(&location.path, &location.path_source)) } }
        @if !location.nvlink_domain.is_empty() {
            dt { "NVLink domain" } dd { (with_source(&location.nvlink_domain, &location.nvlink_source)) }
        }
    }
}
