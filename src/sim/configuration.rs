use navarch_config::Yaml;
use navarch_proto::fleet::FleetSpec;

/// A fleet configuration in a scenario.
#[derive(Clone, Debug)]
pub(super) struct Configuration {
    /// The parsed configuration, including the text of its health policy.
    pub(super) fleet: FleetSpec,
    /// The original YAML.
    pub(super) yaml: Yaml,
}
