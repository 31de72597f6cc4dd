use std::path::{Path, PathBuf};

use clap::Args;

/// A configuration file argument, given either as `-f FILE` or positionally.
#[derive(Clone, Debug, Args)]
#[group(required = true, multiple = false)]
pub(crate) struct FileArgument {
    /// Path to the configuration file
    #[arg(value_name = "FILE")]
    path: Option<PathBuf>,
    /// Path to the configuration file, as an alternative to the positional argument
    #[arg(short, long = "file", value_name = "FILE")]
    file: Option<PathBuf>,
}

impl FileArgument {
    /// Returns the path of the configuration file.
    pub(crate) fn path(&self) -> &Path {
        // The argument group guarantees that exactly one of the two is set.
        self.file.as_deref().or(self.path.as_deref()).unwrap_or(Path::new(""))
    }
}
