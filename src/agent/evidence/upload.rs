//! Runs the command that copies an archive off the machine.

use std::{path::Path, process::Stdio, time::Duration};

use navarch_host::{Clock, TOKEN_VARIABLES, run_program};
use navarch_util::{one_line, truncated};
use reqwest::Url;
use tokio::process::Command;

use crate::Diagnostic;

/// An upload continues after the repair has stopped waiting, because the machine may still be up.
const TIMEOUT: Duration = Duration::from_secs(600);
const RETRIES: u32 = 2;
const RETRY_DELAY: Duration = Duration::from_secs(2);
const MAX_OUTPUT: usize = 1 << 20;

/// Uploads `archive`, and returns the URL that the command printed. The error completes "the upload
/// command", and omits its output, which may contain credentials.
pub(super) async fn run(
    program: &Diagnostic,
    archive: &Path,
    clock: &Clock,
) -> Result<Option<String>, String> {
    let mut retries = 0..RETRIES;
    loop {
        let ended = run_program(clock, command(program, archive), TIMEOUT, MAX_OUTPUT).await;
        let ended = ended
            .map_err(|error| format!("could not run: {}: {error}", program.program.display()))?
            .map_err(|_| format!("did not finish within {TIMEOUT:?}"))?;
        if ended.status.success() {
            return Ok(last_url(&String::from_utf8_lossy(&ended.output)));
        }
        let errors = one_line(truncated(&String::from_utf8_lossy(&ended.errors), 1_000));
        tracing::warn!(status = %ended.status, errors, "--evidence-upload failed");
        if retries.next().is_none() {
            return Err(format!("failed ({}); see the agent's log", ended.status));
        }
        clock.sleep(RETRY_DELAY).await;
    }
}

/// Unlike a diagnostic, the command inherits the environment, which may have storage credentials.
fn command(program: &Diagnostic, archive: &Path) -> Command {
    let mut command = Command::new(&program.program);
    for name in TOKEN_VARIABLES {
        command.env_remove(name);
    }
    command.args(&program.arguments).arg(archive).current_dir("/");
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
    command
}

/// Returns the last URL in `output`, without a password or a signature.
pub(super) fn last_url(output: &str) -> Option<String> {
    let words = output.split_whitespace().rev().filter(|word| word.contains("://"));
    let mut url =
        words.map(|word| word.trim_matches(['"', '\''])).find_map(|word| Url::parse(word).ok())?;
    let _ = (url.set_password(None), url.set_username(""));
    url.set_query(None);
    url.set_fragment(None);
    Some(url.into())
}
