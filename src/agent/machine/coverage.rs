//! Records which sources the checks can read. Coverage never affects a node's health.

use std::collections::BTreeMap;

use navarch_agent_protocol::machine_checks::Action;
use navarch_fleet::CoverageState;
use navarch_proto::api::SourceCoverage;

use super::scan::Scan;

/// Something that checks read, such as the kernel log.
#[derive(Clone, Copy)]
pub(super) struct Source {
    pub(super) name: &'static str,
    /// The source is off if a pool turns all of these checks off. Empty if only a flag can do so.
    pub(super) checks: &'static [&'static str],
}

pub(super) const KERNEL_LOG: Source = Source { name: "kernel-log", checks: &[] };
pub(super) const SYSFS: Source = Source { name: "sysfs", checks: &[] };

/// The state of each source and the reason for it, by name.
#[derive(Clone, Default)]
pub(super) struct Coverage(BTreeMap<&'static str, (CoverageState, String)>);

impl Coverage {
    /// Records the state of one part of a source.
    pub(super) fn note(&mut self, source: &'static str, state: CoverageState, reason: &str) {
        if self.0.get(source).is_none_or(|(known, _)| *known < state) {
            self.0.insert(source, (state, reason.to_owned()));
        }
    }

    pub(super) fn is_watched(&self, source: Source) -> bool {
        self.0.get(source.name).is_some_and(|(state, _)| *state == CoverageState::Watched)
    }

    pub(super) fn to_messages(&self) -> Vec<SourceCoverage> {
        self.0.iter().map(|(source, (state, reason))| state.of(source, reason)).collect()
    }
}

impl Scan<'_> {
    pub(super) fn watched(&mut self, source: Source) {
        self.cover(source, CoverageState::Watched, "");
    }

    pub(super) fn not_present(&mut self, source: Source, reason: &str) {
        self.cover(source, CoverageState::Absent, reason);
    }

    /// Records a blind spot. `reason` is replicated, so it should contain no changing value.
    pub(super) fn unreadable(&mut self, source: Source, reason: &str) {
        self.cover(source, CoverageState::Unreadable, reason);
    }

    pub(super) fn turned_off(&mut self, source: Source, reason: &str) {
        self.cover(source, CoverageState::Off, reason);
    }

    fn cover(&mut self, source: Source, state: CoverageState, reason: &str) {
        let is_off = |check: &&str| self.rule(check).action == Action::Off;
        match !source.checks.is_empty() && source.checks.iter().all(is_off) {
            true => self.coverage.note(source.name, CoverageState::Off, "its checks are off"),
            false => self.coverage.note(source.name, state, reason),
        }
    }
}
