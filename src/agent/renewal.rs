//! Rotates the node secret daily, so that a stolen secret does not stay valid.

use std::time::Duration;

use navarch_client::{CallOptions, rpc::RenewNode};
use navarch_proto::api::RenewNodeRequest;

use super::shared::Shared;

/// Interval at which the secret's age is checked.
const PERIOD: Duration = Duration::from_hours(1);
const CALL_TIMEOUT: Duration = Duration::from_secs(10);
/// How long the old secret stays in use after a rotation, so that lagging replicas can learn the
/// new one.
const SETTLE: Duration = Duration::from_secs(10);

pub(super) async fn run(shared: &Shared) {
    loop {
        if shared.credential.is_due(shared.clock.wall_ms())
            && let Some(Err(error)) = shared.until_stopped(renew(shared)).await
        {
            tracing::warn!(
                node = shared.config.node_id,
                error,
                "failed to rotate the node secret; will retry"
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
    let options = CallOptions::within(CALL_TIMEOUT);
    let answer = shared.client().call::<RenewNode>(request, &options).await;
    answer.map_err(|error| error.to_string())?;
    shared.clock.sleep(SETTLE).await;
    credential.activate_next().map_err(|error| error.to_string())
}
