use navarch_util::one_line;
use reqwest::StatusCode;
use serde::{Deserialize, de::IgnoredAny};
use serde_json::{Value, json};

use super::{
    api::{Api, Patch, decode},
    pod::Condition,
};
use crate::SchedulerError;

/// A node condition that Navarch writes.
#[derive(Clone, Copy)]
pub(super) struct OwnCondition {
    pub(super) kind: &'static str,
    pub(super) status: &'static str,
    reason: &'static str,
}

pub(super) const HEALTHY: OwnCondition =
    OwnCondition { status: "True", reason: "Healthy", ..UNHEALTHY };
pub(super) const UNHEALTHY: OwnCondition =
    OwnCondition { kind: "NavarchHealthy", status: "False", reason: "Unhealthy" };
pub(super) const NEEDS_REPLACEMENT: OwnCondition =
    OwnCondition { kind: "NavarchNeedsReplacement", status: "True", reason: "HandedOver" };

#[derive(Deserialize)]
struct Node {
    #[serde(default)]
    status: Conditions,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Conditions {
    conditions: Vec<Condition>,
}

/// Updates a condition of the node if it has changed. Without `why`, it is deleted.
pub(super) async fn update_condition(
    api: &Api,
    node: &str,
    own: OwnCondition,
    why: Option<&str>,
) -> Result<(), SchedulerError> {
    let reply = api.get(&["api", "v1", "nodes", node]).await?;
    let current = decode::<Node>(&reply)?.status.conditions;
    let current = current.iter().find(|condition| condition.kind == own.kind);
    let (now, why) = (api.now(), why.map(one_line));
    let Some(condition) = condition(current, own, why.as_deref(), &now) else { return Ok(()) };
    let patch = json!({ "status": { "conditions": [condition] } });
    let path = ["api", "v1", "nodes", node, "status"];
    let reply = api.patch(&path, Patch::Strategic, &patch).await?;
    if reply.status == StatusCode::CONFLICT {
        let message = format!("node {node} was modified concurrently; the update will be retried");
        return Err(SchedulerError::Failed(message));
    }
    decode::<IgnoredAny>(&reply).map(drop)
}

/// Returns the condition to write, or `None` if the node already has it.
fn condition(
    current: Option<&Condition>,
    own: OwnCondition,
    why: Option<&str>,
    now: &str,
) -> Option<Value> {
    let OwnCondition { kind, status, reason } = own;
    let Some(why) = why else {
        return current.map(|_| json!({ "type": kind, "$patch": "delete" }));
    };
    let same = |current: &Condition| current.status == status;
    if current.is_some_and(|current| same(current) && current.message == why) {
        return None;
    }
    let mut condition = json!({
        "type": kind, "status": status, "reason": reason, "message": why, "lastHeartbeatTime": now,
    });
    // Omitting the transition time keeps its old value. A new message alone does not count as a
    // transition.
    if !current.is_some_and(same) {
        condition["lastTransitionTime"] = json!(now);
    }
    Some(condition)
}
