//! Decides whether this replica may serve a call at all. It may not if a restored group has replaced
//! its group, or if its own state cannot be trusted.

use std::time::Duration;

use http::{HeaderMap, HeaderValue};
use navarch_proto::{lineage::HEADER, peer::Lineage};
use tonic::Status;

use super::routes::{Route, RouteTarget};
use crate::call::{Api, CallContext, Consistency};

/// The minimum interval between two checks of whether the fleet was restored.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Publishes the group's lineage to peers and clients. It changes when a replica that has joined a
/// restored group receives the state, and never after that.
pub(crate) async fn publish_lineage(api: &Api) {
    if api.replica().formed().wait_for(|formed| *formed).await.is_err() {
        return;
    }
    let group_id = api.replica().status().cluster_id.unwrap_or_default();
    let mut views = api.store.paced_views(POLL_INTERVAL);
    let mut next = Some(views.newest());
    while let Some(view) = next.take() {
        let data_id = view.fleet.cluster_id(&group_id).to_owned();
        let lineage = Lineage { data_id, restored_ms: view.fleet.restored_ms() };
        drop(view);
        api.replica().set_lineage(lineage.clone());
        if lineage.restored_ms > 0 {
            if let Ok(value) = HeaderValue::try_from(lineage.to_header()) {
                let _ = api.dispatch.restored.0.set(value);
            }
            return;
        }
        next = views.next().await;
    }
}

/// Fails if this replica must not serve the call, so that the client tries another one. An
/// operator's stale reads stay possible unless the state is wrong: they rescue and explain it.
pub(super) fn require_eligible(
    api: &Api,
    route: &Route,
    context: &CallContext,
    headers: &HeaderMap,
) -> Result<(), Status> {
    let is_inspection = context.consistency == Consistency::Stale
        && route.target != RouteTarget::Leader
        && !route.agents
        && !api.replica().has_diverged()
        // A client with several addresses may mean the restored group.
        && (context.address_count <= 1 || api.store.superseded().is_none());
    if is_inspection {
        return Ok(());
    }
    let withdrawn =
        api.replica().withdrawal().map(|why| format!("this replica is unhealthy: {why}"));
    let refusal = withdrawn.or_else(|| api.store.superseded()).or_else(|| outdated(api, headers));
    refusal.map_or(Ok(()), |reason| Err(Status::unavailable(reason)))
}

/// Explains the refusal of a client that has seen a later restore. Its word affects only its own
/// calls, because a single agent must not be able to stop a group.
fn outdated(api: &Api, headers: &HeaderMap) -> Option<String> {
    let seen = headers.get(HEADER).filter(|seen| Some(*seen) != api.dispatch.restored.get())?;
    Lineage::from_header(seen.as_bytes())?.supersedes(&api.replica().lineage()?).then(|| {
        "this client has used a group that was restored later from a snapshot of this fleet, so it \
         does not return to this one; see \"Old replicas return\" in docs/runbook.md"
            .to_owned()
    })
}
