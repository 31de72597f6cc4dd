use clap::{Args, ValueEnum};
use navarch_client::rpc::Explain;
use navarch_proto::api;
use navarch_util::one_line;

use crate::{
    failure::Failure,
    invocation::Invocation,
    output::{Format, Record as _, message_value, topic_label},
    pool::suggest_pool,
};

/// `navarch explain KIND NAME`
#[derive(Clone, Debug, Args)]
pub(crate) struct ExplainArguments {
    /// Kind of resource
    kind: Kind,
    /// Name or ID of the resource
    name: String,
}

/// A kind of resource that `explain` supports.
#[derive(Clone, Copy, Debug, ValueEnum)]
enum Kind {
    Pool,
    Node,
    Instance,
    Job,
}

impl Kind {
    fn as_str(self) -> &'static str {
        match self {
            Self::Pool => "pool",
            Self::Node => "node",
            Self::Instance => "instance",
            Self::Job => "job",
        }
    }
}

impl ExplainArguments {
    pub(crate) async fn run(self, invocation: &mut Invocation) -> Result<(), Failure> {
        let (kind, mut name) = (self.kind.as_str(), self.name);
        if matches!(self.kind, Kind::Node) {
            name = crate::node::resolve::one(&name, invocation).await?;
        }
        let subject = format!("{kind}/{name}");
        let request = api::ExplainRequest { subject: subject.clone() };
        let what = format!("explain {kind} {name}");
        let mut explained = invocation.call::<Explain>(&what, request).await;
        if kind == "pool" {
            explained = suggest_pool(explained, &name, invocation).await;
        }
        let explained = explained?;
        let printer = &mut invocation.printer;
        match printer.format() {
            Format::Json | Format::Yaml => {
                printer.value(&message_value("navarch.ExplainResponse", &explained)?)
            }
            Format::Name => printer.line(&subject),
            Format::Table | Format::Wide => printer.line(&text(&explained)),
        }
    }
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
