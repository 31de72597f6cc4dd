use std::path::Path;

use navarch_config::{ConfigError, DocumentValue, Section, Yaml};
use navarch_health::Policy;
use navarch_proto::fleet::FleetSpec;

use crate::scenario::configuration::Configuration;

/// Parses the fleet configuration under `key`, which is either an inline map or a file path.
pub(super) fn read(section: &Section<'_>, key: &str, folder: &Path) -> Option<Configuration> {
    let entry = section.entry(key)?;
    let read = match &entry.node.value {
        DocumentValue::Map(_) => {
            let (path, at) = (section.key(key), entry.key_span.clone());
            let (fleet, policy) =
                navarch_config::read_block(section.report, path, at, &entry.node, folder)?;
            let fleet = with_policy(section, key, fleet, policy.as_deref())?;
            Some(Configuration { fleet, yaml: Yaml::from(&entry.node), prices: [].into() })
        }
        DocumentValue::Null | DocumentValue::Scalar { .. } | DocumentValue::List(_) => {
            let loaded = load(&folder.join(section.text(key)?));
            loaded.map_err(|error| section.problem(key, error.to_string())).ok()
        }
    };
    read.map(Configuration::simulated).filter(|config| check(section, key, &config.fleet))
}

fn load(path: &Path) -> Result<Configuration, ConfigError> {
    let text = navarch_config::read_config(path)?;
    let fleet = navarch_config::load_text(&text, path)?.0.fleet;
    Ok(Configuration {
        fleet,
        yaml: Yaml::read(&text, &path.display().to_string())?,
        prices: [].into(),
    })
}

fn with_policy(
    section: &Section<'_>,
    key: &str,
    mut fleet: FleetSpec,
    policy: Option<&Path>,
) -> Option<FleetSpec> {
    if let Some(path) = policy {
        let text = navarch_config::read_policy(path);
        fleet.policy_yaml = text.map_err(|error| section.problem(key, error.to_string())).ok()?;
    }
    Some(fleet)
}

/// Returns whether the health policy compiles, and reports its error.
fn check(section: &Section<'_>, key: &str, fleet: &FleetSpec) -> bool {
    Policy::compile(&fleet.policy_yaml, 0)
        .map_err(|error| section.problem(key, format!("health policy: {error}")))
        .is_ok()
}
