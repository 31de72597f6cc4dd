use std::{
    fmt,
    io::{self, IsTerminal as _},
    process::ExitCode,
    sync::Arc,
};

use bytes::Bytes;
use miette::{Diagnostic, LabeledSpan, MietteHandlerOpts, SourceCode};
use navarch_client::CallError;
use navarch_util::{abridged, escape_unprintable};
use tonic::Code;

/// A line width large enough to disable wrapping.
const NO_WRAP_WIDTH: usize = 10_000;
/// The length above which the middle of an error's line is left out.
const MAX_LINE_BYTES: usize = 2_000;

/// The reason a command failed. Each kind has a distinct exit code.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FailureKind {
    /// The reader closed stdout, so no error is printed.
    OutputClosed,
    /// The request was rejected, or the operation failed.
    Refused,
    /// The command line or an input file is invalid.
    Usage,
    /// The requested resource does not exist.
    NotFound,
    /// No replica is reachable, or the group has no leader.
    Unreachable,
    /// The timeout expired. The request may still have taken effect.
    TimedOut,
    /// The token is missing, invalid, or lacks the required permission.
    NotAllowed,
    /// The command has printed its result, and only exits with this code.
    Reported(u8),
}

impl FailureKind {
    /// Returns the documented exit code for this kind of failure.
    pub(crate) fn exit_code(self) -> u8 {
        match self {
            Self::OutputClosed => 0,
            Self::Refused => 1,
            Self::Usage => 2,
            Self::NotFound => 3,
            Self::Unreachable => 4,
            Self::TimedOut => 5,
            Self::NotAllowed => 6,
            Self::Reported(code) => code,
        }
    }
}

/// A command's error: a kind, a message, and an optional hint about what to do next.
#[derive(Debug)]
pub(crate) struct Failure {
    kind: FailureKind,
    message: String,
    help: Option<String>,
    cause: Option<Box<dyn Diagnostic + Send + Sync>>,
}

impl Failure {
    /// Creates a failure with the given kind and message.
    pub(crate) fn new(kind: FailureKind, message: impl Into<String>) -> Self {
        Self { kind, message: readable(&message.into()), help: None, cause: None }
    }

    /// Creates a failure for an invalid command line or input file.
    pub(crate) fn usage(message: impl Into<String>) -> Self {
        Self::new(FailureKind::Usage, message)
    }

    /// Creates a failure for an operation that was rejected or did not succeed.
    pub(crate) fn refused(message: impl Into<String>) -> Self {
        Self::new(FailureKind::Refused, message)
    }

    /// Adds a hint about what to try next.
    pub(crate) fn help(mut self, help: impl Into<String>) -> Self {
        self.help = Some(readable(&help.into()));
        self
    }

    /// Creates a failure for an invalid file. `cause` supplies the message and the source
    /// locations. Lines that a terminal cannot show as they are get their numbers instead.
    pub(crate) fn invalid_file(cause: impl Diagnostic + Send + Sync + 'static) -> Self {
        if let Some(places) = unquotable_places(&cause) {
            return Self::usage(format!("{cause}\n{places}"));
        }
        let mut failure = Self::usage(cause.to_string());
        failure.cause = Some(Box::new(cause));
        failure
    }

    /// Combines the failures of a command that attempted `count` operations. Returns `Ok` if there
    /// are none.
    pub(crate) fn of_many(mut failures: Vec<Self>, count: usize) -> Result<(), Self> {
        match (failures.len(), count) {
            (0, _) => Ok(()),
            (1, 1) => Err(failures.remove(0)),
            (failed, _) => {
                let messages = grouped(&failures.iter().map(Self::to_string).collect::<Vec<_>>());
                let message = format!("{failed} of {count} failed:\n{}", messages.join("\n"));
                Err(Self::new(failures.remove(0).kind, message))
            }
        }
    }

    /// Returns whether the control plane did not respond, so that a later attempt may succeed.
    pub(crate) fn is_transient(&self) -> bool {
        matches!(self.kind, FailureKind::Unreachable | FailureKind::TimedOut)
    }

    /// Returns the failure's kind.
    pub(crate) fn kind(&self) -> FailureKind {
        self.kind
    }

    /// Converts a failed RPC into a failure. `what` names the operation, such as `list the nodes`.
    pub(crate) fn from_call(what: &str, error: &CallError) -> Self {
        let kind = FailureKind::from(error.failure());
        let text = format!("cannot {what}: {error}");
        let has_remedy = kind == FailureKind::NotFound && text.contains("`navarch ");
        let failure = Self::new(kind, text);
        match next_step(kind).filter(|_| !has_remedy) {
            // An authenticated caller that is denied needs more permissions, so the hint about
            // supplying a token would mislead.
            Some(help) if error.code() != Code::PermissionDenied => failure.help(help),
            _ => failure,
        }
    }

    /// Converts the error status of a stream into a failure. `what` names the operation.
    pub(crate) fn from_status(what: &str, status: &tonic::Status) -> Self {
        let error = CallError::Refused {
            code: status.code(),
            message: status.message().to_owned(),
            details: Bytes::new(),
            endpoint: Arc::from("a replica"),
        };
        Self::from_call(what, &error)
    }

    /// Prints the failure to stderr and returns its exit code.
    pub(crate) fn report(self) -> ExitCode {
        let code = ExitCode::from(self.kind.exit_code());
        if !matches!(self.kind, FailureKind::OutputClosed | FailureKind::Reported(_)) {
            set_error_style(io::stderr().is_terminal());
            navarch_host::log_queue::write(format!("{:?}\n", miette::Report::new(self)));
        }
        code
    }
}

/// Lists the places that an error points to, if the lines around one of them are very long or have
/// unprintable characters.
fn unquotable_places(cause: &dyn Diagnostic) -> Option<String> {
    let (source, labels) = (cause.source_code()?, cause.labels()?.collect::<Vec<_>>());
    let is_unquotable = |label: &LabeledSpan| {
        source.read_span(label.inner(), 1, 1).is_ok_and(|span| {
            let text = String::from_utf8_lossy(span.data());
            text.lines().any(|line| readable(line) != line)
        })
    };
    let place = |label: &LabeledSpan| {
        let span = source.read_span(label.inner(), 0, 0).ok()?;
        let what = label.label().map(|text| format!(": {text}")).unwrap_or_default();
        Some(format!("line {}, column {}{what}", span.line() + 1, span.column() + 1))
    };
    let places = || labels.iter().filter_map(place).collect::<Vec<_>>().join("\n");
    labels.iter().any(is_unquotable).then(places)
}

/// Configures error rendering. If stderr is not a terminal, messages are not wrapped, so that they
/// are easy to parse and search.
fn set_error_style(terminal: bool) {
    // Setting the error rendering hook fails only if a hook is already installed, which is
    // harmless.
    let _ = miette::set_hook(Box::new(move |_| {
        let options = MietteHandlerOpts::new().terminal_links(false);
        if terminal {
            return Box::new(options.build());
        }
        Box::new(options.width(NO_WRAP_WIDTH).unicode(false).build())
    }));
}

/// Prepares an error, which may quote any argument or outside text, for the terminal. Line breaks
/// are kept, because several errors are listed one per line.
pub(crate) fn readable(message: &str) -> String {
    let lines = message.split('\n').map(|line| abridged(line, MAX_LINE_BYTES));
    escape_unprintable(&lines.collect::<Vec<_>>().join("\n")).into_owned()
}

impl fmt::Display for Failure {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.message)
    }
}

impl std::error::Error for Failure {}

impl Diagnostic for Failure {
    fn help<'a>(&'a self) -> Option<Box<dyn fmt::Display + 'a>> {
        self.help.as_ref().map(|help| Box::new(help) as Box<dyn fmt::Display>)
    }

    fn source_code(&self) -> Option<&dyn SourceCode> {
        self.cause.as_ref().and_then(|cause| cause.source_code())
    }

    fn labels(&self) -> Option<Box<dyn Iterator<Item = LabeledSpan> + '_>> {
        self.cause.as_ref().and_then(|cause| cause.labels())
    }
}

impl From<navarch_client::Failure> for FailureKind {
    fn from(failure: navarch_client::Failure) -> Self {
        match failure {
            navarch_client::Failure::Refused => Self::Refused,
            navarch_client::Failure::NotFound => Self::NotFound,
            navarch_client::Failure::Unreachable => Self::Unreachable,
            navarch_client::Failure::TimedOut => Self::TimedOut,
            navarch_client::Failure::NotAllowed => Self::NotAllowed,
        }
    }
}

/// Returns a hint for this kind of failure, or `None` if the error message is sufficient.
fn next_step(kind: FailureKind) -> Option<&'static str> {
    match kind {
        FailureKind::NotFound => {
            Some("run `navarch list` or `navarch instance list` to see the existing resources")
        }
        FailureKind::Unreachable => Some(
            "specify the replicas with --server host:port,... or NAVARCH_SERVER; run `navarch \
             replica list` against each one to see which have a leader",
        ),
        FailureKind::TimedOut => {
            Some("run `navarch status` to check the replica group, or increase --timeout")
        }
        FailureKind::NotAllowed => Some(
            "pass a token with --token-file, or set NAVARCH_AUTH_TOKEN to the token that the \
             replicas were started with; with single sign-on, run `navarch login`",
        ),
        FailureKind::OutputClosed
        | FailureKind::Reported(_)
        | FailureKind::Refused
        | FailureKind::Usage => None,
    }
}

impl From<io::Error> for Failure {
    /// Converts an error from writing to stdout.
    fn from(error: io::Error) -> Self {
        if error.kind() == io::ErrorKind::BrokenPipe {
            return Self::new(
                FailureKind::OutputClosed,
                "stdout was closed before all output was written",
            );
        }
        Self::refused(format!("cannot write to stdout: {error}"))
    }
}

/// Joins messages of the form `cannot VERB node ID: CAUSE` that differ only in the ID.
fn grouped(messages: &[String]) -> Vec<String> {
    let mut groups = std::collections::BTreeMap::<_, Vec<_>>::new();
    for message in messages {
        let id = message
            .split_once(": ")
            .and_then(|(what, _)| what.rsplit(' ').next())
            .unwrap_or(message);
        groups.entry(message.replace(&format!(" {id}"), " ")).or_default().push((message, id));
    }
    let lines = |group: Vec<(&String, &str)>| match &group[..] {
        [(first, _), others @ ..] if others.len() > 2 => {
            let ids: Vec<_> = others.iter().map(|(_, id)| *id).collect();
            vec![format!(
                "{first}\n  the same error occurred for {} more: {}",
                ids.len(),
                ids.join(", ")
            )]
        }
        few => few.iter().map(|(message, _)| (*message).clone()).collect(),
    };
    groups.into_values().flat_map(lines).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failure_kinds_map_to_documented_exit_codes() {
        let table = [
            (FailureKind::OutputClosed, 0),
            (FailureKind::Refused, 1),
            (FailureKind::Usage, 2),
            (FailureKind::NotFound, 3),
            (FailureKind::Unreachable, 4),
            (FailureKind::TimedOut, 5),
            (FailureKind::NotAllowed, 6),
        ];
        for (kind, code) in table {
            assert_eq!(kind.exit_code(), code, "{kind:?}");
        }
    }

    #[test]
    fn grpc_status_codes_map_to_failure_kinds() {
        use tonic::Code;
        let table = [
            (Code::NotFound, FailureKind::NotFound),
            (Code::Unavailable, FailureKind::Unreachable),
            (Code::DeadlineExceeded, FailureKind::TimedOut),
            (Code::PermissionDenied, FailureKind::NotAllowed),
            (Code::Unauthenticated, FailureKind::NotAllowed),
            (Code::FailedPrecondition, FailureKind::Refused),
            (Code::InvalidArgument, FailureKind::Refused),
            (Code::ResourceExhausted, FailureKind::Refused),
        ];
        for (code, kind) in table {
            let error = CallError::Refused {
                code,
                message: "no such node".to_owned(),
                details: Bytes::new(),
                endpoint: "10.0.0.1:50051".into(),
            };
            let failure = Failure::from_call("read node n-1", &error);
            assert_eq!(failure.kind(), kind, "{code:?}");
            let text = failure.to_string();
            assert!(text.contains("read node n-1") && text.contains("no such node"), "{text}");
        }
    }

    #[test]
    fn error_in_a_file_quotes_no_line_that_is_unprintable_or_very_long() {
        let long = "x".repeat(20_000);
        for (comment, is_quoted) in [("é", true), ("\u{202e}", false), (&*long, false)] {
            let text = format!("server:\r\n  adress: a # {comment}\r\n");
            let error = navarch_config::parse(&text, "navarch.yaml").err().unwrap();
            let failure = Failure::invalid_file(error);
            assert_eq!(failure.source_code().is_some(), is_quoted, "{failure}");
            assert!(is_quoted || failure.to_string().contains("line 2, column 3"), "{failure}");
        }
    }

    /// `navarch list | head` must not exit with an error.
    #[test]
    fn broken_pipe_exits_with_code_0() {
        let failure = Failure::from(io::Error::from(io::ErrorKind::BrokenPipe));
        assert_eq!(failure.kind().exit_code(), 0);
        let failure = Failure::from(io::Error::from(io::ErrorKind::StorageFull));
        assert_eq!(failure.kind().exit_code(), 1);
    }

    #[test]
    fn identical_errors_of_many_nodes_are_printed_once() {
        let mut messages = ["n1", "n2", "n3", "n4"]
            .map(|id| format!("cannot drain node {id}: node {id} is gone"))
            .to_vec();
        messages.push("cannot drain node n5: other".to_owned());
        assert_eq!(
            grouped(&messages),
            [
                format!("{}\n  the same error occurred for 3 more: n2, n3, n4", messages[0]),
                messages[4].clone()
            ]
        );
    }
}
