//! Measures the cost of the leader's controllers on a fleet of any
//! size, without a control plane.
//!
//! | file | contents |
//! |---|---|
//! | `fleet` | an in-process, steady-state fleet, built with the same proposals as a real one |
//! | `spec` | the fleet's configuration, with pools for every autoscaling strategy |
//! | `listed_cloud` | a provider that only lists machines |
//! | `passes` | running and timing the controller passes |
//! | `costs` | summarizing the timings |

mod costs;
pub(super) mod fleet;
mod listed_cloud;
pub(super) mod passes;
mod spec;

pub use self::{
    costs::{Costs, Line},
    fleet::BenchFleet,
};
