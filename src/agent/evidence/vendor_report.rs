//! Runs a vendor's collector, such as `nvidia-bug-report.sh`. That script can hang, and NVIDIA then
//! wants its partial file. Source: docs.nvidia.com/deploy/rma-process.

use std::{io, path::Path, time::Duration};

use navarch_host::{Clock, run_program};
use tokio::{
    fs::{self, File},
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::UnixStream,
};

use super::archive::MAX_BYTES;
use crate::{Diagnostic, diagnostic_socket::is_socket};

/// The name of the diagnostic.
pub(super) const NAME: &str = "collect";
/// The file for what the collector prints.
const OUTPUT: &str = "collect-output.txt";
/// The first bytes of a gzip file (RFC 1952).
const GZIP: [u8; 2] = [0x1f, 0x8b];
const SIZE_CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// Writes the report to `directory`, where a partial one remains. Returns after at most `limit`,
/// even if the collector cannot be killed. The error completes "the vendor report".
pub(super) async fn run(
    program: &Diagnostic,
    directory: &Path,
    clock: &Clock,
    limit: Duration,
) -> Result<(), String> {
    let ended = match is_socket(&program.program) {
        true => from_helper(&program.program, directory, clock, limit).await,
        false => from_program(program, directory, clock, limit).await,
    };
    match ended {
        _ if is_full(directory).await => Err(format!("was cut at {} MiB", MAX_BYTES >> 20)),
        Ok(Some(0)) => Ok(()),
        Ok(Some(status)) => Err(format!("may be incomplete: it exited with status {status}")),
        Ok(None) => Err(format!("is incomplete: it did not finish within {limit:.0?}")),
        Err(error) => Err(format!("could not run: {}: {error}", program.program.display())),
    }
}

/// Runs the collector in `directory`. Returns its exit status, or `None` if it was killed.
async fn from_program(
    program: &Diagnostic,
    directory: &Path,
    clock: &Clock,
    limit: Duration,
) -> io::Result<Option<i32>> {
    let output = File::create(directory.join(OUTPUT)).await?.into_std().await;
    let mut command = program.command(NAME);
    command.current_dir(directory).stderr(output.try_clone()?).stdout(output);
    let filled = async {
        while !is_full(directory).await {
            clock.sleep(SIZE_CHECK_INTERVAL).await;
        }
    };
    tokio::select! {
        ended = run_program(clock, command, limit, 0) => Ok(ended?.ok().and_then(|end| end.status.code())),
        () = filled => Ok(None),
    }
}

async fn is_full(directory: &Path) -> bool {
    let (Ok(mut entries), mut bytes) = (fs::read_dir(directory).await, 0_u64) else { return false };
    while let Ok(Some(entry)) = entries.next_entry().await {
        bytes = bytes.saturating_add(entry.metadata().await.map_or(0, |metadata| metadata.len()));
    }
    bytes >= MAX_BYTES
}

/// Sends `collect SECONDS` to the repair helper, which responds with the report and a status line.
async fn from_helper(
    socket: &Path,
    directory: &Path,
    clock: &Clock,
    limit: Duration,
) -> io::Result<Option<i32>> {
    /// The status with which timeout(1) reports that it has sent SIGKILL.
    const KILLED: i32 = 137;
    let mut response = Vec::new();
    let exchange = async {
        let mut stream = UnixStream::connect(socket).await?;
        // The helper stops the collector early enough to send a partial report.
        let seconds = (limit * 9 / 10).as_secs().max(1);
        stream.write_all(format!("{NAME} {seconds}\n").as_bytes()).await?;
        stream.take(MAX_BYTES).read_to_end(&mut response).await
    };
    let exchanged = clock.timeout(limit, exchange).await;
    let (report, status) = split_status(&response);
    let name = if report.starts_with(&GZIP) { "nvidia-bug-report.log.gz" } else { OUTPUT };
    fs::write(directory.join(name), report).await?;
    exchanged.unwrap_or(Ok(0))?;
    Ok(status.filter(|status| *status != KILLED))
}

/// Splits the last line, `exit STATUS`, from a response, if it has that line.
pub(super) fn split_status(response: &[u8]) -> (&[u8], Option<i32>) {
    let text = response.trim_ascii_end();
    let (report, last) = text.split_at(text.iter().rposition(|byte| *byte == b'\n').unwrap_or(0));
    let last = str::from_utf8(last).ok().and_then(|line| line.trim().strip_prefix("exit "));
    match last.and_then(|status| status.parse().ok()) {
        Some(status) => (report, Some(status)),
        None => (response, None),
    }
}
