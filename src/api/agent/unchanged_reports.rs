//! Decides which health reports need no Raft log entry, and which ones the agent need not send at
//! all.

use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};

use navarch_fleet::{FleetState, Node};
use navarch_proto::{api::HealthStatus, fleet::RecordVerdict};
use navarch_store::View;

use super::machine_checks;
use crate::call::{Api, Call};

/// Returns the current fleet state if a quorum recently confirmed this replica as leader and the
/// evaluated health report would not change the state.
pub(super) fn unchanged_view(call: &Call, verdict: &RecordVerdict) -> Option<View> {
    let replica = call.api.replica.as_ref();
    let is_current = !call.api.pending_reports.lock().contains_key(&verdict.node_id)
        && replica.is_none_or(|one| one.quorum_acknowledged_within(one.lease() / 2));
    let view = is_current.then(|| call.api.store.view())?;
    view.fleet.is_unchanged_by(verdict, call.now()).then_some(view)
}

/// Returns a hash of all inputs to the evaluation of a healthy node's report, which lets the agent
/// skip unchanged reports. Returns 0 if the agent must send every report, such as when a repair
/// waits for health reports, or a fault needs more reports to be confirmed.
pub(super) fn health_version(api: &Api, fleet: &FleetState, node: &Node) -> u64 {
    let is_settled = node.health.verdict == HealthStatus::Healthy
        && !node.wants_attention()
        && !node.is_unconfirmed()
        && node.operation().is_none()
        && !api.clock_skews.has(node.id.as_str());
    if !is_settled {
        return 0;
    }
    let checks = machine_checks::settings(api, fleet, node).digest;
    let inputs = (node.number.0, node.revision.0, fleet.spec_revision(), checks);
    BuildHasherDefault::<DefaultHasher>::new().hash_one(inputs) | 1
}
