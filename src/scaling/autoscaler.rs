use navarch_proto::fleet::{Autoscaling, autoscaling::Strategy};

use super::{Decision, Needs, PoolView, decide};

/// Computes a pool's target size as a pure function of a [`PoolView`].
///
/// Both the built-in strategies and custom autoscalers implement this trait. The leader calls it on
/// every autoscaling cycle, and again to explain a pool's size. It must therefore be deterministic
/// and return immediately, without clocks, randomness, internal state or blocking. External metrics
/// reach the view through a metrics source.
///
/// No decision overrides the pool's limits, a manually set target that is still in force, or a
/// pause. During a cooldown, only scale-ups that compensate for unhealthy nodes are applied.
pub trait Autoscaler: Send + Sync {
    /// Returns the name that appears in decision reasons. A custom autoscaler's name starts with
    /// `x-`.
    fn name(&self) -> &str;

    /// Returns the metrics that the autoscaler requires. Only these are collected.
    fn needs(&self) -> Needs;

    /// Returns the recommended target for the pool.
    fn decide(&self, view: &PoolView) -> Decision;
}

/// Runs a pool's configured strategy. Without a strategy, the target is only clamped to the limits.
impl Autoscaler for Option<Autoscaling> {
    fn name(&self) -> &str {
        match self.as_ref().and_then(|autoscaling| autoscaling.strategy.as_ref()) {
            None => "limits",
            Some(Strategy::Reactive(_)) => "reactive",
            Some(Strategy::Demand(_)) => "demand",
            Some(Strategy::Queue(_)) => "queue",
            Some(Strategy::Scheduled(_)) => "scheduled",
            Some(Strategy::Predictive(_)) => "predictive",
            Some(Strategy::Composite(_)) => "composite",
        }
    }

    fn needs(&self) -> Needs {
        Needs::of(self.as_ref())
    }

    fn decide(&self, view: &PoolView) -> Decision {
        match self {
            Some(strategy) => decide(strategy, view),
            None => Decision::within_limits(view),
        }
    }
}
