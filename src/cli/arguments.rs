use clap::{Parser, Subcommand};

use super::{
    agent::AgentArguments, apply::ApplyArguments, audit::AuditArguments, bench::BenchCommand,
    breaker::BreakerCommand, check::CheckCommand, completion::CompletionArguments,
    config::ConfigCommand, context::ContextCommand, cordon::CordonArguments, cost::CostArguments,
    dev::DevArguments, drain::DrainArguments, drift::DriftArguments, events::EventsArguments,
    explain::ExplainArguments, failure::Failure, fake_cloud::FakeCloudArguments, get::GetArguments,
    gpu::GpuCommand, instance::InstanceCommand, invocation::Invocation, list::ListArguments,
    man_pages::ManPagesArguments, node::NodeCommand, node_command::CommandSubcommand,
    operation::OperationCommand, policy::PolicyCommand, pool::PoolCommand,
    provider::ProviderCommand, replica::ReplicaCommand, rollout::RolloutCommand,
    server::ServerArguments, settings::GlobalArguments, sim::SimCommand, snapshot::SnapshotCommand,
    status::StatusArguments, tls::TlsCommand, token::TokenCommand, top::TopArguments,
    topology::TopologyArguments, uncordon::UncordonArguments, version::VersionArguments,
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

/// The top-level subcommands.
#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Run one replica of the control plane
    Server(ServerArguments),
    /// Run a local group with a fake cloud and its agents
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
    /// Mark cordoned or unhealthy nodes as schedulable
    Uncordon(UncordonArguments),
    /// Cordon nodes and evict their workloads
    Drain(DrainArguments),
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
    Drift(DriftArguments),
    /// Show the switches and NVLink domains of the nodes, or import or export them
    Topology(TopologyArguments),
    /// Show instance costs
    Cost(CostArguments),
    /// List and override the breakers that pause node loss detection and replacement
    #[command(subcommand)]
    Breaker(BreakerCommand),
    /// Query a provider's instance types and check its configuration
    #[command(subcommand)]
    Provider(ProviderCommand),
    /// Apply a configuration file to the fleet
    Apply(ApplyArguments),
    /// Validate configuration files and print examples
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
    /// Explain the current state of a pool, node or instance
    Explain(ExplainArguments),
    /// Show the status of the group and the fleet
    Status(StatusArguments),
    /// List replicas and manage group membership
    #[command(subcommand)]
    Replica(ReplicaCommand),
    /// Save, inspect and restore snapshots of the fleet state
    #[command(subcommand)]
    Snapshot(SnapshotCommand),
    /// Run benchmarks
    #[command(subcommand)]
    Bench(BenchCommand),
    /// Run scenarios on simulated fleets
    #[command(subcommand)]
    Sim(SimCommand),
    /// Manage access tokens
    #[command(subcommand)]
    Token(TokenCommand),
    /// Generate TLS certificates for the replicas
    #[command(subcommand)]
    Tls(TlsCommand),
    /// List contexts and select the group to connect to
    #[command(subcommand)]
    Context(ContextCommand),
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
            Self::Node(command) => command.run(invocation).await,
            Self::Operation(command) => command.run(invocation).await,
            Self::Rollout(command) => command.run(invocation).await,
            Self::Check(command) => command.run(invocation).await,
            Self::NodeCommands(command) => command.run(invocation).await,
            Self::Instance(command) => command.run(invocation).await,
            Self::Gpu(command) => command.run(invocation).await,
            Self::Pool(command) => command.run(invocation).await,
            Self::Top(arguments) => arguments.run(invocation).await,
            Self::Drift(arguments) => arguments.run(invocation).await,
            Self::Topology(arguments) => arguments.run(invocation).await,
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
            Self::Bench(command) => command.run(invocation).await,
            Self::Sim(command) => command.run(invocation).await,
            Self::Token(command) => command.run(invocation).await,
            Self::Tls(command) => command.run(invocation),
            Self::Context(command) => command.run(invocation),
            Self::Version(arguments) => arguments.run(invocation),
            Self::Completion(arguments) => arguments.run(invocation),
            Self::ManPages(arguments) => arguments.run(invocation),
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
                    | Self::Config(_)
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
    let equivalent =
        Arguments::try_parse_from(line).map_err(|error| Failure::usage(error.to_string()))?;
    Box::pin(equivalent.command.run(invocation)).await
}

#[cfg(test)]
mod tests {
    use clap::{CommandFactory as _, error::ErrorKind};

    use super::*;

    fn parse(line: &str) -> Result<Arguments, clap::Error> {
        Arguments::try_parse_from(line.split_whitespace())
    }

    #[test]
    fn clap_definition_is_consistent() {
        Arguments::command().debug_assert();
    }

    /// Command lines that must parse, including all of those in the CLI contract.
    const VALID_LINES: &[&str] = &[
        "navarch server --config FILE --data-dir DIR --bootstrap",
        "navarch dev",
        "navarch dev --config FILE --replicas 3 --port 50051 --data-dir DIR --exit-after 10s --restart-after 0",
        "navarch dev --nodes 16",
        "navarch agent --server A,B,C --node-id ID --pool P --provider X --fake-gpus 8",
        "navarch -s A agent --node-id ID --sys-dir DIR --check a=/bin/true",
        "navarch agent check --sys-dir DIR --expect ports=8 -o json",
        "navarch drift --pool P",
        "navarch topology --pool P",
        "navarch topology export --format slurm-block --pool P --block-sizes 16,32",
        "navarch breaker reset domain nvlink:NAME --reason because",
        "navarch fake-cloud --listen 127.0.0.1:0 --ledger FILE --agents-to A,B,C",
        "navarch -s A,B list --provider P --region R --status active --pool P --label k=v --label a=b",
        "navarch list --status UNHEALTHY -o wide",
        "navarch get ID -o json",
        "navarch get pool NAME",
        "navarch node list --pool P",
        "navarch node get ID",
        "navarch node drain ID --wait",
        "navarch node delete ID",
        "navarch cordon ID --reason because",
        "navarch cordon ID ID --for 4h",
        "navarch operation list --pool P --node ID --all",
        "navarch operation cancel op-1 --reason because",
        "navarch drain --pool P -l rack=7",
        "navarch rollout start --pool P --action replace --max-unavailable 2 --max-surge 1 --yes",
        "navarch rollout start -l a=b --action run:x --then reboot --max-unavailable 10% --dry-run",
        "navarch uncordon ID",
        "navarch uncordon --rule NAME --pool P --reason because",
        "navarch breaker list",
        "navarch breaker override fleet --open --for 1h --reason because",
        "navarch breaker override zone PROVIDER/REGION/ZONE --for 1h --reason because",
        "navarch breaker reset pool NAME --reason because",
        "navarch drain ID --wait --deadline 1h --reason because",
        "navarch node forget ID",
        "navarch command send NODE run-diagnostic k=v a=b --wait",
        "navarch command list NODE",
        "navarch instance list --pool P --state pending-registration --provider P --region R",
        "navarch instance get ID",
        "navarch instance terminate ID --deadline 1h --reason because",
        "navarch instance terminate ID --force",
        "navarch pool list",
        "navarch pool get NAME",
        "navarch pool scale NAME --nodes 3 --hold 1h",
        "navarch pool scale NAME --nodes 3 --dry-run --reason because",
        "navarch pool report NAME --pending-jobs 3 --queue-depth 7 --utilization 55.5 --ttl 5m",
        "navarch apply -f FILE --dry-run",
        "navarch apply FILE",
        "navarch config validate FILE",
        "navarch config validate -f FILE",
        "navarch config example",
        "navarch config example reference",
        "navarch policy validate -f FILE",
        "navarch policy validate",
        "navarch policy test -f FILE --event {} --event @FILE -o json",
        "navarch policy test",
        "navarch events --follow --since 3 --subject node/n-1",
        "navarch events --since 1h30m",
        "navarch events --since 2026-12-18T17:00:00Z",
        "navarch status --watch",
        "navarch replica list",
        "navarch replica add r4 10.0.0.4:50052 --voter",
        "navarch replica remove r4",
        "navarch replica promote 4",
        "navarch replica transfer-leader",
        "navarch snapshot save FILE --force --stale",
        "navarch snapshot inspect FILE -o json",
        "navarch snapshot restore FILE --config FILE --data-dir DIR --force --yes-take-over",
        "navarch snapshot end-adoption --dry-run",
        "navarch snapshot resume --yes",
        "navarch snapshot end-adoption --yes --force",
        "navarch gpu list -o wide",
        "navarch gpu forgive GPU-1 --reason repaired",
        "navarch gpu release GPU-1 --reason repaired",
        "navarch apply -f FILE --force --dry-run",
        "navarch bench writes --clients 64 --duration 10s -o json",
        "navarch bench heartbeats --nodes 130000 --interval 10s --duration 60s",
        "navarch bench commands --nodes 100 --rate 10 --duration 10s",
        "navarch bench reports --rate 2000 --events 4 --duration 10s",
        "navarch bench policy -f FILE --duration 1s",
        "navarch bench reads --clients 64 --consistency stale",
        "navarch sim run FILE FILE --report DIR --seed 7 -o json",
        "navarch sim run FILE --live --server A,B --longest 1h --force --cloud-host H --data-dir D",
        "navarch sim run FILE --sweep-spares 0,8,16",
        "navarch sim list",
        "navarch sim show basic-fleet",
        "navarch sim validate FILE",
        "navarch tls init DIR --hosts a.example,10.0.0.2",
        "navarch --context home list",
        "navarch context list",
        "navarch context use home",
        "navarch version --insecure --timeout 5s --ca-file ca.pem",
        "navarch completion bash",
        "navarch man-pages DIR",
    ];

    #[test]
    fn valid_command_lines_parse() {
        for line in VALID_LINES {
            if let Err(error) = parse(line) {
                panic!("{line}\n{error}");
            }
        }
    }

    #[test]
    fn invalid_command_lines_are_usage_errors_with_exit_code_2() {
        let table = [
            ("navarch", ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand),
            ("navarch lst", ErrorKind::InvalidSubcommand),
            ("navarch list --status busy", ErrorKind::InvalidValue),
            ("navarch list --label novalue", ErrorKind::ValueValidation),
            ("navarch list --timeout 5", ErrorKind::ValueValidation),
            ("navarch list --timeout 0s", ErrorKind::ValueValidation),
            ("navarch list -o xml", ErrorKind::InvalidValue),
            ("navarch get", ErrorKind::MissingRequiredArgument),
            ("navarch server", ErrorKind::MissingRequiredArgument),
            ("navarch agent", ErrorKind::MissingRequiredArgument),
            ("navarch pool scale training", ErrorKind::MissingRequiredArgument),
            ("navarch pool scale training --nodes -1", ErrorKind::UnknownArgument),
            ("navarch pool report training", ErrorKind::MissingRequiredArgument),
            ("navarch pool report training --queue-depth 1 --ttl 0", ErrorKind::ValueValidation),
            ("navarch bench writes --clients 0", ErrorKind::ValueValidation),
            ("navarch sim run FILE --force", ErrorKind::MissingRequiredArgument),
            ("navarch dev --config FILE --nodes 3", ErrorKind::ArgumentConflict),
            ("navarch gpu forgive GPU-1", ErrorKind::MissingRequiredArgument),
            ("navarch command send n-1 reboot", ErrorKind::InvalidValue),
        ];
        for (line, kind) in table {
            let error = parse(line).unwrap_err();
            assert_eq!((error.kind(), error.exit_code()), (kind, 2), "{line}");
        }
    }
}
