use clap::Args;
use navarch_client::rpc::Explain;
use navarch_proto::api;
use navarch_util::{excerpt, one_line};

use crate::{
    failure::{Failure, FailureKind},
    invocation::Invocation,
    node::resolve,
    output::{Format, Record as _, message_value, topic_label},
    pool::suggest_pool,
};

/// The kinds of resource, in the order in which a name without a kind is looked up.
const KINDS: [&str; 4] = ["node", "pool", "instance", "job"];

/// `navarch explain [KIND] NAME`
#[derive(Clone, Debug, Args)]
pub(crate) struct ExplainArguments {
    /// Kind of resource: node, pool, instance or job; a name alone or KIND/NAME also works
    kind: String,
    /// Name or ID of the resource
    name: Option<String>,
}

impl ExplainArguments {
    pub(crate) async fn run(self, invocation: &mut Invocation) -> Result<(), Failure> {
        let explained = match self.subject()? {
            (Some(kind), name) => fetch(kind, name, invocation).await?,
            (None, name) => find(name, invocation).await?,
        };
        let printer = &mut invocation.printer;
        match (printer.format(), &explained.brief) {
            (Format::Json | Format::Yaml, _) => {
                printer.value(&message_value("navarch.ExplainResponse", &explained)?)
            }
            (Format::Name, _) => printer.line(&explained.subject),
            (Format::Table, Some(brief)) => printer.line(&short_text(&explained.subject, brief)),
            (Format::Table | Format::Wide, _) => printer.line(&text(&explained)),
        }
    }

    /// Returns the kind, if one was given, and the name.
    fn subject(&self) -> Result<(Option<&str>, &str), Failure> {
        let first = self.kind.as_str();
        let qualified = first.split_once('/').filter(|(kind, _)| KINDS.contains(kind));
        match (KINDS.contains(&first), self.name.as_deref(), qualified) {
            (true, Some(name), _) => Ok((Some(first), name)),
            (true, None, _) => Err(Failure::usage(format!("the name of the {first} is missing"))
                .help(format!("run `navarch explain {first} NAME`"))),
            (false, Some(_), _) => {
                Err(Failure::usage(format!("unknown kind `{}`", excerpt(first)))
                    .help(format!("valid kinds: {}", KINDS.join(", "))))
            }
            (false, None, Some((kind, name))) => Ok((Some(kind), name)),
            (false, None, None) => Ok((None, first)),
        }
    }
}

async fn fetch(
    kind: &str,
    name: &str,
    invocation: &mut Invocation,
) -> Result<api::ExplainResponse, Failure> {
    let name = if kind == "node" { resolve::one(name, invocation).await? } else { name.to_owned() };
    let request = api::ExplainRequest { subject: format!("{kind}/{name}") };
    let explained = invocation.call::<Explain>(&format!("explain {kind} {name}"), request).await;
    match explained {
        _ if kind == "pool" => suggest_pool(explained, &name, invocation).await,
        Err(failure) if kind == "job" && failure.kind() == FailureKind::NotFound => {
            Err(failure.help("use a Slurm job ID, a Pod's NAMESPACE/NAME, or a process ID"))
        }
        _ => explained,
    }
}

/// Explains the first resource that has this name.
async fn find(name: &str, invocation: &mut Invocation) -> Result<api::ExplainResponse, Failure> {
    for kind in KINDS {
        match fetch(kind, name, invocation).await {
            Err(failure) if failure.kind() == FailureKind::NotFound => {}
            found => return found,
        }
    }
    let message = format!("no node, pool, instance or job is named `{}`", excerpt(name));
    Err(Failure::new(FailureKind::NotFound, message)
        .help("see `navarch list` or `navarch pool list`"))
}

fn short_text(subject: &str, brief: &api::NodeBrief) -> String {
    let mut lines = vec![one_line(&format!("{subject}: {}: {}", brief.state, brief.cause))];
    lines.extend(pairs(&brief.answers));
    for (title, findings) in
        [("details (-o wide shows all)", &brief.details), ("events", &brief.events)]
    {
        if !findings.is_empty() {
            lines.push(format!("\n{title}:"));
            lines.extend(pairs(findings));
        }
    }
    lines.join("\n")
}

/// Formats an explanation as text, with the most important findings first.
fn text(explained: &api::ExplainResponse) -> String {
    let mut lines = vec![one_line(&format!("{}: {}", explained.subject, explained.summary))];
    lines.extend(pairs(&explained.findings));
    if !explained.inputs.is_empty() {
        let replay = match explained.reproduced {
            Some(true) => "replaying these inputs gives the same decision",
            Some(false) => {
                "the autoscaling strategy has changed, so these inputs would now give a \
                 different decision"
            }
            None => "this replica did not recompute the decision from these inputs",
        };
        lines.push(String::new());
        lines.push(format!("inputs of the last autoscaling decision ({replay}):"));
        lines.extend(pairs(&explained.inputs));
    }
    if !explained.events.is_empty() {
        lines.push(String::new());
        lines.push("events:".to_owned());
        lines.extend(explained.events.iter().map(event));
    }
    lines.join("\n")
}

fn pairs(findings: &[api::Finding]) -> Vec<String> {
    let width = findings.iter().map(|one| topic_label(&one.topic).len()).max().unwrap_or(0);
    let line = |one: &api::Finding| {
        format!("  {:width$}  {}", one_line(topic_label(&one.topic)), one_line(&one.text))
    };
    findings.iter().map(line).collect()
}

fn event(event: &api::FleetEvent) -> String {
    let at = event.time.map(|at| at.to_string()).unwrap_or_default();
    let cells = event.cells(0);
    let reason = cells.last().map_or("-", |reason| reason.text());
    one_line(&format!("  {}  {at}  {}  {}  {reason}", event.index, event.kind, event.actor))
}
