use std::{fs, path::Path};

use navarch_config::{ConfigError, DocumentValue, ProviderType, Section, Yaml};
use navarch_health::Policy;
use navarch_proto::fleet::FleetSpec;

use crate::configuration::Configuration;

/// Parses the fleet configuration under `key`, which is either an inline map or a file path.
pub(super) fn read(section: &Section<'_>, key: &str, folder: &Path) -> Option<Configuration> {
    let entry = section.entry(key)?;
    let read = match &entry.node.value {
        DocumentValue::Map(_) => {
            let (path, at) = (section.key(key), entry.key_span.clone());
            let (fleet, policy) =
                navarch_config::read_block(section.report, path, at, &entry.node, folder)?;
            let fleet = with_policy(section, key, fleet, policy.as_deref())?;
            Some(Configuration { fleet, yaml: Yaml::from(&entry.node) })
        }
        DocumentValue::Null | DocumentValue::Scalar { .. } | DocumentValue::List(_) => {
            let loaded = load(&folder.join(section.text(key)?));
            loaded.map_err(|error| section.problem(key, error.to_string())).ok()
        }
    };
    read.filter(|config| check(section, key, &config.fleet))
}

fn load(path: &Path) -> Result<Configuration, ConfigError> {
    let fleet = navarch_config::load(path)?.fleet;
    let text = fs::read_to_string(path)
        .map_err(|source| ConfigError::Read { path: path.to_owned(), source })?;
    Ok(Configuration { fleet, yaml: Yaml::read(&text, &path.display().to_string())? })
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

/// Returns whether the simulator supports the configuration, and reports each problem.
fn check(section: &Section<'_>, key: &str, fleet: &FleetSpec) -> bool {
    let mut supported = true;
    let fake = Some(ProviderType::Fake);
    for provider in fleet.providers.iter().filter(|provider| ProviderType::of(provider) != fake) {
        let (name, kind) = (&provider.name, &provider.r#type);
        let message =
            format!("provider {name} is of type `{kind}`; a simulation supports only `fake`");
        section.problem(key, message);
        supported = false;
    }
    if let Err(error) = Policy::compile(&fleet.policy_yaml, 0) {
        section.problem(key, format!("health policy: {error}"));
        supported = false;
    }
    supported
}
