use std::{io, process::ExitStatus, time::Duration};

use rustix::process::{Pid, Signal, kill_process_group};
use tokio::{
    io::{AsyncRead, AsyncReadExt, AsyncWriteExt as _},
    process::{Child, Command},
};

use crate::clock::{Clock, Elapsed};

/// A subprocess's exit status and truncated output.
#[derive(Debug)]
pub struct ProgramEnd {
    /// The exit code or terminating signal.
    pub status: ExitStatus,
    /// The first bytes of standard output.
    pub output: Vec<u8>,
    /// The first bytes of standard error.
    pub errors: Vec<u8>,
}

/// Runs a subprocess to completion. Its outputs must be piped. Its whole process group is killed at
/// the time limit, or when this future is dropped. At most `max_output` bytes of each output are
/// kept, and the rest is discarded so that the process does not block.
///
/// # Errors
///
/// Fails if the process cannot be started or waited for.
pub async fn run_program(
    clock: &Clock,
    command: Command,
    limit: Duration,
    max_output: usize,
) -> io::Result<Result<ProgramEnd, Elapsed>> {
    run_program_with_input(clock, command, &[], limit, max_output).await
}

/// Like `run_program`, but also writes `input` to standard input, which must be piped.
///
/// # Errors
///
/// See [`run_program`].
pub async fn run_program_with_input(
    clock: &Clock,
    command: Command,
    input: &[u8],
    limit: Duration,
    max_output: usize,
) -> io::Result<Result<ProgramEnd, Elapsed>> {
    run(clock, command, input, limit, max_output, &mut |_| {}).await
}

/// Like `run_program`, but also passes all of standard output to `observe`, piece by piece.
///
/// # Errors
///
/// See [`run_program`].
pub async fn run_observed_program(
    clock: &Clock,
    command: Command,
    limit: Duration,
    max_output: usize,
    observe: Observer<'_>,
) -> io::Result<Result<ProgramEnd, Elapsed>> {
    run(clock, command, &[], limit, max_output, observe).await
}

type Observer<'a> = &'a mut (dyn FnMut(&[u8]) + Send);

async fn run(
    clock: &Clock,
    mut command: Command,
    input: &[u8],
    limit: Duration,
    max_output: usize,
    observe: Observer<'_>,
) -> io::Result<Result<ProgramEnd, Elapsed>> {
    let child = command.process_group(0).kill_on_drop(true).spawn()?;
    let _group = Group::of(&child);
    clock
        .timeout(limit, follow(child, input, max_output, observe))
        .await
        .map_or_else(|elapsed| Ok(Err(elapsed)), |ended| ended.map(Ok))
}

/// Deprecated predecessor of [`run_program_with_input`].
///
/// # Errors
///
/// See [`run_program`].
#[deprecated(since = "0.3.0", note = "use `run_program_with_input`")]
pub async fn run_program_on(
    clock: &Clock,
    command: Command,
    input: &[u8],
    (limit, max_output): (Duration, usize),
) -> io::Result<Result<ProgramEnd, Elapsed>> {
    run_program_with_input(clock, command, input, limit, max_output).await
}

/// Kills a subprocess's process group on drop.
struct Group(Option<Pid>);

impl Group {
    fn of(child: &Child) -> Self {
        let id = child.id().and_then(|id| i32::try_from(id).ok());
        Self(id.and_then(Pid::from_raw))
    }
}

impl Drop for Group {
    fn drop(&mut self) {
        if let Some(group) = self.0 {
            // The error is ignored: the kill usually fails because the process group has already
            // exited.
            let _ = kill_process_group(group, Signal::KILL);
        }
    }
}

async fn follow(
    mut child: Child,
    input: &[u8],
    max_output: usize,
    observe: Observer<'_>,
) -> io::Result<ProgramEnd> {
    let (output, errors) = (child.stdout.take(), child.stderr.take());
    let stdin = child.stdin.take();
    let feed = async move {
        if let Some(mut stdin) = stdin {
            // Ignore errors from writing to standard input. If the process exits before reading it,
            // its exit status reports the problem.
            let _ = stdin.write_all(input).await;
        }
    };
    let mut ignore = |_: &[u8]| {};
    let (output, errors) =
        (drain(output, max_output, observe), drain(errors, max_output, &mut ignore));
    let (output, errors, (), status) = tokio::join!(output, errors, feed, child.wait());
    Ok(ProgramEnd { status: status?, output: output?, errors: errors? })
}

/// Reads a stream to its end and returns at most `max_output` bytes.
async fn drain(
    stream: Option<impl AsyncRead + Unpin>,
    max_output: usize,
    observe: Observer<'_>,
) -> io::Result<Vec<u8>> {
    let mut kept = Vec::new();
    let Some(mut stream) = stream else { return Ok(kept) };
    let mut buffer = [0; 4_096];
    loop {
        let count = stream.read(&mut buffer).await?;
        if count == 0 {
            return Ok(kept);
        }
        observe(&buffer[..count]);
        let room = max_output - kept.len();
        kept.extend_from_slice(&buffer[..count.min(room)]);
    }
}
