use std::{
    env,
    path::{Path, PathBuf},
    time::Duration,
};

use navarch_host::{Clock, run_site_command};
use rustix::fs::{Access, access};

use super::BackupError;

/// Timeout for the backup command. The backup interval applies instead if it is shorter.
const MAX_TIMEOUT: Duration = Duration::from_secs(1_800);

/// Runs `command` in the root directory, with the path of a finished backup as its last argument.
/// The command and its child processes are killed on timeout or when the future is dropped.
pub(super) async fn run_command(
    clock: &Clock,
    command: &[String],
    path: &Path,
    every: Duration,
) -> Result<(), BackupError> {
    let Some(program) = command.first() else { return Ok(()) };
    let result = run_site_command(clock, command, path.as_os_str(), every.min(MAX_TIMEOUT)).await;
    result.map_err(|what| BackupError::Command {
        path: path.to_owned(),
        program: program.clone(),
        what,
    })
}

/// Resolves `program` to the path of an executable file, searching `PATH` if the name has no slash.
pub fn find_program(program: &str) -> Option<PathBuf> {
    let may_run = |path: &PathBuf| path.is_file() && access(path, Access::EXEC_OK).is_ok();
    if program.contains('/') {
        return Some(PathBuf::from(program)).filter(may_run);
    }
    let folders = env::var_os("PATH")?;
    env::split_paths(&folders).map(|folder| folder.join(program)).find(may_run)
}

#[cfg(test)]
mod tests {
    use navarch_host::FakeClock;

    use super::*;

    async fn run(script: &str) -> Result<(), String> {
        let command = ["/bin/sh", "-c", script].map(str::to_owned);
        let clock = Clock::system();
        let ended = run_command(&clock, &command, Path::new("/kept/file"), Duration::from_secs(60));
        ended.await.map_err(|error| error.to_string())
    }

    #[tokio::test]
    async fn backup_command_error_includes_file_path_and_command_output() {
        assert_eq!(run("test $0 = /kept/file").await, Ok(()));
        let failed = run("echo no such; echo bucket >&2; exit 3").await.unwrap_err();
        let expected = "/kept/file was saved, but server.backup.command failed and will be retried: /bin/sh \
             exited with exit status: 3: bucket";
        assert_eq!(failed, expected);
        let long = run("head -c 100000 /dev/zero | tr '\\0' x; exit 1").await.unwrap_err();
        assert!(long.len() < 400 && long.contains("xxx\u{2026}"), "{long}");
        let command = ["/no/such/program".to_owned()];
        let clock = Clock::system();
        let missing = run_command(&clock, &command, Path::new("/f"), Duration::MAX).await;
        let missing = missing.unwrap_err().to_string();
        assert!(missing.contains("/no/such/program cannot be started: No such file"), "{missing}");
    }

    #[tokio::test(flavor = "current_thread")]
    async fn hung_backup_command_is_killed_within_backup_interval() {
        let time = FakeClock::new(0);
        let clock = Clock::fake(time.clone());
        let command = ["sleep", "600"].map(str::to_owned);
        let every = Duration::from_secs(60);
        let run = run_command(&clock, &command, Path::new("1"), every);
        let (ended, ()) = tokio::join!(run, time.advance(every));
        let error = ended.unwrap_err().to_string();
        assert!(error.contains("sleep ran longer than 60s and was killed"), "{error}");
    }

    #[test]
    fn find_program_resolves_only_executable_files() {
        assert_eq!(find_program("/bin/sh"), Some(PathBuf::from("/bin/sh")));
        assert!(find_program("sh").is_some_and(|path| path.ends_with("sh")));
        for missing in ["/bin", "/no/such", "no-such-program-at-all"] {
            assert_eq!(find_program(missing), None, "{missing}");
        }
    }
}
