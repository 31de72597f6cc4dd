//! Runs the command that copies an archive off the machine.

use std::{path::Path, process::Stdio, time::Duration};

use navarch_host::{Clock, TOKEN_VARIABLES, run_observed_program};
use navarch_util::one_line;
use reqwest::Url;
use tokio::process::Command;

use crate::Diagnostic;

/// An upload continues after the repair has stopped waiting, because the machine may still be up.
const TIMEOUT: Duration = Duration::from_secs(600);
const RETRIES: u32 = 2;
const RETRY_DELAY: Duration = Duration::from_secs(2);
/// How much of the error output is logged.
const MAX_ERROR_BYTES: usize = 1_000;
/// How much of a word is searched for a URL. Only a signature makes one longer, and that is dropped.
const MAX_WORD_BYTES: usize = 16 << 10;

/// Uploads `archive`, and returns the URL that the command printed. The error completes "the upload
/// command", and omits its output, which may contain credentials.
pub(super) async fn run(
    program: &Diagnostic,
    archive: &Path,
    clock: &Clock,
) -> Result<Option<String>, String> {
    let mut retries = 0..RETRIES;
    loop {
        let (command, mut last) = (command(program, archive), LastUrl::default());
        let mut observe = |output: &[u8]| last.read(output);
        let ended =
            run_observed_program(clock, command, TIMEOUT, MAX_ERROR_BYTES, &mut observe).await;
        let ended = ended
            .map_err(|error| format!("could not run: {}: {error}", program.program.display()))?
            .map_err(|_| format!("did not finish within {TIMEOUT:?}"))?;
        if ended.status.success() {
            return Ok(last.finish());
        }
        let errors = one_line(&String::from_utf8_lossy(&ended.errors));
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

/// Finds the last URL in output of any length.
#[derive(Default)]
struct LastUrl {
    word: Vec<u8>,
    url: Option<String>,
}

impl LastUrl {
    fn read(&mut self, output: &[u8]) {
        for byte in output {
            if byte.is_ascii_whitespace() {
                self.url = last_url(&String::from_utf8_lossy(&self.word)).or(self.url.take());
                self.word.clear();
            } else if self.word.len() < MAX_WORD_BYTES {
                self.word.push(*byte);
            }
        }
    }

    fn finish(mut self) -> Option<String> {
        self.read(b"\n");
        self.url
    }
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

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn last_url_is_found_anywhere_in_long_output() {
        const NOISE: &str = "yes 'DEBUG part uploaded' | head -n 70000";
        for script in [
            format!("echo s3://old/a.tar; {NOISE}; printf s3://bucket/a.tar"),
            format!("{NOISE}; echo to s3://bucket/a.tar; {NOISE}"),
        ] {
            let arguments = vec!["-c".to_owned(), script];
            let program = Diagnostic { program: "/bin/sh".into(), arguments };
            let url = run(&program, Path::new("a.tar"), &Clock::system()).await.unwrap();
            assert_eq!(url.as_deref(), Some("s3://bucket/a.tar"));
        }
    }
}
