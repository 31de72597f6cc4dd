use std::{io, path::PathBuf};

use miette::{Diagnostic, LabeledSpan, SourceCode};

use super::problem::Problems;

/// An error from loading a configuration file.
#[derive(Debug, thiserror::Error)]
pub enum ConfigError {
    /// The file, or the health policy file that it refers to, cannot be read.
    #[error("cannot read {}: {source}", path.display())]
    Read {
        /// The path of the file.
        path: PathBuf,
        /// The underlying I/O error.
        source: io::Error,
    },
    /// The file exceeds the size limit.
    #[error("{} is larger than the limit of {limit} bytes; check the path, or shorten the contents", path.display())]
    TooLarge {
        /// The path of the file.
        path: PathBuf,
        /// The file's size, or the number of bytes read before stopping.
        bytes: u64,
        /// The size limit in bytes.
        limit: u64,
    },
    /// The file is not UTF-8.
    #[error("{} is not UTF-8 text: byte {offset} is invalid; save it as UTF-8", path.display())]
    NotText {
        /// The path of the file.
        path: PathBuf,
        /// Offset of the first invalid byte.
        offset: usize,
    },
    /// The file has invalid keys or values. Contains every problem, with its location.
    #[error(transparent)]
    Invalid(#[from] Box<Problems>),
}

impl Diagnostic for ConfigError {
    fn source_code(&self) -> Option<&dyn SourceCode> {
        self.problems().and_then(Diagnostic::source_code)
    }

    fn labels(&self) -> Option<Box<dyn Iterator<Item = LabeledSpan> + '_>> {
        self.problems().and_then(Diagnostic::labels)
    }
}

impl ConfigError {
    /// Returns the validation problems, or `None` if the file could not be read as text.
    pub fn problems(&self) -> Option<&Problems> {
        match self {
            Self::Invalid(problems) => Some(problems),
            Self::Read { .. } | Self::TooLarge { .. } | Self::NotText { .. } => None,
        }
    }
}
