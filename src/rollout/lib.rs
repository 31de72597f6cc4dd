//! Plans rollouts. Everything here is a pure function of the fleet state and the time. The state
//! machine enforces a rollout's limits; this crate adds what only the leader can decide.
//!
//! | module | contents |
//! |---|---|
//! | `request` | turns an operator's request into a rollout, or refuses it |
//! | `preview` | the expected order, duration and cost |
//! | `next` | the nodes to update next, or why the rollout is waiting |
//! | `windows` | maintenance windows |
//! | `drift` | the automatic rollouts of pools with drifted machines |
//! | `info` | API messages |

mod drift;
mod info;
mod next;
mod preview;
mod request;
mod windows;

pub use drift::drift_changes;
pub use info::{info, nodes_info, progress};
use navarch_fleet::{FleetState, Node, Now, Observed};
use navarch_proto::fleet::proposal::Kind;
use navarch_util::counted;
pub use request::{Prepared, RequestError, max_unavailable, prepare};
pub use windows::{is_window_open, window_wait};

/// Returns whether a node has work, or `None` if that is not known.
pub type IsBusy<'a> = &'a dyn Fn(&Node) -> Option<bool>;

/// Returns a node's work, if the caller knows it.
pub type Observe<'a> = &'a dyn Fn(&Node) -> Option<Observed>;

/// Returns the proposals that move all rollouts forward now.
pub fn plan(fleet: &FleetState, now: Now, is_busy: IsBusy<'_>) -> Vec<Kind> {
    // Outdated drift rollouts are canceled first. Otherwise they could skip their remaining nodes
    // and be reported as completed.
    let of_drift = drift::plan(fleet, now.fleet);
    let rollouts = fleet.rollouts().filter(|rollout| rollout.is_at_work());
    let steps = rollouts.filter_map(|rollout| next::next(fleet, rollout, now, is_busy).ok());
    of_drift.into_iter().chain(steps.map(Kind::AdvanceRollout)).collect()
}

/// Converts a count to the `u32` that API messages use.
fn count(number: usize) -> u32 {
    u32::try_from(number).unwrap_or(u32::MAX)
}

/// Formats a count with its noun, such as `1 node` or `3 nodes`.
fn nodes(number: usize) -> String {
    counted(number, "node")
}
