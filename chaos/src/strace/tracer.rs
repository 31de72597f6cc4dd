use std::{
    env, fs,
    path::{Path, PathBuf},
    time::Duration,
};

use crate::{error::ChaosError, host::Host, proc::Process, wait::until};

/// Timeout for `strace` to attach or detach.
const LIMIT: Duration = Duration::from_secs(20);

/// Finds the `strace` binary on `PATH`.
pub fn find_strace() -> Option<PathBuf> {
    let path = env::var_os("PATH")?;
    env::split_paths(&path).map(|folder| folder.join("strace")).find(|path| path.is_file())
}

/// An `strace` process attached to all threads of a target process.
pub struct Tracer {
    process: Process,
    output: PathBuf,
}

impl Tracer {
    /// Attaches the `strace` binary `program` to process `id`, writing the trace to `output` and a
    /// log next to it.
    ///
    /// # Errors
    ///
    /// Fails if tracing is not permitted.
    pub async fn attach(
        host: &Host,
        program: &Path,
        id: u32,
        output: &Path,
    ) -> Result<Self, ChaosError> {
        let written = output.display().to_string();
        let id = id.to_string();
        let arguments = ["-f", "-ttt", "-T", "-y", "-o", &written, "-p", &id];
        let calls = ["-e", "trace=fdatasync,fsync,sync_file_range"];
        let arguments = arguments.into_iter().chain(calls).map(str::to_owned).collect();
        let log = output.with_extension("log");
        let mut process = Process::new("strace", program, arguments, log);
        process.start()?;
        until(host, "attaching strace", LIMIT, || {
            let log_tail_text = process.log_tail();
            let attached = log_tail_text.contains("attached");
            std::future::ready(if attached { Ok(()) } else { Err(log_tail_text) })
        })
        .await?;
        process.check_running()?;
        Ok(Self { process, output: output.to_owned() })
    }

    /// Detaches from the process and returns the trace.
    ///
    /// # Errors
    ///
    /// Fails if `strace` does not exit or the trace cannot be read.
    pub async fn detach(mut self, host: &Host) -> Result<String, ChaosError> {
        self.process.terminate(host, LIMIT).await?;
        let read = fs::read_to_string(&self.output);
        read.map_err(ChaosError::system(format!("read {}", self.output.display())))
    }
}
