use std::{io, path::PathBuf, time::Duration};

use navarch_client::{CallError, ClientError};

/// An error that prevented a run from completing. Defects in the system under test are reported as
/// violations instead.
#[derive(Debug, thiserror::Error)]
pub enum ChaosError {
    /// An operating system call failed.
    #[error("cannot {what}: {source}")]
    System {
        /// The attempted operation.
        what: String,
        /// The underlying I/O error.
        source: io::Error,
    },
    /// A wait timed out.
    #[error("{what} did not happen within {limit:?}; last status: {last}")]
    Late {
        /// The awaited condition.
        what: String,
        /// The timeout.
        limit: Duration,
        /// The status that the last poll before the timeout reported.
        last: String,
    },
    /// A process exited unexpectedly.
    #[error("{name} {how}; the end of its log:\n{log}")]
    Ended {
        /// The process name.
        name: String,
        /// A description of the exit status.
        how: String,
        /// The last lines of the process's log.
        log: String,
    },
    /// The binary under test was not found.
    #[error("binary {path} not found; build it with `cargo build`, or pass --navarch")]
    NoProgram {
        /// The expected path of the binary.
        path: PathBuf,
    },
    /// An API client could not be created.
    #[error(transparent)]
    Client(#[from] ClientError),
    /// A required API call failed.
    #[error("cannot {what}: {source}")]
    Call {
        /// The attempted operation.
        what: String,
        /// The error that the call returned.
        source: CallError,
    },
    /// A scenario file is invalid.
    #[error("{file}: {problem}")]
    Scenario {
        /// The name of the scenario file.
        file: String,
        /// The invalid key, its value, and how to fix it.
        problem: String,
    },
    /// An external tool failed.
    #[error("{program}: {problem}")]
    Tool {
        /// The name of the tool.
        program: String,
        /// A description of the failure.
        problem: String,
    },
}

impl ChaosError {
    pub(crate) fn tool(program: &str, problem: impl ToString) -> Self {
        Self::Tool { program: program.to_owned(), problem: problem.to_string() }
    }

    /// Returns a closure that wraps an I/O error with the attempted operation.
    pub(crate) fn system(what: impl Into<String>) -> impl FnOnce(io::Error) -> Self {
        let what = what.into();
        move |source| Self::System { what, source }
    }

    /// Returns a closure that wraps an API error with the attempted operation.
    pub(crate) fn call(what: impl Into<String>) -> impl FnOnce(CallError) -> Self {
        let what = what.into();
        move |source| Self::Call { what, source }
    }
}
