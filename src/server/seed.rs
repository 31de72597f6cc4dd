use std::time::Duration;

use navarch_proto::fleet::{ApplyFleetSpec, FleetSpec, proposal::Kind};
use navarch_store::{Author, FleetStore, ProposeError};
use tokio_util::sync::CancellationToken;

/// The delay before the initial configuration is proposed again.
const SEED_RETRY: Duration = Duration::from_millis(500);
/// The timeout for one attempt to propose the initial configuration.
const SEED_TIMEOUT: Duration = Duration::from_secs(5);

/// Applies the initial configuration to a new group, unless `stop` is canceled first.
pub(super) async fn seed(
    store: FleetStore,
    spec: FleetSpec,
    replica: String,
    stop: CancellationToken,
) {
    stop.run_until_cancelled(propose(store, spec, replica)).await;
}

/// Proposes `spec` if this replica becomes the leader of a group that has no configuration. If the
/// group has one, only logs a warning when it differs from `spec`.
async fn propose(store: FleetStore, spec: FleetSpec, replica: String) {
    let author = Author::caller(format!("replica:{replica}"));
    let mut has_waited = false;
    loop {
        let mut views = store.views();
        let mut leadership_states = store.leadership_states();
        if let Some(applied) = views.borrow_and_update().fleet.spec() {
            let changes = navarch_config::diff(applied, &spec);
            if !changes.is_empty() {
                tracing::warn!(
                    differences = changes.len(),
                    first = changes[0],
                    "this replica's configuration file differs from the fleet's current \
                     configuration, which remains in effect; that is expected if the fleet is \
                     configured from another file, and `navarch apply --dry-run` shows the differences"
                );
            }
            return;
        }
        if leadership_states.borrow_and_update().session().is_some() {
            let spec = Some(spec.clone());
            let apply =
                ApplyFleetSpec { spec, only_if_unset: true, force: false, ..Default::default() };
            let apply = Kind::ApplyFleetSpec(apply);
            // A new group reaches the highest feature level once all of its replicas have answered.
            if let Err(error) = store.check_level(&apply).await {
                if !std::mem::replace(&mut has_waited, true) {
                    tracing::info!(%error, "the initial configuration waits for its feature level");
                }
                store.clock().sleep(SEED_RETRY).await;
                continue;
            }
            let deadline = store.clock().now() + SEED_TIMEOUT;
            let proposed = store.propose(apply, &author, deadline).await;
            match proposed {
                Ok(_) => return,
                Err(ProposeError::Rejected { rejection, .. }) => {
                    tracing::error!(
                        reason = rejection.message,
                        "the configuration file was rejected; fix it and run `navarch apply`"
                    );
                    return;
                }
                Err(error) => tracing::warn!(%error, "failed to apply the initial configuration"),
            }
            store.clock().sleep(SEED_RETRY).await;
            continue;
        }
        tokio::select! {
            _ = views.changed() => {}
            _ = leadership_states.changed() => {}
        }
    }
}
