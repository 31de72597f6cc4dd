use std::{
    fmt::Write as _,
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
};

use rustix::process::{Pid, Signal, kill_process};
use tempfile::TempDir;

/// The location of the Prometheus binary if it is not on `PATH`.
const UNPACKED: &str = "target/peers/prometheus/usr/bin/prometheus";
/// The number of seconds after which Prometheus is terminated, even if the test is killed.
const MAX_LIFETIME_S: &str = "120";

/// A real Prometheus server on loopback that is stopped on drop.
pub(crate) struct Process {
    pub(crate) url: String,
    child: Child,
    _data: TempDir,
}

impl Drop for Process {
    fn drop(&mut self) {
        // `timeout` forwards the signal to Prometheus.
        let _ = kill_process(Pid::from_child(&self.child), Signal::TERM);
        let _ = self.child.wait();
    }
}

/// Returns the path of the Prometheus binary, if it is installed.
pub(crate) fn program() -> Option<PathBuf> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let installed = std::env::split_paths(&path).map(|folder| folder.join("prometheus"));
    let unpacked = navarch_testing::workspace_path(UNPACKED);
    installed.chain([unpacked]).find(|candidate| candidate.is_file())
}

impl Process {
    /// Starts a Prometheus server that scrapes `target` every second.
    pub(crate) fn start(program: &Path, target: &str) -> Self {
        let data = TempDir::new().unwrap();
        let mut config = String::from("global: {scrape_interval: 1s}\nscrape_configs:\n");
        writeln!(config, "  - job_name: queue").unwrap();
        writeln!(config, "    static_configs: [{{targets: ['{target}']}}]").unwrap();
        let file = data.path().join("prometheus.yml");
        std::fs::write(&file, config).unwrap();
        let port = navarch_testing::free_port();
        let child = Command::new("timeout")
            .args(["--signal=TERM", "--kill-after=5", MAX_LIFETIME_S])
            .arg(program)
            .arg(format!("--config.file={}", file.display()))
            .arg(format!("--storage.tsdb.path={}", data.path().join("data").display()))
            .arg(format!("--web.listen-address=127.0.0.1:{port}"))
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()
            .unwrap();
        Self { url: format!("http://127.0.0.1:{port}"), child, _data: data }
    }
}
