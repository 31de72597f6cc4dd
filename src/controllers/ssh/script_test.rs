use std::{
    io::Write as _,
    path::Path,
    process::{Command as Program, Stdio},
};

use super::*;

fn command(text: &str) -> Command {
    let commands = [text.to_owned()];
    Command {
        order: "i/1".to_owned(),
        marker: marker(&commands, 0),
        number: 1,
        text: text.to_owned(),
        limit_s: 20,
    }
}

fn run(home: &Path, command: &Command) -> CommandResult {
    let mut shell = Program::new("sh");
    shell.arg("-s").env("HOME", home).env("SHELL", "/bin/sh").current_dir(home);
    let mut child = shell.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    child.stdin.take().unwrap().write_all(script(command).as_bytes()).unwrap();
    let ended = child.wait_with_output().unwrap();
    let output = String::from_utf8(ended.stdout).unwrap();
    read(&output, command.limit_s).unwrap_or_else(|| panic!("{output}"))
}

/// A new leader must not repeat a command that succeeded, such as one that formats a disk.
#[test]
fn successful_command_runs_only_once_per_instance() {
    let home = tempfile::tempdir().unwrap();
    let good = command("echo \"it's $HOME\" >>ran");
    assert_eq!(
        [run(home.path(), &good), run(home.path(), &good)],
        [CommandResult::Succeeded, CommandResult::Succeeded]
    );
    let ran = std::fs::read_to_string(home.path().join("ran")).unwrap();
    assert_eq!(ran, format!("it's {}\n", home.path().display()));
    let other = Command { order: "i2".to_owned(), ..good };
    assert_eq!(run(home.path(), &other), CommandResult::Succeeded);
    assert_eq!(std::fs::read_to_string(home.path().join("ran")).unwrap().lines().count(), 2);
}

#[test]
fn failed_command_reports_output_and_can_be_rerun() {
    let home = tempfile::tempdir().unwrap();
    let bad = command("cat; echo no such package >&2; test -e ok || { touch ok; exit 255; }");
    let output = "no such package\n".to_owned();
    assert_eq!(run(home.path(), &bad), CommandResult::Failed { status: 255, output });
    assert_eq!(run(home.path(), &bad), CommandResult::Succeeded);
}

#[test]
fn setup_command_is_killed_at_its_timeout_and_background_jobs_do_not_block_the_next_one() {
    let home = tempfile::tempdir().unwrap();
    let slow = Command { limit_s: 1, ..command("echo begun; sleep 30") };
    assert_eq!(run(home.path(), &slow), CommandResult::TimedOut { output: "begun\n".to_owned() });
    let agent = command("sleep 5 &");
    assert_eq!(run(home.path(), &agent), CommandResult::Succeeded);
    let next = Command { limit_s: 1, ..command("true") };
    assert_eq!(
        run(home.path(), &next),
        CommandResult::Succeeded,
        "the lock must have been released"
    );
}

#[test]
fn identical_setup_commands_get_distinct_and_stable_completion_markers() {
    let commands = ["a", "b", "a"].map(str::to_owned);
    let markers = [0, 1, 2].map(|index| marker(&commands, index));
    assert_eq!(&markers[0][..16], &markers[2][..16]);
    assert!(markers[0] != markers[2] && markers[0] != markers[1]);
    assert_eq!(marker(&["b".to_owned()], 0), markers[1]);
}

#[test]
fn setup_command_result_parser_skips_the_ssh_login_banner_and_rejects_truncated_output() {
    assert_eq!(read("hi\nnavarch-set-up: ended 0 3\n", 5), Some(CommandResult::Succeeded));
    assert_eq!(
        read("\nnavarch-set-up: ended 137 3\nx", 5),
        Some(CommandResult::Failed { status: 137, output: "x".to_owned() }),
        "SIGKILL before the time limit is not a timeout"
    );
    assert_eq!(
        read("\nnavarch-set-up: no flock\n", 5),
        Some(CommandResult::NotRun("flock".to_owned()))
    );
    for broken in ["", "hi", "\nnavarch-set-up: ended 0 3", "\nnavarch-set-up: ended x 3\n"] {
        assert_eq!(read(broken, 5), None, "{broken}");
    }
}
