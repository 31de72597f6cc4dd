//! Writes a fleet specification as a configuration file that reads back as the same specification.

use navarch_proto::fleet::FleetSpec;

use crate::{file::FILE, syntax::yaml::Yaml};

/// Returns a specification as it was configured, without the pools and providers that are being
/// removed.
pub fn configured(spec: &FleetSpec) -> FleetSpec {
    let mut spec = spec.clone();
    spec.pools.retain(|pool| !pool.retiring);
    spec.providers.retain(|provider| !provider.retiring);
    spec
}

/// Converts a [`configured`] specification to a self-contained configuration file.
pub fn export(spec: &FleetSpec) -> Yaml {
    FILE.write(spec)
}
