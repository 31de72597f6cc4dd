//! Decides which problems the stored acknowledgments cover.

use std::collections::BTreeMap;

use navarch_fleet::{FleetState, LogTime};
use navarch_proto::fleet::{AcknowledgeProblem, acknowledge_problem::Part};

use super::{
    list::known_problems,
    model::{Problem, ProblemKind},
};

/// Marks the problems whose acknowledgment has not expired, unless they have got worse.
pub(super) fn mark_acknowledged(fleet: &FleetState, all: &mut [Problem], now: LogTime) {
    if fleet.acknowledgments().next().is_none() {
        return;
    }
    for one in all.iter_mut() {
        let record = fleet.acknowledgment(&one.key);
        let record = record.filter(|it| now.as_ms() < it.until_ms && one.extent() <= it.extent);
        one.acknowledgment = record.cloned();
    }
    mark_hidden(all);
}

/// Returns the problem with the key `name`, or else the problems of the node with that ID,
/// including those that are part of a combined one.
pub fn named_problems(fleet: &FleetState, name: &str, now: LogTime) -> Vec<Problem> {
    named(&known_problems(fleet, now), name).into_iter().cloned().collect()
}

/// Returns the proposal that acknowledges the [`named_problems`], without its reason and
/// expiry.
pub fn plan_acknowledgment(
    fleet: &FleetState,
    name: &str,
    now: LogTime,
) -> Option<AcknowledgeProblem> {
    let all = known_problems(fleet, now);
    let named = named(&all, name);
    let (first, by_key) = (named.first()?, all.iter().map(|one| (&one.key, one)));
    let by_key: BTreeMap<_, _> = by_key.collect();
    let parts = named.iter().flat_map(|one| match &one.parts[..] {
        [] => vec![*one],
        keys => keys.iter().filter_map(|key| by_key.get(key).copied()).collect(),
    });
    let part = |one: &Problem| Part {
        key: one.key.clone(),
        subject: one.subject.clone(),
        extent: one.extent(),
    };
    Some(AcknowledgeProblem {
        key: if named.len() == 1 { &first.key } else { name }.to_owned(),
        subject: first.subject.clone(),
        parts: parts.map(part).collect(),
        is_combined: !first.parts.is_empty(),
        ..AcknowledgeProblem::default()
    })
}

fn named<'a>(all: &'a [Problem], name: &str) -> Vec<&'a Problem> {
    let has_key = all.iter().any(|one| one.key == name);
    let is_named = |one: &&Problem| match has_key {
        true => one.key == name,
        // A problem that another one explains has no alert to silence.
        false => {
            one.subject.strip_prefix("node/") == Some(name)
                && (!one.is_hidden || all.iter().any(|other| other.parts.contains(&one.key)))
        }
    };
    all.iter().filter(is_named).collect()
}

/// Extends the acknowledgment of a listed problem to the hidden ones that it stands for, whose
/// earlier alerts would otherwise keep firing.
fn mark_hidden(all: &mut [Problem]) {
    let (hidden, shown): (Vec<_>, Vec<_>) = all.iter_mut().partition(|one| one.is_hidden);
    let acknowledged = || shown.iter().filter(|one| one.acknowledgment.is_some());
    let by_node = acknowledged().flat_map(|one| one.nodes.iter().map(move |id| (id, one)));
    let by_node: BTreeMap<_, _> = by_node.collect();
    let is_paging = shown.iter().any(|one| one.kind == ProblemKind::Breaker && one.needs_alert());
    for one in hidden.into_iter().filter(|one| one.acknowledgment.is_none()) {
        let mut similar = acknowledged().filter(|other| other.kind == one.kind);
        let host = match one.kind {
            ProblemKind::Breaker => similar.next().filter(|_| !is_paging),
            ProblemKind::Budget => similar.find(|other| other.subject == one.subject),
            _ => one.nodes.first().and_then(|id| by_node.get(id).copied()),
        };
        one.acknowledgment = host.and_then(|host| host.acknowledgment.clone());
    }
}
