use std::{fs, path::PathBuf};

use clap::{Args, Command};
use serde_json::json;

use super::{failure::Failure, invocation::Invocation};

/// `navarch man-pages DIR`
#[derive(Clone, Debug, Args)]
pub(crate) struct ManPagesArguments {
    /// Output directory, created if missing; one file is written per command
    directory: PathBuf,
}

impl ManPagesArguments {
    pub(crate) fn run(
        self,
        definition: Command,
        invocation: &mut Invocation,
    ) -> Result<(), Failure> {
        let directory = self.directory.display();
        fs::create_dir_all(&self.directory)
            .and_then(|()| clap_mangen::generate_to(definition, &self.directory))
            .map_err(|error| {
                Failure::refused(format!("cannot write manual pages to {directory}: {error}"))
            })?;
        let text = format!(
            "Wrote the man pages to {directory}. Run `man -l {directory}/navarch.1` to view them."
        );
        let name = directory.to_string();
        invocation.printer.result(&text, &name, &json!({ "directory": name }))
    }
}
