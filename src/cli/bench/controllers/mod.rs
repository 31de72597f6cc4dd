//! `navarch bench controllers`: measures the cost of the leader's controllers on a fleet of any
//! size, without a control plane.
//!
//! | file | contents |
//! |---|---|
//! | `mod` | the command |
//! | `fleet` | an in-process, steady-state fleet, built with the same proposals as a real one |
//! | `spec` | the fleet's configuration, with pools for every autoscaling strategy |
//! | `listed_cloud` | a provider that only lists machines |
//! | `passes` | running and timing the controller passes |
//! | `costs` | summarizing and printing the timings |

mod costs;
pub(super) mod fleet;
mod listed_cloud;
mod passes;
mod spec;

use clap::Args;

use self::fleet::BenchFleet;
use crate::{failure::Failure, invocation::Invocation, output::message};

/// Number of unmeasured warm-up runs of each controller, in which it records its initial decisions.
const WARM_UP: usize = 3;

/// `navarch bench controllers`
#[derive(Clone, Debug, Args)]
pub(crate) struct ControllersArguments {
    /// Number of nodes, each with its own instance
    #[arg(long, default_value_t = 130_000, value_parser = super::count)]
    nodes: usize,
    /// Number of pools, cycling through the autoscaling strategies; at most 1,000
    #[arg(long, default_value_t = 1_000, value_parser = super::count)]
    pools: usize,
    /// Number of measured reconciliation runs per controller
    #[arg(long, default_value_t = 20, value_parser = super::count)]
    passes: usize,
}

impl ControllersArguments {
    /// Runs the benchmark on an in-process fleet, without a control plane.
    pub(crate) async fn run(self, invocation: &mut Invocation) -> Result<(), Failure> {
        let refused = |why: String| Failure::refused(format!("cannot build the fleet: {why}"));
        let begun = invocation.clock.now();
        let mut fleet = BenchFleet::build(self.nodes, self.pools).map_err(refused)?;
        let took = invocation.clock.now().since(begun).as_secs_f64();
        message(&format!(
            "built a test fleet of {} nodes and instances in {} pools in {took:.1} s",
            self.nodes, self.pools
        ));
        fleet.passes(WARM_UP, &invocation.clock).await?;
        let costs = fleet.passes(self.passes, &invocation.clock).await?;
        costs.print(self.nodes, self.pools, &mut invocation.printer)
    }
}
