//! The repairs of an unhealthy node, from GPU reset to replacement.

use navarch_proto::fleet::PoolSpec;

/// A repair for an unhealthy node. Variants are sorted from least to most disruptive.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, strum::EnumString, strum::IntoStaticStr,
)]
#[strum(serialize_all = "kebab-case")]
pub enum RepairAction {
    /// The agent resets all GPUs.
    ResetGpu,
    /// The agent reboots the machine.
    Reboot,
    /// The provider repairs the host, or moves the machine to another host.
    RepairHost,
    /// The machine is replaced.
    Replace,
}

impl RepairAction {
    /// All repair actions, from least to most disruptive.
    pub const ALL: [Self; 4] = [Self::ResetGpu, Self::Reboot, Self::RepairHost, Self::Replace];

    /// Returns the name used in a pool's `repair` list, in health events and in agent diagnostics.
    pub fn name(self) -> &'static str {
        self.into()
    }

    /// Parses a repair action from its name.
    pub fn named(name: &str) -> Option<Self> {
        name.parse().ok()
    }

    /// Returns the repair to escalate to if this one does not help.
    pub fn next(self) -> Self {
        match self {
            Self::ResetGpu => Self::Reboot,
            Self::Reboot => Self::RepairHost,
            Self::RepairHost | Self::Replace => Self::Replace,
        }
    }

    /// Returns whether the pool performs this repair automatically.
    pub fn is_made_by(self, spec: &PoolSpec) -> bool {
        match spec.repair.as_slice() {
            [] => spec.auto_replace,
            repairs => repairs.iter().any(|repair| repair == self.name()),
        }
    }
}
