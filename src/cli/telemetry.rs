//! Logging setup. Logs always go to stderr, because stdout is reserved for data.

use std::{
    backtrace::{Backtrace, BacktraceStatus},
    io::{self, IsTerminal as _},
    panic, thread,
};

use clap::ValueEnum;
use navarch_fleet::LogTime;
use navarch_host::{Clock, log_queue};
use navarch_util::counted;
use serde_json::json;
use tracing_subscriber::{EnvFilter, fmt};

use crate::output::LogWriter;

/// The output format of log lines.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub enum LogFormat {
    /// Human-readable text.
    #[default]
    Text,
    /// One JSON object per line, for log collectors.
    Json,
}

/// An invalid log level or filter.
#[derive(Debug, thiserror::Error)]
#[error(
    "`{given}` is not a valid log level: {reason}; use error, warn, info, debug, trace, or \
     target=level pairs"
)]
pub struct FilterError {
    given: String,
    reason: String,
}

/// A log filter that quiets the AWS SDK, which logs each read of its configuration files and
/// repeats errors that Navarch already reports.
const QUIET: &str = "aws_config=error,aws_runtime=error";

/// Starts logging to stderr for the rest of the process. `level` is a level or a filter in
/// `RUST_LOG` syntax. Later calls have no effect.
///
/// # Errors
///
/// Fails if `level` is not a valid filter.
pub fn start(level: &str, format: LogFormat) -> Result<(), FilterError> {
    let filter = EnvFilter::try_new(format!("{QUIET},{level}"))
        .map_err(|error| FilterError { given: level.to_owned(), reason: error.to_string() })?;
    let color = io::stderr().is_terminal()
        && std::env::var_os("NO_COLOR").is_none_or(|value| value.is_empty());
    let builder = fmt()
        .with_env_filter(filter)
        .with_writer(move || LogWriter { has_color: color })
        .with_ansi(color);
    // The library would report its own errors with `eprintln!`, which can panic.
    let builder = builder.log_internal_errors(false);
    // The only possible error is that logging is already initialized, which is harmless.
    let _ = match format {
        LogFormat::Text => builder.try_init(),
        LogFormat::Json => builder.json().flatten_event(true).try_init(),
    };
    Ok(())
}

/// Makes a long-running process write its log lines and panics on a separate thread. It must then call
/// `log_queue::flush` before it exits.
pub(crate) fn write_in_background(format: LogFormat) {
    let notice = move |count: u64| {
        let time = LogTime::from_ms(Clock::system().wall_ms()).to_timestamp().to_string();
        let text = format!("{} could not be written", counted(count, "log line"));
        match format {
            LogFormat::Text => format!("{time}  WARN navarch: {text}\n"),
            LogFormat::Json => {
                let line = json!({"timestamp": time, "level": "WARN", "message": text, "target": "navarch"});
                format!("{line}\n")
            }
        }
    };
    if let Err(error) = log_queue::start(notice) {
        return tracing::warn!(%error, "cannot start the thread that writes the log");
    }
    panic::set_hook(Box::new(|panic| {
        let (thread, trace) = (thread::current(), Backtrace::capture());
        let is_captured = trace.status() == BacktraceStatus::Captured;
        let trace = if is_captured { format!("\n{trace}") } else { String::new() };
        crate::output::message(&format!("thread '{}' {panic}{trace}", thread.name().unwrap_or("")));
        // Unwinding would wait for the runtime's threads, which may never end.
        if thread.name() == Some("main") {
            crate::signals::exit(101);
        }
    }));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invalid_log_level_error_quotes_the_input() {
        let error = start("navarch=loud", LogFormat::Text).unwrap_err();
        assert!(error.to_string().contains("navarch=loud"), "{error}");
    }
}
