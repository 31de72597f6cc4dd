//! The audit log. It is separate from the event log so that node events cannot evict audit events.

use std::sync::Arc;

use imbl::Vector;
use navarch_proto::api::FleetEvent;

use crate::{
    event::EventKind,
    journal::{Journal, weight},
    limits::{MAX_AUDITED, MAX_AUDITED_BYTES},
};

/// Actors that belong to Navarch and are not audited. An entry that ends in `:` is a prefix.
const INTERNAL_ACTORS: [&str; 4] = ["agent", "agent:", "controller:", "replica:"];

/// Recent events caused by API clients, in order. The oldest are evicted first.
#[derive(Clone, Debug, Default)]
pub(crate) struct Audit {
    events: Vector<Arc<FleetEvent>>,
    bytes: usize,
}

impl Audit {
    /// Stores an event from the event log if an API client caused it.
    pub(crate) fn add(&mut self, event: &Arc<FleetEvent>) {
        if !is_audited(event) {
            return;
        }
        self.bytes = self.bytes.saturating_add(weight(event));
        self.events.push_back(Arc::clone(event));
        while self.events.len() > MAX_AUDITED
            || (self.bytes > MAX_AUDITED_BYTES && self.events.len() > 1)
        {
            let Some(oldest) = self.events.pop_front() else { break };
            self.bytes = self.bytes.saturating_sub(weight(&oldest));
        }
    }

    /// Seeds the audit log from the event log.
    pub(crate) fn begin(&mut self, journal: &Journal) {
        journal.iter().for_each(|event| self.add(event));
    }

    /// Returns the retained audit events after `index`.
    pub(crate) fn since(&self, index: u64) -> impl Iterator<Item = &Arc<FleetEvent>> {
        let start = match self.events.binary_search_by_key(&index, |event| event.index) {
            Ok(position) => position + 1,
            Err(position) => position,
        };
        self.events.focus().narrow(start..self.events.len()).into_iter()
    }

    /// Returns the audit events before `first_index`, which the event log has already evicted.
    pub(crate) fn before(&self, first_index: u64) -> impl Iterator<Item = &Arc<FleetEvent>> {
        self.events.iter().take_while(move |event| event.index < first_index)
    }

    pub(crate) fn last_index(&self) -> Option<u64> {
        self.events.last().map(|event| event.index)
    }
}

/// Returns whether an API client caused the event. Rejected calls count too.
pub fn is_audited(event: &FleetEvent) -> bool {
    let is_part = |part: &str| match part.ends_with(':') {
        true => event.actor.starts_with(part),
        false => event.actor == part,
    };
    event.kind == EventKind::CallsRefused.as_str() || !INTERNAL_ACTORS.into_iter().any(is_part)
}
