//! The script that runs one set-up command on a machine.
//!
//! It leaves a marker for each command that ended well, in a folder of the order that bought the machine, so that a leader that
//! asks again learns of it. An image that was made of such a machine has the markers of another order, which count for nothing.

use std::fmt::Write as _;

use navarch_config::quoted;

/// How the line of the answer begins; what comes before it is the login shell's.
const ANSWER: &str = "navarch-set-up:";
/// The line that shows that a machine let us in, whatever became of the connection later.
const GREETING: &str = "navarch-set-up begins";
/// Bytes of a command's output that are fetched.
const MOST_OUTPUT: usize = 4_096;
/// How `timeout` ends what it kills, seen by a shell.
const KILLED: i32 = 137;

/// One command of a pool, as a machine is to run it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Command {
    /// The id of the order that bought the machine.
    pub(super) order: String,
    /// The name of its marker.
    pub(super) marker: String,
    /// Its place in the list, from 1 on.
    pub(super) number: usize,
    pub(super) text: String,
    /// Seconds that it may take.
    pub(super) limit_s: u64,
}

/// What came of a command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Ended {
    /// Now, or when an earlier leader asked.
    Well,
    /// It was killed because it took too long.
    Late {
        output: String,
    },
    Failed {
        status: i32,
        output: String,
    },
    /// The machine lacks something that it takes, in words.
    NotRun(String),
}

/// The name of the marker of `commands[index]`. It follows from the text of the configuration, since variables may differ from
/// leader to leader, and from how often that text came before.
pub(super) fn marker(commands: &[String], index: usize) -> String {
    let before = commands[..index].iter().filter(|one| **one == commands[index]).count();
    let hash = blake3::hash(commands[index].as_bytes()).to_hex();
    format!("{}-{before}", &hash[..16])
}

/// What it does, in the order of the lines:
///
/// - All of it is read before any of it runs, since a lost connection may cut it off.
/// - A lock keeps a second leader waiting while the command of the first one still runs. The command itself does not get the lock:
///   what it leaves in the background would keep it.
/// - The command runs in the login shell, as the first Navarch ran it. Its output goes to a file, so that nothing it leaves in
///   the background holds the session.
pub(super) fn script(command: &Command) -> String {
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
tail -c {MOST_OUTPUT} "$log"
exit 0
"#
    );
    script.push_str("}\nmain\n");
    script
}

/// An id as the name of a file.
pub(super) fn file_name(id: &str) -> String {
    let plain = |letter: char| letter.is_ascii_alphanumeric() || "-_".contains(letter);
    id.chars().map(|letter| if plain(letter) { letter } else { '_' }).collect()
}

/// Whether the script began.
pub(super) fn has_begun(output: &str) -> bool {
    output.contains(GREETING)
}

/// What the script said; none: it did not run to its end.
pub(super) fn read(output: &str, limit_s: u64) -> Option<Ended> {
    let (_, answer) = output.split_once(&format!("\n{ANSWER} "))?;
    let (line, rest) = answer.split_once('\n')?;
    if let Some(reason) = line.strip_prefix("no ") {
        return Some(Ended::NotRun(reason.to_owned()));
    }
    let mut numbers = line.strip_prefix("ended ")?.split(' ');
    let status: i32 = numbers.next()?.parse().ok()?;
    let took_s: u64 = numbers.next()?.parse().ok()?;
    let output = rest.to_owned();
    Some(match status {
        0 => Ended::Well,
        KILLED if took_s >= limit_s => Ended::Late { output },
        _ => Ended::Failed { status, output },
    })
}

#[cfg(test)]
#[path = "script_test.rs"]
mod tests;
