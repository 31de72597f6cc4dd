//! Pauses and resumes the whole fleet.

use navarch_fleet::{DAY_MS, FleetState, LogTime};
use navarch_proto::{
    api::{PauseFleetRequest, PauseFleetResponse},
    fleet::{PauseFleet, proposal::Kind},
};
use tonic::Status;

use super::pool::pause_pool::overdue_drain;
use crate::call::{Answer, Call};

const MAX_DAYS: u64 = 365;

/// Pauses or resumes the whole fleet.
pub(crate) async fn pause_fleet(
    call: Call,
    request: PauseFleetRequest,
) -> Result<Answer<PauseFleetResponse>, Status> {
    let author = call.operator_once("PauseFleet", &request);
    let PauseFleetRequest { paused, reason, duration_ms } = request;
    let until_ms = match duration_ms.div_ceil(DAY_MS) {
        0 => 0,
        1..=MAX_DAYS => call.now().plus_ms(duration_ms).as_ms(),
        days => {
            return Err(Status::invalid_argument(format!(
                "a pause of {days} days is above the limit of {MAX_DAYS}; omit the duration to \
                 pause until `navarch resume`"
            )));
        }
    };
    let pause = PauseFleet { paused, reason, until_ms, if_expired: false };
    let committed = call.propose(Kind::PauseFleet(pause), &author).await?;
    let fleet = call.api.store.view().fleet;
    let pause = fleet.fleet_pause().cloned();
    let warnings = if pause.is_some() { Vec::new() } else { after_resume(&fleet, call.now()) };
    Ok(Answer { message: PauseFleetResponse { pause, warnings }, index: committed.index })
}

/// Returns warnings about the pools that stay paused, and the jobs that may be ended now.
fn after_resume(fleet: &FleetState, now: LogTime) -> Vec<String> {
    let pauses = fleet.pools().filter_map(|pool| fleet.pause_of(pool.name.as_str()));
    let resumed = fleet.operations().filter(|(node, _)| fleet.pause_of_node(node).is_none());
    pauses
        .map(|pause| format!("{pause} separately; run {}", pause.remedy()))
        .chain(resumed.filter_map(|(node, _)| overdue_drain(fleet, node, now)))
        .collect()
}
