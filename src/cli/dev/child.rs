use std::{
    fs::{self, File, OpenOptions},
    io::{self, Read as _, Seek as _, SeekFrom},
    os::unix::process::ExitStatusExt as _,
    path::{Path, PathBuf},
    process::{ExitStatus, Stdio},
    time::Duration,
};

use navarch_host::Clock;
use tokio::{
    process::{Child, Command},
    sync::mpsc,
};
use tokio_util::sync::CancellationToken;

/// Time that a child process is given to shut down before it is killed.
const STOP_GRACE: Duration = Duration::from_secs(10);

/// Number of bytes shown from the end of a failed process's log.
const LOG_TAIL: u64 = 2_048;

/// A lifecycle event of a supervised process.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum ProcessEvent {
    /// The process was started.
    Started { name: String, pid: u32 },
    /// The process could not be started.
    StartFailed { name: String, reason: String },
    /// The process exited unexpectedly.
    Exited {
        name: String,
        /// The exit status as text, such as `was killed by signal 9` or `exited with code 1`.
        how: String,
        /// Delay until the restart, or `None` if restarts are disabled.
        restart: Option<Duration>,
    },
}

/// Runs a child process and restarts it when it exits.
#[derive(Clone)]
pub(super) struct Supervisor {
    /// Display name of the process.
    pub(super) name: String,
    /// Path to the executable.
    pub(super) program: PathBuf,
    pub(super) arguments: Vec<String>,
    /// File that receives the process's stdout and stderr.
    pub(super) log: PathBuf,
    /// File that the process ID is written to.
    pub(super) pid_file: Option<PathBuf>,
    /// Delay before a restart. Zero disables restarts.
    pub(super) restart_after: Duration,
    pub(super) clock: Clock,
}

impl Supervisor {
    /// Runs the process, restarting it whenever it exits. Shuts it down when `stop` is canceled.
    pub(super) async fn supervise(
        self,
        stop: CancellationToken,
        events: mpsc::Sender<ProcessEvent>,
    ) {
        while !stop.is_cancelled() {
            let ended = match self.start() {
                Ok(child) => self.watch(child, &stop, &events).await,
                Err(error) => {
                    let (name, reason) = (self.name.clone(), error.to_string());
                    send_event(&events, ProcessEvent::StartFailed { name, reason }).await;
                    return;
                }
            };
            let Some(how) = ended else {
                return;
            };
            let restart = (!self.restart_after.is_zero()).then_some(self.restart_after);
            let name = self.name.clone();
            send_event(&events, ProcessEvent::Exited { name, how, restart }).await;
            let Some(wait) = restart else {
                return;
            };
            tokio::select! {
                () = self.clock.sleep(wait) => {}
                () = stop.cancelled() => {}
            }
        }
    }

    fn start(&self) -> io::Result<Child> {
        let log = OpenOptions::new().create(true).append(true).open(&self.log)?;
        let child = Command::new(&self.program)
            .args(&self.arguments)
            // The child process exits when its stdin pipe closes, so it cannot outlive its parent.
            .stdin(Stdio::piped())
            .stdout(log.try_clone()?)
            .stderr(log)
            // A separate process group keeps Ctrl-C from reaching the children, so that they can be
            // stopped in order.
            .process_group(0)
            .kill_on_drop(true)
            .spawn()?;
        Ok(child)
    }

    /// Waits for the process to exit and describes its exit status. Returns `None` if it was
    /// stopped through `stop`.
    async fn watch(
        &self,
        mut child: Child,
        stop: &CancellationToken,
        events: &mpsc::Sender<ProcessEvent>,
    ) -> Option<String> {
        let pid = child.id().unwrap_or_default();
        let input = child.stdin.take();
        self.write_pid(pid);
        let name = self.name.clone();
        send_event(events, ProcessEvent::Started { name, pid }).await;
        let ended = tokio::select! {
            status = child.wait() => Some(describe(status)),
            () = stop.cancelled() => None,
        };
        if ended.is_none() {
            drop(input);
            if self.clock.timeout(STOP_GRACE, child.wait()).await.is_err() {
                // A failure to kill the process is ignored, because dropping the handle kills the
                // process again.
                let _ = child.kill().await;
            }
        }
        self.remove_pid();
        ended
    }

    fn write_pid(&self, pid: u32) {
        let Some(path) = &self.pid_file else {
            return;
        };
        let written = path.parent().map_or(Ok(()), fs::create_dir_all);
        if let Err(error) = written.and_then(|()| fs::write(path, format!("{pid}\n"))) {
            tracing::warn!(path = %path.display(), %error, "cannot write the PID file");
        }
    }

    fn remove_pid(&self) {
        if let Some(path) = &self.pid_file {
            // The PID file may already have been removed along with its directory.
            let _ = fs::remove_file(path);
        }
    }
}

/// Sends a process event, ignoring a closed channel.
async fn send_event(events: &mpsc::Sender<ProcessEvent>, event: ProcessEvent) {
    let _ = events.send(event).await;
}

fn describe(status: io::Result<ExitStatus>) -> String {
    match status {
        Ok(status) => match (status.signal(), status.code()) {
            (Some(signal), _) => format!("was killed by signal {signal}"),
            (None, Some(code)) => format!("exited with code {code}"),
            (None, None) => "ended".to_owned(),
        },
        Err(error) => format!("has an unknown exit status: {error}"),
    }
}

/// Returns the end of a process's log, for use in error messages.
pub(super) fn log_tail(path: &Path) -> String {
    let read = || {
        let mut file = File::open(path)?;
        let length = file.metadata()?.len();
        file.seek(SeekFrom::Start(length.saturating_sub(LOG_TAIL)))?;
        let mut bytes = Vec::new();
        file.take(LOG_TAIL).read_to_end(&mut bytes)?;
        Ok(String::from_utf8_lossy(&bytes).trim().to_owned())
    };
    read().unwrap_or_else(|error: io::Error| format!("(no log: {error})"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn supervisor(directory: &Path, script: &str, restart_after: Duration) -> Supervisor {
        Supervisor {
            name: "r1".to_owned(),
            program: PathBuf::from("/bin/sh"),
            arguments: vec!["-c".to_owned(), script.to_owned()],
            log: directory.join("r1.log"),
            pid_file: Some(directory.join("r1").join("pid")),
            restart_after,
            clock: Clock::system(),
        }
    }

    #[tokio::test]
    async fn killed_process_is_reported_and_restarted() {
        let directory = tempfile::tempdir().unwrap();
        let supervisor =
            supervisor(directory.path(), "echo oops; kill -9 $$", Duration::from_millis(10));
        let (stop, (sender, mut events)) = (CancellationToken::new(), mpsc::channel(8));
        let task = tokio::spawn(supervisor.supervise(stop.clone(), sender));
        for _ in 0..2 {
            assert!(matches!(events.recv().await, Some(ProcessEvent::Started { .. })));
            let Some(ProcessEvent::Exited { how, restart, .. }) = events.recv().await else {
                panic!("expected an exit event");
            };
            assert_eq!(how, "was killed by signal 9");
            assert_eq!(restart, Some(Duration::from_millis(10)));
        }
        stop.cancel();
        drop(events);
        task.await.unwrap();
        assert!(log_tail(&directory.path().join("r1.log")).contains("oops"));
    }

    #[tokio::test]
    async fn stopping_a_child_process_closes_its_stdin_and_waits_for_it_to_exit() {
        let directory = tempfile::tempdir().unwrap();
        let supervisor = supervisor(directory.path(), "cat; echo stopped", Duration::ZERO);
        let (stop, (sender, mut events)) = (CancellationToken::new(), mpsc::channel(8));
        let task = tokio::spawn(supervisor.supervise(stop.clone(), sender));
        let Some(ProcessEvent::Started { pid, .. }) = events.recv().await else {
            panic!("expected a start event");
        };
        let pid_file = directory.path().join("r1").join("pid");
        assert_eq!(fs::read_to_string(&pid_file).unwrap(), format!("{pid}\n"));
        stop.cancel();
        task.await.unwrap();
        assert_eq!(events.recv().await, None);
        assert!(!pid_file.exists());
        assert_eq!(log_tail(&directory.path().join("r1.log")), "stopped");
    }

    #[tokio::test]
    async fn restart_delay_zero_disables_restarts() {
        let directory = tempfile::tempdir().unwrap();
        let (sender, mut events) = mpsc::channel(8);
        let supervisor = supervisor(directory.path(), "exit 3", Duration::ZERO);
        supervisor.supervise(CancellationToken::new(), sender).await;
        events.recv().await.unwrap();
        let Some(ProcessEvent::Exited { how, restart, .. }) = events.recv().await else {
            panic!("expected an exit event");
        };
        assert_eq!((how.as_str(), restart), ("exited with code 3", None));
    }
}
