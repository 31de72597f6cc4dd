use std::{
    io,
    path::{Path, PathBuf},
    process::Stdio,
    time::Duration,
};

use async_trait::async_trait;
use navarch_host::{Clock, run_program_with_input};
use navarch_store::backup::find_program;
use tokio::{fs, process::Command};

use super::{
    key_file,
    redaction::last_lines,
    script::{file_name, has_begun},
};

const PROGRAM: &str = "ssh";
/// The exit status of `ssh` when the connection fails or is lost.
const NO_CONNECTION: i32 = 255;
/// Maximum number of bytes of session output to keep. The limit leaves room for a long login
/// banner.
const MAX_OUTPUT_BYTES: usize = 65_536;

/// The SSH connection parameters for one machine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Target {
    /// The instance ID, under which the machine's host key is stored.
    pub(crate) id: String,
    /// The machine's address.
    pub(crate) host: String,
    /// The SSH server's port.
    pub(crate) port: u16,
    /// The login name.
    pub(crate) user: String,
    /// The path of the private key.
    pub(crate) key: String,
    /// How long a connection may take to open.
    pub(crate) connect_timeout: Duration,
    /// Whether a login has succeeded before, in which case the host key must not change.
    pub(crate) is_known: bool,
}

/// The result of an SSH session.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Session {
    /// The session ended normally with this output.
    Ended(String),
    /// The connection failed or was lost.
    Lost {
        /// The cause, with a suggested fix.
        why: String,
        /// Whether the script had started, in which case it may still be running.
        has_begun: bool,
    },
}

impl Session {
    fn none(why: String) -> Self {
        Self::Lost { why, has_begun: false }
    }
}

/// Runs scripts on remote machines.
#[async_trait]
pub(crate) trait Remote: Send + Sync {
    /// Returns why connections with the private key at `key` cannot work, or `None` if no problem
    /// is known.
    fn fault(&self, key: &str) -> Option<String>;

    /// Runs a script with `sh` on a machine.
    async fn run(&self, target: &Target, script: &str, limit: Duration) -> Session;

    /// Deletes the stored host key of instance `id`.
    async fn forget(&self, id: &str);
}

/// Runs scripts with the system's `ssh`.
///
/// A host key is trusted on first use and must not change afterwards. Each machine has a separate
/// known-hosts file in the data directory. The file is deleted after setup, because Navarch does
/// not connect again and clouds reuse addresses.
pub(crate) struct Ssh {
    clock: Clock,
    /// The directory that contains the known-hosts files.
    folder: PathBuf,
}

impl Ssh {
    /// Creates a client that keeps host keys in `folder`, which it empties.
    pub(crate) fn new(clock: Clock, folder: PathBuf) -> Self {
        // A replica that was killed may have left host key files behind.
        let _ = std::fs::remove_dir_all(&folder);
        Self { clock, folder }
    }

    /// Returns why `ssh` cannot log in with the private key at the path `key`.
    pub(super) fn client_fault(key: &str) -> Option<String> {
        if find_program(PROGRAM).is_none() {
            let remedy =
                "install OpenSSH's client on each replica (`apt-get install openssh-client`)";
            return Some(format!(
                "there is no program `{PROGRAM}` in the replica's PATH; {remedy}"
            ));
        }
        key_file::fault(&key_file::located(key))
            .map(|fault| format!("ssh_private_key_path: {fault}"))
    }

    fn command(&self, program: &Path, target: &Target) -> Command {
        let mut command = Command::new(program);
        for name in navarch_host::TOKEN_VARIABLES {
            command.env_remove(name);
        }
        // The user's SSH configuration and agent are ignored, so that all replicas behave the same.
        command.args(["-F", "none", "-T", "-x", "-a"]);
        for option in [
            "BatchMode=yes",
            "IdentitiesOnly=yes",
            "IdentityAgent=none",
            "PreferredAuthentications=publickey",
            "StrictHostKeyChecking=accept-new",
            "GlobalKnownHostsFile=/dev/null",
            "CheckHostIP=no",
            "UpdateHostKeys=no",
            "ControlPath=none",
            "LogLevel=ERROR",
            // With these keepalive settings, a dead machine is detected after one minute.
            "ServerAliveInterval=15",
            "ServerAliveCountMax=4",
        ] {
            command.args(["-o", option]);
        }
        let connect_s = target.connect_timeout.as_secs().max(1);
        command
            .args(["-o", &format!("ConnectTimeout={connect_s}")])
            // The known-hosts file is named relative to the working directory, because a full path
            // would need quoting.
            .args(["-o", &format!("UserKnownHostsFile={}", file_name(&target.id))])
            .args(["-i", &literal(&key_file::located(&target.key))])
            .args(["-p", &target.port.to_string(), "-l", &target.user])
            .args(["--", &target.host, "sh -s"])
            .current_dir(&self.folder)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped());
        command
    }

    async fn prepare(&self, target: &Target) -> io::Result<()> {
        fs::create_dir_all(&self.folder).await?;
        if !target.is_known {
            // The stored host key is discarded because a booting machine may regenerate its host
            // keys after the first connection.
            self.forget(&target.id).await;
        }
        Ok(())
    }
}

#[async_trait]
impl Remote for Ssh {
    fn fault(&self, key: &str) -> Option<String> {
        Self::client_fault(key)
    }

    async fn run(&self, target: &Target, script: &str, limit: Duration) -> Session {
        if let Err(error) = self.prepare(target).await {
            return Session::none(format!("cannot create {}: {error}", self.folder.display()));
        }
        let Some(program) = find_program(PROGRAM) else {
            return Session::none(format!("there is no program `{PROGRAM}` in the replica's PATH"));
        };
        let command = self.command(&program, target);
        let ran = run_program_with_input(
            &self.clock,
            command,
            script.as_bytes(),
            limit,
            MAX_OUTPUT_BYTES,
        )
        .await;
        match ran {
            Ok(Ok(ended)) => {
                let errors = String::from_utf8_lossy(&ended.errors);
                let output = String::from_utf8_lossy(&ended.output);
                match ended.status.code() {
                    Some(NO_CONNECTION) | None => {
                        Session::Lost { why: why(&errors, target), has_begun: has_begun(&output) }
                    }
                    Some(_) => Session::Ended(output.into_owned()),
                }
            }
            Ok(Err(_)) => Session::none(format!("no response within {} s", limit.as_secs())),
            Err(error) => Session::none(format!("cannot run {}: {error}", program.display())),
        }
    }

    async fn forget(&self, id: &str) {
        // A failed removal is ignored because the known-hosts file usually does not exist.
        let _ = fs::remove_file(self.folder.join(file_name(id))).await;
    }
}

/// Returns `path` as an absolute path with `%` escaped, because `ssh` expands tokens such as `%h`.
fn literal(path: &Path) -> String {
    let path = std::path::absolute(path).unwrap_or_else(|_| path.to_owned());
    path.to_string_lossy().replace('%', "%%")
}

/// Turns the error output of `ssh` into a message with a suggested fix.
fn why(errors: &str, target: &Target) -> String {
    let Target { host, port, user, key, .. } = target;
    let excerpt = last_lines(errors);
    if errors.contains("Permission denied") {
        format!(
            "{user}@{host} port {port} refuses the key {key}: check ssh_user, and that ssh_keys \
             has the provider's name for the matching public key ({excerpt})"
        )
    } else if errors.contains("Host key verification failed") {
        format!(
            "{host} port {port} presented a different host key than before; it may be a \
             different machine"
        )
    } else if errors.contains("Load key") {
        format!("ssh cannot use the private key {key}: {excerpt}")
    } else if excerpt.is_empty() {
        format!("the connection to {host} port {port} was lost")
    } else {
        excerpt
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn target() -> Target {
        Target {
            id: "i-1".to_owned(),
            host: "10.0.0.1".to_owned(),
            port: 22,
            user: "root".to_owned(),
            key: "keys/50%h".to_owned(),
            connect_timeout: Duration::from_millis(1),
            is_known: false,
        }
    }

    #[test]
    fn ssh_errors_name_the_target_and_suggest_a_fix() {
        for (excerpt, message) in [
            (
                "root@10.0.0.1: Permission denied (publickey).",
                "root@10.0.0.1 port 22 refuses the key keys/50%h: check ssh_user, and",
            ),
            ("Host key verification failed.", "10.0.0.1 port 22 presented a different host key"),
            ("Load key \"x\": error in libcrypto", "ssh cannot use the private key keys/50%h"),
            (
                "ssh: connect to host: Connection refused",
                "ssh: connect to host: Connection refused",
            ),
            ("", "the connection to 10.0.0.1 port 22 was lost"),
        ] {
            let why = why(excerpt, &target());
            assert!(why.starts_with(message), "{why}");
        }
    }

    #[test]
    fn ssh_arguments_escape_host_and_key_path() {
        let ssh = Ssh::new(Clock::system(), PathBuf::from("/f"));
        let command = ssh.command(Path::new("ssh"), &target());
        let arguments: Vec<_> =
            command.as_std().get_args().map(|one| one.to_string_lossy().into_owned()).collect();
        assert_eq!(arguments[arguments.len() - 3..], ["--", "10.0.0.1", "sh -s"]);
        assert!(arguments.iter().any(|one| one.ends_with("/keys/50%%h")), "{arguments:?}");
        assert!(arguments.contains(&"ConnectTimeout=1".to_owned()));
    }
}
