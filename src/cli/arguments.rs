use clap::{CommandFactory as _, FromArgMatches as _, Parser, Subcommand};

use super::{
    access::{
        login::{self, LoginArguments},
        token::TokenCommand,
    },
    acknowledge::AcknowledgeArguments,
    agent::AgentArguments,
    bench::BenchCommand,
    breaker::BreakerCommand,
    check::CheckCommand,
    completion::CompletionArguments,
    config::{ConfigCommand, apply::ApplyArguments},
    context::ContextCommand,
    cost::CostArguments,
    dev::DevArguments,
    events::{EventsArguments, audit::AuditArguments},
    failure::Failure,
    fake_cloud::FakeCloudArguments,
    group::{
        chart_secrets::ChartSecretsArguments, init::InitArguments, replica::ReplicaCommand,
        snapshot::SnapshotCommand, tls::TlsCommand,
    },
    health::{gpu::GpuCommand, policy::PolicyCommand},
    help,
    incident::{IncidentCommand, reliability::ReliabilityArguments},
    instance::InstanceCommand,
    invocation::Invocation,
    listing,
    man_pages::ManPagesArguments,
    node::{
        NodeCommand, command::CommandSubcommand, cordon::CordonArguments, get::GetArguments,
        list::ListArguments, uncordon::UncordonArguments, versions::VersionsArguments,
    },
    operation::{OperationCommand, drain::DrainArguments},
    pause::{PauseArguments, ResumeArguments},
    pool::PoolCommand,
    provider::ProviderCommand,
    rollout::RolloutCommand,
    server::ServerArguments,
    settings::GlobalArguments,
    sim::SimCommand,
    status::{StatusArguments, explain::ExplainArguments, top::TopArguments},
    support_bundle::SupportBundleArguments,
    topology::TopologyArguments,
    version::VersionArguments,
};

/// A control plane for GPU fleets that survives the loss of any of its replicas.
#[derive(Debug, Parser)]
#[command(name = "navarch", version, propagate_version = false)]
pub(crate) struct Arguments {
    #[command(flatten)]
    pub(crate) global: GlobalArguments,
    #[command(subcommand)]
    pub(crate) command: Command,
}

/// Returns the definition of the whole command line.
pub(crate) fn definition() -> clap::Command {
    help::grouped(ungrouped())
}

fn ungrouped() -> clap::Command {
    super::typed::forgiving(listing::with_watch(Arguments::command(), ""))
}

/// Parses a command line. The grouped help is rendered only after an error, which is how clap
/// reports a request for help.
pub(crate) fn parse(line: &[std::ffi::OsString]) -> Result<clap::ArgMatches, clap::Error> {
    ungrouped().try_get_matches_from(line).or_else(|_| definition().try_get_matches_from(line))
}

/// The top-level subcommands.
#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Write the certificates, tokens and configuration files of a new, secured replica group
    Init(InitArguments),
    /// Create the Secrets that a release of the Helm chart lacks
    #[command(hide = true)]
    ChartSecrets(ChartSecretsArguments),
    /// Run one replica of the control plane
    Server(ServerArguments),
    /// Run a local control plane with a fake cloud and its agents
    Dev(DevArguments),
    /// Run the node agent on this machine
    Agent(Box<AgentArguments>),
    /// Run a fake cloud provider for testing
    FakeCloud(FakeCloudArguments),
    /// List nodes
    List(ListArguments),
    /// Show a node, or list resources of a type: `get nodes`, `get pools`
    Get(GetArguments),
    /// Mark nodes as unschedulable
    Cordon(CordonArguments),
    /// End the cordon or drain of nodes, and keep their faults
    Uncordon(UncordonArguments),
    /// Cordon nodes and evict their workloads
    Drain(DrainArguments),
    /// Stop launches, repairs, terminations, rollouts and scaling in the whole fleet
    Pause(PauseArguments),
    /// Silence the alert of a known problem for a while; the problem stays listed
    #[command(alias = "ack")]
    Acknowledge(AcknowledgeArguments),
    /// End the pause of the whole fleet; pools that were paused separately stay paused
    Resume(ResumeArguments),
    /// List, inspect, cordon, drain and delete nodes
    #[command(subcommand)]
    Node(NodeCommand),
    /// List, inspect, cancel and retry repairs, replacements and other operations on nodes
    #[command(subcommand)]
    Operation(OperationCommand),
    /// Replace, reboot or upgrade many nodes, a few at a time
    #[command(subcommand)]
    Rollout(RolloutCommand),
    /// Run active checks that find slow or faulty nodes, and show their results
    #[command(subcommand)]
    Check(CheckCommand),
    /// Send commands to nodes
    #[command(name = "command", subcommand)]
    NodeCommands(CommandSubcommand),
    /// List, inspect and terminate instances
    #[command(subcommand)]
    Instance(InstanceCommand),
    /// List quarantined GPUs and return them to service
    #[command(subcommand)]
    Gpu(GpuCommand),
    /// List, inspect and scale pools
    #[command(subcommand)]
    Pool(PoolCommand),
    /// Watch pools, their costs and unhealthy nodes
    Top(TopArguments),
    /// Compare the driver, kernel and firmware versions of each pool's nodes
    Versions(VersionsArguments),
    /// Show the switches and NVLink domains of the nodes, or import or export them
    Topology(TopologyArguments),
    /// List, inspect and annotate the outages of nodes
    #[command(subcommand)]
    Incident(IncidentCommand),
    /// Report availability, fault rates, repair times and lost GPU-hours
    Reliability(ReliabilityArguments),
    /// Show instance costs
    Cost(CostArguments),
    /// List and override the circuit breakers that pause node loss detection and replacement
    #[command(subcommand)]
    Breaker(BreakerCommand),
    /// Query a provider's instance types and check its configuration
    #[command(subcommand)]
    Provider(ProviderCommand),
    /// Apply a configuration file to the fleet
    Apply(ApplyArguments),
    /// Read, validate and roll back the configuration
    #[command(subcommand)]
    Config(ConfigCommand),
    /// Validate health policies and test them against events, offline
    #[command(subcommand)]
    Policy(PolicyCommand),
    /// Show the event log
    Events(EventsArguments),
    /// Show the audit log of actions by users and API clients, which is retained longer than other
    /// events
    Audit(AuditArguments),
    /// Explain the current state of a pool, node, instance or job
    Explain(ExplainArguments),
    /// Show the status of the replica group and the fleet
    Status(StatusArguments),
    /// List replicas and manage group membership
    #[command(subcommand)]
    Replica(ReplicaCommand),
    /// Save, inspect and restore snapshots of the fleet state
    #[command(subcommand)]
    Snapshot(SnapshotCommand),
    /// Save the replicas' state without secrets, for a report of a bug in Navarch
    SupportBundle(SupportBundleArguments),
    /// Run benchmarks
    #[command(subcommand)]
    Bench(BenchCommand),
    /// Run scenarios on simulated fleets
    #[command(subcommand)]
    Sim(SimCommand),
    /// Sign in through the group's identity provider
    Login(LoginArguments),
    /// End the session that `login` opened
    Logout,
    /// Manage access tokens
    #[command(subcommand)]
    Token(TokenCommand),
    /// Generate TLS certificates for the replicas
    #[command(subcommand)]
    Tls(TlsCommand),
    /// List contexts and select the replica group to connect to
    #[command(subcommand)]
    Context(ContextCommand),
    /// Print the OpenAPI description of the API
    Openapi,
    /// Print the version
    Version(VersionArguments),
    /// Print a shell completion script
    Completion(CompletionArguments),
    /// Generate a man page for each command
    ManPages(ManPagesArguments),
}

impl Command {
    /// Runs the command.
    pub(crate) async fn run(self, invocation: &mut Invocation) -> Result<(), Failure> {
        match self {
            Self::Server(arguments) => arguments.run(invocation).await,
            Self::Dev(arguments) => arguments.run(invocation).await,
            Self::Agent(arguments) => arguments.run(invocation).await,
            Self::FakeCloud(arguments) => arguments.run(invocation).await,
            Self::List(arguments) => arguments.run(invocation).await,
            Self::Get(arguments) => get(arguments, invocation).await,
            Self::Cordon(arguments) => arguments.run(invocation).await,
            Self::Uncordon(arguments) => arguments.run(invocation).await,
            Self::Drain(arguments) => arguments.run(invocation).await,
            Self::Acknowledge(arguments) => arguments.run(invocation).await,
            Self::Pause(arguments) => arguments.run(invocation).await,
            Self::Resume(arguments) => arguments.run(invocation).await,
            Self::Node(command) => command.run(invocation).await,
            Self::Operation(command) => command.run(invocation).await,
            Self::Rollout(command) => command.run(invocation).await,
            Self::Check(command) => command.run(invocation).await,
            Self::NodeCommands(command) => command.run(invocation).await,
            Self::Instance(command) => command.run(invocation).await,
            Self::Gpu(command) => command.run(invocation).await,
            Self::Pool(command) => command.run(invocation).await,
            Self::Top(arguments) => arguments.run(invocation).await,
            Self::Versions(arguments) => arguments.run(invocation).await,
            Self::Topology(arguments) => arguments.run(invocation).await,
            Self::Incident(command) => command.run(invocation).await,
            Self::Reliability(arguments) => arguments.run(invocation).await,
            Self::Cost(arguments) => arguments.run(invocation).await,
            Self::Breaker(command) => command.run(invocation).await,
            Self::Provider(command) => command.run(invocation).await,
            Self::Apply(arguments) => arguments.run(invocation).await,
            Self::Config(command) => command.run(invocation).await,
            Self::Policy(command) => command.run(invocation),
            Self::Events(arguments) => arguments.run(invocation).await,
            Self::Audit(arguments) => arguments.run(invocation).await,
            Self::Explain(arguments) => arguments.run(invocation).await,
            Self::Status(arguments) => arguments.run(invocation).await,
            Self::Replica(command) => command.run(invocation).await,
            Self::Snapshot(command) => command.run(invocation).await,
            Self::SupportBundle(arguments) => arguments.run(invocation).await,
            Self::Bench(command) => command.run(invocation).await,
            Self::Sim(command) => command.run(invocation).await,
            Self::Token(command) => command.run(invocation).await,
            Self::Init(arguments) => arguments.run(invocation),
            Self::ChartSecrets(arguments) => arguments.run(invocation).await,
            Self::Login(arguments) => arguments.run(invocation).await,
            Self::Logout => login::logout(invocation).await,
            Self::Openapi => invocation.printer.line(&format!("{:#}", navarch_api::openapi())),
            Self::Tls(command) => command.run(invocation),
            Self::Context(command) => command.run(invocation),
            Self::Version(arguments) => arguments.run(invocation),
            Self::Completion(arguments) => arguments.run(definition(), invocation),
            Self::ManPages(arguments) => arguments.run(definition(), invocation),
        }
    }

    /// Returns whether the command is a long-running service. Services log by default and use a
    /// multi-threaded runtime.
    pub(crate) fn serves(&self) -> bool {
        match self {
            Self::Agent(arguments) => arguments.serves(),
            other => matches!(other, Self::Server(_) | Self::FakeCloud(_)),
        }
    }

    /// Returns whether the command ignores the context file, and so works even if that file is
    /// invalid.
    pub(crate) fn offline(&self) -> bool {
        if let Self::Snapshot(command) = self {
            return command.offline();
        }
        if let Self::Config(command) = self {
            return command.offline();
        }
        if let Self::Sim(command) = self {
            return command.offline();
        }
        if let Self::Bench(command) = self {
            return command.offline();
        }
        self.serves()
            || matches!(
                self,
                Self::Dev(_)
                    | Self::Agent(_)
                    | Self::Init(_)
                    | Self::ChartSecrets(_)
                    | Self::Openapi
                    | Self::Policy(_)
                    | Self::Tls(_)
                    | Self::Context(_)
                    | Self::Version(_)
                    | Self::Completion(_)
                    | Self::ManPages(_)
            )
    }
}

/// Shows a node, or runs the equivalent command if the first argument is a resource type.
async fn get(arguments: GetArguments, invocation: &mut Invocation) -> Result<(), Failure> {
    let Some(line) = arguments.command_line()? else {
        return arguments.run(invocation).await;
    };
    let line = ["navarch"].into_iter().chain(line);
    let matches = ungrouped().try_get_matches_from(line);
    let equivalent = matches.and_then(|matches| Arguments::from_arg_matches(&matches));
    let equivalent = equivalent.map_err(|error| Failure::usage(error.to_string()))?;
    Box::pin(equivalent.command.run(invocation)).await
}

#[cfg(test)]
#[path = "arguments_test.rs"]
mod tests;
