//! Records what happened to a Pod or a Node. Source: "Event" (core/v1), Kubernetes API reference.

use http::StatusCode;
use navarch_util::one_line;
use serde_json::json;

use super::api::{Api, refused, timestamp};
use crate::{NodeEvent, SchedulerError, SchedulerNode, Work};

/// Creates a warning about the Pod, and one about its owner, which outlives it.
pub(super) async fn create(
    api: &Api,
    pod: &Work,
    reason: &str,
    message: &str,
) -> Result<(), SchedulerError> {
    let Some((namespace, name)) = pod.handle.split_once('/') else { return Ok(()) };
    let owner = pod.owner.iter().map(|one| (&*one.api_version, &*one.kind, &*one.name, &*one.uid));
    let now = api.now();
    for (version, kind, name, uid) in [("v1", "Pod", name, &*pod.attempt)].into_iter().chain(owner)
    {
        let event = json!({
            "metadata": { "generateName": "navarch-", "namespace": namespace },
            "involvedObject": {
                "apiVersion": version, "kind": kind, "namespace": namespace, "name": name, "uid": uid,
            },
            "type": "Warning", "reason": reason, "message": one_line(message),
            "source": { "component": "navarch" }, "reportingComponent": "navarch",
            "firstTimestamp": now, "lastTimestamp": now, "count": 1,
        });
        let reply = api.post(&["api", "v1", "namespaces", namespace, "events"], &event).await?;
        if !reply.status.is_success() {
            return Err(refused(&reply));
        }
    }
    Ok(())
}

/// Creates an Event about a Node, unless it exists. Such Events belong in the namespace `default`.
pub(super) async fn create_for_node(
    api: &Api,
    node: &SchedulerNode,
    event: &NodeEvent,
) -> Result<(), SchedulerError> {
    let (at, kind) = (timestamp(event.at_ms), if event.is_warning { "Warning" } else { "Normal" });
    let event = json!({
        "metadata": { "name": format!("navarch-{}", event.id), "namespace": "default" },
        "involvedObject": {
            "apiVersion": "v1", "kind": "Node", "name": node.name, "uid": node.ownership.uid,
        },
        "type": kind, "reason": event.topic, "message": one_line(&event.text),
        "source": { "component": "navarch" }, "reportingComponent": "navarch",
        "firstTimestamp": at, "lastTimestamp": at, "count": 1,
    });
    let reply = api.post(&["api", "v1", "namespaces", "default", "events"], &event).await?;
    let exists = reply.status.is_success() || reply.status == StatusCode::CONFLICT;
    if exists { Ok(()) } else { Err(refused(&reply)) }
}
