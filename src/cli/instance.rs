use std::time::Duration;

use clap::{Args, Subcommand};
use navarch_client::rpc::{
    AdoptInstance, GetInstance, ListInstances, TerminateInstance, TerminateOrphans,
};
use navarch_proto::api;

use super::{
    choices::InstanceStateChoice,
    drain, duration,
    failure::{Failure, FailureKind},
    invocation::Invocation,
    level,
    output::{Cell, Column, Record, message, message_value},
};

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
    /// Drain an instance's node and terminate the instance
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

/// `navarch instance terminate ID`
#[derive(Clone, Debug, Args)]
pub(crate) struct TerminateArguments {
    /// Instance ID, either Navarch's or the provider's
    #[arg(required_unless_present = "orphans")]
    instance_id: Option<String>,
    /// Drain and terminate the orphaned machines that are on hold because there are too many
    #[arg(long, conflicts_with_all = ["instance_id", "force", "deadline"])]
    orphans: bool,
    /// With `--orphans`, only list the machines
    #[arg(long, requires = "orphans", conflicts_with = "instance_id")]
    dry_run: bool,
    /// Terminate immediately without draining; running workloads are lost
    #[arg(long, conflicts_with = "deadline")]
    force: bool,
    /// Time after which the drain completes even if workloads remain; 0s means no deadline
    /// [default: 1h]
    #[arg(long, value_parser = duration::parse, value_name = "DURATION")]
    deadline: Option<Duration>,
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
            Self::Terminate(arguments) => terminate(arguments, invocation).await,
        }
    }
}

async fn adopt(arguments: AdoptArguments, invocation: &mut Invocation) -> Result<(), Failure> {
    let AdoptArguments { provider, id, pool, reason } = arguments;
    level::require(1, "adopting a machine manually", invocation).await?;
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

async fn fetch(id: &str, invocation: &Invocation) -> Result<api::InstanceInfo, Failure> {
    let request = api::GetInstanceRequest { instance_id: id.to_owned() };
    let what = format!("read instance {id}");
    let answer = invocation.call::<GetInstance>(&what, request).await?;
    answer.instance.ok_or_else(|| {
        Failure::refused(format!("cannot {what}: the response contains no instance"))
    })
}

/// Drains the instance's node, unless `--force` is set, and then terminates the instance.
async fn terminate(
    arguments: TerminateArguments,
    invocation: &mut Invocation,
) -> Result<(), Failure> {
    let TerminateArguments { instance_id, orphans, dry_run, force, deadline, reason } = arguments;
    let Some(instance_id) = instance_id.filter(|_| !orphans) else {
        return terminate_orphans(dry_run, reason.unwrap_or_default(), invocation).await;
    };
    level::require(1, "terminating an instance manually", invocation).await?;
    let instance = fetch(&instance_id, invocation).await?;
    let what = format!("terminate instance {instance_id}");
    let runs = instance.state() == api::InstanceState::Running && !instance.node_id.is_empty();
    if runs && instance.observed {
        let why = format!("cannot {what}: provider {} is in observe mode", instance.provider);
        return Err(Failure::refused(why).help("the node was not drained"));
    }
    if runs && !force {
        drain::drain_request(&instance.node_id, deadline, reason.clone()).send(invocation).await?;
        drain::await_drained(&instance.node_id, invocation).await.map_err(
            |failure| match failure.kind() {
                FailureKind::TimedOut => failure.help(
                    "the drain continues, but the instance is not terminated when it completes; \
                     run this command again",
                ),
                _ => failure,
            },
        )?;
    }
    let reason = reason.unwrap_or_default();
    let id = instance.instance_id.clone();
    let request = api::TerminateInstanceRequest { instance_id: id.clone(), reason, force };
    let answer = invocation.call::<TerminateInstance>(&what, request).await?;
    let mut text = format!("instance {id} is terminating");
    if !instance.pool_name.is_empty() {
        let pool = &instance.pool_name;
        text += &format!(
            "; pool {pool} will launch a replacement unless its target is lowered with `navarch \
             pool scale {pool}`"
        );
    }
    let value = message_value(api::InstanceInfo::MESSAGE, &answer.instance.unwrap_or_default())?;
    invocation.printer.result(&text, &id, &value)
}

async fn terminate_orphans(
    dry_run: bool,
    reason: String,
    invocation: &mut Invocation,
) -> Result<(), Failure> {
    let request = api::TerminateOrphansRequest { dry_run, reason };
    let what = if dry_run {
        "list the orphaned machines whose termination is on hold"
    } else {
        "allow the termination of the orphaned machines on hold"
    };
    let orphans = invocation.call::<TerminateOrphans>(what, request).await?.orphans;
    invocation.printer.list(&orphans, "no orphaned machines are on hold")?;
    if !(dry_run || orphans.is_empty()) {
        message(
            "these machines are released, and are terminated after their nodes are drained; \
             `navarch status` says why any of them is kept",
        );
    }
    Ok(())
}

impl Record for api::OrphanInfo {
    const MESSAGE: &'static str = "navarch.OrphanInfo";
    const COLUMNS: &'static [Column] = &[
        Column::always("Machine"),
        Column::always("Provider"),
        Column::always("Pool"),
        Column::always("Node"),
    ];

    fn name(&self) -> String {
        self.provider_ref.clone()
    }

    fn cells(&self, _now_ms: u64) -> Vec<Cell> {
        let texts = [&self.provider_ref, &self.provider, &self.pool, &self.node_id];
        texts.into_iter().map(|text| text.as_str().into()).collect()
    }
}
