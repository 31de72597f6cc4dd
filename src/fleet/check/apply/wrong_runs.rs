//! Keeps the check runs that computed wrong values in their nodes' records, beyond their sweep.

use navarch_proto::{api::Sweep, fleet::WrongRun};

use crate::{state::FleetState, time::LogTime};

/// How many runs with wrong values a node's record keeps.
const MAX_RUNS: usize = 16;

/// Records wrong values for each node of a run.
pub(super) fn remember(state: &mut FleetState, sweep: &Sweep, node_ids: &[String], now: LogTime) {
    for id in node_ids {
        let run = WrongRun {
            check: sweep.check.as_ref().map(|check| check.name.clone()).unwrap_or_default(),
            sweep_id: sweep.id,
            at_ms: now.as_ms(),
            partner: node_ids.iter().find(|other| *other != id).cloned().unwrap_or_default(),
        };
        state.nodes.update(id, |node| {
            let runs = &mut node.track_record_mut().wrong_runs;
            runs.push(run);
            runs.drain(..runs.len().saturating_sub(MAX_RUNS));
        });
    }
}

/// Removes the runs whose cause is known from the nodes of a pool. `is_explained` gets a node's ID
/// and one of its runs.
pub(super) fn forget(
    state: &mut FleetState,
    pool: &str,
    now: LogTime,
    is_explained: impl Fn(&str, &WrongRun) -> bool,
) {
    let nodes = state.nodes_in_pool(pool).filter(|node| node.wrong_runs(now).next().is_some());
    let ids: Vec<_> = nodes.map(|node| node.id.to_string()).collect();
    for id in ids {
        state.nodes.update(&id, |node| {
            node.track_record_mut().wrong_runs.retain(|run| !is_explained(&id, run));
        });
    }
}
