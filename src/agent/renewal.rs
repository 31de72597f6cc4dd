//! Gives the node another secret every day, so that a stolen one does not admit for ever.

use std::time::Duration;

use navarch_client::{CallOptions, rpc::RenewNode};
use navarch_proto::api::RenewNodeRequest;

use super::shared::Shared;

/// Between two looks whether the secret is old.
const PERIOD: Duration = Duration::from_hours(1);
const LONGEST_CALL: Duration = Duration::from_secs(10);
/// How long the old secret is still used: a replica that is behind does not know the new one yet.
const SETTLE: Duration = Duration::from_secs(10);

pub(super) async fn run(shared: &Shared) {
    loop {
        if shared.credential.is_due(shared.clock.wall_ms())
            && let Some(Err(error)) = shared.until_stopped(renew(shared)).await
        {
            tracing::warn!(
                node = shared.config.node_id,
                error,
                "the node keeps its secret for now"
            );
        }
        if !shared.pause(PERIOD).await {
            return;
        }
    }
}

async fn renew(shared: &Shared) -> Result<(), String> {
    let credential = &shared.credential;
    let request = RenewNodeRequest {
        node_id: shared.config.node_id.clone(),
        secret_hash: credential.hash(),
        next_secret_hash: credential.next_hash().map_err(|error| error.to_string())?,
    };
    let options = CallOptions::within(LONGEST_CALL);
    let answer = shared.client().call::<RenewNode>(request, &options).await;
    answer.map_err(|error| error.to_string())?;
    shared.clock.sleep(SETTLE).await;
    credential.take_next().map_err(|error| error.to_string())
}
