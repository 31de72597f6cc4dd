use std::time::Duration;

use clap::Args;
use serde_json::json;

use super::count::count;
use crate::{duration, failure::Failure, invocation::Invocation, output::Format};

/// `navarch bench credentials`
#[derive(Clone, Debug, Args)]
pub(crate) struct CredentialsArguments {
    /// Number of nodes, each with its own secret
    #[arg(long, default_value_t = 130_000, value_parser = count)]
    nodes: usize,
    /// Duration of the benchmark
    #[arg(long, default_value = "5s", value_parser = duration::parse_positive)]
    duration: Duration,
}

impl CredentialsArguments {
    /// Runs the benchmark on an in-process fleet, without a control plane.
    pub(crate) fn run(&self, invocation: &mut Invocation) -> Result<(), Failure> {
        let ns = navarch_bench::verification_ns(self.nodes, self.duration, &invocation.clock)?;
        match invocation.printer.format() {
            Format::Json | Format::Yaml => invocation.printer.value(
                &json!({ "operation": "credentials", "nodes": self.nodes, "ns_a_check": ns.round() }),
            ),
            Format::Table | Format::Wide | Format::Name => invocation.printer.line(&format!(
                "{ns:.0} ns per secret verification with {} nodes",
                self.nodes
            )),
        }
    }
}
