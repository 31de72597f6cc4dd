use navarch_cluster::ReplicaBuild;
use navarch_fleet::LogTime;
use navarch_proto::api;
use navarch_store::OPERATING_LEVEL;
use tonic::Status;

use crate::call::{Answer, Call};

/// Returns the group's feature level and the obstacles to raising it.
pub(crate) async fn get_level(
    call: Call,
    _: api::GetLevelRequest,
) -> Result<Answer<api::GetLevelResponse>, Status> {
    let view = call.view().await?;
    let mut next = call.api.store.next_level().await;
    let mut obstacles = next.obstacles();
    if next.level < OPERATING_LEVEL {
        next.next = Some(OPERATING_LEVEL);
        obstacles = vec![String::from(
            "the group accepts no writes until its leader has raised the level, which needs a \
             majority of upgraded replicas and a writable backup directory; if this lasts, the \
             leader's log has the cause after `cannot raise the feature level`",
        )];
    }
    let time = |ms| LogTime::optional(ms).map(LogTime::to_timestamp);
    let message = api::GetLevelResponse {
        level: next.level,
        next_level: next.next.unwrap_or(0),
        obstacles,
        due: time(next.due_ms()),
        replicas: next.builds.into_iter().map(build).collect(),
        held: next.hold.held,
        hold_reason: next.hold.reason,
        hold_changed: time(next.hold.changed_ms),
    };
    Ok(Answer { message, index: view.index })
}

fn build(replica: ReplicaBuild) -> api::ReplicaBuild {
    let (id, name) = (replica.id.0, replica.name);
    match replica.build {
        Ok(build) => api::ReplicaBuild {
            id,
            name,
            version: build.version,
            lowest_level: build.lowest_level,
            highest_level: build.highest_level,
            error: String::new(),
        },
        Err(error) => api::ReplicaBuild { id, name, error, ..api::ReplicaBuild::default() },
    }
}
