use std::fmt::Write as _;

use crate::proc::FleetFile;

/// The upper limit on the target size of a test pool.
const MAX_NODES: u64 = 200_000;
/// Number of distinct values that the test writes to `max_nodes`. The number is small, so that some
/// writes apply an unchanged configuration.
const SPECS: u64 = 16;

/// A fleet configuration in which pool target sizes, and one pool's `max_nodes`, serve as
/// read/write registers for the linearizability check.
#[derive(Clone, Debug)]
pub struct RegisterFleet {
    base: FleetFile,
    pools: u32,
}

/// A pool setting that the linearizability test reads and writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Register {
    /// The target size of the pool with this number.
    Target(u32),
    /// The `max_nodes` setting of a dedicated pool.
    Spec,
}

impl RegisterFleet {
    /// Adds `pools` pools, whose target sizes serve as registers, to the configuration `base`.
    /// `base` must not define any providers or pools.
    pub fn new(base: FleetFile, pools: u32) -> Self {
        Self { base, pools }
    }

    /// Returns the initial configuration file for the replicas.
    pub fn file(&self) -> FleetFile {
        let sections = format!("{}{}", self.base.sections, self.sections(1));
        FleetFile { server: self.base.server.clone(), sections }
    }

    /// Returns the fleet configuration as YAML, with `value` as the `max_nodes` setting that the
    /// linearizability test reads and writes.
    pub(super) fn yaml(&self, value: u64) -> String {
        let mut text = "server:\n".to_owned();
        for line in &self.base.server {
            let _ = writeln!(text, "  {line}");
        }
        text + &self.base.sections + &self.sections(value)
    }

    /// Returns all pool settings that the linearizability test reads and writes.
    pub(super) fn registers(&self) -> impl Iterator<Item = Register> {
        (0..self.pools).map(Register::Target).chain([Register::Spec])
    }

    fn sections(&self, spec: u64) -> String {
        let mut text = "\nproviders:\n  nowhere: {type: fake, gpu_count: 8}\npools:\n".to_owned();
        for register in self.registers() {
            let most = if register == Register::Spec { spec } else { MAX_NODES };
            let name = register.pool();
            let _ = writeln!(
                text,
                "  {name}: {{provider: nowhere, instance_type: none, min_nodes: 0, max_nodes: {most}}}"
            );
        }
        text
    }
}

impl Register {
    /// Returns the name of the pool that this setting belongs to.
    pub(super) fn pool(self) -> String {
        match self {
            Self::Target(number) => format!("register-{number}"),
            Self::Spec => "register-spec".to_owned(),
        }
    }

    /// Returns the key that identifies this pool setting in the call history.
    pub(super) fn key(self) -> String {
        match self {
            Self::Target(_) => format!("target of {}", self.pool()),
            Self::Spec => format!("max_nodes of {}", self.pool()),
        }
    }

    /// Returns the value to use for the `number`th write to this pool setting.
    pub(super) fn value(self, number: u64) -> u64 {
        match self {
            Self::Target(_) => number % MAX_NODES,
            Self::Spec => 1 + number % SPECS,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn linearizability_workload_changes_only_max_nodes_when_it_rewrites_the_fleet_config() {
        let fleet = RegisterFleet::new(FleetFile::quiet(), 2);
        let [seven, eight] =
            [7, 8].map(|value| navarch_config::parse_fleet(&fleet.yaml(value), "").unwrap());
        let names: Vec<_> = seven.pools.iter().map(|pool| pool.name.as_str()).collect();
        assert_eq!(names, ["register-0", "register-1", "register-spec"]);
        assert_eq!((seven.pools[2].max_nodes, eight.pools[2].max_nodes), (7, 8));
        assert_eq!(seven.pools[..2], eight.pools[..2]);
        assert_eq!(seven.settings, eight.settings);
        assert!(fleet.yaml(1).ends_with(&fleet.file().sections));
    }
}
