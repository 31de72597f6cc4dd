//! The inputs and observations of one scan of the machine.

use std::{path::Path, time::Duration};

use navarch_agent_protocol::machine_checks::{Action, QUIET_MS, Rule, WARNING_LASTS_MS};
use navarch_proto::api::{GetMachineChecksResponse, MachineChecks, MachineExpectations};
use navarch_util::counted;

use super::{
    coverage::Coverage,
    files::Files,
    memory::{Effect, Lasting, Memory},
};

/// How long a machine's devices may take to come up after boot. Source: the fabric manager's grace
/// period in NVIDIA/NVSentinel.
pub(super) const BOOT_GRACE: Duration = Duration::from_secs(300);
pub(super) const DAY_MS: u64 = 86_400_000;
/// The longest that a counter's first episode lasts: the time to plug a cable in. A later one is a fault.
const EPISODE_MS: u64 = 300_000;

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
    /// Whether only other nodes suggest the value. The machine may differ on purpose.
    pub(super) is_of_peers: bool,
}

impl Expected {
    /// Returns the state of a machine that falls short of the value, where `state` would be that of a
    /// certain fault.
    pub(super) fn shortfall(&self, state: State) -> State {
        if self.is_of_peers && state == State::Bad { State::Held } else { state }
    }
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
    /// Whether a boot or maintenance explains an increase of a counter.
    pub(super) is_excused: bool,
    /// Whether the lines of the kernel log are from before the agent's first start.
    pub(super) is_earlier: bool,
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
            (self.configured().and_then(field), "as configured", false),
            (self.memory.owed.get(name).copied(), "as before the last reboot", false),
            (self.settings.majority.as_ref().and_then(field), "as on most nodes of the pool", true),
        ];
        sources.into_iter().find_map(|(count, source, is_of_peers)| {
            Some(Expected { count: count?, source, is_of_peers })
        })
    }

    /// Records a problem from the kernel log that stays for `lasts_ms`, or until the next boot. One from
    /// before the agent's first start may have been dealt with, and only holds the node.
    pub(super) fn keep(&mut self, check: &str, part: Part<'_>, message: String, lasts_ms: u64) {
        match self.is_earlier {
            true if lasts_ms < u64::MAX => {}
            true => {
                let message = format!("before the agent's first start, {message}");
                self.store(check, part, message, (Effect::Hold, lasts_ms), None);
            }
            false => self.store(check, part, message, (Effect::Action, lasts_ms), None),
        }
    }

    /// Stores a lasting problem, unless its part has a worse one.
    fn store(
        &mut self,
        check: &str,
        part: Part<'_>,
        message: String,
        (effect, lasts_ms): (Effect, u64),
        increase: Option<u64>,
    ) {
        let (component, until_ms) = (part.1.to_owned(), self.now_ms.saturating_add(lasts_ms));
        let parts = self.memory.lasting.entry(check.to_owned()).or_default();
        let is_milder = |known: &Lasting| (known.effect, known.until_ms) <= (effect, until_ms);
        if parts.get(part.0).map_or(parts.len() < MAX_LASTING, is_milder) {
            parts.insert(
                part.0.to_owned(),
                Lasting { component, message, until_ms, increase, effect },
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
        if limit.is_none_or(|limit| increase <= limit.into()) {
            return;
        }
        let (effect, lasts_ms, note) = match action {
            Action::Off | Action::Warn => (Effect::Action, window_ms.max(WARNING_LASTS_MS), ""),
            _ if self.is_excused => {
                (Effect::Warning, WARNING_LASTS_MS, ", during a boot or maintenance")
            }
            Action::Hold => (Effect::Action, window_ms, ""),
            _ if self.is_first_episode(check, part, window_ms.min(EPISODE_MS)) => {
                (Effect::Hold, window_ms.min(QUIET_MS), "; a repetition within a day is a fault")
            }
            Action::ResetGpu | Action::Reboot | Action::Replace => (Effect::Action, u64::MAX, ""),
        };
        let message = format!("{what} within {}{note}", span(window_ms));
        self.store(check, part, message, (effect, lasts_ms), Some(increase));
    }

    /// Notes that a counter exceeds its limit, and returns whether it first did so within `episode_ms`.
    fn is_first_episode(&mut self, check: &str, part: Part<'_>, episode_ms: u64) -> bool {
        let (episodes, now_ms) = (&mut self.memory.episodes, self.now_ms);
        episodes.retain(|_, began_ms| now_ms.saturating_sub(*began_ms) < DAY_MS);
        let began_ms = episodes.entry(format!("{} {check}", part.0)).or_insert(now_ms);
        now_ms.saturating_sub(*began_ms) < episode_ms
    }
}

/// The maximum number of problems that `Scan::keep` retains per check.
const MAX_LASTING: usize = 64;
