use clap::Args;
use serde_json::json;

use super::count::count;
use crate::{failure::Failure, invocation::Invocation, output::Format};

/// `navarch bench gangs`
#[derive(Clone, Debug, Args)]
pub(crate) struct GangsArguments {
    /// Number of waiting multi-node jobs
    #[arg(long, default_value_t = 1_000, value_parser = count)]
    gangs: usize,
    /// Number of measured plans
    #[arg(long, default_value_t = 20, value_parser = count)]
    passes: usize,
}

impl GangsArguments {
    pub(crate) fn run(&self, invocation: &mut Invocation) -> Result<(), Failure> {
        let gangs = self.gangs;
        let ms = navarch_bench::gang_planning_time(gangs, self.passes)?.as_secs_f64() * 1e3;
        match invocation.printer.format() {
            Format::Json | Format::Yaml => {
                invocation.printer.value(&json!({ "gangs": gangs, "cpu_ms": ms }))
            }
            Format::Table | Format::Wide | Format::Name => invocation
                .printer
                .line(&format!("{ms:.3} ms of CPU time per plan for {gangs} gangs")),
        }
    }
}
