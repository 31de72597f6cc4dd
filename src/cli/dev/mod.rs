//! `navarch dev`: runs a complete group on the local machine.
//!
//! | module | contents |
//! |---|---|
//! | `plan` | the processes, ports and files, and each replica's configuration |
//! | `ports` | the check that all ports are free |
//! | `child` | supervision of one child process |
//! | `group` | all processes of the group |
//! | `inject` | faults in a running group |
//! | `view` | the terminal output |
//! | `temporary_group` | a temporary group without a fleet or a fake cloud |
//!
//! Ports: the replicas' APIs use PORT, PORT+1, ..., and the fake cloud uses PORT+50. Peer ports are
//! PORT+100, PORT+101, ..., or PORT-30000, PORT-29999, ... if those would fall in Linux's ephemeral
//! port range.
//!
//! Files in DIR: `tls/` has the certificates. `r1/` is a replica's data directory, with its process
//! ID in `pid`; `r1.yaml` and `r1.log` are its configuration and log, and `r1-backups/` has its
//! backups. `fake-cloud.jsonl` and `fake-cloud.log` are the fake cloud's ledger and log. `dev.json`
//! records the group's layout for later runs in the same directory.

mod child;
mod group;
mod inject;
mod plan;
#[cfg(test)]
mod plan_test;
mod ports;
mod temporary_group;
mod view;

use std::{
    io::Write as _,
    path::{Path, PathBuf, absolute},
    time::Duration,
};

use clap::Args;
use navarch_config::{Yaml, dev_file};
use navarch_host::Instant;
use tempfile::NamedTempFile;
use tokio_util::sync::CancellationToken;

pub(super) use self::temporary_group::TemporaryGroup;
use self::{group::Group, plan::Plan, view::View};
use super::{config::apply, duration, failure::Failure, invocation::Invocation, signals};

/// Default value of `--data-dir`.
const DEFAULT_DIRECTORY: &str = "navarch-dev";

/// `navarch dev`
#[derive(Clone, Debug, Args)]
pub(crate) struct DevArguments {
    #[command(subcommand)]
    command: Option<DevCommand>,

    /// Configuration file; files written for the Go implementation work unchanged [default: three
    /// pools on the fake cloud]
    #[arg(short, long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// Number of control plane replicas
    #[arg(long, default_value_t = 3)]
    replicas: u16,
    /// Number of nodes in the pool `training`; if you set it, there are no other pools and no
    /// spares [default: 16]
    #[arg(long, conflicts_with = "config")]
    nodes: Option<u32>,
    /// Port of the first replica; the others use the following ports, the fake cloud uses PORT+50,
    /// and peer ports start at PORT+100, or at PORT-30000 if PORT is above 32659
    #[arg(long, default_value_t = 50_051)]
    port: u16,
    /// Directory for all data, configuration and logs; a later run resumes from it
    #[arg(long, global = true, value_name = "DIR", default_value = DEFAULT_DIRECTORY)]
    data_dir: PathBuf,
    /// Stop the group after this duration
    #[arg(long, value_parser = duration::parse_positive, value_name = "DURATION")]
    exit_after: Option<Duration>,
    /// Delay before restarting a process that exited; 0 disables restarts
    #[arg(long, default_value = "5s", value_parser = duration::parse, value_name = "DURATION")]
    restart_after: Duration,
}

#[derive(Clone, Debug, clap::Subcommand)]
enum DevCommand {
    /// Cause a fault in the group that `navarch dev` is running
    Inject(inject::InjectArguments),
}

impl DevArguments {
    pub(crate) async fn run(self, invocation: &mut Invocation) -> Result<(), Failure> {
        if let Some(DevCommand::Inject(arguments)) = self.command {
            return arguments.run(&Plan::recorded(&self.data_dir)?, invocation).await;
        }
        let started = invocation.clock.now();
        let stop = signals::stop_on_signal(&invocation.spawner)?;
        signals::survive_hangups_without_terminal()?;
        self.stop_later(started, &stop, invocation);
        let mut plan = Plan::new(&self.data_dir, self.replicas, self.port)?;
        let (base, folder) = self.base()?;
        plan.cloud_arguments = Plan::cloud_of(&base);
        ports::check_free(&plan.ports())?;
        let is_resumed = plan.claim_directory()?;
        plan.make_certificates()?;
        write_configurations(&plan, &base, &folder)?;
        let header = header(&plan, is_resumed);
        invocation.printer.line(&header)?;
        let view = View::new(header, invocation.printer.screen());
        Group::start(&plan, self.restart_after, &stop, invocation)?
            .run(view, started, invocation)
            .await
    }

    /// Schedules the shutdown that `--exit-after` requests.
    fn stop_later(&self, started: Instant, stop: &CancellationToken, invocation: &Invocation) {
        let Some(exit_after) = self.exit_after else {
            return;
        };
        let over = invocation.clock.sleep_until(started + exit_after);
        let stop = stop.clone();
        invocation.spawner.spawn("exit after", async move {
            over.await;
            stop.cancel();
        });
    }

    /// Returns the base configuration and the directory that its relative paths are resolved
    /// against.
    fn base(&self) -> Result<(Yaml, PathBuf), Failure> {
        let Some(path) = &self.config else {
            let text = self
                .nodes
                .map_or(include_str!("../../../deploy/examples/dev.yaml").to_owned(), dev_file);
            let yaml = Yaml::read(&text, "the default configuration");
            return Ok((yaml.map_err(Failure::invalid_file)?, PathBuf::new()));
        };
        // The user's file is validated first, so that errors point to it instead of a generated
        // file.
        let text = navarch_config::read_config(path).map_err(Failure::invalid_file)?;
        let (config, _) = navarch_config::load_text(&text, path).map_err(Failure::invalid_file)?;
        apply::warn(&config);
        let name = path.display().to_string();
        let yaml = Yaml::read(&text, &name).map_err(Failure::invalid_file)?;
        let path = absolute(path)
            .map_err(|error| Failure::usage(format!("cannot locate {name}: {error}")))?;
        Ok((yaml, path.parent().map(Path::to_owned).unwrap_or_default()))
    }
}

fn write_configurations(plan: &Plan, base: &Yaml, folder: &Path) -> Result<(), Failure> {
    for replica in &plan.replicas {
        let path = plan.config_file(replica);
        let text = plan.configuration(replica, base, folder).write();
        let text = format!(
            "# Generated file: overwritten each time the local replica group starts.\n{text}"
        );
        // The file may have webhook URLs and user data. A temporary file has mode 0600.
        let written = NamedTempFile::new_in(path.with_file_name("")).and_then(|mut file| {
            file.write_all(text.as_bytes())?;
            Ok(file.persist(&path)?)
        });
        written.map_err(|error| {
            Failure::refused(format!("cannot write {}: {error}", path.display()))
        })?;
    }
    Ok(())
}

fn header(plan: &Plan, is_resumed: bool) -> String {
    let mut lines: Vec<_> = plan
        .replicas
        .iter()
        .map(|replica| format!("{}          {}", replica.name, replica.address()))
        .collect();
    lines.push(format!("fake cloud  {}", plan.cloud_address()));
    lines.push(format!("data        {}", plan.directory.display()));
    if is_resumed {
        lines.push(
            "            resuming the fleet of an earlier run; change it with `navarch apply -f \
             FILE`"
                .to_owned(),
        );
    }
    lines.extend(plan.replicas.first().map(|one| format!("web UI      http://{}/", one.address())));
    lines.push(format!("try         navarch -s {} status", plan.servers()));
    lines.join("\n")
}
