use navarch_proto::{
    api::GpuIncidentKind,
    fleet::{Accepted, ForgiveGpu},
};

use super::gpu_records;
use crate::{
    event::{Context, Event, EventKind, Subject},
    ids::check_text,
    outcome::Refusal,
    state::FleetState,
    wording::wording,
};

/// Releases a GPU from quarantine, because it was repaired or was never faulty.
pub(crate) fn apply(
    proposal: &ForgiveGpu,
    state: &mut FleetState,
    context: &mut Context<'_>,
) -> Result<Accepted, Refusal> {
    let uuid = proposal.uuid.as_str();
    check_text("GPU UUID", uuid)?;
    if proposal.reason.is_empty() {
        return Err(Refusal::invalid(wording!(state.level(), empty_forgive_reason())));
    }
    let Some(gpu) = state.quarantined_gpu(uuid).cloned() else {
        return Err(Refusal::not_found(wording!(state.level(), gpu_is_not_quarantined(uuid))));
    };
    // The pool is resolved here because the quarantine record is removed before the event is
    // stored.
    let pool = state.pool_of_gpu(uuid).cloned();
    let event = Event::new(EventKind::GpuForgiven, Subject::Gpu(uuid))
        .of_pool(pool.as_ref())
        .reason(&proposal.reason)
        .change("instance_id", &gpu.instance_id, "")
        .change("until_ms", gpu.until.as_ms(), "");
    context.emit(event);
    state.quarantined_gpus.remove(uuid);
    gpu_records::record_incident(
        state,
        context,
        uuid,
        GpuIncidentKind::Released,
        "",
        &proposal.reason,
    );
    Ok(Accepted::default())
}
