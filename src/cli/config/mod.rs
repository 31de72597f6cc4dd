//! `navarch config` and `navarch apply`.

pub(crate) mod apply;
mod pool_check;
mod rows;

use std::path::Path;

use clap::{Subcommand, ValueEnum};
use navarch_client::rpc::{GetConfig, ListConfigRevisions};
use navarch_config::{Config, ReplicaConfig};
use navarch_health::Policy;
use navarch_proto::api;
use navarch_util::counted;
use serde_json::json;

use self::pool_check::{gpu_model_mismatches, held_pools, unavailable_types};
use super::{
    failure::Failure, file_argument::FileArgument, invocation::Invocation, output::message,
};

/// `navarch config ...`
#[derive(Clone, Debug, Subcommand)]
pub(crate) enum ConfigCommand {
    /// Print the configuration in effect, as a file that `apply` accepts
    Get {
        /// Print this earlier revision
        #[arg(long, value_parser = clap::value_parser!(u64).range(1..))]
        revision: Option<u64>,
        /// Print only this pool, for `apply --pool`; may be repeated
        #[arg(long = "pool", value_name = "NAME")]
        only_pools: Vec<String>,
    },
    /// List the revisions of the configuration; the last one is in effect
    History,
    /// Apply an earlier revision again
    Rollback {
        /// Revision to return to [default: the one before the last]
        #[arg(value_parser = clap::value_parser!(u64).range(1..))]
        revision: Option<u64>,
        #[command(flatten)]
        options: apply::ChangeOptions,
    },
    /// Print the JSON Schema of the configuration file, for editors
    Schema,
    /// Validate a configuration file without contacting the replicas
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
    /// Example values for every section of the configuration
    Reference,
}

impl Example {
    fn text(self) -> &'static str {
        match self {
            Self::TwoPools => include_str!("../../../deploy/examples/two-pools.yaml"),
            Self::Replica => include_str!("../../../deploy/examples/replica.yaml"),
            Self::Reference => include_str!("../../../deploy/examples/reference.yaml"),
        }
    }
}

async fn get(request: api::GetConfigRequest, invocation: &mut Invocation) -> Result<(), Failure> {
    let answer = invocation.call::<GetConfig>("read the configuration", request).await?;
    for warning in &answer.warnings {
        message(&format!(
            "warning: applying this file as is would fail or change the fleet: {warning}"
        ));
    }
    invocation.printer.document(&answer.yaml)
}

async fn history(invocation: &Invocation) -> Result<Vec<api::ConfigRevision>, Failure> {
    Ok(invocation
        .call::<ListConfigRevisions>("list the revisions", Default::default())
        .await?
        .revisions)
}

impl ConfigCommand {
    pub(crate) fn offline(&self) -> bool {
        matches!(self, Self::Schema | Self::Validate { .. } | Self::Example { .. })
    }

    pub(crate) async fn run(self, invocation: &mut Invocation) -> Result<(), Failure> {
        let (file, online) = match self {
            Self::Example { name } => return invocation.printer.line(name.text().trim_end()),
            Self::Schema => {
                return invocation.printer.line(&format!("{:#}", navarch_config::json_schema()));
            }
            Self::Get { revision, only_pools: pools } => {
                return get(
                    api::GetConfigRequest { revision: revision.unwrap_or(0), pools },
                    invocation,
                )
                .await;
            }
            Self::History => {
                let revisions = history(invocation).await?;
                return invocation.printer.list(&revisions, "the fleet has no configuration yet");
            }
            Self::Rollback { revision, options } => {
                let previous =
                    history(invocation).await?.iter().nth_back(1).map(|one| one.revision);
                let revision = revision
                    .or(previous)
                    .ok_or_else(|| Failure::refused("the configuration has no earlier revision"))?;
                return options.roll_back(revision, invocation).await;
            }
            Self::Validate { file, online } => (file, online),
        };
        let (_, config, _) = file.load()?;
        check_budgets(&config)?;
        apply::warn(&config);
        let mut extra_warnings = missing_files(&config.replica);
        extra_warnings.extend(policy(&config)?.warning());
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
        let text = format!(
            "{name} is valid: {}, {}",
            counted(pools, "pool"),
            counted(providers, "provider")
        );
        let warnings = [config.warnings, extra_warnings].concat();
        let value = json!({ "file": name, "valid": true, "pools": pools, "providers": providers, "warnings": warnings });
        invocation.printer.result(&text, &name, &value)
    }
}

/// Refuses the cost budgets that `apply` would refuse.
fn check_budgets(Config { fleet, .. }: &Config) -> Result<(), Failure> {
    let pools = fleet.pools.iter();
    let problems: Vec<_> =
        pools.flat_map(|pool| navarch_config::unenforceable_budget(fleet, pool)).collect();
    if problems.is_empty() {
        return Ok(());
    }
    Err(Failure::usage(problems.join(". Also, ")))
}

fn policy(config: &Config) -> Result<Policy, Failure> {
    let path = config.health_policy.as_deref().unwrap_or(Path::new("server.health_policy_text"));
    Policy::compile_file(&path.display().to_string(), &config.fleet.policy_yaml, 0)
        .map_err(Failure::invalid_file)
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
