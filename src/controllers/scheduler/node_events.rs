//! Copies faults and the steps of operations from Navarch's event log to the scheduler's.

use futures::future::join_all;
use navarch_fleet::{Cause, EventKind, FleetState, Mode};
use navarch_proto::api::FleetEvent;
use navarch_scheduler::{NodeEvent, Scheduler, SchedulerNode};
use navarch_store::leader::Report;

use super::{pass::CALLS, view::SchedulerView};
use crate::notify::event_mapping::{after, node_of, time_ms};

/// The age up to which an event is sent: 10 minutes. A new leader repeats those events, and their
/// IDs prevent duplicates. Kubernetes keeps an Event for an hour by default.
const MAX_AGE_MS: u64 = 600_000;

/// The index of the last fleet event that needs no further attempt.
#[derive(Default)]
pub(super) struct NodeEvents(u64);

impl NodeEvents {
    pub(super) async fn send(
        &mut self,
        fleet: &FleetState,
        view: &SchedulerView,
        scheduler: &dyn Scheduler,
        report: &mut Report,
    ) {
        let (mut due, mut last) = (Vec::new(), self.0);
        for event in fleet.events_since(self.0, usize::MAX) {
            if due.len() == CALLS {
                break;
            }
            last = event.index;
            due.extend(convert(fleet, view, event));
        }
        let calls: Vec<_> =
            due.iter().map(|(seen, event)| scheduler.record_event(seen, event)).collect();
        match join_all(calls).await.into_iter().find_map(Result::err) {
            Some(error) => report.fail(format!("cannot record an event in {}: {error}", view.name)),
            None => self.0 = last,
        }
    }
}

fn convert<'a>(
    fleet: &FleetState,
    view: &'a SchedulerView,
    event: &FleetEvent,
) -> Option<(&'a SchedulerNode, NodeEvent)> {
    let at_ms = time_ms(event);
    let id = node_of(event).filter(|_| view.at_ms < at_ms.saturating_add(MAX_AGE_MS))?;
    let (node, seen) = (fleet.node(id)?, view.node(id)?);
    // An earlier event may be about another machine with the same ID.
    if at_ms < node.pool_since.as_ms() || fleet.mode_of(node) == Mode::Observe {
        return None;
    }
    let (topic, is_warning) = topic(event)?;
    let text = match after(event, "operation") {
        // Routine checks run on every healthy node.
        Some(id) if fleet.operation(id.parse().ok()?)?.cause == Cause::Check => return None,
        Some(id) if event.reason.is_empty() => format!("{id}: {topic}"),
        Some(id) => format!("{id}: {}", event.reason),
        None => event.reason.clone(),
    };
    let id = format!("{at_ms}-{}", event.index);
    Some((seen, NodeEvent { id, topic: camel_case(&topic), text, is_warning, at_ms }))
}

/// Returns what an event reports, and whether that is a warning.
fn topic(event: &FleetEvent) -> Option<(String, bool)> {
    let is = |kind: EventKind| event.kind == kind.as_str();
    let mut also = event.changes.iter().filter(|change| change.field == "also");
    let (subject, result) = if is(EventKind::NodeHealthChanged) {
        let is_new = after(event, "latched") == Some("true")
            || also.any(|change| change.after.len() > change.before.len());
        is_new.then_some(("node", "fault"))?
    } else if is(EventKind::NodeLost) {
        ("agent", "lost")
    } else if is(EventKind::OperationStepStarted) {
        (after(event, "step")?, "started")
    } else if is(EventKind::OperationStepFinished) {
        (after(event, "step")?, after(event, "result")?)
    } else if is(EventKind::OperationBlocked) || is(EventKind::OperationFinished) {
        ("operation", after(event, "state")?)
    } else {
        return None;
    };
    let is_normal = matches!(result, "started" | "succeeded" | "skipped" | "canceled");
    Some((format!("{subject} {result}"), !is_normal))
}

fn camel_case(words: &str) -> String {
    let parts = words.split([' ', '-']).filter_map(|word| word.split_at_checked(1));
    parts.map(|(first, rest)| first.to_uppercase() + rest).collect()
}
