//! Coverage: which sources of health data a node's agent can read. It is stored as lines of
//! `SOURCE STATE REASON`, which all nodes with the same coverage share.

use navarch_proto::api::SourceCoverage;
use navarch_util::truncated;

use super::model::Node;

/// The node label in which an agent counts the GPUs that may run work, but that it cannot read.
pub const UNREAD_GPUS_LABEL: &str = "navarch.unread-gpus";

const MAX_SOURCES: usize = 24;
const MAX_NAME_BYTES: usize = 32;
const MAX_REASON_BYTES: usize = 256;
/// The maximum size of a node's encoded coverage.
pub(crate) const MAX_BYTES: usize = MAX_SOURCES * (2 * MAX_NAME_BYTES + MAX_REASON_BYTES + 3);

named_enum! {
    /// Whether an agent can read a source. If its parts differ, the later state applies.
    CoverageState {
        /// The machine does not have the source.
        Absent = "absent",
        /// The agent reads the source.
        Watched = "watched",
        /// The source exists, but the agent cannot read it. This is a blind spot.
        Unreadable = "unreadable",
        /// An operator has turned the source or all of its checks off.
        Off = "off",
    }
}

impl CoverageState {
    /// Returns the API message for a source in this state.
    pub fn of(self, source: &str, reason: &str) -> SourceCoverage {
        SourceCoverage {
            source: source.to_owned(),
            state: self.name().to_owned(),
            reason: truncated(reason, MAX_REASON_BYTES).replace(char::is_control, " "),
        }
    }

    /// Returns whether `coverage` is in this state.
    pub fn matches(self, coverage: &SourceCoverage) -> bool {
        coverage.state == self.name()
    }
}

fn decode(text: &str) -> impl Iterator<Item = SourceCoverage> {
    text.lines().filter_map(|line| {
        let (source, rest) = line.split_once(' ')?;
        let (state, reason) = rest.split_once(' ')?;
        Some(CoverageState::named(state)?.of(source, reason))
    })
}

/// Encodes the sources whose name and state are valid.
fn encode(coverage: &[SourceCoverage]) -> String {
    let line = |one: &SourceCoverage| {
        let is_name = (1..=MAX_NAME_BYTES).contains(&one.source.len())
            && one.source.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-');
        let state = CoverageState::named(&one.state).filter(|_| is_name)?;
        let SourceCoverage { source, state, reason } = state.of(&one.source, &one.reason);
        Some(format!("{source} {state} {reason}\n"))
    };
    coverage.iter().take(MAX_SOURCES).filter_map(line).collect()
}

/// Returns the unreadable sources in encoded coverage.
pub(super) fn blind_spots(text: &str) -> impl Iterator<Item = SourceCoverage> {
    decode(text).filter(|one| CoverageState::Unreadable.matches(one))
}

impl Node {
    /// Returns the state of each source, as the agent last reported it.
    pub fn coverage(&self) -> impl Iterator<Item = SourceCoverage> {
        decode(&self.coverage)
    }

    /// Returns the sources that the agent cannot read.
    pub fn blind_spots(&self) -> impl Iterator<Item = SourceCoverage> {
        blind_spots(&self.coverage)
    }

    /// Encodes reported coverage for storage, or returns `None` if it is unchanged.
    #[doc(hidden)]
    pub fn changed_coverage(&self, coverage: &[SourceCoverage]) -> Option<String> {
        Some(encode(coverage)).filter(|text| **text != *self.coverage)
    }

    /// Returns the number of the machine's GPUs, including those that its agent cannot read.
    pub fn installed_gpus(&self) -> u32 {
        let unread = self.label(UNREAD_GPUS_LABEL).and_then(|count| count.parse::<u8>().ok());
        self.gpu_count.saturating_add(unread.map_or(0, u32::from))
    }

    /// Returns whether the machine has GPUs that may run work, but that its agent cannot read.
    pub fn has_unread_gpus(&self) -> bool {
        self.label(UNREAD_GPUS_LABEL).is_some()
    }
}
