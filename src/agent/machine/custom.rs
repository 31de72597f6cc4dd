//! Runs custom checks that the operator configures. Source of the exit codes: the Monitoring
//! Plugins development guidelines.

use std::time::Duration;

use navarch_agent_protocol::machine_checks::JOIN_SCRIPT;
use navarch_host::Clock;
use navarch_proto::api::{GetMachineChecksResponse, MachineCheckSettings};
use navarch_util::{one_line, truncated};

use super::{
    escapes,
    scan::{Finding, State},
};
use crate::{Diagnostic, command_history::Outcome};

const INTERVAL: Duration = Duration::from_secs(300);
/// The default interval of [`JOIN_SCRIPT`], which only reads a file.
const JOIN_SCRIPT_INTERVAL_MS: u64 = 15_000;
const TIMEOUT: Duration = Duration::from_secs(30);
/// The maximum delay before a check runs again to confirm its first failure.
pub(super) const CONFIRM_AFTER: Duration = Duration::from_secs(30);
const MAX_MESSAGE_BYTES: usize = 256;

pub(super) fn settings(all: &GetMachineChecksResponse, name: &str) -> MachineCheckSettings {
    let set = all.checks.as_ref().and_then(|all| all.checks.get(name)).cloned().unwrap_or_default();
    let default = (name == JOIN_SCRIPT).then_some(JOIN_SCRIPT_INTERVAL_MS);
    MachineCheckSettings { interval_ms: set.interval_ms.or(default), ..set }
}

pub(super) fn interval(settings: &MachineCheckSettings) -> Duration {
    settings.interval_ms.map_or(INTERVAL, Duration::from_millis).max(Duration::from_secs(1))
}

/// Runs a check once.
pub(super) async fn run(
    (name, program): (&str, &Diagnostic),
    settings: &MachineCheckSettings,
    clock: &Clock,
) -> Finding {
    let limit = settings.timeout_ms.map_or(TIMEOUT, Duration::from_millis);
    let outcome = program.run(name, clock, limit, "").await;
    let (state, message) = read(&outcome, settings.nonzero_fails);
    let (check, id, component) = (name.to_owned(), String::new(), String::new());
    Finding { check, id, component, state, message, at_ms: 0 }
}

fn read(outcome: &Outcome, nonzero_fails: bool) -> (State, String) {
    // The exit code is parsed from the error text, which starts with `exit status: N`, or with
    // `exit status N` if the check ran through a Unix socket.
    let status =
        outcome.error.strip_prefix("exit status").map(|rest| rest.trim_start_matches([':', ' ']));
    let code: Option<u8> = status.and_then(|rest| rest.split(':').next()?.parse().ok());
    let state = match code {
        _ if outcome.succeeded => State::Good,
        // A shell exits with 126 or 127 if it cannot run the program.
        Some(126 | 127) | None => State::Unknown,
        Some(_) if nonzero_fails => State::Bad,
        Some(1) => State::Warning,
        Some(2) => State::Bad,
        Some(_) => State::Unknown,
    };
    let output = if code.is_some() || outcome.succeeded { &*outcome.output } else { "" };
    let (output, error) = (escapes::strip(output), escapes::strip(&outcome.error));
    let first = output.lines().chain(error.lines()).find(|line| !line.trim().is_empty());
    // In monitoring plugin output, the text after `|` is performance data.
    let line = first.and_then(|line| line.split('|').next()).unwrap_or("passed").trim();
    let line = one_line(truncated(line, MAX_MESSAGE_BYTES));
    (state, line)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn custom_check_result_comes_from_the_exit_code_and_first_output_line() {
        let long = "x".repeat(MAX_MESSAGE_BYTES);
        for (script, nonzero_fails, state, message) in [
            ("echo 'OK - fine | used=3'; echo more", false, State::Good, "OK - fine"),
            ("echo low; exit 1", false, State::Warning, "low"),
            ("echo low; exit 1", true, State::Bad, "low"),
            ("printf 'a\\033[2Jb'; exit 2", false, State::Bad, "ab"),
            ("printf '\\033[0m\\n\\033[31ma\\tb'; exit 2", false, State::Bad, "a b"),
            ("head -c 999999 /dev/zero | tr '\\0' x; exit 2", false, State::Bad, &long),
            ("echo why >&2; exit 3", false, State::Unknown, "exit status: 3: why"),
            ("kill -KILL $$", true, State::Unknown, "signal: 9 (SIGKILL)"),
            ("exit 127", true, State::Unknown, "exit status: 127"),
        ] {
            let program = Diagnostic {
                program: "/bin/sh".into(),
                arguments: vec!["-c".into(), script.into()],
            };
            let settings = MachineCheckSettings { nonzero_fails, ..Default::default() };
            let finding = run(("mine", &program), &settings, &Clock::system()).await;
            assert_eq!((finding.state, &*finding.message), (state, message), "{script}");
        }
    }

    #[tokio::test]
    async fn custom_health_check_that_times_out_reports_unknown_status() {
        let settings = MachineCheckSettings {
            timeout_ms: Some(50),
            nonzero_fails: true,
            ..Default::default()
        };
        let finding =
            run(("mine", &"/bin/sleep 60".parse().unwrap()), &settings, &Clock::system()).await;
        assert_eq!(finding.state, State::Unknown);
    }

    #[test]
    fn fuzz_custom_check_output_is_sanitized_and_does_not_affect_the_check_status() {
        const WORDS: [&str; 7] =
            ["\x1b[", "\x1b]", "\x1b", "\u{9b}", "\u{202e}", "|", "exit status: 2"];
        let target = navarch_fuzz::Target::text("custom-check", &WORDS);
        target.seed("\x1b[31mLOW\x1b[0m | used=3\nmore").seed("\u{20ac}".repeat(90)).check(
            |input| {
                let text = String::from_utf8_lossy(input).into_owned();
                let warning = Outcome::exited(format!("exit status: 1: {text}"), text.clone());
                for (outcome, expected) in
                    [(warning, State::Warning), (Outcome::succeeded(text), State::Good)]
                {
                    let (state, line) = read(&outcome, false);
                    assert_eq!(state, expected);
                    assert!(line.len() <= MAX_MESSAGE_BYTES);
                    assert!(!line.contains(navarch_util::is_unprintable));
                }
            },
        );
    }
}
