//! `navarch instance`: lists, adopts and terminates instances.

mod rows;
mod terminate;

use clap::{Args, Subcommand};
use navarch_client::rpc::{AdoptInstance, GetInstance, ListInstances};
use navarch_proto::api;

use self::terminate::TerminateArguments;
use super::{choices::InstanceStateChoice, failure::Failure, invocation::Invocation};

/// Maximum number of instances per request.
const PAGE_SIZE: u32 = 10_000;

/// `navarch instance ...`
#[derive(Clone, Debug, Subcommand)]
pub(crate) enum InstanceCommand {
    /// List instances
    List(ListArguments),
    /// Show an instance
    Get {
        /// Instance ID, either Navarch's or the provider's
        instance_id: String,
    },
    /// Add a running machine to a pool without disrupting its workloads
    Adopt(AdoptArguments),
    /// Drain the nodes of instances, and terminate the instances
    #[command(alias = "delete")]
    Terminate(TerminateArguments),
}

/// `navarch instance adopt PROVIDER ID --pool NAME`
#[derive(Clone, Debug, Args)]
pub(crate) struct AdoptArguments {
    /// Name of the machine's provider in the configuration
    provider: String,
    /// The provider's ID for the machine, which its agent must have registered with
    id: String,
    /// Pool to add the machine to
    #[arg(long)]
    pool: String,
    /// Reason to record in the event log
    #[arg(long)]
    reason: Option<String>,
}

/// `navarch instance list`
#[derive(Clone, Debug, Args)]
pub(crate) struct ListArguments {
    /// Only list instances in this pool
    #[arg(long)]
    pool: Option<String>,
    /// Only list instances in this state
    #[arg(long, value_enum, ignore_case = true)]
    state: Option<InstanceStateChoice>,
    /// Only list instances from this provider
    #[arg(long)]
    provider: Option<String>,
    /// Only list instances in this region
    #[arg(long)]
    region: Option<String>,
}

impl InstanceCommand {
    pub(crate) async fn run(self, invocation: &mut Invocation) -> Result<(), Failure> {
        match self {
            Self::List(arguments) => list(arguments, invocation).await,
            Self::Get { instance_id } => {
                let instance = fetch(&instance_id, invocation).await?;
                invocation.printer.one(&instance)
            }
            Self::Adopt(arguments) => adopt(arguments, invocation).await,
            Self::Terminate(arguments) => arguments.run(invocation).await,
        }
    }
}

async fn adopt(arguments: AdoptArguments, invocation: &mut Invocation) -> Result<(), Failure> {
    let AdoptArguments { provider, id, pool, reason } = arguments;
    let what = format!("adopt {id}");
    let reason = reason.unwrap_or_default();
    let request = api::AdoptInstanceRequest { provider, provider_ref: id, pool, reason };
    let answer = invocation.call::<AdoptInstance>(&what, request).await?;
    match &answer.instance {
        Some(instance) => invocation.printer.one(instance),
        None => Err(Failure::refused(format!("cannot {what}: the response contains no instance"))),
    }
}

async fn list(arguments: ListArguments, invocation: &mut Invocation) -> Result<(), Failure> {
    let client = invocation.client()?;
    let state = arguments.state.map(api::InstanceState::from).unwrap_or_default();
    let mut request = api::ListInstancesRequest {
        provider: arguments.provider.unwrap_or_default(),
        region: arguments.region.unwrap_or_default(),
        state: state.into(),
        pool_name: arguments.pool.unwrap_or_default(),
        page_size: PAGE_SIZE,
        page_token: String::new(),
    };
    let mut instances = Vec::new();
    loop {
        let answer = invocation
            .call_on::<ListInstances>(&client, "list the instances", request.clone())
            .await?;
        instances.extend(answer.instances);
        if answer.next_page_token.is_empty() {
            break;
        }
        request.page_token = answer.next_page_token;
    }
    invocation.printer.list(&instances, "no instances")
}

pub(crate) async fn fetch(id: &str, invocation: &Invocation) -> Result<api::InstanceInfo, Failure> {
    let request = api::GetInstanceRequest { instance_id: id.to_owned() };
    let what = format!("read instance {id}");
    let answer = invocation.call::<GetInstance>(&what, request).await?;
    answer.instance.ok_or_else(|| {
        Failure::refused(format!("cannot {what}: the response contains no instance"))
    })
}
