use std::{
    fs::File,
    io::{self, Read},
    path::{Path, PathBuf},
};

use clap::Args;
use navarch_config::{Config, ExtraConfig};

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
    /// Returns the file's text and its configuration. It is read once, because it may be a pipe.
    pub(crate) fn load(&self) -> Result<(String, Config, ExtraConfig), Failure> {
        let (text, path) = self.read()?;
        let (config, extra) =
            navarch_config::load_text(&text, &path).map_err(Failure::invalid_file)?;
        Ok((text, config, extra))
    }

    /// Returns the text without validating it, and the path to which its paths are relative.
    pub(crate) fn read(&self) -> Result<(String, PathBuf), Failure> {
        navarch_config::read_source(self.path()).map_err(Failure::invalid_file)
    }

    /// Returns the path of the configuration file.
    pub(crate) fn path(&self) -> &Path {
        // The argument group guarantees that exactly one of the two is set.
        self.file.as_deref().or(self.path.as_deref()).unwrap_or(Path::new(""))
    }
}

/// Returns the name and the contents of a file of at most `mib` MiB. `-` is standard input.
pub(crate) fn read_limited(
    path: &Path,
    mib: u64,
    remedy: &str,
) -> Result<(String, Vec<u8>), Failure> {
    let mut bytes = Vec::new();
    let mut read = |source: &mut dyn Read| source.take((mib << 20) + 1).read_to_end(&mut bytes);
    let (name, size) = match path == "-" {
        true => ("stdin".to_owned(), read(&mut io::stdin())),
        false => {
            (path.display().to_string(), File::open(path).and_then(|mut file| read(&mut file)))
        }
    };
    let size = size.map_err(|error| Failure::usage(format!("cannot read {name}: {error}")))?;
    if size as u64 > mib << 20 {
        return Err(Failure::usage(format!("{name} is larger than {mib} MiB; {remedy}")));
    }
    Ok((name, bytes))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn file_is_refused_only_above_its_limit() {
        let file = tempfile::NamedTempFile::new().unwrap();
        for (size, is_read) in [(1 << 20, true), ((1 << 20) + 1, false)] {
            file.as_file().set_len(size).unwrap();
            assert_eq!(read_limited(file.path(), 1, "").is_ok(), is_read);
        }
    }
}
