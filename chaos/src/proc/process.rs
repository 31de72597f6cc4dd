use std::{
    fs::{self, File, OpenOptions},
    io::{self, Read as _, Seek as _, SeekFrom},
    os::unix::process::ExitStatusExt as _,
    path::{Path, PathBuf},
    process::{ExitStatus, Stdio},
    time::Duration,
};

use rustix::process::{Pid, Signal, kill_process};
use tokio::process::{Child, ChildStdin, Command};

use crate::{error::ChaosError, host::Host};

/// Number of bytes shown from the end of a failed process's log.
const LOG_TAIL: u64 = 4_096;

/// A child process that can be started, signaled and restarted. It is killed on drop.
pub struct Process {
    name: String,
    program: PathBuf,
    arguments: Vec<String>,
    log: PathBuf,
    environment: Vec<(String, String)>,
    running: Option<Running>,
}

struct Running {
    child: Child,
    /// The child's stdin. Replicas exit when this pipe closes, even if the harness crashes.
    _input: Option<ChildStdin>,
}

impl Process {
    /// Creates a process without starting it. Its output will be appended to `log`.
    pub fn new(name: &str, program: &Path, arguments: Vec<String>, log: PathBuf) -> Self {
        let (name, program) = (name.to_owned(), program.to_owned());
        Self { name, program, arguments, log, environment: Vec::new(), running: None }
    }

    /// Sets additional environment variables for the process.
    pub(super) fn with_environment(self, environment: Vec<(String, String)>) -> Self {
        Self { environment, ..self }
    }

    /// Returns the path of the process's log file.
    pub fn log(&self) -> &Path {
        &self.log
    }

    /// Sets the binary to run from the next start.
    pub(super) fn run_from(&mut self, program: &Path) {
        program.clone_into(&mut self.program);
    }

    /// Overrides environment variables from the next start. An empty value removes the variable.
    pub(super) fn set_environment(&mut self, variables: &[(String, String)]) {
        let is_new = |name: &String| variables.iter().any(|(other, _)| other == name);
        self.environment.retain(|(name, _)| !is_new(name));
        self.environment.extend(variables.iter().filter(|(_, value)| !value.is_empty()).cloned());
    }

    /// Returns the process name.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Returns the process's resident memory, in bytes.
    ///
    /// # Errors
    ///
    /// Fails if the process is not running.
    pub fn resident_bytes(&self) -> Result<u64, ChaosError> {
        let failed = ChaosError::system(format!("read the memory of {}", self.name));
        let missing = || io::Error::new(io::ErrorKind::NotFound, "the process is not running");
        let status = self.id().ok_or_else(missing);
        let status = status.and_then(|id| fs::read_to_string(format!("/proc/{id}/status")));
        let text = status.map_err(failed)?;
        let line = text.lines().find_map(|line| line.strip_prefix("VmRSS:"));
        let kib = line.and_then(|line| line.trim().strip_suffix(" kB")?.parse::<u64>().ok());
        Ok(kib.unwrap_or(0) * 1_024)
    }

    /// Returns the CPU time used by the process's live threads. Source: the kernel's
    /// `sched-stats.rst`.
    ///
    /// # Errors
    ///
    /// Fails if the process is not running.
    pub fn processor_time(&self) -> Result<Duration, ChaosError> {
        let threads = fs::read_dir(format!("/proc/{}/task", self.id().unwrap_or(0)));
        let threads =
            threads.map_err(ChaosError::system(format!("read the threads of {}", self.name)))?;
        let nanos = threads.filter_map(|thread| {
            let text = fs::read_to_string(thread.ok()?.path().join("schedstat")).ok()?;
            text.split(' ').next()?.parse::<u64>().ok()
        });
        Ok(Duration::from_nanos(nanos.sum()))
    }

    /// Starts the process.
    ///
    /// # Errors
    ///
    /// Fails if the process is already running or cannot be started.
    pub fn start(&mut self) -> Result<(), ChaosError> {
        let what = format!("start {} ({})", self.name, self.program.display());
        if self.id().is_some() {
            let runs =
                io::Error::new(io::ErrorKind::AlreadyExists, "the process is already running");
            return Err(ChaosError::system(what)(runs));
        }
        let started = self.spawn();
        self.running = Some(started.map_err(ChaosError::system(what))?);
        Ok(())
    }

    fn spawn(&self) -> io::Result<Running> {
        let log = OpenOptions::new().create(true).append(true).open(&self.log)?;
        let mut child = Command::new(&self.program)
            .args(&self.arguments)
            // The child must not inherit the user's tokens, which may belong to a real deployment.
            .env_remove("NAVARCH_AUTH_TOKEN")
            .env_remove("NAVARCH_AGENT_TOKEN")
            // An agent without --state-dir must not find the state of another run.
            .env("XDG_STATE_HOME", std::path::absolute(self.log.with_file_name("state-home"))?)
            .envs(self.environment.iter().cloned())
            .stdin(Stdio::piped())
            .stdout(log.try_clone()?)
            .stderr(log)
            // A separate process group keeps Ctrl-C from reaching the child.
            .process_group(0)
            .kill_on_drop(true)
            .spawn()?;
        let input = child.stdin.take();
        Ok(Running { child, _input: input })
    }

    /// Returns the process ID, or `None` if the process is not running.
    pub fn id(&self) -> Option<u32> {
        self.running.as_ref()?.child.id()
    }

    /// Sends SIGKILL and waits for the process to exit.
    ///
    /// # Errors
    ///
    /// Fails if the process is not running.
    pub async fn kill(&mut self) -> Result<(), ChaosError> {
        self.signal(Signal::KILL)?;
        self.wait().await.map(drop)
    }

    /// Sends SIGTERM, waits for the process to exit, and returns its status, such as
    /// `ended with code 0`.
    ///
    /// # Errors
    ///
    /// Fails if the process is not running or does not exit within `limit`.
    pub async fn terminate(&mut self, host: &Host, limit: Duration) -> Result<String, ChaosError> {
        self.signal(Signal::TERM)?;
        let ended = host.clock.timeout(limit, self.wait()).await;
        ended.unwrap_or_else(|_| {
            let what = format!("exit of {} after SIGTERM", self.name);
            Err(ChaosError::Late { what, limit, last: self.log_tail() })
        })
    }

    /// Pauses the process with SIGSTOP until [`Process::resume`] is called.
    ///
    /// # Errors
    ///
    /// Fails if the process is not running.
    pub fn pause(&self) -> Result<(), ChaosError> {
        self.signal(Signal::STOP)
    }

    /// Resumes the process with SIGCONT.
    ///
    /// # Errors
    ///
    /// Fails if the process is not running.
    pub fn resume(&self) -> Result<(), ChaosError> {
        self.signal(Signal::CONT)
    }

    /// Checks that the process has not exited unexpectedly.
    ///
    /// # Errors
    ///
    /// Returns the exit status and the end of the log if the process has exited.
    pub fn check_running(&mut self) -> Result<(), ChaosError> {
        let status = match &mut self.running {
            None => None,
            Some(running) => running
                .child
                .try_wait()
                .map_err(ChaosError::system(format!("check the status of {}", self.name)))?,
        };
        match status {
            None => Ok(()),
            Some(status) => {
                self.running = None;
                let (name, log) = (self.name.clone(), self.log_tail());
                Err(ChaosError::Ended { name, how: describe(status), log })
            }
        }
    }

    /// Returns the last lines of the process's log.
    pub fn log_tail(&self) -> String {
        log_tail(&self.log)
    }

    pub(crate) fn signal(&self, signal: Signal) -> Result<(), ChaosError> {
        let what = format!("signal {}", self.name);
        // The child has not been reaped, so its process ID cannot have been reused.
        let id = self.id().and_then(|id| i32::try_from(id).ok()).and_then(Pid::from_raw);
        let Some(id) = id else {
            let gone = io::Error::new(io::ErrorKind::NotFound, "the process is not running");
            return Err(ChaosError::system(what)(gone));
        };
        kill_process(id, signal).map_err(|error| ChaosError::system(what)(error.into()))
    }

    async fn wait(&mut self) -> Result<String, ChaosError> {
        let Some(running) = &mut self.running else {
            return Ok("did not run".to_owned());
        };
        let status = running.child.wait().await;
        let status = status.map_err(ChaosError::system(format!("wait for {}", self.name)))?;
        self.running = None;
        Ok(describe(status))
    }
}

fn describe(status: ExitStatus) -> String {
    match (status.signal(), status.code()) {
        (Some(signal), _) => format!("was killed by signal {signal}"),
        (None, Some(code)) => format!("ended with code {code}"),
        (None, None) => "ended".to_owned(),
    }
}

/// Returns the last 4 KiB of a log file, for inclusion in error messages.
pub fn log_tail(path: &Path) -> String {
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

    fn shell(directory: &Path, script: &str) -> Process {
        let arguments = vec!["-c".to_owned(), script.to_owned()];
        Process::new("p", Path::new("/bin/sh"), arguments, directory.join("p.log"))
    }

    #[tokio::test]
    async fn unexpected_exit_is_reported_with_code_and_log_tail() {
        let host = Host::system();
        let directory = tempfile::tempdir().unwrap();
        let mut process = shell(directory.path(), "echo no room; exit 3");
        process.start().unwrap();
        let ended = crate::until(&host, "process exit", Duration::from_secs(10), || {
            let ended = process.check_running().err();
            std::future::ready(ended.ok_or_else(|| "still running".to_owned()))
        });
        let text = ended.await.unwrap().to_string();
        assert_eq!(text, "p ended with code 3; the end of its log:\nno room");
        assert!(process.kill().await.is_err(), "killing an exited process must fail");
    }

    #[tokio::test]
    async fn paused_process_can_be_killed_and_restarted() {
        let host = Host::system();
        let directory = tempfile::tempdir().unwrap();
        let mut process =
            shell(directory.path(), "trap 'exit 7' TERM; echo up; while :; do sleep 0.02; done");
        process.start().unwrap();
        assert!(process.start().is_err());
        process.pause().unwrap();
        process.kill().await.unwrap();
        process.start().unwrap();
        let up = crate::until(&host, "the second start", Duration::from_secs(10), || {
            let ups = process.log_tail().matches("up").count();
            std::future::ready(if ups == 2 { Ok(()) } else { Err(ups.to_string()) })
        });
        // The test process prints `up` on each start. A timeout is ignored, because the first run
        // may have been paused and killed before it printed anything.
        drop(host.clock.timeout(Duration::from_millis(300), up).await);
        let ended = process.terminate(&host, Duration::from_secs(10)).await.unwrap();
        assert_eq!(ended, "ended with code 7");
    }
}
