use std::{
    env,
    io::{Seek as _, Write as _},
    process::{ExitStatus, Stdio},
    time::Duration,
};

use navarch_host::{Clock, run_program};
use navarch_outbound::TransportError;
use navarch_proto::fleet::StaticHost;
use tokio::process::Command;

use crate::call_kind::quote;

/// Timeout for one SSH command, including connection setup.
const LIMIT: Duration = Duration::from_secs(60);
/// Maximum size of a host's output in bytes. The output lists the host's current allocation and
/// those released in the last two days.
const ANSWER_LIMIT: usize = 1024 * 1024;

/// The remote command. It has its own timeout, because killing the SSH client does not stop it. A
/// non-root user runs it with `sudo`, unless `NAVARCH_CLAIMS` overrides the directory of the host's
/// allocation records.
const REMOTE: &str = r#"sh -c 'exec $([ "$(id -u)" = 0 ] || [ -n "$NAVARCH_CLAIMS" ] || echo sudo -n) timeout -s KILL 50 sh -s'"#;

/// Marker that the SSH client prints after authenticating. A failure before this marker had no
/// effect on the host.
const CONNECTED: &str = "navarch connected";

/// Runs scripts on hosts with the system's SSH client.
pub(super) struct Ssh {
    pub(super) user: String,
    /// Path of the private key. If empty, the client's default keys are used.
    pub(super) key: String,
    /// Path of the known hosts file. Hosts that are not in it are rejected. If empty, a host's key
    /// is trusted on first use and stored in the client's default file.
    pub(super) known_hosts: String,
    pub(super) clock: Clock,
}

impl Ssh {
    /// Runs `script` on the host and returns its standard output.
    pub(super) async fn run(
        &self,
        host: &StaticHost,
        script: &str,
    ) -> Result<String, TransportError> {
        let unable =
            |error| TransportError::NotSent(format!("cannot run ssh on the leader: {error}"));
        // Use an unnamed temporary file, so that secrets appear neither in a directory nor on a
        // command line.
        let mut input = tempfile::tempfile().map_err(unable)?;
        input.write_all(script.as_bytes()).and_then(|()| input.rewind()).map_err(unable)?;
        let mut command = self.command(host);
        command.stdin(Stdio::from(input)).stdout(Stdio::piped()).stderr(Stdio::piped());
        let ended = run_program(&self.clock, command, LIMIT, ANSWER_LIMIT).await.map_err(unable)?;
        let Ok(ended) = ended else {
            return Err(TransportError::Lost(format!("no response within {} s", LIMIT.as_secs())));
        };
        let stdout_text = String::from_utf8_lossy(&ended.output).into_owned();
        if ended.status.success() {
            return Ok(stdout_text);
        }
        let is_connected = stdout_text.lines().any(|line| line == CONNECTED);
        let why = report(ended.status, &ended.errors);
        Err(if is_connected { TransportError::Lost(why) } else { TransportError::NotSent(why) })
    }

    fn command(&self, host: &StaticHost) -> Command {
        let mut command = Command::new("ssh");
        // Clear the environment and ignore the SSH configuration, which could forward the replica's
        // secrets to the host.
        command.env_clear().envs(env::var_os("PATH").map(|path| ("PATH", path)));
        command.args(["-F", "none", "-T", "-p", &host.ssh_port.to_string(), "-l", &self.user]);
        let local = format!("LocalCommand=echo {CONNECTED}");
        let mut options = vec![
            "BatchMode=yes",
            "ConnectTimeout=5",
            "ServerAliveInterval=5",
            "ServerAliveCountMax=3",
            "LogLevel=ERROR",
            "PermitLocalCommand=yes",
            &local,
        ];
        let known_hosts = format!("UserKnownHostsFile={}", escaped(&self.known_hosts));
        if self.known_hosts.is_empty() {
            options.push("StrictHostKeyChecking=accept-new");
        } else {
            options.extend(["StrictHostKeyChecking=yes", &known_hosts]);
        }
        if !self.key.is_empty() {
            options.push("IdentitiesOnly=yes");
            command.args(["-i", &self.key]);
        }
        command.args(options.iter().flat_map(|option| ["-o", option]));
        command.args(["--", &host.address, REMOTE]);
        command
    }
}

/// Escapes a path for an SSH option, in which `%` starts a token and spaces separate values.
fn escaped(path: &str) -> String {
    format!("\"{}\"", path.replace('%', "%%"))
}

fn report(status: ExitStatus, errors: &[u8]) -> String {
    let errors = String::from_utf8_lossy(errors);
    match errors.trim() {
        "" => format!("ssh failed with {status}"),
        stdout_text => quote(stdout_text.as_bytes()),
    }
}
