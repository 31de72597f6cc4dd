use navarch_proto::fleet::{Accepted, AdministrativeAction, RecordAdministration};

use crate::{
    event::{Context, Event, EventKind, Subject},
    ids::check_text,
    outcome::Refusal,
};

/// Emits an event for an administrative action on the replica group. Requires level 1.
pub(super) fn apply(
    proposal: &RecordAdministration,
    context: &mut Context<'_>,
) -> Result<Accepted, Refusal> {
    let kind = match proposal.action() {
        AdministrativeAction::Unspecified => {
            return Err(Refusal::invalid("the action is unknown; say what was done"));
        }
        AdministrativeAction::ReplicaAdded => EventKind::ReplicaAdded,
        AdministrativeAction::ReplicaPromoted => EventKind::ReplicaPromoted,
        AdministrativeAction::ReplicaRemoved => EventKind::ReplicaRemoved,
        AdministrativeAction::LeaderTransferred => EventKind::LeaderTransferred,
        AdministrativeAction::SnapshotSaved => EventKind::SnapshotSaved,
        AdministrativeAction::LevelHeld => EventKind::LevelHeld,
        AdministrativeAction::LevelReleased => EventKind::LevelReleased,
        AdministrativeAction::CallsRefused => EventKind::CallsRefused,
    };
    check_text("replica", &proposal.replica)?;
    let subject = match proposal.replica.as_str() {
        "" => Subject::Fleet,
        name => Subject::Replica(name),
    };
    context.emit(Event::new(kind, subject).reason(&proposal.reason));
    Ok(Accepted::default())
}
