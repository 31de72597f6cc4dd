use std::{env, path::PathBuf, sync::Arc, time::Duration};

use clap::Args;
use navarch_fake_cloud::{
    Dialect, FakeCloud, FakeCloudError, FakeCloudOptions,
    agents::{AgentOptions, Loads},
};
use navarch_host::{Clock, Spawner};
use navarch_provider::fake::CloudOptions;
use secrecy::SecretString;
use tokio_util::sync::CancellationToken;

use super::{
    agent,
    choices::parse_pair,
    duration,
    failure::Failure,
    invocation::Invocation,
    settings::split,
    signals::{self, ParentArguments},
};

/// `navarch fake-cloud`
#[derive(Clone, Debug, Args)]
pub(crate) struct FakeCloudArguments {
    /// Address to listen on, as host:port
    #[arg(long, value_name = "ADDR", default_value = "127.0.0.1:50101")]
    listen: String,
    /// File that records every request and its effect; if it exists, the fake cloud resumes from it
    #[arg(long, value_name = "FILE")]
    ledger: PathBuf,
    /// Start a simulated agent on each machine and connect it to these replicas
    #[arg(long, value_name = "HOST:PORT,...")]
    agents_to: Option<String>,
    /// Provider name that the agents register with
    #[arg(long, default_value = "fake")]
    provider: String,
    /// GPU utilization that the agents report, in percent
    #[arg(long, default_value_t = 50.0, value_parser = percent)]
    gpu_utilization: f64,
    /// GPU count for instance types that are not in the catalog
    #[arg(long, default_value_t = 8)]
    gpu_count: u32,
    /// Time from the launch of a machine until it is running
    #[arg(long, default_value = "2s", value_parser = duration::parse, value_name = "DURATION")]
    boot_delay: Duration,
    /// Time from a termination request until the machine is terminated
    #[arg(long, default_value = "1s", value_parser = duration::parse, value_name = "DURATION")]
    shutdown_delay: Duration,
    /// Maximum number of machines of an instance type, a zone:NAME or a reservation:ID; may be
    /// repeated
    #[arg(long = "capacity", value_name = "TYPE=N", value_parser = capacity)]
    capacities: Vec<(String, u32)>,
    /// SSH address to report for every machine [default: port 22 of a fictitious address]
    #[arg(long, value_name = "HOST:PORT", value_parser = address)]
    ssh: Option<(String, u16)>,
    /// Environment variable that contains the token that clients must present [default: no
    /// authentication]
    #[arg(long, value_name = "NAME")]
    token_env: Option<String>,
    /// Cloud API to emulate; for AWS, the token is the secret access key
    #[arg(long, value_enum, default_value_t)]
    dialect: Dialect,
    #[command(flatten)]
    parent: ParentArguments,
}

impl FakeCloudArguments {
    pub(crate) async fn run(self, invocation: &mut Invocation) -> Result<(), Failure> {
        let stop = signals::stop_on_signal(&invocation.spawner)?;
        signals::survive_hangups_without_terminal()?;
        self.parent.watch(&stop, invocation)?;
        let (dialect, ssh) = (self.dialect, self.ssh.clone());
        let options = self.into_options(invocation)?;
        let (clock, spawner) = (invocation.clock.clone(), Arc::clone(&invocation.spawner));
        serve(dialect, options, ssh, clock, spawner, stop)
            .await
            .map_err(|error| Failure::refused(error.to_string()))
    }

    fn into_options(self, invocation: &Invocation) -> Result<FakeCloudOptions, Failure> {
        let token = match &self.token_env {
            None => None,
            Some(name) => Some(env::var(name).map(SecretString::from).map_err(|_| {
                Failure::usage(format!("--token-env {name}: the variable is not set"))
            })?),
        };
        let agents = self.agents_to.map(|replicas| AgentOptions {
            token: agent::agent_token(invocation),
            ca_file: invocation.settings.ca_file.clone(),
            insecure: invocation.settings.insecure,
            provider: self.provider,
            loads: Arc::new(Loads::new(self.gpu_utilization)),
            ..AgentOptions::new(split(&replicas))
        });
        let cloud = CloudOptions {
            boot_delay: self.boot_delay,
            shutdown_delay: self.shutdown_delay,
            capacity: self.capacities.into_iter().collect(),
            default_gpu_count: self.gpu_count,
            ..CloudOptions::default()
        };
        Ok(FakeCloudOptions {
            token,
            cloud,
            agents,
            ..FakeCloudOptions::new(self.listen, self.ledger)
        })
    }
}

async fn serve(
    dialect: Dialect,
    options: FakeCloudOptions,
    ssh: Option<(String, u16)>,
    clock: Clock,
    spawner: Arc<dyn Spawner>,
    stop: CancellationToken,
) -> Result<(), FakeCloudError> {
    let cloud = FakeCloud::start_as(dialect, options, clock, spawner).await?;
    if let Some((host, port)) = ssh {
        cloud.set_ssh(&host, port);
    }
    tracing::info!(address = %cloud.address(), ?dialect, "fake cloud is listening");
    cloud.run(stop).await
}

fn address(text: &str) -> Result<(String, u16), String> {
    let parts = text.rsplit_once(':').filter(|(host, _)| !host.is_empty());
    let address = parts.and_then(|(host, port)| Some((host.to_owned(), port.parse().ok()?)));
    address.ok_or_else(|| format!("`{text}` is not in the form HOST:PORT"))
}

fn capacity(text: &str) -> Result<(String, u32), String> {
    let (name, count) = parse_pair(text)?;
    match count.parse() {
        Ok(count) => Ok((name, count)),
        Err(_) => Err(format!("`{text}`: `{count}` is not a valid machine count")),
    }
}

fn percent(text: &str) -> Result<f64, String> {
    match crate::typed::percent(text) {
        Ok(percent) if (0.0..=100.0).contains(&percent) => Ok(percent),
        _ => Err(format!("`{text}` is not a number from 0 to 100")),
    }
}
