//! Handlers for the event log.

pub(super) mod list_events;
pub(super) mod watch_events;
