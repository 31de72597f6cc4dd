//! Distinguishes a command that could not run from one that found a problem on the machine.

/// The prefixes of an agent's errors for a command that the end of the agent interrupted.
const INTERRUPTIONS: [&str; 2] = ["the agent exited", "the agent was stopped"];

/// `EX_USAGE`, `EX_TEMPFAIL`, `EX_NOPERM` and `EX_CONFIG` (sysexits.h), and the statuses of a shell
/// that cannot execute or find a program (POSIX, "Exit Status for Commands").
const EXIT_STATUSES: [u32; 6] = [64, 75, 77, 78, 126, 127];

/// `SIGKILL` and `SIGTERM`. They come from outside the program, for example from systemd when it
/// stops the agent's unit.
const SIGNALS: [u32; 2] = [9, 15];

/// Errors of `nvidia-smi --gpu-reset` on a busy GPU. Sources: NVIDIA/NVSentinel#1690 and
/// NVIDIA/gpu-operator#118.
const IN_USE_MESSAGES: [&str; 2] =
    ["In use by another client", "is currently in use by another process"];

const TOOL_MESSAGES: [&str; 14] = [
    // A mistyped argument, as reported by getopt(3), Python's argparse, and TCLAP, which `dcgmi` uses.
    ": unrecognized option ",
    ": invalid option -- ",
    "error: unrecognized arguments: ",
    "PARSE ERROR: ",
    // Errors of `dcgmi` when DCGM is unreachable or busy. Sources: `dcgmi/Command.cpp` and
    // `dcgmlib/src/dcgm_errors.c` in NVIDIA/DCGM.
    "Unable to connect to host engine",
    "unable to establish a connection to the specified host",
    "Host engine connection invalid/disconnected",
    "A diag instance is already running",
    // The refusals of `dcgmi diag`: partitioned GPUs, and an incomplete or unsuitable installation.
    // Sources: `nvvs/src` and `dcgmlib/src/dcgm_errors.c` in NVIDIA/DCGM.
    "MIG configuration is incompatible with the diagnostic",
    "does not support enumerating GPUs with MIG mode",
    "Cannot run diagnostic",
    "module of DCGM that is not currently loaded",
    "NVVS binary was not found",
    "is running as non-root",
];

/// Returns whether the error and output of a failed program show that it could not run, so that
/// the failure says nothing about the machine.
pub fn could_not_run(error: &str, output: &str) -> bool {
    if let Some(status) = number_after(error, "exit status") {
        let is_printed = |message: &&str| error.contains(message) || output.contains(message);
        return EXIT_STATUSES.contains(&status)
            || TOOL_MESSAGES.iter().any(is_printed)
            || is_gpu_in_use(error, output);
    }
    number_after(error, "signal").is_some_and(|signal| SIGNALS.contains(&signal))
}

/// Returns the line of a program's output that says why it could not run, or else its last words.
pub fn last_words(output: &str) -> Option<&str> {
    let is_refusal = |line: &&str| TOOL_MESSAGES.iter().any(|message| line.contains(message));
    let has_words = |line: &&str| line.contains(char::is_alphabetic);
    output.lines().find(is_refusal).or_else(|| output.lines().rfind(has_words)).map(str::trim)
}

/// Returns whether the driver refused a GPU reset, because a process has the GPU open.
pub fn is_gpu_in_use(error: &str, output: &str) -> bool {
    IN_USE_MESSAGES.iter().any(|message| error.contains(message) || output.contains(message))
}

/// Returns whether the error of a command that could not run shows that its program had started.
pub fn program_started(error: &str) -> bool {
    ["exit status", "signal"].iter().any(|prefix| number_after(error, prefix).is_some())
        || INTERRUPTIONS.iter().any(|prefix| error.starts_with(prefix))
}

/// Returns whether a rollout's program is retried after it could not run. A program that started
/// may have changed the machine, so it is retried only if it exits with `EX_TEMPFAIL`, or was
/// stopped with `SIGTERM` as systemd does when it restarts the agent.
pub fn program_is_retried(error: &str) -> bool {
    match (number_after(error, "exit status"), number_after(error, "signal")) {
        (Some(status), _) => status == 75,
        (_, Some(signal)) => signal == 15,
        (None, None) => error.starts_with("cannot start ") || error.starts_with("request to "),
    }
}

/// Parses the number in a text that starts like `exit status: 3` or `exit status 3`.
fn number_after(text: &str, prefix: &str) -> Option<u32> {
    let rest = text.strip_prefix(prefix)?.trim_start_matches([':', ' ']);
    rest.split([':', ' ']).next()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rollout_program_is_retried_only_if_it_did_not_start_exited_tempfail_or_got_sigterm() {
        for (error, is_retried) in [
            ("exit status: 75", true),
            ("signal: 15 (SIGTERM)", true),
            ("cannot start /usr/bin/x: No such file or directory", true),
            ("exit status: 127: dkms: not found", false),
            ("signal: 9 (SIGKILL)", false),
            ("/usr/bin/x ran longer than 600s and was killed", false),
        ] {
            assert_eq!(program_is_retried(error), is_retried, "{error}");
        }
    }

    #[test]
    fn program_has_started_only_if_it_exited_or_its_agent_ended() {
        for (error, has_started) in [
            ("exit status: 75", true),
            ("signal: 15 (SIGTERM)", true),
            ("the agent was stopped while running this command", true),
            ("cannot start /usr/bin/x: No such file or directory", false),
            ("not begun, because it could not be remembered", false),
        ] {
            assert_eq!(program_started(error), has_started, "{error}");
        }
    }

    #[test]
    fn diagnostic_that_rejects_its_arguments_is_classified_as_not_run_instead_of_failed() {
        for program in ["ls --burn-in", "ls -9"] {
            let mut shell = std::process::Command::new("sh");
            let ended = shell.args(["-c", program]).env("LC_ALL", "C").output().unwrap();
            let printed = String::from_utf8_lossy(&ended.stderr);
            assert!(could_not_run(&ended.status.to_string(), &printed), "{printed}");
        }
    }

    #[test]
    fn some_exit_statuses_and_signals_classify_a_command_as_not_run_instead_of_failed() {
        for error in [
            "exit status: 75",
            "exit status: 127: sh: 1: dcgmi: not found",
            "exit status 126: Permission denied",
            "signal: 15 (SIGTERM)",
        ] {
            assert!(could_not_run(error, ""), "{error}");
        }
    }

    #[test]
    fn command_blocked_by_a_busy_gpu_or_unreachable_dcgm_is_classified_as_not_run() {
        let busy = "GPU 00000000:1A:00.0: In use by another client";
        assert!(could_not_run(&format!("exit status 255: {busy}"), ""));
        let mig = "GPU 0's MIG configuration is incompatible with the diagnostic because";
        let output = format!("starting\n {mig}\nbye\n+---+");
        assert!(could_not_run("exit status: 226", &output));
        assert_eq!((last_words(&output), last_words("a\nb\n+---+")), (Some(mig), Some("b")));
        assert!(could_not_run("exit status: 235", "Error: Unable to connect to host engine."));
    }

    #[test]
    fn command_errors_that_indicate_a_faulty_machine_are_classified_as_real_failures() {
        for error in [
            "exit status: 1",
            "exit status: 175",
            "exit status: 1: cannot start /dev/nvidia0: the test ran longer than 5s",
            "signal: 11 (SIGSEGV)",
            "7 of 8 GPUs answer",
            "the GPU driver did not answer within 5s",
            "the machine is heard from again, and was not restarted",
            "the machine did not go down within 15 min",
            "",
        ] {
            assert!(!could_not_run(error, "GPU 3: Fail"), "{error}");
        }
    }
}
