use std::{
    fs,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use clap::Args;
use navarch_client::ClientOptions;
use navarch_config::format_millis;
use navarch_sim::{LiveOptions, Run, Scenario, SimError};
use tempfile::TempDir;
use tokio_util::sync::CancellationToken;

use crate::{
    agent::agent_token,
    dev::TemporaryGroup,
    duration::{self, millis},
    failure::Failure,
    invocation::Invocation,
    output::message,
};

/// The live-mode flags of `navarch sim run`.
#[derive(Clone, Debug, Args)]
#[command(next_help_heading = "Live mode")]
pub(super) struct LiveArguments {
    /// Run in real time against real replicas, using a temporary group or the group set by --server
    #[arg(long)]
    pub(super) live: bool,
    /// Reject scenarios that are longer than this
    #[arg(long, requires = "live", value_name = "DURATION", default_value = "30m")]
    #[arg(value_parser = duration::parse_positive)]
    longest: Duration,
    /// Overwrite the configuration of the group set by --server; real machines are never affected
    #[arg(long, requires = "live")]
    force: bool,
    /// Host name or address at which the replicas can reach the simulated providers on this machine
    #[arg(long, requires = "live", value_name = "HOST", default_value = "127.0.0.1")]
    cloud_host: String,
    /// New directory in which to keep the simulated providers' request logs and the temporary
    /// group's files; with several scenarios, each gets a subdirectory
    #[arg(long, requires = "live", value_name = "DIR")]
    pub(super) data_dir: Option<PathBuf>,
}

impl LiveArguments {
    /// Rejects scenarios that live mode does not support or that exceed `--longest`.
    pub(super) fn check(&self, scenario: &Scenario) -> Result<(), Failure> {
        if scenario.has_jobs() || scenario.has_work() {
            let part = if scenario.has_jobs() { "`jobs` section" } else { "`work` step" };
            return Err(Failure::usage(format!(
                "scenario {} has a {part}, which live mode does not support",
                scenario.name
            ))
            .help("omit --live"));
        }
        let longest_ms = millis(self.longest);
        if scenario.duration_ms <= longest_ms {
            return Ok(());
        }
        let (name, duration) = (&scenario.name, format_millis(scenario.duration_ms));
        let longest = format_millis(longest_ms);
        let message = format!(
            "scenario {name} takes {duration} in live mode, which exceeds the --longest limit of \
             {longest}"
        );
        Err(Failure::usage(message).help(format!(
            "omit --live to run the scenario in simulated time, or pass --longest {duration}"
        )))
    }

    /// Runs a scenario live, keeping its files in `folder` or in a temporary directory.
    pub(super) async fn play(
        &self,
        scenario: &Scenario,
        folder: Option<PathBuf>,
        stop: &CancellationToken,
        invocation: &Invocation,
    ) -> Result<Run, Failure> {
        let files = Files::claim(folder)?;
        let mut options = LiveOptions {
            replicas: invocation.settings.endpoints.clone(),
            client: invocation.client_options(),
            agent_token: agent_token(invocation),
            cloud_host: self.cloud_host.clone(),
            directory: files.path().to_owned(),
            force: self.force,
            ends_with_run: false,
            stop: stop.clone(),
            news: Arc::new(message),
        };
        if invocation.settings.server_given {
            return run(scenario, &options).await;
        }
        let mut group = match TemporaryGroup::start(files.path(), stop, invocation).await {
            Ok(group) => group,
            Err(failure) => {
                if !stop.is_cancelled() {
                    // The error message refers to the log files, so they must be kept.
                    files.keep();
                }
                return Err(failure);
            }
        };
        options.replicas = group.replicas().to_vec();
        options.client = ClientOptions { ca_file: None, insecure: false, ..options.client };
        options.ends_with_run = true;
        message(&format!("watch  navarch -s {} status --watch", options.replicas.join(",")));
        let played = tokio::select! {
            played = run(scenario, &options) => played,
            never = group.watch() => match never {},
        };
        group.stop(invocation).await;
        played
    }
}

async fn run(scenario: &Scenario, options: &LiveOptions) -> Result<Run, Failure> {
    navarch_sim::run_live(scenario, options).await.map_err(|error| failure(&scenario.name, &error))
}

fn failure(name: &str, error: &SimError) -> Failure {
    if let SimError::Call { what, source } = error {
        return Failure::from_call(&format!("{what} for {name}"), source);
    }
    let failure = Failure::refused(format!("{name}: {error}"));
    match error {
        SimError::HasFleet { .. } => failure.help(
            "use a replica group without a fleet, or omit --server and NAVARCH_SERVER to start a \
             temporary group",
        ),
        SimError::HasConfiguration { .. } => failure.help(
            "pass --force to overwrite the configuration, or omit --server and NAVARCH_SERVER to \
             start a temporary group",
        ),
        _ => failure,
    }
}

/// The directory that contains a run's files.
enum Files {
    Kept(PathBuf),
    Temporary(TempDir),
}

impl Files {
    /// Creates a temporary directory, or uses `folder`. `folder` must be empty, because the
    /// simulated providers would resume from the files of an earlier run.
    fn claim(folder: Option<PathBuf>) -> Result<Self, Failure> {
        let Some(folder) = folder else {
            let made = tempfile::Builder::new().prefix("navarch-sim-").tempdir();
            return made.map(Self::Temporary).map_err(|error| {
                Failure::refused(format!("cannot create a temporary directory: {error}"))
                    .help("specify a directory with --data-dir")
            });
        };
        let failed = |error: std::io::Error| {
            Failure::refused(format!("cannot use --data-dir {}: {error}", folder.display()))
        };
        fs::create_dir_all(&folder).map_err(failed)?;
        if fs::read_dir(&folder).map_err(failed)?.next().is_some() {
            let message = format!("--data-dir {}: the directory is not empty", folder.display());
            return Err(Failure::usage(message).help("choose another directory, or empty this one"));
        }
        Ok(Self::Kept(folder))
    }

    fn path(&self) -> &Path {
        match self {
            Self::Kept(path) => path,
            Self::Temporary(folder) => folder.path(),
        }
    }

    fn keep(self) {
        if let Self::Temporary(mut folder) = self {
            folder.disable_cleanup(true);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn live_simulation_rejects_non_empty_data_dir() {
        let folder = tempfile::tempdir().unwrap();
        let inner = folder.path().join("new");
        let files = Files::claim(Some(inner.clone())).unwrap();
        assert_eq!(files.path(), inner);
        fs::write(inner.join("cloud-a.jsonl"), "").unwrap();
        let failure = Files::claim(Some(inner)).err().unwrap().to_string();
        assert!(failure.contains("not empty"), "{failure}");
    }
}
