//! `navarch provider`: lists a provider's instance types and checks its configuration.

mod rows;

use clap::{Args, Subcommand};
use navarch_client::rpc::{CheckProvider, ListInstanceTypes};
use navarch_proto::api;

use super::{failure::Failure, invocation::Invocation, output::topic_label};

/// `navarch provider ...`
#[derive(Clone, Debug, Subcommand)]
pub(crate) enum ProviderCommand {
    /// List a provider's instance types with their locations, prices and availability
    Types(TypesArguments),
    /// Check a provider's credentials and permissions without launching anything
    Check {
        /// Provider name from the configuration
        provider: String,
    },
}

/// `navarch provider types NAME`
#[derive(Clone, Debug, Args)]
pub(crate) struct TypesArguments {
    /// Provider name from the configuration
    provider: String,
    /// Only list types with this GPU model; matches any part of the name
    #[arg(long, value_name = "MODEL")]
    gpu: Option<String>,
    /// Only list types with this number of GPUs
    #[arg(long, value_name = "N")]
    count: Option<u32>,
}

impl ProviderCommand {
    pub(crate) async fn run(self, invocation: &mut Invocation) -> Result<(), Failure> {
        match self {
            Self::Types(arguments) => types(arguments, invocation).await,
            Self::Check { provider } => check(&provider, invocation).await,
        }
    }
}

async fn types(arguments: TypesArguments, invocation: &mut Invocation) -> Result<(), Failure> {
    let TypesArguments { provider, gpu, count } = arguments;
    let what = format!("list the instance types of {provider}");
    let request = api::ListInstanceTypesRequest { provider };
    let mut types = invocation.call::<ListInstanceTypes>(&what, request).await?.types;
    let gpu = gpu.unwrap_or_default().to_lowercase();
    let models = types.iter().map(|one| one.gpu_type.clone()).collect();
    types.retain(|one| format!("{} {}", one.gpu_type, one.name).to_lowercase().contains(&gpu));
    if types.is_empty() && !gpu.is_empty() {
        crate::names::warn_unless_known("no instance type has the GPU model", &gpu, &models);
    }
    types.retain(|one| count.is_none_or(|count| one.gpu_count == count));
    invocation.printer.list(&types, "no matching instance types")
}

async fn check(provider: &str, invocation: &mut Invocation) -> Result<(), Failure> {
    let what = format!("check {provider}");
    let request = api::CheckProviderRequest { provider: provider.to_owned() };
    let checks = invocation.call::<CheckProvider>(&what, request).await?.checks;
    invocation.printer.list(&checks, "nothing to check")?;
    match checks.iter().find(|check| !check.passed) {
        None => Ok(()),
        Some(failed) => {
            let label = topic_label(&failed.topic);
            Err(Failure::refused(format!("{provider}: {label}: {}", failed.text)))
        }
    }
}
