use std::io;

use miette::{Diagnostic, LabeledSpan, SourceCode};
use navarch_config::Problems;

/// An error from compiling a health policy.
#[derive(Debug, thiserror::Error)]
pub enum PolicyError {
    /// The policy has invalid keys, rules or conditions. Lists every problem with its position.
    #[error(transparent)]
    Invalid(#[from] Box<Problems>),
    /// The compiler thread failed to start or panicked.
    #[error("the health policy cannot be compiled: {0}")]
    Compiler(#[from] io::Error),
}

impl Diagnostic for PolicyError {
    fn source_code(&self) -> Option<&dyn SourceCode> {
        self.problems().and_then(Diagnostic::source_code)
    }

    fn labels(&self) -> Option<Box<dyn Iterator<Item = LabeledSpan> + '_>> {
        self.problems().and_then(Diagnostic::labels)
    }
}

impl PolicyError {
    /// Returns the problems found in the policy file, if the file is invalid.
    pub fn problems(&self) -> Option<&Problems> {
        match self {
            Self::Invalid(problems) => Some(problems),
            Self::Compiler(_) => None,
        }
    }
}

/// The size limit that a rejected health report exceeds. No part of the report is evaluated.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ReportError {
    /// The report has too many events.
    #[error(
        "the health report has {count} events, but at most {limit} are allowed: send several \
         reports"
    )]
    TooManyEvents {
        /// Number of events in the report.
        count: usize,
        /// Maximum number of events per report.
        limit: usize,
    },
    /// The report has too many check results.
    #[error(
        "the health report has {count} check results, but at most {limit} are allowed: send \
         several reports"
    )]
    TooManyResults {
        /// Number of check results in the report.
        count: usize,
        /// Maximum number of check results per report.
        limit: usize,
    },
    /// An event has too many metrics.
    #[error(
        "health event {position} has {count} metrics, but at most {limit} are allowed: send \
         several events"
    )]
    TooManyMetrics {
        /// Zero-based index of the event in the report.
        position: usize,
        /// Number of metrics in the event.
        count: usize,
        /// Maximum number of metrics per event.
        limit: usize,
    },
    /// A metric's name or value is too long.
    #[error(
        "the {what} of metric `{metric}` of event {position} has {bytes} bytes, and at most \
         {limit} are allowed: put long text in the event's message instead"
    )]
    MetricTooLong {
        /// Zero-based index of the event in the report.
        position: usize,
        /// The first 40 characters of the metric's name.
        metric: String,
        /// The part of the metric that is too long: `name` or `value`.
        what: &'static str,
        /// Length of the name or value, in bytes.
        bytes: usize,
        /// Maximum length, in bytes.
        limit: usize,
    },
    /// The total size of an event's strings is too large.
    #[error(
        "health event {position} has {bytes} bytes of text, but at most {limit} are allowed: \
         shorten its message"
    )]
    EventTooLarge {
        /// Zero-based index of the event in the report.
        position: usize,
        /// Total size of the event's message, GPU UUID and metrics, in bytes.
        bytes: usize,
        /// Maximum total size, in bytes.
        limit: usize,
    },
}
