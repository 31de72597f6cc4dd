//! `navarch agent`: runs the node agent, or its checks.

mod check;
mod check_events;
mod machine_arguments;
mod repair;
mod state_dir;

use std::{env, path::PathBuf, sync::Arc, time::Duration};

use clap::{Args, Subcommand, ValueEnum};
use navarch_agent::{Agent, AgentConfig, AgentError, Diagnostic, NoticeSource, OutboxBounds};
use navarch_client::ClientOptions;
use navarch_fleet::{NVLINK_LABEL, TOPOLOGY_LABEL, check_domain_name, check_path};
use secrecy::SecretString;

use self::{check::CheckArguments, machine_arguments::MachineArguments, repair::RepairArguments};
use super::{
    choices::parse_pair,
    duration,
    failure::{Failure, FailureKind},
    invocation::Invocation,
    signals,
};

/// Environment variable for the agent token, which only needs permission for node RPCs.
const AGENT_TOKEN_VARIABLE: &str = "NAVARCH_AGENT_TOKEN";

/// Minimum and maximum of `--event-queue-events`. `BYTES` is the range of `--event-queue-bytes`.
const EVENTS: (usize, usize) = (1_000, 1_000_000);
const BYTES: (usize, usize) = (256 << 10, 1 << 30);

/// `navarch agent`
#[derive(Clone, Debug, Args)]
#[command(args_conflicts_with_subcommands = true, subcommand_negates_reqs = true)]
pub(crate) struct AgentArguments {
    #[command(subcommand)]
    command: Option<AgentCommand>,
    /// The provider's instance ID, which links this node to its instance record; `auto` queries the
    /// cloud set by --notices, or else cloud-init
    #[arg(long, value_name = "ID", required = true)]
    node_id: Option<String>,
    /// Pool that this node belongs to
    #[arg(long)]
    pool: Option<String>,
    /// Provider of this machine
    #[arg(long, default_value = "")]
    provider: String,
    /// Region of this machine
    #[arg(long, default_value = "")]
    region: String,
    /// Zone of this machine
    #[arg(long, default_value = "")]
    zone: String,
    /// Instance type of this machine
    #[arg(long, default_value = "")]
    instance_type: String,
    /// Label to set on this node; may be repeated
    #[arg(long = "label", value_name = "K=V", value_parser = parse_pair)]
    labels: Vec<(String, String)>,
    /// Switches above this machine, from the top level to the nearest, such as spine-1/leaf-4
    #[arg(long, value_name = "PATH", value_parser = |text: &str| check_path(text).map(|()| text.to_owned()))]
    topology: Option<String>,
    /// NVLink domain of this machine; use it if NVML reports no domain or the wrong one
    #[arg(long, value_name = "NAME", value_parser = |text: &str| check_domain_name(text).map(|()| text.to_owned()))]
    nvlink_domain: Option<String>,
    /// External IP address of this node
    #[arg(long, value_name = "IP")]
    external_ip: Option<String>,
    #[command(flatten)]
    machine: MachineArguments,
    /// Program or socket that run-diagnostic commands may invoke by this name; may be repeated. The
    /// names `reset-gpu` and `reboot` enable those repairs, and `collect` adds its report to the
    /// evidence of a fault
    #[arg(long = "diagnostic", value_name = "NAME=/PROGRAM ARG...", value_parser = Diagnostic::parse)]
    diagnostics: Vec<(String, Diagnostic)>,
    /// Time limit for a diagnostic, after which it is killed along with its child processes
    #[arg(long, value_name = "DURATION", default_value = "10m", value_parser = duration::parse_positive)]
    diagnostic_timeout: Duration,
    /// Directory that keeps the node secret, the command history and health events across restarts
    /// [default: one for this node in /var/lib/navarch-agents for root, or else in
    /// ~/.local/state/navarch/agents]
    #[arg(long, value_name = "DIR")]
    state_dir: Option<PathBuf>,
    /// Program that copies a fault's evidence archive off this machine and prints its URL; the
    /// archive's path is appended to the arguments
    #[arg(long, value_name = "/PROGRAM ARG...", value_parser = parse_upload)]
    evidence_upload: Option<Diagnostic>,
    /// Maximum number of health events to queue while reports fail; the most frequent are dropped
    /// first
    #[arg(long, value_name = "N", default_value_t = OutboxBounds::default().events, value_parser = parse_events)]
    event_queue_events: usize,
    /// Maximum size of the health events to queue while reports fail
    #[arg(long, value_name = "BYTES", default_value_t = OutboxBounds::default().bytes, value_parser = parse_bytes)]
    event_queue_bytes: usize,
    /// Path to dcgmi; enables reporting of DCGM health results [suggested: /usr/bin/dcgmi]
    #[arg(long, value_name = "DCGMI")]
    dcgm: Option<PathBuf>,
    /// Poll this cloud's metadata service for interruption and maintenance notices
    #[arg(long, value_enum, value_name = "CLOUD")]
    notices: Option<NoticeCloud>,
    /// URL of the metadata service, if it differs from the cloud's standard address
    #[arg(long, value_name = "URL", requires = "notices")]
    metadata_url: Option<String>,
}

/// `navarch agent COMMAND`
#[derive(Clone, Debug, Subcommand)]
enum AgentCommand {
    /// Check this machine once, without contacting the control plane; exits with 0 (OK), 1
    /// (warning), 2 (critical) or 3 (unknown)
    Check(Box<CheckArguments>),
    /// Reset this machine's GPUs or reboot it at once, without a drain; a program for --diagnostic
    Repair(RepairArguments),
}

/// Clouds whose interruption notices are supported.
#[derive(Clone, Copy, Debug, ValueEnum)]
enum NoticeCloud {
    /// AWS: spot interruptions and scheduled events.
    Aws,
    /// Google Cloud: preemption and host maintenance.
    Gcp,
}

impl AgentArguments {
    /// Returns whether the command runs the long-lived agent, rather than a subcommand.
    pub(crate) fn serves(&self) -> bool {
        self.command.is_none()
    }

    pub(crate) async fn run(mut self, invocation: &mut Invocation) -> Result<(), Failure> {
        match self.command.take() {
            Some(AgentCommand::Check(check)) => return check.run(invocation).await,
            Some(AgentCommand::Repair(repair)) => return repair.run(invocation),
            None => {}
        }
        // The agent reads its CA file for each new connection, so it has nothing to reload.
        drop(signals::survive_hangups()?);
        // The client and the GPU source start tasks too, which the agent does not supervise.
        invocation.spawner = navarch_host::supervise(Arc::clone(&invocation.spawner), |panic| {
            tracing::error!(%panic, "stopping the agent after a fatal error");
            signals::exit(1);
        });
        let options = self.machine.options().map_err(Failure::usage)?;
        let stop = signals::stop_on_signal(&invocation.spawner)?;
        let client = invocation.client_with(client_options(invocation))?;
        let (notices, dcgm) = (self.notice_source(), self.dcgm.clone());
        if self.node_id.as_deref() == Some("auto") {
            let id = navarch_agent::machine_id(notices.as_ref(), &invocation.clock).await;
            self.node_id = Some(id.map_err(Failure::refused)?);
        }
        if self.state_dir.is_none()
            && let Some(node_id) = self.node_id.as_deref().filter(|id| !id.is_empty())
        {
            let servers = &invocation.settings.endpoints;
            self.state_dir = state_dir::default(node_id, self.machine.is_simulated(), servers);
            if let Some(path) = &self.state_dir {
                tracing::info!(path = %path.display(), "using the default state directory");
            }
        }
        let upload = self.evidence_upload.take();
        let config = self.into_config(invocation);
        let (clock, spawner) = (invocation.clock.clone(), Arc::clone(&invocation.spawner));
        let mut agent = Agent::new(config, client, clock, spawner)
            .with_machine_checks(options)
            .with_evidence(upload);
        if let Some(source) = notices {
            agent = agent.with_notices(source);
        }
        if let Some(dcgmi) = dcgm {
            agent = agent.with_dcgm(dcgmi);
        }
        agent.run(stop).await.map_err(|error| failure(&error))
    }

    fn notice_source(&self) -> Option<NoticeSource> {
        let source = match self.notices? {
            NoticeCloud::Aws => NoticeSource::aws(),
            NoticeCloud::Gcp => NoticeSource::gcp(),
        };
        Some(match &self.metadata_url {
            Some(url) => source.at(url),
            None => source,
        })
    }

    fn into_config(self, invocation: &Invocation) -> AgentConfig {
        let base = self.machine.config(self.node_id.unwrap_or_default(), invocation);
        let location = [(TOPOLOGY_LABEL, self.topology), (NVLINK_LABEL, self.nvlink_domain)];
        let location =
            location.into_iter().filter_map(|(key, value)| Some((key.to_owned(), value?)));
        AgentConfig {
            provider: self.provider,
            region: self.region,
            zone: self.zone,
            instance_type: self.instance_type,
            pool: self.pool,
            labels: self.labels.into_iter().chain(location).collect(),
            external_ip: self.external_ip,
            diagnostics: self.diagnostics.into_iter().collect(),
            diagnostic_timeout: self.diagnostic_timeout,
            state_dir: self.state_dir,
            outbox: OutboxBounds { events: self.event_queue_events, bytes: self.event_queue_bytes },
            ..base
        }
    }
}

/// Returns the agent's client options, with the TLS options from the global settings.
fn client_options(invocation: &Invocation) -> ClientOptions {
    let settings = invocation.client_options();
    let defaults =
        navarch_agent::client_options(invocation.clock.clone(), Arc::clone(&invocation.spawner));
    ClientOptions {
        token: agent_token(invocation),
        ca_file: settings.ca_file,
        insecure: settings.insecure,
        ..defaults
    }
}

/// Returns the token in `NAVARCH_AGENT_TOKEN` if it is set, and otherwise the general client token.
pub(crate) fn agent_token(invocation: &Invocation) -> Option<SecretString> {
    let from_env = env::var(AGENT_TOKEN_VARIABLE).ok();
    from_env
        .filter(|token| !token.is_empty())
        .map(SecretString::from)
        .or_else(|| invocation.settings.token.clone())
}

fn parse_upload(text: &str) -> Result<Diagnostic, &'static str> {
    text.parse().map_err(|_| "use an absolute path, followed by space-separated arguments")
}

fn parse_events(text: &str) -> Result<usize, String> {
    within(text, EVENTS)
}

fn parse_bytes(text: &str) -> Result<usize, String> {
    within(text, BYTES)
}

fn within(text: &str, (min, max): (usize, usize)) -> Result<usize, String> {
    match text.parse() {
        Ok(number) if (min..=max).contains(&number) => Ok(number),
        _ => Err(format!("`{text}` is not a number from {min} to {max}")),
    }
}

fn failure(error: &AgentError) -> Failure {
    let kind = match error {
        AgentError::NoNodeId | AgentError::Client(_) => FailureKind::Usage,
        AgentError::Refused { source, .. } => FailureKind::from(source.failure()),
        AgentError::StateDir { .. }
        | AgentError::StateDirTaken { .. }
        | AgentError::State { .. }
        | AgentError::EventsNotKept
        | AgentError::Thread(_) => FailureKind::Refused,
    };
    Failure::new(kind, error.to_string())
}
