use std::{io, os::unix::fs::FileTypeExt as _, path::Path, time::Duration};

use navarch_host::Clock;
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::UnixStream,
};

use super::command_history::{MAX_TEXT, Outcome, truncate};

/// Prefix of the last line of a socket's response, which carries the exit status.
const STATUS: &str = "exit ";

/// Returns whether a diagnostic's path is a Unix socket. A socket lets a privileged helper run
/// diagnostics for an unprivileged agent.
pub(super) fn is_socket(path: &Path) -> bool {
    path.metadata().is_ok_and(|found| found.file_type().is_socket())
}

/// Sends a one-line request and reads the response until EOF. The response is text whose last line
/// is `exit STATUS`.
pub(super) async fn request(path: &Path, line: &str, clock: &Clock, limit: Duration) -> Outcome {
    let shown = path.display();
    match clock.timeout(limit, exchange(path, line)).await {
        Ok(Ok(answer)) => outcome(&answer),
        Ok(Err(error)) => Outcome::could_not_run(format!("request to {shown} failed: {error}")),
        Err(_) => Outcome::could_not_run(format!("{shown} did not respond within {limit:?}")),
    }
}

async fn exchange(path: &Path, line: &str) -> io::Result<String> {
    let mut stream = UnixStream::connect(path).await?;
    stream.write_all(format!("{line}\n").as_bytes()).await?;
    let (mut answer, mut buffer) = (Vec::new(), [0; 4_096]);
    loop {
        let read = stream.read(&mut buffer).await?;
        if read == 0 {
            return Ok(String::from_utf8_lossy_owned(answer));
        }
        answer.extend_from_slice(&buffer[..read]);
        // Keep the end of the response, because it contains the exit status.
        let surplus = answer.len().saturating_sub(MAX_TEXT);
        answer.drain(..surplus);
    }
}

fn outcome(answer: &str) -> Outcome {
    let text = answer.trim_end();
    let (output, last) = text.rsplit_once('\n').unwrap_or(("", text));
    let output = truncate(output.to_owned());
    match last.strip_prefix(STATUS).map(str::trim) {
        Some("0") => Outcome::succeeded(output),
        Some(status) => Outcome::exited(format!("exit status {status}: {output}"), output),
        None => Outcome::could_not_run(format!(
            "the diagnostic socket's response ended without an exit status: {text}"
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn diagnostic_over_socket_succeeds_only_if_last_response_line_is_exit_0() {
        let good = outcome("GPU 0 was reset\nAll done.\nexit 0\n");
        assert_eq!((good.succeeded, &*good.output), (true, "GPU 0 was reset\nAll done."));
        assert!(outcome("exit 0\n").succeeded);
        let bad = outcome("GPU 0 is in use\nexit 1\n");
        assert_eq!((bad.succeeded, &*bad.error), (false, "exit status 1: GPU 0 is in use"));
        for broken in ["", "GPU 0 was reset\n", "exit"] {
            assert!(!outcome(broken).succeeded && outcome(broken).could_not_run, "{broken:?}");
        }
        assert!(!bad.could_not_run);
        assert!(outcome("GPU 0: In use by another client\nexit 255\n").could_not_run);
    }
}
