//! Scenarios: their data types, their parser, and the built-in ones.

pub(super) mod assertion;
pub(super) mod built_in;
pub(super) mod configuration;
pub(super) mod rates;
pub(super) mod read;
pub(super) mod step;
pub(super) mod trace;
pub(super) mod training_plan;

use std::{collections::BTreeMap, time::Duration};

use navarch_provider::{InstanceType, fake::CloudOptions};

use self::{
    assertion::Assertion, configuration::Configuration, step::Step, training_plan::TrainingPlan,
};

/// A simulation scenario: a fleet configuration, a timeline of steps and assertions.
#[derive(Clone, Debug)]
pub struct Scenario {
    /// A short name that is usable as a file name.
    pub name: String,
    /// A one-line description of the scenario.
    pub description: String,
    /// Duration of the scenario, in milliseconds.
    pub duration_ms: u64,
    /// The seed for all randomness in a run.
    pub seed: u64,
    /// Simulated start time, in milliseconds since the Unix epoch.
    pub start_ms: u64,
    /// The initial fleet configuration.
    pub(super) config: Configuration,
    /// Simulated behavior by provider name. Unlisted providers use the defaults.
    pub(super) clouds: BTreeMap<String, CloudPlan>,
    /// Training jobs and random hardware failures, if the scenario has any.
    pub(super) training: Option<TrainingPlan>,
    /// The steps to execute, in chronological order.
    pub(super) timeline: Vec<TimedStep>,
    /// The assertions, in file order.
    pub(super) assertions: Vec<Assertion>,
}

/// Settings of a simulated provider.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct CloudPlan {
    /// Time from a launch request until the machine starts its agent.
    pub(super) boot_delay: Duration,
    /// Time from a termination request until the machine is gone.
    pub(super) shutdown_delay: Duration,
    /// Maximum number of live machines per instance type. Unlisted types are unlimited.
    pub(super) capacity: BTreeMap<String, u32>,
    /// The provider name that agents report, if it differs from the configured name.
    pub(super) agents_name: Option<String>,
    /// US dollars per hour by instance type. These override the fake cloud's default prices.
    pub(super) prices: BTreeMap<String, f64>,
}

impl Default for CloudPlan {
    fn default() -> Self {
        let (boot_delay, shutdown_delay) = (Duration::from_secs(30), Duration::from_secs(5));
        Self {
            boot_delay,
            shutdown_delay,
            capacity: BTreeMap::new(),
            agents_name: None,
            prices: BTreeMap::new(),
        }
    }
}

impl CloudPlan {
    /// Converts the settings to fake cloud options. Machines of an unknown type get `gpu_count`
    /// GPUs, or the default count if it is 0.
    pub(super) fn options(&self, gpu_count: u32) -> CloudOptions {
        let default = CloudOptions::default();
        let mut options = CloudOptions {
            boot_delay: self.boot_delay,
            shutdown_delay: self.shutdown_delay,
            capacity: self.capacity.clone(),
            default_gpu_count: if gpu_count > 0 { gpu_count } else { default.default_gpu_count },
            ..default
        };
        for (name, price) in &self.prices {
            match options.types.iter_mut().find(|one| one.name == *name) {
                Some(known) => known.price_per_hour = *price,
                None => options.types.push(InstanceType {
                    name: name.clone(),
                    gpu_count: options.default_gpu_count,
                    gpu_type: "simulated".to_owned(),
                    price_per_hour: *price,
                    memory_gb: 0,
                    vcpus: 0,
                    regions: Vec::new(),
                    available: true,
                }),
            }
        }
        options
    }
}

/// A timeline step with its scheduled time.
#[derive(Clone, Debug)]
pub(super) struct TimedStep {
    /// Scheduled time, in milliseconds since the scenario started.
    pub(super) at_ms: u64,
    pub(super) step: Step,
}

impl Scenario {
    /// Returns the number of steps in the timeline.
    pub fn steps(&self) -> usize {
        self.timeline.len()
    }

    /// Returns whether the scenario has training jobs, which only fast mode supports.
    #[doc(hidden)]
    pub fn has_jobs(&self) -> bool {
        self.training.is_some()
    }

    /// Returns whether the scenario has a `work` step, which only fast mode supports.
    #[doc(hidden)]
    pub fn has_work(&self) -> bool {
        self.timeline.iter().any(|mark| matches!(mark.step, Step::Work(_)))
    }

    /// Counts the faults by symptom and lists the unknown ones, if the scenario replays a trace.
    #[doc(hidden)]
    pub fn trace_summary(&self) -> Option<String> {
        Some(self.training.as_ref()?.trace.as_ref()?.to_string())
    }

    /// Returns the number of assertions.
    pub fn assertions(&self) -> usize {
        self.assertions.len()
    }

    /// Returns the initial configuration, followed by every configuration that the timeline
    /// applies.
    pub(super) fn configurations(&self) -> Vec<&Configuration> {
        let applied = self.timeline.iter().filter_map(|mark| match &mark.step {
            Step::Apply(config, _) => Some(&**config),
            Step::Load(_)
            | Step::Work(_)
            | Step::Queue(_)
            | Step::Fail(..)
            | Step::Revive(_)
            | Step::CapacityOutage(_)
            | Step::CapacityOutageEnds(_)
            | Step::CloudFault { .. }
            | Step::Cordon(_)
            | Step::Drain(..)
            | Step::Uncordon(_)
            | Step::ClearFaults(_)
            | Step::Scale { .. }
            | Step::Pause { .. } => None,
        });
        std::iter::once(&self.config).chain(applied).collect()
    }
}
