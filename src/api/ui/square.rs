//! A machine as a square: its state is one letter, which the style sheet makes a colour and a shape of.

use std::collections::BTreeMap;

use maud::{Markup, html};
use navarch_fleet::{FleetState, Instance, InstanceState, Node, SchedulingState};
use navarch_proto::api::HealthStatus;

use super::{
    page::Seen,
    words::{in_query, number},
};

/// More machines than that on a page, and a square stands for several.
const MOST_SQUARES: usize = 4_000;

/// What is shown of a machine; of several facts the first of this list.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Square {
    Unhealthy,
    Silent,
    Degraded,
    Draining,
    Cordoned,
    Booting,
    Spare,
    /// By quarters of its GPUs' use, if that is known.
    Serving(Option<u8>),
}

impl Square {
    pub(super) fn of(node: &Node, seen: &Seen) -> Self {
        if node.stands_unhealthy() || node.health.latched {
            return Self::Unhealthy;
        }
        if node.is_lost() || seen.is_silent(node) {
            return Self::Silent;
        }
        if node.health_status() == HealthStatus::Degraded {
            return Self::Degraded;
        }
        match node.administrative {
            SchedulingState::Draining(_) => Self::Draining,
            SchedulingState::Cordoned if node.spare_since.is_some() => Self::Spare,
            SchedulingState::Cordoned => Self::Cordoned,
            SchedulingState::Active | SchedulingState::Terminated => {
                Self::Serving(seen.utilization(node).map(|percent| percent / 25))
            }
        }
    }

    pub(super) fn letter(self) -> &'static str {
        match self {
            Self::Unhealthy => "x",
            Self::Silent => "s",
            Self::Degraded => "o",
            Self::Draining => "h",
            Self::Cordoned => "k",
            Self::Booting => "n",
            Self::Spare => "r",
            Self::Serving(None) => "u",
            Self::Serving(Some(0)) => "a",
            Self::Serving(Some(1)) => "b",
            Self::Serving(Some(2)) => "c",
            Self::Serving(_) => "d",
        }
    }

    /// As a filter, and in a sentence.
    pub(super) fn word(self) -> &'static str {
        match self {
            Self::Unhealthy => "unhealthy",
            Self::Silent => "silent",
            Self::Degraded => "degraded",
            Self::Draining => "draining",
            Self::Cordoned => "cordoned",
            Self::Booting => "booting",
            Self::Spare => "spare",
            Self::Serving(_) => "serving",
        }
    }

    pub(super) fn is_trouble(self) -> bool {
        !matches!(self, Self::Serving(_) | Self::Booting | Self::Spare)
    }

    /// Alone in a text.
    pub(super) fn alone(self) -> Markup {
        html! { span class="sq one" { i class=(self.letter()) {} } }
    }
}

/// Machines that have no node yet.
pub(super) fn is_booting(fleet: &FleetState, instance: &Instance) -> bool {
    let boots =
        matches!(instance.state, InstanceState::Provisioning | InstanceState::PendingRegistration);
    boots && fleet.node_of_instance(instance.id.as_str()).is_none()
}

/// A band of machines by id, or of their states if the fleet has too many to show each.
pub(super) fn band(zone: &str, squares: &[(String, Square)], unit: usize) -> Markup {
    let name = if zone.is_empty() { "machines" } else { zone };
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

fn one(id: &str, square: Square) -> Markup {
    if square == Square::Booting {
        return html! { a class="n" href={ "/ui/journal?subject=" (in_query(id)) } { bdi { (super::words::clean(id)) } } };
    }
    html! { a class=(square.letter()) href={ "node?id=" (in_query(id)) } { bdi { (super::words::clean(id)) } } }
}

fn by_state(squares: &[(String, Square)]) -> BTreeMap<Square, usize> {
    let mut counts = BTreeMap::new();
    for (_, square) in squares {
        *counts.entry(*square).or_default() += 1;
    }
    counts
}

/// How many machines a square stands for on a page with so many.
pub(super) fn unit(machines: usize) -> usize {
    let mut unit = 1;
    while machines / unit > MOST_SQUARES {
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

    /// Without it a page of a large fleet would take seconds, or hide a sick machine among thousands.
    #[test]
    fn many_machines_share_a_square_and_no_state_is_hidden() {
        assert_eq!([1, 4_000, 4_001, 130_000].map(unit), [1, 1, 10, 100]);
        let mut squares: Vec<_> =
            (0..999).map(|one| (format!("n{one}"), Square::Serving(Some(3)))).collect();
        squares.push(("sick".to_owned(), Square::Unhealthy));
        let band = band("z", &squares, 100).into_string();
        assert_eq!(band.matches("class=\"d\"").count(), 10);
        assert!(band.contains("title=\"1 unhealthy\""), "{band}");
    }
}
