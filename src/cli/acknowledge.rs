//! `navarch acknowledge`

use std::time::Duration;

use clap::Args;
use navarch_client::rpc::AcknowledgeProblem;
use navarch_proto::api::{AcknowledgeProblemRequest, ProblemInfo};
use navarch_util::one_line;

use super::{duration, failure::Failure, invocation::Invocation, output::message_value};

/// `navarch acknowledge`
#[derive(Clone, Debug, Args)]
pub(crate) struct AcknowledgeArguments {
    /// Key of the problem, as in its alert, or a node's ID for all problems of that node
    problem: String,
    /// Why the problem can wait, such as a ticket number
    #[arg(long, required_unless_present = "undo")]
    reason: Option<String>,
    /// Alert again after this duration, at most 90 days [default: 24h]
    #[arg(long = "for", value_parser = duration::parse_positive, value_name = "DURATION")]
    duration: Option<Duration>,
    /// Remove the acknowledgment, so that the problem alerts again
    #[arg(long, conflicts_with = "duration")]
    undo: bool,
}

impl AcknowledgeArguments {
    pub(crate) async fn run(self, invocation: &mut Invocation) -> Result<(), Failure> {
        let request = AcknowledgeProblemRequest {
            problem: self.problem.clone(),
            reason: self.reason.unwrap_or_default(),
            duration_ms: self.duration.map_or(0, duration::millis),
            undo: self.undo,
        };
        let what = format!("acknowledge {}", one_line(&self.problem));
        let answer = invocation.call::<AcknowledgeProblem>(&what, request).await?;
        let text = match &answer.problems[..] {
            [] => format!("{} is not acknowledged", one_line(&self.problem)),
            problems => problems.iter().map(describe).collect::<Vec<_>>().join("\n"),
        };
        let value = message_value("navarch.AcknowledgeProblemResponse", &answer)?;
        invocation.printer.result(&text, &self.problem, &value)
    }
}

fn describe(problem: &ProblemInfo) -> String {
    let name = format!("{} ({})", one_line(&problem.key), one_line(&problem.title));
    match problem.acknowledgment.as_ref().and_then(|one| one.until) {
        Some(until) => format!("{name} is acknowledged until {until}, or until it gets worse"),
        None => format!("{name} is not acknowledged"),
    }
}
