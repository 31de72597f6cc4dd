//! The inputs and observations of one scan of the machine.

use std::{path::Path, time::Duration};

use navarch_agent_protocol::machine_checks::{Action, Rule, WARNING_LASTS_MS};
use navarch_proto::api::{GetMachineChecksResponse, MachineChecks, MachineExpectations};
use navarch_util::counted;

use super::{
    coverage::Coverage,
    files::Files,
    memory::{Lasting, Memory},
};

/// How long a machine's devices may take to come up after boot. Source: the fabric manager's grace
/// period in NVIDIA/NVSentinel.
pub(super) const BOOT_GRACE: Duration = Duration::from_secs(300);
pub(super) const DAY_MS: u64 = 86_400_000;

/// The state of one component, as observed by one check.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum State {
    Good,
    Unknown,
    /// The problem is reported only as a warning, regardless of the check's configured action.
    Warning,
    Bad,
    /// The component has not come up yet, and the machine has only just booted.
    Starting,
    /// The problem at most holds the node, because no repair is known to help.
    Held,
}

#[derive(Clone, Debug)]
pub(super) struct Finding {
    pub(super) check: String,
    /// Identifies the checked component, such as a port or a drive, within this boot.
    pub(super) id: String,
    /// The component's display name.
    pub(super) component: String,
    pub(super) state: State,
    pub(super) message: String,
    pub(super) at_ms: u64,
}

/// The ID and the name of a component, such as a port. Both are empty for the machine as a whole.
pub(super) type Part<'a> = (&'a str, &'a str);
pub(super) const MACHINE: Part<'static> = ("", "");

/// An expected value, such as the number of ports, and where the expectation comes from.
pub(super) struct Expected {
    pub(super) count: u32,
    pub(super) source: &'static str,
}

pub(super) struct Scan<'a> {
    pub(super) files: &'a mut Files,
    pub(super) memory: &'a mut Memory,
    pub(super) settings: &'a GetMachineChecksResponse,
    pub(super) proc_dir: &'a Path,
    pub(super) now_ms: u64,
    pub(super) findings: Vec<Finding>,
    pub(super) coverage: Coverage,
    /// Whether this is a one-time inspection, which cannot leave anything to a later scan.
    pub(super) is_once: bool,
}

pub(super) fn rule(settings: &GetMachineChecksResponse, check: &str) -> Rule {
    Rule::of(check, settings.checks.as_ref().unwrap_or(&MachineChecks::default()))
}

/// Formats a duration for a message, such as `5 minutes`.
pub(super) fn span(ms: u64) -> String {
    let units = [(3_600_000, "hour"), (60_000, "minute")];
    let (size, unit) = units
        .into_iter()
        .find(|(size, _)| ms >= *size && ms.is_multiple_of(*size))
        .unwrap_or((1_000, "second"));
    counted(ms / size, unit)
}

impl<'a> Scan<'a> {
    pub(super) fn rule(&self, check: &str) -> Rule {
        rule(self.settings, check)
    }

    /// Returns the hardware and versions that the pool's `expect` setting requires.
    pub(super) fn configured(&self) -> Option<&'a MachineExpectations> {
        self.settings.checks.as_ref()?.expect.as_ref()
    }

    pub(super) fn note(&mut self, check: &str, part: Part<'_>, state: State, message: String) {
        let (check, id, component) = (check.to_owned(), part.0.to_owned(), part.1.to_owned());
        self.findings.push(Finding { check, id, component, state, message, at_ms: self.now_ms });
    }

    /// Records an unknown result for checks that could not run, so that their earlier problems are
    /// not treated as resolved.
    pub(super) fn note_unknown(&mut self, checks: &[&str], message: &str) {
        for (position, check) in checks.iter().enumerate() {
            let mut parts = self.memory.open.get(*check).cloned().unwrap_or_default();
            if position == 0 && parts.is_empty() {
                parts.entry(String::new()).or_default();
            }
            for (id, open) in parts {
                self.note(check, (&id, &open.component), State::Unknown, message.to_owned());
            }
        }
    }

    /// Returns the state of an expected component that has not worked since boot: `Starting` during
    /// the boot grace period, and `Bad` after it.
    pub(super) fn absent(&mut self) -> State {
        let seconds = |text: &str| text.split_ascii_whitespace().next()?.parse::<f64>().ok();
        match self.files.parsed(&self.proc_dir.join("uptime"), seconds) {
            Ok(seconds) if seconds < BOOT_GRACE.as_secs_f64() => State::Starting,
            _ => State::Bad,
        }
    }

    /// Returns the expected value of a device count such as `ports`, whose current value is
    /// `actual`. The first available source applies: the configuration, the count before the last
    /// reboot, or the count on most nodes of the pool.
    pub(super) fn expected(
        &mut self,
        name: &str,
        field: fn(&MachineExpectations) -> Option<u32>,
        actual: u32,
    ) -> Option<Expected> {
        self.memory.owed.retain(|owed, count| owed != name || actual < *count);
        let sources = [
            (self.configured().and_then(field), "as configured"),
            (self.memory.owed.get(name).copied(), "as before the last reboot"),
            (self.settings.majority.as_ref().and_then(field), "as on most nodes of the pool"),
        ];
        sources.into_iter().find_map(|(count, source)| Some(Expected { count: count?, source }))
    }

    /// Records a problem that stays for `lasts_ms`, or until the next boot.
    pub(super) fn keep(&mut self, check: &str, part: Part<'_>, message: String, lasts_ms: u64) {
        let (component, until_ms) = (part.1.to_owned(), self.now_ms.saturating_add(lasts_ms));
        let parts = self.memory.lasting.entry(check.to_owned()).or_default();
        if parts.len() < MAX_LASTING || parts.contains_key(part.0) {
            parts.insert(
                part.0.to_owned(),
                Lasting { component, message, until_ms, increase: None },
            );
        }
    }

    /// Records a reading of the counter `name`, and applies the check's limit to its increase.
    pub(super) fn count(&mut self, check: &str, part: Part<'_>, name: &str, value: u64) {
        let window_ms = self.rule(check).window_ms;
        let tally = self.memory.tallies.entry(format!("{} {name}", part.0)).or_default();
        let before = tally.within(window_ms, self.now_ms);
        tally.read(value, self.now_ms, window_ms);
        let increase = tally.within(window_ms, self.now_ms);
        if increase > before {
            let subject = format!("{} {name}", part.1);
            self.limit(check, part, increase, &format!("{} rose by {increase}", subject.trim()));
        }
    }

    /// Records a problem if a counter's `increase` within the check's window exceeds the check's
    /// limit. Call this only when the counter has just risen.
    pub(super) fn limit(&mut self, check: &str, part: Part<'_>, increase: u64, what: &str) {
        let Rule { action, limit, window_ms, .. } = self.rule(check);
        let lasts_ms = match action {
            Action::Off | Action::Warn => window_ms.max(WARNING_LASTS_MS),
            Action::Hold => window_ms,
            // A problem that needs a repair stays active until the next boot.
            Action::ResetGpu | Action::Reboot | Action::Replace => u64::MAX,
        };
        if limit.is_some_and(|limit| increase > limit.into()) {
            self.keep(check, part, format!("{what} within {}", span(window_ms)), lasts_ms);
            if let Some(kept) =
                self.memory.lasting.get_mut(check).and_then(|all| all.get_mut(part.0))
            {
                kept.increase = Some(increase);
            }
        }
    }
}

/// The maximum number of problems that `Scan::keep` retains per check.
const MAX_LASTING: usize = 64;
