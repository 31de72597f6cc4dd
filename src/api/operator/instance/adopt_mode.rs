use navarch_fleet::{FleetState, LogTime};
use navarch_proto::api::AdoptMode;

use crate::call::Api;

/// The maximum number of unregistered agents whose node ids a response lists.
const MAX_IDS: usize = 20;

/// Returns the status of adopt mode (the pause in launches and terminations after a snapshot
/// restore), or `None` if the fleet is not in that mode.
pub(crate) fn adopt_mode(api: &Api, fleet: &FleetState) -> Option<AdoptMode> {
    let adoption = fleet.adoption()?;
    let (unknown_agents, unknown_agent_ids) = unknown_agents(api, fleet);
    Some(AdoptMode {
        cluster_id: cluster_id(api, fleet),
        snapshot_index: adoption.snapshot_index,
        snapshot_time: Some(adoption.snapshot_at.to_timestamp()),
        restored_at: Some(LogTime::from_ms(adoption.restored_ms).to_timestamp()),
        adopted: adoption.adopted,
        unknown_agents,
        unknown_agent_ids,
    })
}

/// Returns the cluster id that the fleet's machines are tagged with.
pub(crate) fn cluster_id(api: &Api, fleet: &FleetState) -> String {
    let group_id = api.replica().status().cluster_id.unwrap_or_default();
    fleet.cluster_id(&group_id).to_owned()
}

/// Returns the number of unregistered agents that send heartbeats, and some of their ids.
pub(crate) fn unknown_agents(api: &Api, fleet: &FleetState) -> (u32, Vec<String>) {
    let mut ids = api.liveness.unknown_agents(fleet);
    let count = u32::try_from(ids.len()).unwrap_or(u32::MAX);
    ids.truncate(MAX_IDS);
    (count, ids)
}

/// Returns why launches and terminations are suspended, if they are: the fleet was restored from a
/// snapshot and not yet resumed, or a restored replica group has taken it over.
pub(crate) fn suspension(fleet: &FleetState) -> Option<String> {
    let adopting = "the fleet is in adopt mode after a snapshot restore: no instances are launched \
        or terminated";
    fleet.superseded().or_else(|| fleet.adoption().map(|_| adopting.to_owned()))
}
