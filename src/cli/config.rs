use std::path::Path;

use clap::{Subcommand, ValueEnum};
use navarch_config::ReplicaConfig;
use serde_json::json;

use super::{
    apply,
    failure::Failure,
    file_argument::FileArgument,
    invocation::Invocation,
    output::message,
    pool_check::{gpu_model_mismatches, held_pools, unavailable_types},
};

/// `navarch config ...`
#[derive(Clone, Debug, Subcommand)]
pub(crate) enum ConfigCommand {
    /// Validate a configuration file without contacting the group
    Validate {
        #[command(flatten)]
        file: FileArgument,
        /// Also check that the providers offer the configured instance types
        #[arg(long)]
        online: bool,
    },
    /// Print an example configuration file
    Example {
        /// Example to print
        #[arg(value_enum, default_value_t)]
        name: Example,
    },
}

/// The example files in `deploy/examples`.
#[derive(Clone, Copy, Debug, Default, ValueEnum)]
pub(crate) enum Example {
    /// Two pools on a fake cloud, for `navarch dev --config`
    #[default]
    TwoPools,
    /// One replica of a group of three, with TLS
    Replica,
    /// Every key with its default
    Reference,
}

impl Example {
    fn text(self) -> &'static str {
        match self {
            Self::TwoPools => include_str!("../../deploy/examples/two-pools.yaml"),
            Self::Replica => include_str!("../../deploy/examples/replica.yaml"),
            Self::Reference => include_str!("../../deploy/examples/reference.yaml"),
        }
    }
}

impl ConfigCommand {
    pub(crate) async fn run(self, invocation: &mut Invocation) -> Result<(), Failure> {
        let (file, online) = match self {
            Self::Example { name } => return invocation.printer.line(name.text().trim_end()),
            Self::Validate { file, online } => (file, online),
        };
        let config = apply::load(file.path())?;
        apply::warn(&config);
        let mut extra_warnings = missing_files(&config.replica);
        extra_warnings.extend(held_pools(&config, invocation));
        extra_warnings.extend(gpu_model_mismatches(&config));
        if online {
            extra_warnings.extend(unavailable_types(&config, invocation).await);
        }
        for warning in &extra_warnings {
            message(&format!("warning: {warning}"));
        }
        let (pools, providers) = (config.fleet.pools.len(), config.fleet.providers.len());
        let name = file.path().display().to_string();
        let pool_noun = if pools == 1 { "pool" } else { "pools" };
        let provider_noun = if providers == 1 { "provider" } else { "providers" };
        let text = format!("{name} is valid: {pools} {pool_noun}, {providers} {provider_noun}");
        let warnings = [config.warnings, extra_warnings].concat();
        let value = json!({ "file": name, "valid": true, "pools": pools, "providers": providers, "warnings": warnings });
        invocation.printer.result(&text, &name, &value)
    }
}

/// Returns a warning for each missing TLS file. These are not errors, because the files may exist
/// only on the replica's host.
fn missing_files(replica: &ReplicaConfig) -> Vec<String> {
    let mut named: Vec<(&str, &Path)> = Vec::new();
    if let Some(tls) = &replica.tls {
        named.extend([
            ("cluster.tls.ca", tls.ca.as_path()),
            ("cluster.tls.cert", &tls.cert),
            ("cluster.tls.key", &tls.key),
        ]);
    }
    if let Some(tls) = &replica.public_tls {
        named.extend([("server.tls.cert", tls.cert.as_path()), ("server.tls.key", &tls.key)]);
    }
    let missing = named.into_iter().filter(|(_, path)| !path.exists());
    missing
        .map(|(key, path)| format!("{key}: {} does not exist on this machine", path.display()))
        .collect()
}
