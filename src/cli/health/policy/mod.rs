//! `navarch policy`: prints, validates and tests health policies offline.
//!
//! | file | contents |
//! |---|---|
//! | `mod` | the commands |
//! | `events` | parsing of input events and assignment of their times |
//! | `samples` | default sample events of every kind |
//! | `outcome` | the result of evaluating an event, and its output |

mod events;
mod outcome;
pub(crate) mod samples;

use std::path::{Path, PathBuf};

use clap::{Args, Subcommand};
use navarch_config::read_policy;
use navarch_health::Policy;
use navarch_host::Clock;
use serde_json::json;

use self::{
    events::{Node, PolicyInput},
    outcome::Outcome,
};
use crate::{
    failure::Failure,
    invocation::Invocation,
    output::{Format, message},
};

/// `navarch policy ...`
#[derive(Clone, Debug, Subcommand)]
pub(crate) enum PolicyCommand {
    /// Print the built-in health policy, or a file's policy with the rules that it inherits
    Show(FileArguments),
    /// Validate a health policy offline
    Validate(FileArguments),
    /// Show which rule matches each event and how long evaluation takes, offline
    Test(TestArguments),
}

/// Selects a health policy file.
#[derive(Clone, Debug, Args)]
pub(crate) struct FileArguments {
    /// Path to the policy file; if omitted, the built-in policy is used
    #[arg(short, long = "file", value_name = "FILE")]
    file: Option<PathBuf>,
}

/// `navarch policy test`
#[derive(Clone, Debug, Args)]
pub(crate) struct TestArguments {
    #[command(flatten)]
    policy: FileArguments,
    /// A health event as JSON, a JSON list of events, or @FILE containing either. Multiple events
    /// form one node's history: each occurs at its timestamp, or one minute after the previous
    /// event. If omitted, a sample event of every kind is tested, each on a separate node
    #[arg(long = "event", value_name = "JSON")]
    events: Vec<String>,
}

impl PolicyCommand {
    pub(crate) fn run(self, invocation: &mut Invocation) -> Result<(), Failure> {
        match self {
            Self::Show(arguments) => show(&arguments, invocation),
            Self::Validate(arguments) => validate(&arguments, invocation),
            Self::Test(arguments) => test(&arguments, invocation),
        }
    }
}

impl FileArguments {
    /// Loads the selected policy and returns it with its display name.
    pub(crate) fn load(&self) -> Result<(Policy, String), Failure> {
        load(self.file.as_deref())
    }
}

/// Loads the policy in `file`, or the built-in policy, and returns it with its display name.
fn load(file: Option<&Path>) -> Result<(Policy, String), Failure> {
    let (name, yaml) = match file {
        None => ("the built-in policy".to_owned(), String::new()),
        Some(path) => {
            let name = path.display().to_string();
            let yaml = read_policy(path).map_err(Failure::invalid_file)?;
            if yaml.is_empty() {
                let wrong = Failure::usage(format!("{name} is empty"));
                return Err(wrong.help("omit -f to use the built-in policy"));
            }
            (name, yaml)
        }
    };
    let policy = Policy::compile_file(&name, &yaml, 0).map_err(Failure::invalid_file)?;
    Ok((policy, name))
}

fn show(arguments: &FileArguments, invocation: &mut Invocation) -> Result<(), Failure> {
    let (policy, _) = arguments.load()?;
    if !policy.inherits_rules() {
        return invocation.printer.document(policy.yaml());
    }
    let mut text = policy.yaml().trim_end().to_owned();
    text.push_str("\n\n# An event that none of these rules matches goes to the built-in policy:\n");
    for line in load(None)?.0.yaml().lines().skip_while(|line| *line != "rules:") {
        text.push_str(format!("# {line}").trim_end());
        text.push('\n');
    }
    invocation.printer.document(&text)
}

fn validate(arguments: &FileArguments, invocation: &mut Invocation) -> Result<(), Failure> {
    let (policy, name) = arguments.load()?;
    let (rules, max_cost_us) = (policy.rule_names().count(), policy.max_cost_us());
    let shadow: Vec<&str> = policy.shadow_rules().collect();
    let shadow_note = match shadow.len() {
        0 => String::new(),
        count => format!(" ({count} in shadow mode)"),
    };
    let inherited = if policy.inherits_rules() { " before the built-in ones" } else { "" };
    let text = format!(
        "{name} is valid: {rules} rules{shadow_note}{inherited}, estimated worst-case evaluation \
         time {max_cost_us} us per event"
    );
    let warnings = Vec::from_iter(policy.warning());
    warnings.iter().for_each(|warning| invocation.printer.warn(warning));
    let value = json!({
        "file": name,
        "valid": true,
        "name": policy.name(),
        "rules": policy.rule_names().collect::<Vec<_>>(),
        "shadow_rules": shadow,
        "inherits_rules": policy.inherits_rules(),
        "most_us": max_cost_us,
        "looks_at_history": policy.looks_back(),
        "warnings": warnings,
    });
    invocation.printer.result(&text, &name, &value)
}

fn test(arguments: &TestArguments, invocation: &mut Invocation) -> Result<(), Failure> {
    let (policy, name) = arguments.policy.load()?;
    let outcomes = outcomes(&policy, &arguments.events, &invocation.clock)?;
    let printer = &mut invocation.printer;
    match printer.format() {
        Format::Json | Format::Yaml => {
            let values: Result<Vec<_>, _> = outcomes.iter().map(Outcome::value).collect();
            printer.value(&values?)?;
        }
        Format::Name => {
            for outcome in &outcomes {
                printer.line(outcome.rule())?;
            }
        }
        Format::Table | Format::Wide => {
            let table = outcome::table(&outcomes, printer.screen());
            printer.line(&table)?;
            message(&format!(
                "{name}: estimated worst-case evaluation time {} us per event",
                policy.max_cost_us()
            ));
        }
    }
    for failure in outcomes.iter().flat_map(Outcome::failures) {
        message(&format!("rule {} could not be evaluated: {}", failure.rule, failure.error));
    }
    Ok(())
}

fn outcomes(policy: &Policy, events: &[String], clock: &Clock) -> Result<Vec<Outcome>, Failure> {
    if events.is_empty() {
        let samples = samples::all().into_iter().map(PolicyInput::sample);
        return samples.map(|input| Node::default().report(policy, input, clock)).collect();
    }
    let mut node = Node::default();
    let input = events::read(events)?;
    input.into_iter().map(|input| node.report(policy, input, clock)).collect()
}
