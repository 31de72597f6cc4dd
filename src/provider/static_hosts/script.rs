use std::fmt::Write as _;

use navarch_config::quoted;

use crate::{ProviderError, user_data::File};

const HOST: &str = include_str!("host.sh");
const STOP_AGENT: &str = include_str!("stop_agent.sh");

/// An operation to run on a host. After each one, the host reports its allocation status.
#[derive(Clone, Copy)]
pub(super) enum Action<'a> {
    /// Only reports whether the host is allocated, and to which instance.
    Status,
    /// Allocates the host, if it is free, to the instance whose ID is `order`, and runs the user
    /// data.
    Claim { order: &'a str, document: &'a str, user_data: &'a str },
    /// Stops what the launch started, runs the wipe command and frees the host.
    Release { order: &'a str, wipe_command: &'a str },
}

impl Action<'_> {
    /// Returns the action's script. It is passed to `sh` on standard input, because command lines
    /// are visible to all users of the host.
    pub(super) fn script(self) -> String {
        let mut script = String::new();
        for (name, value) in self.values() {
            let _ = writeln!(script, "{name}={}", quoted(value));
        }
        script + HOST
    }

    fn values(&self) -> Vec<(&'static str, &str)> {
        match self {
            Self::Status => vec![("action", "look")],
            Self::Claim { order, document, user_data } => vec![
                ("action", "claim"),
                ("order", order),
                ("document", document),
                ("user_data", user_data),
            ],
            Self::Release { order, wipe_command } => {
                vec![("action", "release"), ("order", order), ("wipe_command", wipe_command)]
            }
        }
    }
}

/// Checks that a host can execute the user data.
pub(crate) fn check_user_data(text: &str) -> Result<(), ProviderError> {
    if text.is_empty() || text.starts_with("#!") {
        return Ok(());
    }
    let message = "the pool's user data is executed as a script on running hosts, and has to begin \
                   with #!, like #!/bin/sh";
    Err(ProviderError::Invalid(message.to_owned()))
}

/// Returns a script that writes `files`, saves a script that stops the agent on release, and runs
/// `command`.
pub(crate) fn agent_script(files: &[File<'_>], command: &[&str]) -> String {
    // The agent does not run as root and must be able to read `ca.pem` in this directory.
    let mut script =
        "#!/bin/sh\nset -eu\nmkdir -p /etc/navarch\nchmod a+x /etc/navarch\n".to_owned();
    for (path, mode, content) in files {
        let _ = writeln!(script, "mkdir -p \"$(dirname {path})\"");
        let _ = writeln!(script, "(umask 077; printf '%s' {} >{path})", quoted(content));
        let _ = writeln!(script, "chmod {mode} {path}");
    }
    let _ = writeln!(script, "printf '%s' {} >\"$NAVARCH_CLAIM/stop\"", quoted(STOP_AGENT));
    let _ = writeln!(script, "chmod 700 \"$NAVARCH_CLAIM/stop\"\nexec {}", command.join(" "));
    script
}

#[cfg(test)]
mod tests {
    use std::{env, fs, os::unix::fs::PermissionsExt as _, process::Command};

    use super::*;
    use crate::user_data::INSTALL_PATH;

    #[test]
    fn shell_quoting_prevents_command_injection() {
        for text in ["", "it's", "'; touch /x; '", "$(id) `id` \\ \" \n*", "''"] {
            let script = format!("printf '%s' {}", quoted(text));
            let result = Command::new("sh").args(["-c", &script]).output().unwrap();
            assert_eq!(String::from_utf8(result.stdout).unwrap(), text);
        }
    }

    #[test]
    fn agent_install_script_writes_config_files_and_a_stop_script_that_disables_the_agent() {
        let folder = tempfile::tempdir().unwrap();
        let path = |name: &str| folder.path().join(name);
        let (etc, log) = (path("etc").display().to_string(), path("log"));
        let files = [
            ("/etc/navarch/agent.env", "0600", "A=\"it's\"\n".into()),
            (INSTALL_PATH, "0755", "#!/bin/sh\nsystemctl installed\n".into()),
        ];
        let program = |name: &str, text: &str| {
            fs::write(path(name), text).unwrap();
            fs::set_permissions(path(name), fs::Permissions::from_mode(0o700)).unwrap();
        };
        // Redirect paths and stub `systemctl`, so that the test does not modify this machine.
        program("start", &agent_script(&files, &[INSTALL_PATH]).replace("/etc/navarch", &etc));
        program("systemctl", "#!/bin/sh\necho \"$@\" >>\"$LOG\"\n");
        let run = |name: &str| {
            let search = format!("{}:{}", folder.path().display(), env::var("PATH").unwrap());
            let mut command = Command::new(path(name));
            command.env("PATH", search).env("NAVARCH_CLAIM", folder.path()).env("LOG", &log);
            let ended = command.output().unwrap();
            assert!(ended.status.success(), "{}", String::from_utf8_lossy(&ended.stderr));
        };
        fs::create_dir(&etc).unwrap();
        fs::set_permissions(&etc, fs::Permissions::from_mode(0o700)).unwrap();
        run("start");
        assert_eq!(fs::metadata(&etc).unwrap().permissions().mode() & 0o777, 0o711);
        let environment = path("etc/agent.env");
        assert_eq!(fs::read_to_string(&environment).unwrap(), "A=\"it's\"\n");
        assert_eq!(fs::metadata(&environment).unwrap().permissions().mode() & 0o777, 0o600);
        run("stop");
        assert!(!environment.exists());
        let report = "installed\ndisable --now navarch-agent\ndisable --now navarch-repair.socket\nclean --what=state navarch-agent\n";
        assert_eq!(fs::read_to_string(log).unwrap(), report);
    }
}
