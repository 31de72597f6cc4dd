//! Reads the fields of fleet events, and converts failed instances into observer notifications.

use navarch_fleet::{EventKind, FleetState};
use navarch_notify::InstanceFailure;
use navarch_proto::{
    api::{FieldChange, FleetEvent},
    timestamp::to_unix_ms,
};

/// The `failure` value in events for an instance whose agent never registered.
const STALE: &str = "stale";

/// Returns the ID of the node that is the event's subject, if any.
pub(crate) fn node_of(event: &FleetEvent) -> Option<&str> {
    event.subject.strip_prefix("node/")
}

/// Returns the event's time, in milliseconds since the Unix epoch.
pub(crate) fn time_ms(event: &FleetEvent) -> u64 {
    event.time.as_ref().map_or(0, to_unix_ms)
}

/// Returns the event's change of `field`, if any.
pub(super) fn change_of<'a>(event: &'a FleetEvent, field: &str) -> Option<&'a FieldChange> {
    event.changes.iter().find(|change| change.field == field)
}

/// Returns the new value of `field`, or `None` if the event did not change it.
pub(crate) fn after<'a>(event: &'a FleetEvent, field: &str) -> Option<&'a str> {
    Some(&change_of(event, field)?.after)
}

/// Returns the instance failure that an event describes, if any.
pub(crate) fn instance_failure(event: &FleetEvent, fleet: &FleetState) -> Option<InstanceFailure> {
    if event.kind != EventKind::InstanceFailed.as_str() {
        return None;
    }
    let instance_id = event.subject.strip_prefix("instance/")?;
    let instance = fleet.instance(instance_id);
    let provider_ref = instance.and_then(|one| one.provider_ref.as_ref());
    Some(InstanceFailure {
        event_index: event.index,
        instance_id: instance_id.to_owned(),
        pool: instance.map_or_else(String::new, |one| one.pool.to_string()),
        provider_ref: provider_ref.map_or_else(String::new, ToString::to_string),
        failure: after(event, "failure").unwrap_or_default().to_owned(),
        reason: event.reason.clone(),
        at_ms: time_ms(event),
    })
}

/// Returns whether the instance was launched but its agent never registered.
pub(crate) fn is_stale(failure: &InstanceFailure) -> bool {
    failure.failure == STALE
}
