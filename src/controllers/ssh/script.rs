//! The shell script that runs one setup command on a machine.
//!
//! The script writes a marker file for each successful command, so that a new leader does not run
//! the command again. Markers are stored per instance ID, so those inherited through a machine
//! image are ignored.

use std::fmt::Write as _;

use navarch_config::quoted;

/// Prefix of the script's result line. Any output before it comes from the login shell.
const ANSWER: &str = "navarch-set-up:";
/// The line that the script prints first. It shows that login succeeded, even if the connection is
/// lost later.
const GREETING: &str = "navarch-set-up begins";
/// Maximum number of bytes of a command's output to fetch.
const MAX_OUTPUT_BYTES: usize = 4_096;
/// The exit status that a shell reports when `timeout` kills a command with SIGKILL.
const KILLED: i32 = 137;

/// One of a pool's setup commands, rendered for a machine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Command {
    /// The ID of the machine's instance.
    pub(crate) order: String,
    /// The name of the marker file that records on the machine that the command has succeeded.
    pub(crate) marker: String,
    /// The command's position in `setup_commands`, starting at 1.
    pub(crate) number: usize,
    /// The command line.
    pub(crate) text: String,
    /// The command's timeout, in seconds.
    pub(crate) limit_s: u64,
}

/// The result of a setup command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum CommandResult {
    /// The command succeeded, in this session or an earlier one.
    Succeeded,
    /// The command was killed because it timed out.
    TimedOut {
        /// The tail of the command's output.
        output: String,
    },
    /// The command exited with a nonzero status.
    Failed {
        /// The exit status.
        status: i32,
        /// The tail of the command's output.
        output: String,
    },
    /// The command could not be started, for the given reason, such as a missing tool.
    NotRun(String),
}

/// Returns the name of the file that marks `commands[index]` as done: a hash of the unrendered
/// template and the number of identical earlier commands. The template is used because variables
/// can differ between leaders.
pub(crate) fn marker(commands: &[String], index: usize) -> String {
    let before = commands[..index].iter().filter(|one| **one == commands[index]).count();
    let hash = blake3::hash(commands[index].as_bytes()).to_hex();
    format!("{}-{before}", &hash[..16])
}

/// Builds the script that runs `command`.
///
/// - The whole script is read before it runs, because a lost connection may truncate it.
/// - A lock makes a new leader wait while the previous leader's command is still running. The
///   command does not inherit the lock, because its background processes would keep holding it.
/// - The command runs in the login shell, as in the Go implementation. Its output goes to a file,
///   so that background processes do not keep the SSH session open.
pub(crate) fn script(command: &Command) -> String {
    let Command { order, marker, number, text, limit_s } = command;
    let (order, text) = (quoted(&file_name(order)), quoted(text));
    let wait_s = limit_s + 5;
    let mut script = String::from("main() {\n");
    let _ = write!(
        script,
        r#"printf '\n{GREETING}\n'
answer() {{ printf '\n{ANSWER} %s\n' "$*"; exit 0; }}
for tool in flock timeout tail; do
  command -v "$tool" >/dev/null || answer "no the machine has no program $tool"
done
dir="$HOME/.navarch/set-up/"{order}
log="$dir/command-{number}.log"
(umask 077 && mkdir -p "$dir" && : >>"$dir/lock") || answer "no $dir cannot be written"
ended_well() {{ [ -e "$dir/{marker}.done" ]; }}
ended_well && answer "ended 0 0"
exec 9>>"$dir/lock"
flock -w {wait_s} 9 || answer "no an earlier command still runs"
ended_well && answer "ended 0 0"
(umask 077 && rm -f "$log" && : >"$log")
begun=$(date +%s)
(
exec </dev/null >"$log" 2>&1 9>&-
exec timeout -s KILL {limit_s} "${{SHELL:-/bin/sh}}" -c {text}
)
status=$?
took=$(($(date +%s) - begun))
[ "$status" = 0 ] && echo "command {number} of order "{order} >"$dir/{marker}.done"
printf '\n{ANSWER} %s\n' "ended $status $took"
tail -c {MAX_OUTPUT_BYTES} "$log"
exit 0
"#
    );
    script.push_str("}\nmain\n");
    script
}

/// Converts an ID into a safe file name.
pub(crate) fn file_name(id: &str) -> String {
    let plain = |letter: char| letter.is_ascii_alphanumeric() || "-_".contains(letter);
    id.chars().map(|letter| if plain(letter) { letter } else { '_' }).collect()
}

/// Returns whether `output` shows that the script started.
pub(crate) fn has_begun(output: &str) -> bool {
    output.contains(GREETING)
}

/// Parses the script's output. Returns `None` if the script did not run to completion.
pub(crate) fn read(output: &str, limit_s: u64) -> Option<CommandResult> {
    let (_, answer) = output.split_once(&format!("\n{ANSWER} "))?;
    let (line, rest) = answer.split_once('\n')?;
    if let Some(reason) = line.strip_prefix("no ") {
        return Some(CommandResult::NotRun(reason.to_owned()));
    }
    let mut numbers = line.strip_prefix("ended ")?.split(' ');
    let status: i32 = numbers.next()?.parse().ok()?;
    let took_s: u64 = numbers.next()?.parse().ok()?;
    let output = rest.to_owned();
    Some(match status {
        0 => CommandResult::Succeeded,
        KILLED if took_s >= limit_s => CommandResult::TimedOut { output },
        _ => CommandResult::Failed { status, output },
    })
}

#[cfg(test)]
#[path = "script_test.rs"]
mod tests;
