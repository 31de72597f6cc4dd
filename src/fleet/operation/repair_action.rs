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
    /// The provider, a management controller or the site's command power-cycles the machine.
    Restart,
    /// The provider repairs the host, or moves the machine to another host.
    RepairHost,
    /// The machine is replaced.
    Replace,
}

impl RepairAction {
    /// All repair actions, from least to most disruptive.
    pub const ALL: [Self; 5] =
        [Self::ResetGpu, Self::Reboot, Self::Restart, Self::RepairHost, Self::Replace];

    /// Returns the name used in a pool's `repair` list, in health events and in agent diagnostics.
    pub fn name(self) -> &'static str {
        self.into()
    }

    /// Parses a repair action from its name.
    pub fn named(name: &str) -> Option<Self> {
        name.parse().ok()
    }

    /// Returns the repair for which the name of a diagnostic is reserved. No command is named
    /// `restart`, so a site's own diagnostic may be.
    pub fn of_diagnostic(name: &str) -> Option<Self> {
        Self::named(name).filter(|action| *action != Self::Restart)
    }

    /// Returns this repair, or the next one in place of a power cycle.
    pub(crate) fn without_restart(self) -> Self {
        if self == Self::Restart { self.next() } else { self }
    }

    /// Returns the repair to escalate to if this one does not help.
    pub fn next(self) -> Self {
        match self {
            Self::ResetGpu => Self::Reboot,
            Self::Reboot => Self::Restart,
            Self::Restart => Self::RepairHost,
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
