use std::{
    env,
    path::{Path, PathBuf},
    process::Stdio,
    time::Duration,
};

use navarch_host::{Clock, run_program};
use rustix::fs::{Access, access};
use tokio::process::Command;

use super::BackupError;

/// A file is copied within this time, or within a slot if that is shorter.
const LONGEST: Duration = Duration::from_secs(1_800);
/// Letters of what a program said that are told.
const MOST_TOLD: usize = 200;
/// The replica's own secrets; what the program needs for its own work comes with the rest of the environment.
const WITHHELD: [&str; 2] = ["NAVARCH_AUTH_TOKEN", "NAVARCH_AGENT_TOKEN"];

/// Runs `command` with the path of a finished file as its last argument, and kills it with all that it started when it
/// takes too long or when this is dropped. It runs in the root directory.
pub async fn run_command(
    clock: &Clock,
    command: &[String],
    path: &Path,
    every: Duration,
) -> Result<(), BackupError> {
    let Some((program, arguments)) = command.split_first() else { return Ok(()) };
    let limit = every.min(LONGEST);
    let mut started = Command::new(program);
    for name in WITHHELD {
        started.env_remove(name);
    }
    started
        .args(arguments)
        .arg(path)
        .current_dir("/")
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped());
    let failed = |what: String| BackupError::Command {
        path: path.to_owned(),
        program: program.clone(),
        what,
    };
    match run_program(clock, started, limit, 4 * MOST_TOLD).await {
        Ok(Ok(ended)) if ended.status.success() => Ok(()),
        Ok(Ok(ended)) => {
            let said = if ended.errors.is_empty() { &ended.output } else { &ended.errors };
            Err(failed(format!("ended with {}{}", ended.status, told(said))))
        }
        Ok(Err(_)) => Err(failed(format!("ran longer than {limit:?} and was killed"))),
        Err(error) => Err(failed(format!("cannot be started: {error}"))),
    }
}

/// The beginning of what a program said, on one line.
fn told(said: &[u8]) -> String {
    let text = String::from_utf8_lossy(said);
    let words = text.split(|letter: char| letter.is_whitespace() || letter.is_control());
    let line = words.filter(|word| !word.is_empty()).collect::<Vec<_>>().join(" ");
    match line.char_indices().nth(MOST_TOLD) {
        _ if line.is_empty() => String::new(),
        Some((end, _)) => format!(": {}\u{2026}", &line[..end]),
        None => format!(": {line}"),
    }
}

/// Where the program lies that a command names, if it may be run.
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

    /// Without it a copy that failed would pass for one, or a person would not learn what the program said.
    #[tokio::test]
    async fn a_failure_is_told_with_the_files_path_and_the_programs_words() {
        assert_eq!(run("test $0 = /kept/file").await, Ok(()));
        let failed = run("echo no such; echo bucket >&2; exit 3").await.unwrap_err();
        let expected = "/kept/file is saved, but server.backup.command failed: /bin/sh ended with exit status: 3: bucket; \
                        it is run again";
        assert_eq!(failed, expected);
        let long = run("head -c 100000 /dev/zero | tr '\\0' x; exit 1").await.unwrap_err();
        assert!(long.len() < 400 && long.contains("xxx\u{2026}"), "{long}");
        let command = ["/no/such/program".to_owned()];
        let clock = Clock::system();
        let missing = run_command(&clock, &command, Path::new("/f"), Duration::MAX).await;
        let missing = missing.unwrap_err().to_string();
        assert!(missing.contains("/no/such/program cannot be started: No such file"), "{missing}");
    }

    /// Without it a copy to a dead server would end all further backups.
    #[tokio::test(flavor = "current_thread")]
    async fn a_program_that_hangs_is_killed_within_a_slot() {
        let time = FakeClock::new(0);
        let clock = Clock::fake(time.clone());
        let command = ["sleep", "600"].map(str::to_owned);
        let every = Duration::from_secs(60);
        let run = run_command(&clock, &command, Path::new("1"), every);
        let (ended, ()) = tokio::join!(run, time.advance(every));
        let error = ended.unwrap_err().to_string();
        assert!(error.contains("sleep ran longer than 60s and was killed"), "{error}");
    }

    /// Without it a replica would start without a word about a program that is not there.
    #[test]
    fn programs_are_found_as_they_will_be_run() {
        assert_eq!(find_program("/bin/sh"), Some(PathBuf::from("/bin/sh")));
        assert!(find_program("sh").is_some_and(|path| path.ends_with("sh")));
        for missing in ["/bin", "/no/such", "no-such-program-at-all"] {
            assert_eq!(find_program(missing), None, "{missing}");
        }
    }
}
