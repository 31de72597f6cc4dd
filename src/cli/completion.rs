use clap::{Args, Command};
use clap_complete::Shell;

use super::{failure::Failure, invocation::Invocation};

/// `navarch completion SHELL`
#[derive(Clone, Debug, Args)]
pub(crate) struct CompletionArguments {
    /// Shell to generate the script for
    shell: Shell,
}

impl CompletionArguments {
    pub(crate) fn run(
        self,
        mut definition: Command,
        invocation: &mut Invocation,
    ) -> Result<(), Failure> {
        let mut script = Vec::new();
        clap_complete::generate(self.shell, &mut definition, "navarch", &mut script);
        invocation.printer.line(String::from_utf8_lossy(&script).trim_end())
    }
}
