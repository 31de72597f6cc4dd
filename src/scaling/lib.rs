//! Autoscaling strategies: pure functions from a [`PoolView`] to a pool's target size.
//!
//! | module | purpose |
//! |---|---|
//! | `autoscaler` | [`Autoscaler`]: the trait for built-in and custom strategies |
//! | `autoscalers` | [`Autoscalers`]: selects the autoscaler for each pool |
//! | `custom_name` | naming rules for custom plugins |
//! | `view` | [`PoolView`]: the complete input of a strategy |
//! | `capacity` | the machines that serve, arrive and leave |
//! | `serving_history`, `uncertainty` | the range in which the utilization lies, and safe decisions within it |
//! | `trend` | the slope of recent utilization |
//! | `needs` | [`Needs`]: the metrics that a strategy requires |
//! | `decision` | [`Decision`]: the target, the effective limits, and the reason |
//! | `plan` | [`plan_target`]: applies holds and cooldowns to a decision |
//! | `floor` | raises a decision to what the pool needs |
//! | `spare_choice` | selects spares by their location in the network |
//! | `surplus`, `preference`, `scale_down` | select the machines to remove when a pool is above its target |
//! | `launch_hold` | why a pool's launches are on hold, as text and as a metric label |
//! | `inputs` | records the inputs of a decision for the log |
//! | `demand`, `reactive`, `queue`, `scheduled`, `predictive`, `composite` | one strategy each |
//!
//! All strategies follow three rules. Missing data is not zero, so a strategy without its metrics
//! keeps the target and reports that. The target always stays within the effective limits. The
//! reason includes the metric values.
//!
//! An embedding application can register custom autoscalers through `server::Plugins`. They may
//! call [`decide`] with a built-in strategy and adjust the result.

mod autoscaler;
mod autoscalers;
mod capacity;
mod composite;
mod custom_name;
mod decision;
mod demand;
mod floor;
mod inputs;
mod launch_hold;
pub mod metrics_source;
mod needs;
mod plan;
mod predictive;
mod preference;
mod queue;
mod reactive;
mod scale_down;
mod scheduled;
mod serving_history;
mod spare_choice;
mod surplus;
mod trend;
mod uncertainty;
mod view;

#[cfg(test)]
mod closed_loop_test;
#[cfg(test)]
mod property_test;

use navarch_proto::fleet::{Autoscaling, autoscaling::Strategy};

pub use autoscaler::Autoscaler;
pub use autoscalers::{Autoscalers, CustomAutoscaler};
pub use custom_name::{CustomNameError, check_custom_name};
pub use decision::{Cause, Decision};
#[doc(hidden)]
pub use demand::with_demand;
#[doc(hidden)]
pub use floor::with_floor;
pub use inputs::{from_inputs, to_inputs};
#[doc(hidden)]
pub use launch_hold::{LaunchHold, hold_label};
pub use needs::Needs;
pub use plan::{ScalingHolds, plan_target};
#[doc(hidden)]
pub use scale_down::ScaleDownPlan;
#[doc(hidden)]
pub use serving_history::ServingHistory;
#[doc(hidden)]
pub use spare_choice::{nearest_spares, spread_spares};
pub use surplus::{removal_order, surplus};
#[doc(hidden)]
pub use uncertainty::{Ceilings, decide_safely};
pub use view::{Limits, Origins, PoolView, Sample};

/// Returns a strategy's recommendation for a pool, ignoring cooldowns and manual scaling overrides;
/// [`plan_target`] applies those. If no strategy is set, the target is only clamped to the limits.
pub fn decide(strategy: &Autoscaling, view: &PoolView) -> Decision {
    match &strategy.strategy {
        None => Decision::within_limits(view),
        Some(Strategy::Reactive(reactive)) => reactive::decide(reactive, view),
        Some(Strategy::Demand(spec)) => demand::decide(spec, view),
        Some(Strategy::Queue(queue)) => queue::decide(queue, view),
        Some(Strategy::Scheduled(scheduled)) => scheduled::decide(scheduled, view),
        Some(Strategy::Predictive(predictive)) => predictive::decide(predictive, view),
        Some(Strategy::Composite(composite)) => composite::decide(composite, view),
    }
}
