use navarch_proto::fleet::{Accepted, AdministrativeAction, RecordAdministration};

use crate::{
    event::{Context, Event, EventKind, Subject},
    ids::check_text,
    outcome::Refusal,
    wording::wording,
};

/// Emits an event for an administrative action on the replica group. Requires level 1.
pub(crate) fn apply(
    proposal: &RecordAdministration,
    context: &mut Context<'_>,
    level: u32,
) -> Result<Accepted, Refusal> {
    let kind = match proposal.action() {
        AdministrativeAction::Unspecified => {
            return Err(Refusal::invalid(wording!(level, unspecified_action())));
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
