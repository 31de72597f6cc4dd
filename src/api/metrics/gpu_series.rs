//! Metrics for each pool's usable GPUs, spares and XIDs. Only the leader exports them.

use std::collections::BTreeSet;

use navarch_fleet::{FleetState, LogTime, Node, NodeState};
use navarch_proto::api::HealthEventType;
use navarch_store::liveness::Liveness;
use prometheus_client::{
    metrics::{family::Family, gauge::Gauge},
    registry::Registry,
};

const XID_WINDOW_MS: u64 = 3_600_000;
/// The highest XID (NVIDIA error code) with its own label value. Higher XIDs share the value
/// `other`, so that agents cannot create unlimited series.
const HIGHEST_XID: u32 = 255;

type ByPool = Family<[(&'static str, String); 2], Gauge>;

pub(crate) fn register(
    registry: &mut Registry,
    fleet: &FleetState,
    liveness: &Liveness,
    now: LogTime,
) {
    let [states, nodes, gpus, xids] = [(); 4].map(|()| ByPool::default());
    let count = |pool: &str, state: NodeState, node_count: i64, gpu_count: u32| {
        let Some(class) = class(state) else { return };
        states
            .get_or_create(&[("pool", pool.to_owned()), ("state", state.to_string())])
            .inc_by(node_count);
        let labels = [("pool", pool.to_owned()), ("state", class.to_owned())];
        nodes.get_or_create(&labels).inc_by(node_count);
        gpus.get_or_create(&labels).inc_by(gpu_count.into());
    };
    // Export zeros, so that a `sum()` query returns 0 instead of no data.
    for pool in fleet.pools().map(|pool| pool.name.as_str()).chain([""]) {
        NodeState::ALL.iter().for_each(|state| count(pool, *state, 0, 0));
        xids.get_or_create(&[("pool", pool.to_owned()), ("xid", "other".to_owned())]).set(0);
    }
    for node in fleet.nodes() {
        let pool = pool_label(fleet, node);
        count(pool, liveness.node_state(fleet, node, now), 1, node.gpu_count);
        for xid in recent_xids(fleet, node, now) {
            xids.get_or_create(&[("pool", pool.to_owned()), ("xid", xid)]).inc();
        }
    }
    let quarantined = Gauge::<i64>::default();
    quarantined.set(fleet.quarantined_gpus().count().try_into().unwrap_or(i64::MAX));
    registry.register(
        "node_states",
        "Nodes of a pool, by the state that `navarch list` shows",
        states,
    );
    registry.register("pool_nodes", "Nodes of a pool, by state", nodes);
    registry.register("pool_gpus", "GPUs of a pool, by the state of their node", gpus);
    registry.register("xid_nodes", "Nodes that reported an XID in the last hour", xids);
    registry.register("quarantined_gpus", "GPUs in quarantine", quarantined);
}

/// Returns a node's `pool` label, which is empty unless the pool is configured. That bounds the
/// number of series, because an agent may report any pool name.
pub(super) fn pool_label<'a>(fleet: &FleetState, node: &'a Node) -> &'a str {
    let pool = node.pool.as_ref().map(|pool| pool.as_str());
    pool.filter(|pool| fleet.pool_spec(pool).is_some()).unwrap_or_default()
}

/// Returns the coarser label that `pool_nodes` and `pool_gpus` were released with.
fn class(state: NodeState) -> Option<&'static str> {
    Some(match state {
        NodeState::Active | NodeState::Degraded => "schedulable",
        NodeState::Spare | NodeState::Kept => "spare",
        NodeState::Cordoned | NodeState::NotReady => "cordoned",
        NodeState::Draining | NodeState::Drained => "draining",
        NodeState::Unhealthy | NodeState::Lost => "unhealthy",
        NodeState::Silent | NodeState::Unconfirmed => "silent",
        NodeState::Terminated => return None,
    })
}

fn recent_xids(fleet: &FleetState, node: &Node, now: LogTime) -> BTreeSet<String> {
    let events = fleet.history(node.id.as_str()).into_iter().flat_map(|history| history.events());
    let recent = events
        .filter(|one| one.kind == HealthEventType::Xid && one.at.plus_ms(XID_WINDOW_MS) > now);
    let label = |code: u32| {
        if (1..=HIGHEST_XID).contains(&code) { code.to_string() } else { "other".to_owned() }
    };
    recent.map(|event| label(event.code)).collect()
}
