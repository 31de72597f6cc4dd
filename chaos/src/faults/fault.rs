use async_trait::async_trait;

use super::TestCluster;
use crate::error::ChaosError;

/// A fault that can be injected into a test cluster and later healed.
#[async_trait(?Send)]
pub trait Fault {
    /// Returns the fault's name in the catalog.
    fn name(&self) -> String;

    /// Injects the fault, or reports why it was skipped.
    ///
    /// # Errors
    ///
    /// Fails if injection fails for a reason that does not justify skipping the fault.
    async fn inject(&mut self, cluster: &mut TestCluster) -> Result<InjectOutcome, ChaosError>;

    /// Heals the fault and reports whether its effect was observed.
    ///
    /// # Errors
    ///
    /// Fails if the fault cannot be healed.
    async fn heal(&mut self, cluster: &mut TestCluster) -> Result<EffectCheck, ChaosError>;
}

/// The outcome of injecting a fault.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum InjectOutcome {
    /// The fault was injected into the named targets.
    Injected(Vec<String>),
    /// The fault was skipped for the given reason.
    Skipped(String),
}

/// Whether a fault had an observable effect.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum EffectCheck {
    /// The fault's effect was observed.
    Yes,
    /// No effect was observed. The string describes the expected effect.
    No(String),
}

impl EffectCheck {
    /// Returns `Yes` if `seen` is true, and otherwise `No` with the expected effect.
    pub(super) fn when(seen: bool, expected: &str) -> Self {
        if seen { Self::Yes } else { Self::No(expected.to_owned()) }
    }
}
