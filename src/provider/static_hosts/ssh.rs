use std::{
    env,
    io::{Seek as _, Write as _},
    process::{ExitStatus, Stdio},
    time::Duration,
};

use navarch_host::{Clock, run_program};
use navarch_outbound::Loss;
use navarch_proto::fleet::StaticHost;
use tokio::process::Command;

use crate::call_kind::quote;

/// How long a host may take, connecting included.
const LIMIT: Duration = Duration::from_secs(60);
/// What is read of a host's answer: one claim, and those that ended in two days.
const ANSWER_LIMIT: usize = 1024 * 1024;

/// A killed client leaves the command running, so that the host limits it as well. Whoever may not write the folder of claims is
/// `root` by `sudo`.
const REMOTE: &str = r#"sh -c 'exec $([ "$(id -u)" = 0 ] || [ -n "$NAVARCH_CLAIMS" ] || echo sudo -n) timeout -s KILL 50 sh -s'"#;

/// Said here as soon as the host has let us in: what fails before that had no effect.
const CONNECTED: &str = "navarch connected";

/// The system's SSH client.
pub(super) struct Ssh {
    pub(super) user: String,
    /// Empty: those that the client finds by itself.
    pub(super) key: String,
    /// Hosts that are not in this file are not talked to. Empty: a host's key is kept at first contact, where the client keeps them.
    pub(super) known_hosts: String,
    pub(super) clock: Clock,
}

impl Ssh {
    /// Runs `script` on the host, and hands on what it said.
    pub(super) async fn run(&self, host: &StaticHost, script: &str) -> Result<String, Loss> {
        let unable =
            |error| Loss::NotSent(format!("ssh cannot be run on the leading replica: {error}"));
        // A file without a name: secrets are neither in a folder nor on a command line.
        let mut input = tempfile::tempfile().map_err(unable)?;
        input.write_all(script.as_bytes()).and_then(|()| input.rewind()).map_err(unable)?;
        let mut command = self.command(host);
        command.stdin(Stdio::from(input)).stdout(Stdio::piped()).stderr(Stdio::piped());
        let ended = run_program(&self.clock, command, LIMIT, ANSWER_LIMIT).await.map_err(unable)?;
        let Ok(ended) = ended else {
            return Err(Loss::Lost(format!("no answer within {} s", LIMIT.as_secs())));
        };
        let said = String::from_utf8_lossy(&ended.output).into_owned();
        if ended.status.success() {
            return Ok(said);
        }
        let is_connected = said.lines().any(|line| line == CONNECTED);
        let why = told(ended.status, &ended.errors);
        Err(if is_connected { Loss::Lost(why) } else { Loss::NotSent(why) })
    }

    fn command(&self, host: &StaticHost) -> Command {
        let mut command = Command::new("ssh");
        // The replica's own environment has secrets, and its user's configuration could send them along.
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

/// A path as the client's configuration has it: its own marks begin with `%`, and blanks part names.
fn escaped(path: &str) -> String {
    format!("\"{}\"", path.replace('%', "%%"))
}

fn told(status: ExitStatus, errors: &[u8]) -> String {
    let errors = String::from_utf8_lossy(errors);
    match errors.trim() {
        "" => format!("ssh ended with {status}"),
        said => quote(said.as_bytes()),
    }
}
