use navarch_proto::fleet::{Accepted, BeginAdoption};

use crate::{
    event::{Context, Event, EventKind, Subject},
    group::adoption::Adoption,
    ids::check_text,
    incident::apply::follow,
    machine::apply::{acts, confirmation},
    operation::apply::{requests, stale_drains},
    outcome::Refusal,
    replay::feature::Feature,
    rollout::apply::rollouts,
    state::FleetState,
    time::LogTime,
    wording::wording,
};

/// Enters adopt mode, which suspends launches and terminations after a restore from a snapshot. The
/// cluster ID on the machines' labels is kept, even if it is from an earlier restore.
pub(crate) fn apply(
    proposal: BeginAdoption,
    state: &mut FleetState,
    context: &mut Context<'_>,
) -> Result<Accepted, Refusal> {
    check_text("machine tag", &proposal.machine_tag)?;
    if proposal.machine_tag.is_empty() {
        return Err(Refusal::invalid(wording!(state.level(), empty_machine_tag())));
    }
    if state.machine_tag.is_empty() {
        state.machine_tag = proposal.machine_tag.into();
    }
    let adoption = Adoption {
        snapshot_index: proposal.snapshot_index,
        snapshot_at: context.now,
        restored_ms: proposal.restored_ms,
        adopted: 0,
    };
    if state.records_machines() {
        context.date_events(LogTime::from_ms(proposal.restored_ms));
    }
    if state.supports(Feature::Effects) {
        state.journal.skip_lost_indexes(proposal.restored_ms.saturating_sub(context.now.as_ms()));
    }
    let event = Event::new(EventKind::AdoptionBegun, Subject::Fleet)
        .reason(wording!(state.level(), adopt_mode_began()))
        .change("snapshot_index", "", proposal.snapshot_index)
        .change("machine_tag", "", &state.machine_tag);
    context.emit(event);
    state.adoption = Some(adoption);
    if state.records_machines() {
        acts::doubt_terminations(state);
        confirmation::withdraw_all(state);
    }
    if state.supports(Feature::StandDown) {
        state.restored_ms = proposal.restored_ms;
        state.superseded_ms = 0;
    }
    follow::skip_lost_ids(state, proposal.restored_ms);
    rollouts::pause_restored(state, context);
    requests::cancel_restored(state, context);
    stale_drains::cordon_restored(state, context);
    Ok(Accepted::default())
}
