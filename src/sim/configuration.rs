use navarch_config::Yaml;
use navarch_proto::fleet::FleetSpec;

/// A fleet's configuration.
#[derive(Clone, Debug)]
pub(super) struct Configuration {
    /// What it says, the text of its health policy included.
    pub(super) fleet: FleetSpec,
    /// As it is written.
    pub(super) yaml: Yaml,
}
