//! `navarch bench policy`: measures the cost of health policy evaluation, without a control plane.
//!
//! | file | contents |
//! |---|---|
//! | `mod` | the command |
//! | `hostile` | the most expensive policies that pass validation, and a worst-case event |
//! | `timing` | timing the evaluations and printing the results |

mod hostile;
mod timing;

use std::time::Duration;

use clap::Args;
use navarch_fleet::NodeHistory;

use self::timing::Timing;
use crate::{
    duration,
    failure::Failure,
    invocation::Invocation,
    output::message,
    policy::{FileArguments, samples},
};

/// `navarch bench policy`
#[derive(Clone, Debug, Args)]
pub(crate) struct PolicyArguments {
    #[command(flatten)]
    policy: FileArguments,
    /// Time to spend evaluating each policy
    #[arg(long, default_value = "1s", value_parser = duration::parse_positive)]
    duration: Duration,
    /// Measure only this policy, and skip the search for the most expensive policies that would be
    /// accepted
    #[arg(long)]
    no_worst_cases: bool,
}

impl PolicyArguments {
    /// Runs the benchmark in process, without a control plane.
    pub(crate) fn run(self, invocation: &mut Invocation) -> Result<(), Failure> {
        let (policy, name) = self.policy.load()?;
        let clock = invocation.clock.clone();
        let events: Vec<_> = samples::all().into_iter().map(|(_, event)| event).collect();
        message(&format!(
            "benchmarking {name} on {} sample events that cover every event type",
            events.len()
        ));
        let mut timings = vec![Timing::of(
            &name,
            &policy,
            &events,
            &NodeHistory::default(),
            &clock,
            self.duration,
        )?];
        if self.no_worst_cases {
            return timing::print(&timings, &mut invocation.printer);
        }
        let worst = vec![hostile::worst_event()];
        let history = hostile::full_history();
        for attack in hostile::ATTACKS {
            let Some(policy) = attack.costliest() else {
                message(&format!(
                    "skipping worst-case benchmark `{}`: its generated health policy fails \
                     validation at every size",
                    attack.name
                ));
                continue;
            };
            let rules = policy.rule_names().count();
            message(&format!("{}: {rules} rules; {}", attack.name, attack.description));
            timings.push(Timing::of(
                attack.name,
                &policy,
                &worst,
                &history,
                &clock,
                self.duration,
            )?);
        }
        timing::print(&timings, &mut invocation.printer)
    }
}
