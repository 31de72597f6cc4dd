use navarch_cluster::LevelHold;
use navarch_proto::{
    api::{ChangeLevelRequest, ChangeLevelResponse, LevelChange},
    fleet::AdministrativeAction,
};
use tonic::Status;

use super::administration::record;
use crate::call::{Answer, Call};

/// Raises the replica group's feature level (which enables a release's new features), or blocks or
/// unblocks raising it.
pub(crate) async fn change_level(
    call: Call,
    request: ChangeLevelRequest,
) -> Result<Answer<ChangeLevelResponse>, Status> {
    let unreached = match request.change() {
        LevelChange::Raise => {
            raise(&call, &request).await?;
            Vec::new()
        }
        LevelChange::Hold => hold(&call, true, request.reason).await?,
        LevelChange::Release => hold(&call, false, request.reason).await?,
        LevelChange::Unspecified => {
            return Err(Status::invalid_argument(
                "`change` is missing; use LEVEL_CHANGE_RAISE, LEVEL_CHANGE_HOLD or \
                 LEVEL_CHANGE_RELEASE",
            ));
        }
    };
    let view = call.api.store.view();
    let message = ChangeLevelResponse { level: view.fleet.level(), not_told: unreached };
    Ok(Answer { message, index: view.index })
}

async fn raise(call: &Call, request: &ChangeLevelRequest) -> Result<(), Status> {
    let next = call.api.store.next_level().await;
    let Some(level) = next.next else {
        // The call succeeds if the group is already at the highest feature level, possibly because
        // of an earlier attempt of this call.
        return Ok(());
    };
    let mut obstacles = next.obstacles();
    if next.hold.held {
        obstacles.push(format!(
            "an operator has put feature level upgrades on hold ({}); allow upgrades again with \
             `navarch replica level --release`",
            next.hold.reason
        ));
    }
    if !obstacles.is_empty() {
        return Err(Status::failed_precondition(format!(
            "the replica group stays at feature level {}: {}",
            next.level,
            obstacles.join("; ")
        )));
    }
    let author = call.operator_once("ChangeLevel", request);
    call.raise_level(level, &author).await
}

async fn hold(call: &Call, held: bool, reason: String) -> Result<Vec<String>, Status> {
    let changed_ms = call.api.clock().wall_ms();
    let hold = LevelHold { held, reason, changed_ms };
    let unreached = call.api.replica().hold_level(hold).await;
    let unreached = unreached.map_err(|error| {
        Status::internal(format!(
            "cannot save the setting that blocks or allows feature level upgrades: {error}"
        ))
    })?;
    let action = match held {
        true => AdministrativeAction::LevelHeld,
        false => AdministrativeAction::LevelReleased,
    };
    record(call, action, String::new()).await;
    Ok(unreached)
}
