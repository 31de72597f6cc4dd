use std::{
    fs::File,
    io,
    path::{Path, PathBuf},
};

use clap::Args;
use navarch_config::{Config, ExtraConfig};
use navarch_host::read_at_most;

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

/// Returns the name and the contents of a file of at most `mib` MiB. `-` is standard input.
pub(crate) fn read_limited(
    path: &Path,
    mib: u64,
    remedy: &str,
) -> Result<(String, Vec<u8>), Failure> {
    let name = if path == "-" { "stdin".to_owned() } else { path.display().to_string() };
    match read_file_or_stdin(path, mib << 20) {
        Ok(Some(bytes)) => Ok((name, bytes)),
        Ok(None) => Err(Failure::usage(format!("{name} is larger than {mib} MiB; {remedy}"))),
        Err(error) => Err(Failure::usage(format!("cannot read {name}: {error}"))),
    }
}

/// Reads a file, or standard input for `-`. Returns `None` if it has more than `limit` bytes.
pub(crate) fn read_file_or_stdin(path: &Path, limit: u64) -> io::Result<Option<Vec<u8>>> {
    if path == "-" {
        read_at_most(io::stdin(), limit)
    } else {
        read_at_most(File::open(path)?, limit)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn input_file_is_rejected_only_if_it_exceeds_the_size_limit() {
        let file = tempfile::NamedTempFile::new().unwrap();
        for (size, is_read) in [(1 << 20, true), ((1 << 20) + 1, false)] {
            file.as_file().set_len(size).unwrap();
            assert_eq!(read_limited(file.path(), 1, "").is_ok(), is_read);
        }
    }
}
