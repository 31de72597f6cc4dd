use std::{
    io,
    path::{Path, PathBuf},
    process::Stdio,
    time::Duration,
};

use async_trait::async_trait;
use navarch_host::{Clock, run_program_on};
use navarch_store::backup::find_program;
use tokio::{fs, process::Command};

use super::{
    key_file,
    script::{file_name, has_begun},
    told::last_lines,
};

const PROGRAM: &str = "ssh";
/// What `ssh` ends with when it has no connection, or lost it.
const NO_CONNECTION: i32 = 255;
/// Bytes that are kept of what a session says: a login shell may greet at length.
const MOST_SAID: usize = 65_536;
/// The replica's own secrets, which `ssh` has no use for.
const WITHHELD: [&str; 4] = [
    "NAVARCH_AUTH_TOKEN",
    "NAVARCH_AGENT_TOKEN",
    "NAVARCH_AUTH_TOKEN_OLD",
    "NAVARCH_AGENT_TOKEN_OLD",
];

/// Whom a script is for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Target {
    /// The id of the machine's order, under which its host key is kept.
    pub(super) id: String,
    pub(super) host: String,
    pub(super) port: u16,
    pub(super) user: String,
    pub(super) key: String,
    pub(super) connect_timeout: Duration,
    /// The machine let us in before, so that it must show the same host key.
    pub(super) is_known: bool,
}

/// What came of a session.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Session {
    /// It ended by itself, and said this.
    Ended(String),
    /// There was none, or its connection was lost.
    Lost {
        /// Why, and what to do.
        why: String,
        /// The machine had let us in, and may run the script on.
        has_begun: bool,
    },
}

impl Session {
    fn none(why: String) -> Self {
        Self::Lost { why, has_begun: false }
    }
}

/// Runs scripts on machines.
#[async_trait]
pub(crate) trait Remote: Send + Sync {
    /// Why nobody could be reached with the private key at `key`; none: nothing is known to be in the way.
    fn fault(&self, key: &str) -> Option<String>;

    /// Runs a script with `sh` on a machine.
    async fn run(&self, target: &Target, script: &str, limit: Duration) -> Session;

    /// Forgets the host key of the machine of that order.
    async fn forget(&self, id: &str);
}

/// The system's `ssh`.
///
/// A host key is taken at the first contact and must not change from then on. Each machine has a file of its own for it in the
/// data directory, which goes when the machine is set up: nobody calls it again, and clouds give its address to other machines.
pub(super) struct Ssh {
    clock: Clock,
    /// Where the files of host keys lie.
    folder: PathBuf,
}

impl Ssh {
    pub(super) fn new(clock: Clock, folder: PathBuf) -> Self {
        // What a replica left that was killed.
        let _ = std::fs::remove_dir_all(&folder);
        Self { clock, folder }
    }

    fn command(&self, program: &Path, target: &Target) -> Command {
        let mut command = Command::new(program);
        for name in WITHHELD {
            command.env_remove(name);
        }
        // Neither the user's configuration nor an agent's keys: each replica must do the same.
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
            // A machine that is gone is noticed after a minute.
            "ServerAliveInterval=15",
            "ServerAliveCountMax=4",
        ] {
            command.args(["-o", option]);
        }
        let connect_s = target.connect_timeout.as_secs().max(1);
        command
            .args(["-o", &format!("ConnectTimeout={connect_s}")])
            // A name within the folder in which it runs: a path would have to be quoted.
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
            // A machine makes its host keys while it boots, maybe after a first contact.
            self.forget(&target.id).await;
        }
        Ok(())
    }
}

#[async_trait]
impl Remote for Ssh {
    fn fault(&self, key: &str) -> Option<String> {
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

    async fn run(&self, target: &Target, script: &str, limit: Duration) -> Session {
        if let Err(error) = self.prepare(target).await {
            return Session::none(format!("{} cannot be made: {error}", self.folder.display()));
        }
        let Some(program) = find_program(PROGRAM) else {
            return Session::none(format!("there is no program `{PROGRAM}` in the replica's PATH"));
        };
        let command = self.command(&program, target);
        let ran = run_program_on(&self.clock, command, script.as_bytes(), (limit, MOST_SAID)).await;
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
            Ok(Err(_)) => Session::none(format!("no answer within {} s", limit.as_secs())),
            Err(error) => Session::none(format!("{} cannot be run: {error}", program.display())),
        }
    }

    async fn forget(&self, id: &str) {
        // Usually it is not there.
        let _ = fs::remove_file(self.folder.join(file_name(id))).await;
    }
}

/// A path as an option of `ssh` takes it: it reads `%h` and its like as something else.
fn literal(path: &Path) -> String {
    let path = std::path::absolute(path).unwrap_or_else(|_| path.to_owned());
    path.to_string_lossy().replace('%', "%%")
}

/// Why there is no connection, from what `ssh` said, and what to do.
fn why(errors: &str, target: &Target) -> String {
    let Target { host, port, user, key, .. } = target;
    let said = last_lines(errors);
    if errors.contains("Permission denied") {
        format!(
            "{user}@{host} port {port} refuses the key {key}: check ssh_user, and that ssh_keys names the public half of \
             that key as the provider knows it ({said})"
        )
    } else if errors.contains("Host key verification failed") {
        format!("{host} port {port} shows another host key than before: it may be another machine")
    } else if errors.contains("Load key") {
        format!("ssh cannot use the private key {key}: {said}")
    } else if said.is_empty() {
        format!("the connection to {host} port {port} was lost")
    } else {
        said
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

    /// Without it people would read what `ssh` says, and not what to do about it.
    #[test]
    fn refusals_name_the_thing_and_the_remedy() {
        for (said, told) in [
            (
                "root@10.0.0.1: Permission denied (publickey).",
                "root@10.0.0.1 port 22 refuses the key keys/50%h: check ssh_user, and",
            ),
            ("Host key verification failed.", "10.0.0.1 port 22 shows another host key"),
            ("Load key \"x\": error in libcrypto", "ssh cannot use the private key keys/50%h"),
            (
                "ssh: connect to host: Connection refused",
                "ssh: connect to host: Connection refused",
            ),
            ("", "the connection to 10.0.0.1 port 22 was lost"),
        ] {
            let why = why(said, &target());
            assert!(why.starts_with(told), "{why}");
        }
    }

    /// Without it a machine's name could be an option of `ssh`, and a key's path another path.
    #[test]
    fn arguments_are_taken_as_they_are() {
        let ssh = Ssh::new(Clock::system(), PathBuf::from("/f"));
        let command = ssh.command(Path::new("ssh"), &target());
        let arguments: Vec<_> =
            command.as_std().get_args().map(|one| one.to_string_lossy().into_owned()).collect();
        assert_eq!(arguments[arguments.len() - 3..], ["--", "10.0.0.1", "sh -s"]);
        assert!(arguments.iter().any(|one| one.ends_with("/keys/50%%h")), "{arguments:?}");
        assert!(arguments.contains(&"ConnectTimeout=1".to_owned()));
    }
}
