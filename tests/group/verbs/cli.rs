use std::{fs, path::Path, process::Stdio};

use navarch_chaos::{Host, proc::Process, until};
use serde_json::Value;
use tempfile::TempDir;
use tokio::process::Command;

use super::verb_tree::VerbTree;
use crate::group::{LIMIT, Turn};

const BINARY: &str = env!("CARGO_BIN_EXE_navarch");

/// Runs CLI commands against one group, in a temporary directory. A command counts as covered only
/// through a method that also checks its effect. Effects are patterns over JSON output; see
/// [`matches`].
pub(super) struct Cli<'a> {
    pub(super) turn: &'a Turn,
    pub(super) verbs: &'a VerbTree,
    pub(super) servers: String,
    folder: TempDir,
}

impl<'a> Cli<'a> {
    pub(super) fn new(turn: &'a Turn, verbs: &'a VerbTree, servers: &str) -> Self {
        let folder = tempfile::tempdir().unwrap();
        fs::create_dir(folder.path().join("navarch")).unwrap();
        let contexts = format!("server: '{servers}'\ncontexts:\n  home: {{timeout: 60s}}\n");
        fs::write(folder.path().join("navarch/context.yaml"), contexts).unwrap();
        Self { turn, verbs, servers: servers.to_owned(), folder }
    }

    pub(super) fn host(&self) -> &Host {
        &self.turn.host
    }

    /// Returns the working directory of the commands.
    pub(super) fn folder(&self) -> &Path {
        self.folder.path()
    }

    /// Runs a CLI command and checks that its output matches `expected`.
    pub(super) async fn shows(&self, line: &str, expected: Value) -> Value {
        let output = self.output(line).await;
        assert!(matches(&output, &expected), "`{line}` does not show {expected}: {output:#}");
        self.verbs.record(line);
        output
    }

    /// Runs a CLI command and checks its effect: the output of the `probe` command must match
    /// `expected` afterward, but not before.
    pub(super) async fn causes(&self, line: &str, probe: &str, expected: Value) -> Value {
        self.changes(line, (probe, &expected), true).await
    }

    /// Runs a CLI command and checks its effect: the output of the `probe` command must match
    /// `present` before, but not afterward.
    pub(super) async fn removes(&self, line: &str, probe: &str, present: Value) {
        self.changes(line, (probe, &present), false).await;
    }

    /// Checks the effect of a CLI command that runs in the background.
    pub(super) async fn serves(&self, verb: &str, probe: &str, expected: Value) {
        self.wait(probe, expected).await;
        self.verbs.record(verb);
    }

    /// Starts a CLI command in the background. The process is killed when the returned value is
    /// dropped.
    pub(super) fn start(&self, arguments: &[&str]) -> Process {
        let log = self.folder().join(format!("{}.log", arguments[0]));
        let words = arguments.iter().map(|word| (*word).to_owned()).collect();
        let mut process = Process::new(arguments[0], Path::new(BINARY), words, log);
        process.start().unwrap();
        process
    }

    /// Stops a background CLI command, which must exit with code 0.
    pub(super) async fn stop(&self, mut process: Process) {
        let ended = process.terminate(self.host(), LIMIT).await.unwrap();
        assert_eq!(ended, "ended with code 0", "{}", process.log_tail());
    }

    /// Waits until the output of `probe` matches `expected`, and returns it.
    pub(super) async fn wait(&self, probe: &str, expected: Value) -> Value {
        self.wait_until((probe, &expected), true).await
    }

    /// Returns the output of a CLI command that must succeed. The command does not count as covered
    /// by this call.
    pub(super) async fn output(&self, line: &str) -> Value {
        self.try_output(line).await.unwrap_or_else(|error| panic!("{error}"))
    }

    /// Returns stdout as JSON, or as a string if it is not JSON.
    pub(super) async fn try_output(&self, line: &str) -> Result<Value, String> {
        let mut command = Command::new(BINARY);
        command.args(line.split_whitespace()).args(["-o", "json"]).current_dir(self.folder());
        command.env_clear().env("XDG_CONFIG_HOME", self.folder());
        let ended = command.stdin(Stdio::null()).kill_on_drop(true).output().await.unwrap();
        let text = String::from_utf8_lossy(&ended.stdout).into_owned();
        if !ended.status.success() {
            let errors = String::from_utf8_lossy(&ended.stderr);
            return Err(format!("`{line}` failed ({}): {errors}{text}", ended.status));
        }
        Ok(serde_json::from_str(&text).unwrap_or(Value::String(text)))
    }

    async fn changes(&self, line: &str, effect: (&str, &Value), is_wanted: bool) -> Value {
        let (probe, pattern) = effect;
        let before = self.output(probe).await;
        let is_done = matches(&before, pattern) == is_wanted;
        assert!(!is_done, "`{line}` has nothing to change; `{probe}` shows {before:#}");
        let output = self.output(line).await;
        self.wait_until(effect, is_wanted).await;
        self.verbs.record(line);
        output
    }

    async fn wait_until(&self, (probe, pattern): (&str, &Value), is_wanted: bool) -> Value {
        let what = format!("`{probe}` {} {pattern}", if is_wanted { "with" } else { "without" });
        let found = until(self.host(), &what, LIMIT, || async {
            let output = self.try_output(probe).await?;
            if matches(&output, pattern) == is_wanted {
                Ok(output)
            } else {
                Err(output.to_string())
            }
        });
        found.await.unwrap_or_else(|error| panic!("{error}"))
    }
}

/// Whether `output` matches `pattern`. Output that is not JSON must contain the pattern's text.
fn matches(output: &Value, pattern: &Value) -> bool {
    match (output, pattern) {
        (Value::String(text), Value::String(part)) => text.contains(part),
        _ => includes(output, pattern),
    }
}

/// Returns whether `value` contains `pattern`. Objects may have extra keys and lists extra items.
/// An empty pattern matches only an empty value.
fn includes(value: &Value, pattern: &Value) -> bool {
    match (value, pattern) {
        (Value::Object(fields), Value::Object(wanted)) if !wanted.is_empty() => {
            wanted.iter().all(|(key, part)| fields.get(key).is_some_and(|one| includes(one, part)))
        }
        (Value::Array(items), Value::Array(wanted)) if !wanted.is_empty() => {
            wanted.iter().all(|part| items.iter().any(|one| includes(one, part)))
        }
        _ => value == pattern,
    }
}

/// Returns the string at a JSON pointer.
pub(super) fn text(value: &Value, pointer: &str) -> String {
    let found = value.pointer(pointer).and_then(Value::as_str);
    found.unwrap_or_else(|| panic!("no string at {pointer}: {value:#}")).to_owned()
}
