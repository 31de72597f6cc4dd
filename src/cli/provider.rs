use clap::{Args, Subcommand};
use navarch_client::rpc::{CheckProvider, ListInstanceTypes};
use navarch_proto::api;

use super::{failure::Failure, invocation::Invocation};

/// `navarch provider ...`
#[derive(Clone, Debug, Subcommand)]
pub(crate) enum ProviderCommand {
    /// List what a provider rents out, where, at what price, and whether it has one now
    Types(TypesArguments),
    /// Try a provider's credentials and rights, without buying
    Check {
        /// As the configuration names it
        provider: String,
    },
}

/// `navarch provider types NAME`
#[derive(Clone, Debug, Args)]
pub(crate) struct TypesArguments {
    /// As the configuration names it
    provider: String,
    /// Only machines with this GPU; a part of its name is enough
    #[arg(long, value_name = "MODEL")]
    gpu: Option<String>,
    /// Only machines with so many GPUs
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
    types.retain(|one| {
        let names = format!("{} {}", one.gpu_type, one.name).to_lowercase();
        names.contains(&gpu) && count.is_none_or(|count| one.gpu_count == count)
    });
    invocation.printer.list(&types, "no such instance types")
}

async fn check(provider: &str, invocation: &mut Invocation) -> Result<(), Failure> {
    let what = format!("check {provider}");
    let request = api::CheckProviderRequest { provider: provider.to_owned() };
    let checks = invocation.call::<CheckProvider>(&what, request).await?.checks;
    invocation.printer.list(&checks, "nothing to check")?;
    match checks.iter().find(|check| !check.passed) {
        None => Ok(()),
        Some(failed) => {
            Err(Failure::refused(format!("{provider}: {}: {}", failed.topic, failed.text)))
        }
    }
}
