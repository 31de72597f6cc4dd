use navarch_client::rpc::ListRollouts;
use navarch_proto::api;

use crate::{failure::Failure, invocation::Invocation};

pub(super) async fn list(
    pool: String,
    all: bool,
    invocation: &Invocation,
) -> Result<Vec<api::RolloutInfo>, Failure> {
    let request = api::ListRolloutsRequest { pool, all };
    Ok(invocation.call::<ListRollouts>("list the rollouts", request).await?.rollouts)
}

pub(super) fn present(rollout: Option<api::RolloutInfo>) -> Result<api::RolloutInfo, Failure> {
    rollout.ok_or_else(|| {
        Failure::refused("the server's response does not contain the requested rollout")
    })
}
