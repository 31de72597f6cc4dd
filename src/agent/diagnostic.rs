use std::{path::PathBuf, process::Stdio, str::FromStr, time::Duration};

use navarch_agent_protocol::command_failure::last_words;
use navarch_host::{Clock, ProgramEnd, run_program};
use navarch_util::truncated;
use thiserror::Error;
use tokio::process::Command;

use super::{
    command_history::{MAX_TEXT, Outcome, truncate},
    diagnostic_socket,
};

/// Environment variable that passes the node command's ID to a diagnostic, for use in its logs.
const ID_VARIABLE: &str = "NAVARCH_COMMAND_ID";
/// Environment variables that a diagnostic inherits from the agent. None of them can contain a
/// secret.
const KEPT_VARIABLES: [&str; 6] = ["PATH", "HOME", "LANG", "LC_ALL", "TZ", "LD_LIBRARY_PATH"];

/// Maximum bytes of output read from an active check. `NCCL_DEBUG=INFO` prints a few megabytes.
const MAX_CHECK_OUTPUT: usize = 64 << 20;

/// A program that a `run_diagnostic` command may run. No part of the command but a GPU's UUID
/// becomes an argument, so the caller can only choose among the configured programs. The command ID is passed in
/// `NAVARCH_COMMAND_ID`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Diagnostic {
    /// The program's absolute path.
    pub program: PathBuf,
    /// The program's arguments.
    pub arguments: Vec<String>,
}

/// Error returned for a malformed diagnostic specification.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error(
    "invalid diagnostic {given:?}; use NAME=/path/to/program, followed by space-separated \
     arguments"
)]
pub struct BadDiagnostic {
    given: String,
}

impl Diagnostic {
    /// Parses `NAME=/path/to/program ARGUMENT...`.
    ///
    /// # Errors
    /// Fails if the name is missing or the path is not absolute.
    pub fn parse(given: &str) -> Result<(String, Self), BadDiagnostic> {
        let bad = || BadDiagnostic { given: given.to_owned() };
        let (name, line) = given.split_once('=').ok_or_else(bad)?;
        let diagnostic = line.parse().map_err(|_| bad())?;
        if name.trim().is_empty() {
            return Err(bad());
        }
        Ok((name.trim().to_owned(), diagnostic))
    }

    /// Runs the program until it exits or times out, and then kills its process group. Output
    /// beyond the size limit is read and discarded, so that the program does not block. The program
    /// runs in `/` with a minimal environment.
    ///
    /// If the path is a Unix socket, sends the diagnostic's name and arguments to that socket
    /// instead.
    pub(super) async fn run(
        &self,
        name: &str,
        clock: &Clock,
        limit: Duration,
        command_id: &str,
    ) -> Outcome {
        if diagnostic_socket::is_socket(&self.program) {
            let words: Vec<_> =
                std::iter::once(name).chain(self.arguments.iter().map(String::as_str)).collect();
            return diagnostic_socket::request(&self.program, &words.join(" "), clock, limit).await;
        }
        let program = self.program.display();
        match run_program(clock, self.command(command_id), limit, MAX_TEXT).await {
            Ok(Ok(ended)) => outcome(&ended),
            Ok(Err(_)) => Outcome::could_not_run(format!(
                "{program} ran longer than {limit:?} and was killed"
            )),
            Err(error) => Outcome::could_not_run(format!("cannot start {program}: {error}")),
        }
    }

    /// Runs an active check's program with extra environment variables. The program prints its
    /// result last, so the end of a long output is kept too. Returns `None` if the program was
    /// killed at the time limit.
    pub(super) async fn run_check(
        &self,
        clock: &Clock,
        limit: Duration,
        command_id: &str,
        environment: &[(&str, String)],
    ) -> Option<Outcome> {
        if diagnostic_socket::is_socket(&self.program) {
            return Some(Outcome::could_not_run(format!(
                "{} is a socket, which cannot run an active check; name a program in --diagnostic",
                self.program.display()
            )));
        }
        let mut command = self.command(command_id);
        command.envs(environment.iter().cloned());
        match run_program(clock, command, limit, MAX_CHECK_OUTPUT + 1).await {
            Ok(ended) => ended.ok().map(check_outcome),
            Err(error) => Some(Outcome::could_not_run(format!(
                "cannot start {}: {error}",
                self.program.display()
            ))),
        }
    }

    pub(super) fn command(&self, command_id: &str) -> Command {
        let kept = KEPT_VARIABLES.iter().filter_map(|name| Some((name, std::env::var_os(name)?)));
        let mut command = Command::new(&self.program);
        command
            .args(&self.arguments)
            .env_clear()
            .envs(kept)
            .env(ID_VARIABLE, command_id)
            .current_dir("/")
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped());
        command
    }
}

fn check_outcome(mut ended: ProgramEnd) -> Outcome {
    // Truncated output cannot count as a pass, because the dropped part may report data errors.
    if ended.status.success() && ended.output.len() > MAX_CHECK_OUTPUT {
        return Outcome::could_not_run(format!(
            "the active check's program printed more than {} MiB; make it print less, for example \
             with a lower NCCL_DEBUG",
            MAX_CHECK_OUTPUT >> 20
        ));
    }
    for output in [&mut ended.output, &mut ended.errors] {
        keep_both_ends(output);
        let text = String::from_utf8_lossy(output);
        if text.len() > MAX_TEXT {
            *output = text.into_owned().into_bytes();
            keep_both_ends(output);
        }
    }
    outcome(&ended)
}

/// Cuts the middle out of a long output. A quarter of what is kept is from the start, and the rest
/// is from the end.
fn keep_both_ends(output: &mut Vec<u8>) {
    // Truncate to slightly below the size limit, because a split UTF-8 character becomes a longer
    // replacement character.
    const MAX_KEPT_BYTES: usize = MAX_TEXT - 256;
    if output.len() > MAX_KEPT_BYTES {
        let middle = MAX_KEPT_BYTES / 4..output.len() - MAX_KEPT_BYTES / 4 * 3;
        output.splice(middle, *b"\n[...]\n");
    }
}

fn outcome(ended: &ProgramEnd) -> Outcome {
    /// How many bytes of the standard output stand in for an error message.
    const MAX_WORDS: usize = 256;
    let text = |bytes: &[u8]| truncate(String::from_utf8_lossy(bytes).into_owned());
    let (status, output, error) = (ended.status, text(&ended.output), text(&ended.errors));
    match (status.success(), error.is_empty()) {
        (true, _) => Outcome { error, ..Outcome::succeeded(output) },
        (false, true) => match last_words(&output).map(|words| truncated(words, MAX_WORDS)) {
            Some(words) => Outcome::exited(format!("{status}: {words}"), output),
            None => Outcome::exited(status.to_string(), output),
        },
        (false, false) => Outcome::exited(format!("{status}: {error}"), output),
    }
}

impl FromStr for Diagnostic {
    type Err = BadDiagnostic;

    fn from_str(line: &str) -> Result<Self, BadDiagnostic> {
        let mut words = line.split_whitespace();
        let program = words.next().map(PathBuf::from).filter(|program| program.is_absolute());
        let program = program.ok_or_else(|| BadDiagnostic { given: line.to_owned() })?;
        Ok(Self { program, arguments: words.map(str::to_owned).collect() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn shell(script: &str, limit: Duration) -> Outcome {
        let diagnostic = Diagnostic {
            program: PathBuf::from("/bin/sh"),
            arguments: vec!["-c".to_owned(), script.to_owned()],
        };
        diagnostic.run("shell", &Clock::system(), limit, "command-7").await
    }

    const LONG: Duration = Duration::from_secs(30);

    #[tokio::test]
    async fn diagnostic_result_contains_stdout_stderr_and_exit_status() {
        let good = shell("echo fine; echo note >&2", LONG).await;
        assert_eq!((good.succeeded, &*good.output, &*good.error), (true, "fine\n", "note\n"));
        let bad = shell("echo trouble >&2; exit 3", LONG).await;
        assert!(!bad.succeeded);
        assert!(bad.error.contains("3") && bad.error.contains("trouble"), "{}", bad.error);
    }

    #[tokio::test]
    async fn large_diagnostic_output_is_truncated_without_blocking_the_diagnostic_process() {
        let outcome = shell("head -c 1000000 /dev/zero | tr '\\0' x; exit 0", LONG).await;
        assert!(outcome.succeeded, "{}", outcome.error);
        assert_eq!(outcome.output.len(), MAX_TEXT);
    }

    #[tokio::test]
    async fn long_health_check_output_is_truncated_in_the_middle() {
        let script = "echo $NAVARCH_RANK; yes log | head -c 1000000; echo result";
        let arguments = vec!["-c".to_owned(), script.to_owned()];
        let check = Diagnostic { program: PathBuf::from("/bin/sh"), arguments };
        let environment = [("NAVARCH_RANK", "1".to_owned())];
        let output =
            check.run_check(&Clock::system(), LONG, "c", &environment).await.unwrap().output;
        assert!(output.starts_with("1\nlog\n") && output.ends_with("log\nresult\n"));
        assert!(output.len() <= MAX_TEXT && output.contains("\n[...]\n"));
    }

    #[tokio::test]
    async fn diagnostic_is_killed_on_timeout() {
        let outcome = shell("exec sleep 600", Duration::from_millis(50)).await;
        assert!(outcome.error.contains("killed") && outcome.could_not_run, "{outcome:?}");
    }

    #[tokio::test]
    async fn diagnostic_failure_unrelated_to_machine_health_is_marked_as_could_not_run() {
        for (script, could_not_run) in [
            ("exit 75", true),
            ("/no/such/program", true),
            ("kill -TERM $$", true),
            ("echo 'Error: Unable to connect to host engine.'; exit 235", true),
            ("echo 'In use by another client'", false),
            ("echo 'GPU 3: Fail'; exit 1", false),
        ] {
            assert_eq!(shell(script, LONG).await.could_not_run, could_not_run, "{script}");
        }
        let missing: Diagnostic = "/no/such/program".parse().unwrap();
        assert!(missing.run("missing", &Clock::system(), LONG, "c").await.could_not_run);
    }

    #[tokio::test]
    async fn child_processes_are_killed_when_diagnostic_ends() {
        let directory = tempfile::tempdir().unwrap();
        let trace = directory.path().join("trace");
        let loops = format!("while :; do echo x >> {}; sleep 0.01; done", trace.display());
        let ends = [
            (format!("({loops}) & sleep 600"), Duration::from_millis(300), "killed"),
            (format!("({loops}) >/dev/null 2>&1 & sleep 0.2; exit 0"), LONG, ""),
        ];
        for (script, limit, words) in ends {
            let outcome = shell(&script, limit).await;
            assert!(outcome.error.contains(words), "{}", outcome.error);
            let size = || std::fs::metadata(&trace).unwrap().len();
            // The kernel may need a moment to kill the child process.
            Clock::system().sleep(Duration::from_millis(200)).await;
            let before = size();
            Clock::system().sleep(Duration::from_millis(200)).await;
            assert_eq!(size(), before, "{script}");
        }
    }

    #[tokio::test]
    async fn diagnostic_process_receives_the_command_id_but_not_the_agents_environment_variables() {
        let outcome = shell("env; pwd", LONG).await;
        assert!(outcome.output.contains("NAVARCH_COMMAND_ID=command-7\n"), "{}", outcome.output);
        assert!(outcome.output.ends_with("\n/\n"), "{}", outcome.output);
        // The diagnostic must not inherit the `CARGO*` variables that Cargo sets in the test
        // process.
        assert!(!outcome.output.contains("CARGO"), "{}", outcome.output);
    }

    #[test]
    fn diagnostic_spec_requires_name_and_absolute_path() {
        let (name, diagnostic) = Diagnostic::parse("dcgm=/usr/bin/dcgmi diag -r 1").unwrap();
        assert_eq!(name, "dcgm");
        assert_eq!(diagnostic.program, PathBuf::from("/usr/bin/dcgmi"));
        assert_eq!(diagnostic.arguments, ["diag", "-r", "1"]);
        for bad in ["", "dcgm", "=/bin/true", "x=", "x=relative"] {
            assert!(Diagnostic::parse(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn health_check_output_keeps_its_last_line_unless_it_exceeds_the_size_limit() {
        for (size, is_read) in
            [(MAX_TEXT / 2, true), (MAX_CHECK_OUTPUT, true), (MAX_CHECK_OUTPUT + 1, false)]
        {
            let mut output = vec![0xff; size];
            output[size - 4..].copy_from_slice(b"\nend");
            let ended = ProgramEnd { status: Default::default(), output, errors: Vec::new() };
            let outcome = check_outcome(ended);
            assert_eq!(
                (outcome.output.ends_with("\nend"), outcome.could_not_run),
                (is_read, !is_read)
            );
        }
    }
}
