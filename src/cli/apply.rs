use std::{fs, path::Path};

use clap::Args;
use navarch_client::rpc::ApplyFleet;
use navarch_proto::api;

use super::{
    failure::Failure,
    file_argument::FileArgument,
    invocation::Invocation,
    output::{Format, message, message_value, one_line_of},
};

/// `navarch apply -f FILE [--dry-run] [--force]`
#[derive(Clone, Debug, Args)]
pub(crate) struct ApplyArguments {
    #[command(flatten)]
    file: FileArgument,
    /// Print the changes without applying them
    #[arg(long)]
    dry_run: bool,
    /// Remove pools and providers that are missing from the file even if they have instances; the
    /// instances are drained and terminated first
    #[arg(long)]
    force: bool,
}

impl ApplyArguments {
    pub(crate) async fn run(self, invocation: &mut Invocation) -> Result<(), Failure> {
        let path = self.file.path();
        let (config, extra) = navarch_config::load_whole(path).map_err(Failure::invalid_file)?;
        warn(&config);
        let yaml = fs::read_to_string(path)
            .map_err(|error| Failure::usage(format!("cannot read {}: {error}", path.display())))?;
        let request = api::ApplyFleetRequest {
            yaml,
            dry_run: self.dry_run,
            policy_yaml: config.fleet.policy_yaml,
            force: self.force,
            files: extra.files,
        };
        let what = format!("apply {}", path.display());
        let answer = invocation.call::<ApplyFleet>(&what, request).await?;
        print(&answer, self.dry_run, invocation)
    }
}

fn print(
    answer: &api::ApplyFleetResponse,
    dry_run: bool,
    invocation: &mut Invocation,
) -> Result<(), Failure> {
    match invocation.printer.format() {
        Format::Json | Format::Yaml => {
            let value = message_value("navarch.ApplyFleetResponse", answer)?;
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
        message(&one_line_of(&format!(
            "operation {} on node {} {verb} held back by observe mode ({}): {}",
            one.id,
            one.node_id,
            steps.join(", "),
            one.reason
        )));
    }
    for drift in &answer.drift {
        message(&drift_text(drift, dry_run));
    }
    let count = answer.changes.len();
    message(&match (count, dry_run) {
        (0, _) => "no changes: the fleet already matches the file".to_owned(),
        (1, true) => "1 change; nothing was changed (--dry-run)".to_owned(),
        (_, true) => format!("{count} changes; nothing was changed (--dry-run)"),
        (1, false) => "1 change applied".to_owned(),
        (_, false) => format!("{count} changes applied"),
    });
    Ok(())
}

fn drift_text(drift: &api::PoolDrift, dry_run: bool) -> String {
    let api::PoolDrift { pool, machines, newly, is_replaced } = drift;
    let verb = if dry_run { "would be" } else { "are" };
    let remedy = match (is_replaced, dry_run) {
        (true, true) => "an automatic rollout would replace them".to_owned(),
        (true, false) => "an automatic rollout replaces them".to_owned(),
        (false, _) => {
            format!(
                "`navarch rollout start --pool {pool} --drifted --action replace` replaces them"
            )
        }
    };
    format!(
        "pool {pool}: {machines} of its machines {verb} drifted, {newly} because of this change; {remedy}"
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
