use std::path::Path;

use clap::Args;
use navarch_client::rpc::ApplyFleet;
use navarch_proto::api;
use navarch_util::{counted, one_line};

use crate::{
    failure::Failure,
    file_argument::FileArgument,
    invocation::Invocation,
    output::{Format, message, message_value},
};

/// `navarch apply -f FILE [--dry-run] [--force]`
#[derive(Clone, Debug, Args)]
pub(crate) struct ApplyArguments {
    #[command(flatten)]
    file: FileArgument,
    /// Apply only this pool of the file, and keep everything else; may be repeated
    #[arg(long = "pool", value_name = "NAME")]
    only_pools: Vec<String>,
    #[command(flatten)]
    options: ChangeOptions,
}

/// The flags of `apply` and `config rollback`.
#[derive(Clone, Debug, Args)]
pub(crate) struct ChangeOptions {
    /// Reason to record in the event log and in `config history`
    #[arg(long)]
    reason: Option<String>,
    /// Print the changes without applying them
    #[arg(long)]
    dry_run: bool,
    /// Remove pools and providers that are missing from the file even if they have instances; the
    /// instances are drained and terminated first. Also allow changes that remove busy machines, or
    /// after which a provider may no longer find its machines
    #[arg(long)]
    force: bool,
}

impl ApplyArguments {
    pub(crate) async fn run(self, invocation: &mut Invocation) -> Result<(), Failure> {
        let mut request = api::ApplyFleetRequest { pools: self.only_pools, ..Default::default() };
        let (not_applied, why) = if request.pools.is_empty() {
            let (yaml, config, extra) = self.file.load()?;
            warn(&config);
            (request.yaml, request.policy_yaml, request.files) =
                (yaml, config.fleet.policy_yaml, extra.files);
            let why = "Each replica reads these settings from its own file; to change them, edit \
                       that file and restart the replica";
            (extra.replica_keys, why)
        } else {
            let (yaml, path) = self.file.read()?;
            let partial = navarch_config::load_pools(&yaml, &path, &request.pools)
                .map_err(Failure::invalid_file)?;
            (request.yaml, request.files) = (yaml, partial.files);
            (partial.ignored, "With --pool, only the named pools are applied")
        };
        let answer = self
            .options
            .send(&format!("apply {}", self.file.path().display()), request, invocation)
            .await?;
        if !not_applied.is_empty() {
            message(&format!("warning: not applied: {}. {why}", not_applied.join(", ")));
        }
        let source = if not_applied.is_empty() { "the file" } else { "the file's other settings" };
        print(&answer, source, &not_applied, self.options.dry_run, invocation)
    }
}

impl ChangeOptions {
    async fn send(
        &self,
        what: &str,
        mut request: api::ApplyFleetRequest,
        invocation: &Invocation,
    ) -> Result<api::ApplyFleetResponse, Failure> {
        (request.dry_run, request.force, request.reason) =
            (self.dry_run, self.force, self.reason.clone().unwrap_or_default());
        invocation.call::<ApplyFleet>(what, request).await
    }

    pub(crate) async fn roll_back(
        mut self,
        revision: u64,
        invocation: &mut Invocation,
    ) -> Result<(), Failure> {
        let source = format!("revision {revision}");
        let given = self.reason.map(|reason| format!(" ({reason})")).unwrap_or_default();
        self.reason = Some(format!("rollback to {source}{given}"));
        let request = api::ApplyFleetRequest { rollback_to: revision, ..Default::default() };
        let answer = self.send(&format!("roll back to {source}"), request, invocation).await?;
        print(&answer, &source, &[], self.dry_run, invocation)
    }
}

fn print(
    answer: &api::ApplyFleetResponse,
    source: &str,
    not_applied: &[String],
    dry_run: bool,
    invocation: &mut Invocation,
) -> Result<(), Failure> {
    let print_notes = || answer.notes.iter().for_each(|note| message(&one_line(note)));
    match invocation.printer.format() {
        Format::Json | Format::Yaml => {
            print_notes();
            let mut value = message_value("navarch.ApplyFleetResponse", answer)?;
            value["not_applied"] = not_applied.into();
            return invocation.printer.value(&value);
        }
        Format::Table | Format::Wide | Format::Name => {}
    }
    for change in &answer.changes {
        invocation.printer.line(change)?;
    }
    for one in &answer.released_operations {
        let planned = one.steps.iter().filter(|step| matches!(&*step.state, "running" | "pending"));
        let steps: Vec<_> = planned.map(|step| step.name.as_str()).collect();
        let verb = if dry_run { "would no longer be" } else { "is no longer" };
        message(&one_line(&format!(
            "operation {} on node {} {verb} held back by the mode ({}): {}",
            one.id,
            one.node_id,
            steps.join(", "),
            one.reason
        )));
    }
    print_notes();
    for drift in &answer.drift {
        message(&drift_text(drift, dry_run));
    }
    let count = answer.changes.len();
    message(&match (count, dry_run) {
        (0, _) => format!("no changes: the fleet already matches {source}"),
        (_, true) => format!("{}; nothing was changed (--dry-run)", counted(count, "change")),
        (_, false) => format!("{} applied", counted(count, "change")),
    });
    Ok(())
}

fn drift_text(drift: &api::PoolDrift, dry_run: bool) -> String {
    let api::PoolDrift { pool, machines, newly, is_replaced, obstacle } = drift;
    let verb = if dry_run { "would be" } else { "are" };
    let remedy = match (is_replaced, dry_run) {
        (true, true) => "an automatic rollout would replace the drifted machines".to_owned(),
        (true, false) => "an automatic rollout replaces the drifted machines".to_owned(),
        (false, _) => {
            format!(
                "`navarch rollout start --pool {pool} --drifted --action replace` replaces them"
            )
        }
    };
    let but = if obstacle.is_empty() { "" } else { ", but not while " };
    format!(
        "pool {pool}: {machines} of its machines {verb} drifted, {newly} because of this change; \
         {remedy}{but}{obstacle}"
    )
}

/// Loads a configuration file. The error for an invalid file shows the offending lines.
pub(crate) fn load(path: &Path) -> Result<navarch_config::Config, Failure> {
    navarch_config::load(path).map_err(Failure::invalid_file)
}

/// Prints the configuration's warnings to stderr.
pub(crate) fn warn(config: &navarch_config::Config) {
    for warning in &config.warnings {
        message(&format!("warning: {warning}"));
    }
}
