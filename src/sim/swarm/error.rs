use navarch_store::OPERATING_LEVEL;

/// The reason that a scenario cannot run.
#[derive(Debug, thiserror::Error)]
pub enum SwarmError {
    /// The text cannot be parsed as a simulation scenario.
    #[error("not a swarm scenario: {0}")]
    File(String),
    /// The scenario's `setup` results in an invalid configuration.
    #[error("the scenario's setup is invalid: {0}")]
    Setup(#[from] navarch_config::ConfigError),
    /// This build does not run a fleet at the scenario's feature level.
    #[error(
        "feature level {0} cannot be simulated: a leader raises an older group to level \
         {OPERATING_LEVEL} before it runs anything; use that level"
    )]
    OldLevel(u32),
    /// The control plane rejected a step without which the simulation cannot continue.
    #[error("cannot {step}: {reason}")]
    Rejected {
        /// The simulation step that was rejected.
        step: &'static str,
        /// The control plane's error.
        reason: String,
    },
}
