//! Runs the commands that a replica's configuration names.

use std::{ffi::OsStr, process::Stdio, time::Duration};

use navarch_util::{is_unprintable, shortened};
use tokio::process::Command;

use crate::{Clock, TOKEN_VARIABLES, run_program};

/// Maximum number of bytes of the command's output to include in an error.
const MAX_OUTPUT_BYTES: usize = 200;

/// Runs `command` in the root directory, with `last` as its last argument and without Navarch's
/// tokens. It and its child processes are killed on timeout or when the future is dropped.
///
/// # Errors
///
/// Fails with what the program did, such as `exited with ...`.
pub async fn run_site_command(
    clock: &Clock,
    command: &[String],
    last: &OsStr,
    limit: Duration,
) -> Result<(), String> {
    let (program, arguments) = command.split_first().ok_or("is not configured")?;
    let mut started = Command::new(program);
    for name in TOKEN_VARIABLES {
        started.env_remove(name);
    }
    started.args(arguments).arg(last).current_dir("/");
    started.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
    match run_program(clock, started, limit, 4 * MAX_OUTPUT_BYTES).await {
        Ok(Ok(ended)) if ended.status.success() => Ok(()),
        Ok(Ok(ended)) => {
            let bytes = if ended.errors.is_empty() { &ended.output } else { &ended.errors };
            Err(format!("exited with {}{}", ended.status, output_excerpt(bytes)))
        }
        Ok(Err(_)) => Err(format!("ran longer than {limit:?} and was killed")),
        Err(error) => Err(format!("cannot be started: {error}")),
    }
}

/// Returns the start of a command's output as a single line, for use as an error suffix.
fn output_excerpt(bytes: &[u8]) -> String {
    let text = String::from_utf8_lossy(bytes);
    let words = text.split(|letter: char| letter.is_whitespace() || is_unprintable(letter));
    let line = words.filter(|word| !word.is_empty()).collect::<Vec<_>>().join(" ");
    if line.is_empty() { line } else { format!(": {}", shortened(&line, MAX_OUTPUT_BYTES)) }
}
