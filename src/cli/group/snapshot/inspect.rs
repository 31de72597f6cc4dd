use std::path::PathBuf;

use clap::Args;

use super::{file::read, summary::Summary};
use crate::{blocking::blocking, failure::Failure, invocation::Invocation, output::Format};

/// `navarch snapshot inspect FILE`
#[derive(Clone, Debug, Args)]
pub(crate) struct InspectArguments {
    /// Path to the snapshot file, or `-` for standard input
    file: PathBuf,
}

impl InspectArguments {
    pub(super) async fn run(self, invocation: &mut Invocation) -> Result<(), Failure> {
        let file = self.file.clone();
        let summary = blocking(move || {
            let input = read(&file)?;
            Ok(Summary::of(input.saved.info(), &input.fleet))
        });
        let summary = summary.await?;
        let now_ms = invocation.clock.wall_ms();
        let printer = &mut invocation.printer;
        match printer.format() {
            Format::Table | Format::Wide => {
                let wide = printer.format() == Format::Wide;
                let text = summary.render(now_ms, wide, printer.screen());
                printer.line(&text)
            }
            Format::Name => printer.line(&self.file.display().to_string()),
            Format::Json | Format::Yaml => printer.value(&summary.value()?),
        }
    }
}
