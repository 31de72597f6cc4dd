use std::{
    collections::VecDeque,
    fs::{self, File},
    io::{self, Write as _},
    path::{Path, PathBuf},
    time::Duration,
};

use navarch_agent_protocol::command_failure::could_not_run;
use serde::{Deserialize, Serialize};

use super::AgentError;

/// Maximum size of the command history. The control plane stores and delivers at most 100 commands
/// per node.
const MAX_ENTRIES: usize = 128;
/// Maximum size in bytes of a command's output and of its error text. It matches the control
/// plane's limit.
pub(super) const MAX_TEXT: usize = 64 << 10;

/// The result of a node command.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Outcome {
    pub(super) succeeded: bool,
    pub(super) output: String,
    pub(super) error: String,
    /// Whether the command failed to run, which does not indicate a machine fault. Agents of
    /// earlier releases do not record this field.
    #[serde(default)]
    pub(super) could_not_run: bool,
}

impl Outcome {
    pub(super) fn succeeded(output: impl Into<String>) -> Self {
        Self { succeeded: true, output: output.into(), ..Self::default() }
    }

    pub(super) fn failed(error: impl Into<String>) -> Self {
        Self { error: truncate(error.into()), ..Self::default() }
    }

    pub(super) fn could_not_run(error: impl Into<String>) -> Self {
        Self { could_not_run: true, ..Self::failed(error) }
    }

    /// Returns the outcome of a program that failed. `error` starts with its exit status.
    pub(super) fn exited(error: String, output: String) -> Self {
        Self { could_not_run: could_not_run(&error, &output), output, ..Self::failed(error) }
    }
}

/// Truncates `text` to at most [`MAX_TEXT`] bytes, at a character boundary.
pub(super) fn truncate(mut text: String) -> String {
    navarch_util::truncate(&mut text, MAX_TEXT);
    text
}

/// The execution status of a delivered command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum CommandStatus {
    /// The command is not in the history.
    New,
    /// The command was started before the agent restarted, and its progress is unknown.
    Interrupted,
    /// The command finished with this outcome.
    Done(Outcome),
}

/// The commands that this node has started. The history ensures that a redelivered command is
/// executed only once.
#[derive(Debug)]
pub(super) struct CommandHistory {
    path: Option<PathBuf>,
    entries: VecDeque<Entry>,
    /// Whether the history file was corrupt at startup and no command has been delivered since.
    is_lost: bool,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
struct Entry {
    command_id: String,
    /// `None` until the command finishes.
    outcome: Option<Outcome>,
    /// When the command was first started, by this machine's clock. Agents of earlier releases do
    /// not record this field.
    #[serde(default)]
    begun_ms: Option<u64>,
    /// How often a later agent process has started the command again.
    #[serde(default)]
    restarts: u32,
}

impl CommandHistory {
    /// Opens the history in `directory`, which must exist. Without a directory, the history is kept
    /// in memory only. A corrupt file is treated as empty instead of as an error, because a machine
    /// whose agent cannot start would be replaced. Source: hashicorp/nomad#2560.
    pub(super) fn open(directory: Option<&Path>) -> Result<Self, AgentError> {
        let Some(directory) = directory else {
            return Ok(Self { path: None, entries: VecDeque::new(), is_lost: false });
        };
        let path = directory.join("commands.json");
        let unusable = |source| AgentError::StateDir { path: path.clone(), source };
        let entries = match fs::read(&path) {
            Ok(bytes) => serde_json::from_slice(&bytes),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(VecDeque::new()),
            Err(error) => return Err(unusable(error)),
        };
        if let Err(error) = &entries {
            tracing::warn!(path = %path.display(), %error, "the command history is corrupt; the next command runs only if it is safe to repeat");
        }
        Ok(Self {
            path: Some(path),
            is_lost: entries.is_err(),
            entries: entries.unwrap_or_default(),
        })
    }

    /// Returns `true` for the first command that is delivered after the history file was found
    /// corrupt, because that command may have run already. Later commands cannot have run, since
    /// each command is acknowledged before the next one starts.
    pub(super) fn take_loss(&mut self) -> bool {
        std::mem::take(&mut self.is_lost)
    }

    pub(super) fn status(&self, command_id: &str) -> CommandStatus {
        match self.entries.iter().find(|entry| entry.command_id == command_id) {
            None => CommandStatus::New,
            Some(Entry { outcome: None, .. }) => CommandStatus::Interrupted,
            Some(Entry { outcome: Some(outcome), .. }) => CommandStatus::Done(outcome.clone()),
        }
    }

    /// Returns how often an interrupted command has been started again.
    pub(super) fn restarts(&self, command_id: &str) -> u32 {
        let entry = self.entries.iter().find(|entry| entry.command_id == command_id);
        entry.map_or(0, |entry| entry.restarts)
    }

    /// Records that a command is starting, and returns the time since it was first started. The
    /// in-memory history is updated even if the file cannot be written.
    pub(super) fn begin(&mut self, command_id: &str, now_ms: u64) -> io::Result<Duration> {
        if let Some(entry) = self.entries.iter_mut().find(|entry| entry.command_id == command_id) {
            let elapsed_ms = entry.begun_ms.map_or(0, |begun_ms| now_ms.saturating_sub(begun_ms));
            entry.restarts += 1;
            // The count only bounds a crash loop, and the time matters more.
            let _ = self.save();
            return Ok(Duration::from_millis(elapsed_ms));
        }
        let command_id = command_id.to_owned();
        self.entries.push_back(Entry {
            command_id,
            outcome: None,
            begun_ms: Some(now_ms),
            restarts: 0,
        });
        while self.entries.len() > MAX_ENTRIES {
            self.entries.pop_front();
        }
        self.save().map(|()| Duration::ZERO)
    }

    /// Records a command's outcome. The in-memory history is updated even if the file cannot be
    /// written.
    pub(super) fn finish(&mut self, command_id: &str, outcome: &Outcome) -> io::Result<()> {
        for entry in self.entries.iter_mut().filter(|entry| entry.command_id == command_id) {
            entry.outcome = Some(outcome.clone());
        }
        self.save()
    }

    /// Atomically replaces the history file, so that a crash leaves either the old or the new
    /// version.
    fn save(&self) -> io::Result<()> {
        let Some(path) = &self.path else {
            return Ok(());
        };
        let new = path.with_extension("json.new");
        let mut file = File::create(&new)?;
        file.write_all(&serde_json::to_vec(&self.entries)?)?;
        file.sync_all()?;
        fs::rename(&new, path)?;
        match path.parent() {
            Some(directory) => File::open(directory)?.sync_all(),
            None => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn command_history_survives_restart() {
        let directory = tempfile::tempdir().unwrap();
        let mut history = CommandHistory::open(Some(directory.path())).unwrap();
        assert_eq!(history.status("a"), CommandStatus::New);
        history.begin("a", 0).unwrap();
        history.begin("b", 0).unwrap();
        let outcome = Outcome::could_not_run("busy");
        history.finish("a", &outcome).unwrap();
        let history = CommandHistory::open(Some(directory.path())).unwrap();
        assert_eq!(history.status("a"), CommandStatus::Done(outcome));
        assert_eq!(history.status("b"), CommandStatus::Interrupted);
        assert_eq!(history.status("c"), CommandStatus::New);
    }

    #[test]
    fn command_resumed_after_an_agent_restart_keeps_its_original_start_time() {
        let directory = tempfile::tempdir().unwrap();
        let open = || CommandHistory::open(Some(directory.path())).unwrap();
        assert_eq!(open().begin("a", 1_000).unwrap(), Duration::ZERO);
        assert_eq!(open().begin("a", 61_000).unwrap(), Duration::from_secs(60));
        let earlier_release = r#"[{"command_id":"a","outcome":null}]"#;
        fs::write(directory.path().join("commands.json"), earlier_release).unwrap();
        assert_eq!(open().begin("a", 61_000).unwrap(), Duration::ZERO);
    }

    #[test]
    fn command_history_file_written_by_an_earlier_release_is_loaded() {
        let directory = tempfile::tempdir().unwrap();
        let text = r#"[{"command_id":"a","outcome":{"succeeded":false,"output":"","error":"e"}}]"#;
        fs::write(directory.path().join("commands.json"), text).unwrap();
        let history = CommandHistory::open(Some(directory.path())).unwrap();
        assert_eq!(history.status("a"), CommandStatus::Done(Outcome::failed("e")));
    }

    #[test]
    fn full_command_history_evicts_the_oldest_command() {
        let mut history = CommandHistory::open(None).unwrap();
        for number in 0..=MAX_ENTRIES {
            history.begin(&number.to_string(), 0).unwrap();
        }
        assert_eq!(history.status("0"), CommandStatus::New);
        assert_eq!(history.status("1"), CommandStatus::Interrupted);
    }

    #[test]
    fn command_output_is_truncated_at_a_utf8_character_boundary() {
        let text = truncate(format!("x{}", "ä".repeat(MAX_TEXT)));
        assert_eq!(text.len(), MAX_TEXT - 1);
    }
}
