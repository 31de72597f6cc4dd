use std::{path::Path, time::Duration};

use navarch_config::parse_duration;
use navarch_host::FileLimit;
use serde::{Deserialize, Deserializer, de::Error as _};

use crate::{error::ChaosError, faults::catalog, invariants};

/// Maximum duration of a scenario.
const LONGEST: Duration = Duration::from_secs(4 * 3_600);

/// The contents of a scenario file.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Scenario {
    /// The scenario's name.
    pub name: String,
    /// A description of what the scenario tests.
    #[serde(default)]
    pub about: String,
    /// The duration of the fault phase, excluding recovery and checks.
    #[serde(rename = "for", deserialize_with = "duration")]
    pub length: Duration,
    /// The seed for all random choices.
    #[serde(default)]
    pub seed: u64,
    /// The number of replicas.
    #[serde(default = "three")]
    pub replicas: usize,
    /// The client workload. Mutually exclusive with `machines`.
    #[serde(default)]
    pub load: Option<Load>,
    /// The workload that scales a pool of fake cloud instances with simulated agents.
    #[serde(default)]
    pub machines: Option<Machines>,
    /// Faults at fixed times.
    #[serde(default)]
    pub steps: Vec<Step>,
    /// Faults at random times, determined by the seed.
    #[serde(default)]
    pub random: Option<RandomFaults>,
    /// Faults that are then injected one at a time, to check that a majority keeps serving and that
    /// the reported redundancy is true. Each must leave a healthy majority.
    #[serde(default)]
    pub trials: Vec<String>,
    /// Faults that are injected one at a time after all other checks, to check that an XID still leads
    /// to a cordon. Each must leave a healthy majority.
    #[serde(default)]
    pub cordon_trials: Vec<String>,
    /// Invariants for which the run must produce a result, in addition to the workload's defaults.
    #[serde(default)]
    pub invariants: Vec<String>,
}

/// The settings of a client workload.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Load {
    /// The number of writing clients. Each replica also gets one reader.
    pub clients: usize,
    /// The number of pools for the linearizability check. Three concurrent clients read and write
    /// each pool's target size.
    #[serde(default)]
    pub registers: u32,
}

/// The settings of the workload that scales a pool of fake cloud instances up and down.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Machines {
    /// The pool's minimum size.
    pub least: u32,
    /// The pool's maximum size.
    pub most: u32,
    /// The interval between changes of the pool's target size.
    #[serde(deserialize_with = "duration")]
    pub change_every: Duration,
}

/// A fault at a fixed time.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Step {
    /// The injection time, relative to the start of the run.
    #[serde(deserialize_with = "duration")]
    pub at: Duration,
    /// The fault's name in the catalog.
    pub fault: String,
    /// The fault's duration.
    #[serde(rename = "for", deserialize_with = "duration")]
    pub lasts: Duration,
}

/// The settings for a sequence of random faults.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RandomFaults {
    /// The mean delay before each fault. Actual delays vary by up to 50%.
    #[serde(deserialize_with = "duration")]
    pub every: Duration,
    /// The mean duration of each fault. Actual durations vary by up to 50%.
    #[serde(rename = "for", deserialize_with = "duration")]
    pub lasts: Duration,
    /// The names of the faults to choose from.
    pub faults: Vec<String>,
}

impl Scenario {
    /// Reads and validates a scenario file.
    ///
    /// # Errors
    ///
    /// Fails if the file is unreadable or invalid. The error names the key, its value and the fix.
    pub fn read(path: &Path) -> Result<Self, ChaosError> {
        let name = path.display().to_string();
        let text = FileLimit::DEFAULT
            .read_text(path)
            .map_err(ChaosError::system(format!("read {name}")))?;
        Self::parse(&text).map_err(|problem| ChaosError::Scenario { file: name, problem })
    }

    /// Parses and validates the text of a scenario file.
    ///
    /// # Errors
    ///
    /// Returns a message if the scenario is invalid.
    pub fn parse(text: &str) -> Result<Self, String> {
        let scenario: Self = navarch_host::from_yaml(text).map_err(|error| error.to_string())?;
        scenario.check()?;
        Ok(scenario)
    }

    fn check(&self) -> Result<(), String> {
        if self.name.is_empty() {
            return Err("`name` is empty; give the scenario a name".to_owned());
        }
        if self.length.is_zero() || self.length > LONGEST {
            return Err(format!("`for` is {:?}; it must be between 1s and 4h", self.length));
        }
        if !(1..=7).contains(&self.replicas) {
            let replicas = self.replicas;
            return Err(format!("`replicas` is {replicas}; it must be 1 to 7, usually 3 or 5"));
        }
        if self.load.is_some() == self.machines.is_some() {
            let what = "one of `load` and `machines` must be given, and not both";
            return Err(what.to_owned());
        }
        if let Some(Machines { least, most, .. }) = self.machines
            && (least == 0 || most <= least || most > 50)
        {
            return Err(format!(
                "`machines` has least {least} and most {most}; `least` must be at least 1, and \
                 `most` must be greater than `least` and at most 50"
            ));
        }
        if self.steps.is_empty() && self.random.is_none() {
            return Err("neither `steps` nor `random` is given; name a fault".to_owned());
        }
        self.check_faults()?;
        let known: Vec<_> = invariants::all().iter().map(|one| one.name()).collect();
        match self.invariants.iter().find(|name| !known.contains(&name.as_str())) {
            Some(name) => Err(format!(
                "`invariants` names `{name}`, which does not exist; known invariants are {}",
                known.join(", ")
            )),
            None => Ok(()),
        }
    }

    fn check_faults(&self) -> Result<(), String> {
        let known = catalog::names();
        let check = |key: &str, name: &String| match known.contains(name) {
            true => Ok(()),
            false => Err(format!(
                "`{key}` names the fault `{name}`, which does not exist; known faults are {}",
                known.join(", ")
            )),
        };
        for (number, step) in self.steps.iter().enumerate() {
            check(&format!("steps[{number}].fault"), &step.fault)?;
            if step.at >= self.length {
                return Err(format!(
                    "`steps[{number}].at` is {:?}, but the scenario ends after {:?}; schedule \
                     the step earlier",
                    step.at, self.length
                ));
            }
        }
        self.trials.iter().try_for_each(|name| check("trials", name))?;
        self.cordon_trials.iter().try_for_each(|name| check("cordon_trials", name))?;
        if !self.trials.is_empty() && self.load.as_ref().is_none_or(|load| load.clients == 0) {
            return Err("`trials` observes writes; set `load.clients` to 1 or more".to_owned());
        }
        let Some(draws) = &self.random else { return Ok(()) };
        if draws.faults.is_empty() {
            return Err("`random.faults` is empty; name at least one".to_owned());
        }
        if draws.every.is_zero() {
            return Err("`random.every` is 0; write 1s or more".to_owned());
        }
        draws.faults.iter().try_for_each(|name| check("random.faults", name))
    }
}

fn three() -> usize {
    3
}

fn duration<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Duration, D::Error> {
    let text = String::deserialize(deserializer)?;
    parse_duration(&text)
        .map_err(|error| D::Error::custom(format!("{error}; write 500ms, 10s or 2m")))
}

#[cfg(test)]
mod tests {
    use super::*;

    const GOOD: &str = "
name: a
for: 10s
load: {clients: 2}
steps:
  - {at: 1s, fault: kill-leader, for: 500ms}
";

    #[test]
    fn invalid_scenario_file_produces_an_error_that_names_the_invalid_key_or_value() {
        let scenario = Scenario::parse(GOOD).unwrap();
        assert_eq!((scenario.replicas, scenario.length), (3, Duration::from_secs(10)));
        let table = [
            ("name: a", "name: ''", "`name` is empty"),
            ("for: 10s", "for: 0s", "`for` is 0"),
            ("for: 10s", "for: soon", "write 500ms, 10s or 2m"),
            ("for: 10s", "for: 10s\nreplicas: 9", "`replicas` is 9"),
            ("load: {clients: 2}", "", "one of `load` and `machines`"),
            ("clients: 2", "client: 2", "client"),
            ("kill-leader", "kill-reader", "`steps[0].fault` names the fault `kill-reader`"),
            ("for: 10s", "for: 10s\ntrials: [rain]", "`trials` names the fault `rain`"),
            ("clients: 2}", "clients: 0}\ntrials: [kill-leader]", "`trials` observes writes"),
            ("at: 1s", "at: 10s", "`steps[0].at` is 10s"),
            ("for: 10s", "for: 10s\ninvariants: [peace]", "`invariants` names `peace`"),
            ("for: 10s", "for: 10s\nrandom: {every: 1s, for: 1s, faults: []}", "`random.faults`"),
        ];
        for (old, new, expected) in table {
            let error_text = Scenario::parse(&GOOD.replace(old, new)).unwrap_err();
            assert!(error_text.contains(expected), "{new}: {error_text}");
        }
    }

    #[test]
    fn bundled_scenarios_are_valid_and_cover_every_fault() {
        let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("scenarios");
        let mut faults = std::collections::BTreeSet::new();
        for entry in std::fs::read_dir(folder).unwrap() {
            let scenario = Scenario::read(&entry.unwrap().path()).unwrap();
            faults.extend(scenario.steps.iter().map(|step| step.fault.clone()));
            faults.extend(scenario.trials.iter().chain(&scenario.cordon_trials).cloned());
            faults.extend(scenario.random.iter().flat_map(|draws| draws.faults.clone()));
        }
        let missing: Vec<_> =
            catalog::names().into_iter().filter(|name| !faults.contains(name)).collect();
        assert!(missing.is_empty(), "no scenario has {missing:?}");
    }
}
