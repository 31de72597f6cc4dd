use std::{
    io,
    path::{Path, PathBuf},
};

use clap::Args;
use navarch_config::{Config, ExtraConfig};
use navarch_host::FileLimit;

use super::failure::Failure;

/// A configuration file argument, given either as `-f FILE` or positionally.
#[derive(Clone, Debug, Args)]
#[group(required = true, multiple = false)]
pub(crate) struct FileArgument {
    /// Path to the configuration file, a directory of such files, or - for standard input
    #[arg(value_name = "FILE")]
    path: Option<PathBuf>,
    /// Path to the configuration file, as an alternative to the positional argument
    #[arg(short, long = "file", value_name = "FILE")]
    file: Option<PathBuf>,
}

impl FileArgument {
    /// Returns the file's text and the parsed configuration. The file is read only once, because it
    /// may be a pipe.
    pub(crate) fn load(&self) -> Result<(String, Config, ExtraConfig), Failure> {
        let (text, path) = self.read()?;
        let (config, extra) =
            navarch_config::load_text(&text, &path).map_err(Failure::invalid_file)?;
        Ok((text, config, extra))
    }

    /// Returns the file's unvalidated text, and the base path for the relative paths in it.
    pub(crate) fn read(&self) -> Result<(String, PathBuf), Failure> {
        navarch_config::read_source(self.path()).map_err(Failure::invalid_file)
    }

    /// Returns the path of the configuration file.
    pub(crate) fn path(&self) -> &Path {
        // The argument group guarantees that exactly one of `-f FILE` and the positional path is
        // set.
        self.file.as_deref().or(self.path.as_deref()).unwrap_or(Path::new(""))
    }
}

/// Returns the name and the text of a file. `-` is standard input.
pub(crate) fn read_limited(path: &Path, limit: FileLimit) -> Result<(String, String), Failure> {
    let (name, read) = if path == "-" {
        ("stdin".to_owned(), limit.read_lossy_text_from(io::stdin()))
    } else {
        (path.display().to_string(), limit.read_lossy_text(path))
    };
    let text = read.map_err(|error| Failure::usage(format!("cannot read {name}: {error}")))?;
    Ok((name, text))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn input_file_is_rejected_only_if_it_exceeds_the_size_limit() {
        let file = tempfile::NamedTempFile::new().unwrap();
        for (size, is_read) in [(1 << 20, true), ((1 << 20) + 1, false)] {
            file.as_file().set_len(size).unwrap();
            assert_eq!(read_limited(file.path(), FileLimit::mib(1, "")).is_ok(), is_read);
        }
    }
}
