//! Keeps a strategy from setting a target below what a pool needs.

use navarch_proto::fleet::TargetFloor;

use super::{
    decision::{Cause, Decision},
    view::PoolView,
};

/// Raises a decision to the floor. That overrides a schedule window's maximum, but neither the pool's nor a
/// target that an operator has set.
pub fn with_floor(decision: Decision, view: &PoolView, floor: Option<&TargetFloor>) -> Decision {
    let Some(floor) = floor.filter(|_| decision.cause != Cause::ByHand) else { return decision };
    let (target, why) = (floor.nodes.min(view.limits.max), &floor.reason);
    if decision.cause == Cause::Cooldown && floor.low_since_ms > 0 {
        let reason = format!("{}; then {target} at least, because {why}", decision.reason);
        return Decision { reason, ..decision };
    }
    if target <= decision.target {
        return decision;
    }
    let cause = match target.cmp(&view.target) {
        std::cmp::Ordering::Greater => Cause::Repair,
        std::cmp::Ordering::Equal => Cause::AtLimit,
        std::cmp::Ordering::Less => decision.cause,
    };
    let reason = format!("{}; raised to {target}, because {why}", decision.reason);
    Decision { target, cause, reason, limits: view.limits }
}
