//! Renders a node as a status square. Its state is a one-letter CSS class that sets the color and
//! shape.

use std::collections::BTreeMap;

use maud::{Html, html};
use navarch_fleet::{FleetState, Instance, InstanceState, Node, NodeState};

use super::{
    format::{in_query, number},
    page::PageContext,
};

/// The maximum number of squares on a page. With more nodes, each square represents several.
const MAX_SQUARES: usize = 4_000;

/// What a square stands for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Square {
    /// A node. An active one has its GPU utilization in steps of 25%, if that is known.
    Node(NodeState, Option<u8>),
    /// An instance that has no node yet.
    Booting,
}

impl Square {
    pub(super) fn of(node: &Node, ctx: &PageContext) -> Self {
        let state = ctx.state(node);
        let utilization = (state == NodeState::Active).then(|| ctx.utilization(node)).flatten();
        Self::Node(state, utilization.map(|percent| percent / 25))
    }

    pub(super) fn letter(self) -> &'static str {
        let Self::Node(state, utilization) = self else { return "n" };
        match (state, utilization) {
            (NodeState::Unhealthy, _) => "x",
            (NodeState::Lost | NodeState::Silent, _) => "s",
            (NodeState::Degraded, _) => "o",
            (NodeState::Draining | NodeState::Drained, _) => "h",
            (NodeState::Cordoned | NodeState::NotReady | NodeState::Terminated, _) => "k",
            (NodeState::Spare | NodeState::Kept, _) => "r",
            (NodeState::Unconfirmed, _) | (NodeState::Active, None) => "u",
            (NodeState::Active, Some(0)) => "a",
            (NodeState::Active, Some(1)) => "b",
            (NodeState::Active, Some(2)) => "c",
            (NodeState::Active, Some(_)) => "d",
        }
    }

    pub(super) fn word(self) -> &'static str {
        match self {
            Self::Node(state, _) => state.name(),
            Self::Booting => "booting",
        }
    }

    /// Returns whether the node is out of service or degraded.
    pub(super) fn is_trouble(self) -> bool {
        matches!(self, Self::Node(state, _) if state.is_out_of_service() || state == NodeState::Degraded)
    }

    /// Renders a single square for use within text.
    pub(super) fn alone(self) -> Html {
        html! { span class="sq one" { i class=(self.letter()) {} } }
    }
}

/// Returns whether an instance is starting and has no registered node yet.
pub(super) fn is_booting(fleet: &FleetState, instance: &Instance) -> bool {
    let boots =
        matches!(instance.state, InstanceState::Provisioning | InstanceState::PendingRegistration);
    boots && fleet.node_of_instance(instance.id.as_str()).is_none()
}

/// Renders a row of squares: one per node, or one per `unit` nodes in the same state.
pub(super) fn band(zone: &str, squares: &[(String, Square)], unit: usize) -> Html {
    let name = if zone.is_empty() { "nodes" } else { zone };
    html! {
        div class=(width(squares.len().div_ceil(unit))) role="group" aria-label=(name) {
            @if unit == 1 {
                @for (id, square) in squares { (one(id, *square)) }
            } @else {
                @for (square, count) in by_state(squares) {
                    @for _ in 0..count.div_ceil(unit) {
                        i class=(square.letter()) title=(format!("{} {}", number(count as u64), square.word())) {}
                    }
                }
            }
        }
    }
}

fn one(id: &str, square: Square) -> Html {
    if square == Square::Booting {
        return html! { a class="n" href={ "/ui/journal?subject=" (in_query(id)) } { bdi { (super::format::clean(id)) } } };
    }
    html! { a class=(square.letter()) href={ "node?id=" (in_query(id)) } { bdi { (super::format::clean(id)) } } }
}

fn by_state(squares: &[(String, Square)]) -> BTreeMap<Square, usize> {
    let mut counts = BTreeMap::new();
    for (_, square) in squares {
        *counts.entry(*square).or_default() += 1;
    }
    counts
}

/// Returns how many nodes each square represents on a page with `machines` nodes.
pub(super) fn unit(machines: usize) -> usize {
    let mut unit = 1;
    while machines / unit > MAX_SQUARES {
        unit *= 10;
    }
    unit
}

fn width(columns: usize) -> String {
    match columns {
        1..24 => format!("sq w{columns}"),
        _ => "sq".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ui_fleet_map_groups_nodes_of_a_large_fleet_but_still_shows_an_unhealthy_one() {
        assert_eq!([1, 4_000, 4_001, 130_000].map(unit), [1, 1, 10, 100]);
        let mut squares: Vec<_> = (0..999)
            .map(|one| (format!("n{one}"), Square::Node(NodeState::Active, Some(3))))
            .collect();
        squares.push(("sick".to_owned(), Square::Node(NodeState::Unhealthy, None)));
        let band = band("z", &squares, 100).into_string();
        assert_eq!(band.matches("class=\"d\"").count(), 10);
        assert!(band.contains("title=\"1 unhealthy\""), "{band}");
    }
}
