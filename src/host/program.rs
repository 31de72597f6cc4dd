use std::{fs, io, process::ExitStatus, time::Duration};

use rustix::process::{Pid, Signal, kill_process, kill_process_group};
use tokio::{
    io::{AsyncRead, AsyncReadExt, AsyncWriteExt as _},
    process::{Child, Command},
};

use crate::{
    clock::{Clock, Elapsed},
    file_limit::FileLimit,
};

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

/// Runs a subprocess to completion. Its outputs must be piped. Its process group and its descendants
/// are killed at the time limit, or when this future is dropped. At most `max_output` bytes of each
/// output are kept, and the rest is discarded so that the process does not block.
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
    let mut group = Group::of(command.process_group(0).kill_on_drop(true).spawn()?);
    clock
        .timeout(limit, follow(&mut group.leader, input, max_output, observe))
        .await
        .map_or_else(|elapsed| Ok(Err(elapsed)), |ended| ended.map(Ok))
}

/// Kills a subprocess's process group and descendants on drop.
struct Group {
    leader: Child,
    id: Option<Pid>,
}

impl Group {
    fn of(leader: Child) -> Self {
        Self { id: running_id(&leader), leader }
    }
}

impl Drop for Group {
    fn drop(&mut self) {
        // Programs such as `timeout` leave the group. They must be found before their parents exit.
        let descendants = running_id(&self.leader).map(descendants).unwrap_or_default();
        // The errors are ignored: a kill usually fails because its target has already exited.
        if let Some(group) = self.id {
            let _ = kill_process_group(group, Signal::KILL);
        }
        for process in descendants {
            let _ = kill_process(process, Signal::KILL);
        }
    }
}

/// Returns a child's ID until it has been waited for, after which another process can have that ID.
fn running_id(child: &Child) -> Option<Pid> {
    Pid::from_raw(i32::try_from(child.id()?).ok()?)
}

/// Lists the descendants of a process. Source: proc_tid_children(5).
fn descendants(root: Pid) -> Vec<Pid> {
    /// Ends the search in a program that keeps starting processes.
    const LIMIT: usize = 4_096;

    let (mut found, mut pending) = (Vec::new(), vec![root]);
    while let Some(parent) = pending.pop().filter(|_| found.len() < LIMIT) {
        let threads = fs::read_dir(format!("/proc/{}/task", parent.as_raw_nonzero()));
        for thread in threads.into_iter().flatten().flatten() {
            let text = FileLimit::DEFAULT.read_text(thread.path().join("children"));
            let text = text.unwrap_or_default();
            let children = text.split_whitespace().filter_map(|id| Pid::from_raw(id.parse().ok()?));
            found.extend(children.inspect(|child| pending.push(*child)));
        }
    }
    found
}

async fn follow(
    child: &mut Child,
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

#[cfg(test)]
mod tests {
    use std::process::Stdio;

    use super::*;

    #[tokio::test]
    async fn descendant_in_another_process_group_is_killed_with_the_program() {
        let (clock, mut command) = (Clock::system(), Command::new("sh"));
        let script = "timeout 100 sh -c 'echo $$; exec sleep 100' & wait";
        command.args(["-c", script]).stdout(Stdio::piped());
        let (sender, mut output) = tokio::sync::mpsc::unbounded_channel();
        let mut observe = |bytes: &[u8]| sender.send(bytes.to_vec()).unwrap();
        let limit = Duration::from_secs(60);
        let id = tokio::select! {
            ended = run_observed_program(&clock, command, limit, 0, &mut observe) => panic!("{ended:?}"),
            id = output.recv() => String::from_utf8(id.unwrap()).unwrap(),
        };
        // A process that has exited has no executable, even if its parent has not waited for it.
        let ended = async {
            while fs::read_link(format!("/proc/{}/exe", id.trim())).is_ok() {
                clock.sleep(Duration::from_millis(10)).await;
            }
        };
        clock.timeout(limit, ended).await.expect("the descendant should be killed");
    }
}
