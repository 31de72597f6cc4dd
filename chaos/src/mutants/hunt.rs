use std::time::Duration;

use navarch_host::planted::Bug;

/// A deliberately injected bug, the test run that should expose it, and the invariants that should
/// detect it.
#[derive(Clone, Copy, Debug)]
pub struct BugHunt {
    /// The deliberate bug to enable.
    pub bug: Bug,
    /// The run that should expose the bug.
    pub run: BugHuntRun,
    /// The bug counts as detected if at least one of these invariants is violated.
    pub found_by: &'static [&'static str],
    /// The time limit for detecting the bug.
    pub limit: Duration,
    /// The reason why the bug is known to go undetected, if any. The bug is still tested.
    pub gap: Option<&'static str>,
}

/// Explains why no test detects the deliberate bug `drop-fence`, which lets a controller write
/// after its period of leadership has ended. The bug matters only if such a write reaches the Raft
/// log after a newer period has begun. Raft already blocks deposed leaders, so this requires a
/// replica that is re-elected immediately.
const DROP_FENCE_GAP: &str = "neither the 60 simulated seeds nor the controller crash points delay a proposal until its \
     replica leads a later session; only the fleet's unit tests cover fencing";

/// The kind of test run that is used to expose a deliberately injected bug.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BugHuntRun {
    /// Leaders are killed while clients write and read.
    KillsOfLeaders,
    /// All replicas are killed simultaneously.
    KillsOfAll,
    /// Nodes with skewed clocks send heartbeats.
    Clocks,
    /// Deterministic simulation runs, with up to this many random seeds.
    Simulation(u64),
}

/// Every deliberate bug that mutation testing can enable, with the run that should detect it.
pub const HUNTS: [BugHunt; 6] = [
    BugHunt {
        bug: Bug::SkipSync,
        run: BugHuntRun::KillsOfAll,
        found_by: &["acknowledged-kept"],
        limit: Duration::from_secs(4 * 60),
        gap: None,
    },
    BugHunt {
        bug: Bug::DropFence,
        run: BugHuntRun::Simulation(60),
        found_by: &["one-session-acts"],
        limit: Duration::from_secs(15 * 60),
        gap: Some(DROP_FENCE_GAP),
    },
    BugHunt {
        bug: Bug::CountOnlyRegistered,
        run: BugHuntRun::Simulation(50),
        found_by: &["ordered-within-target"],
        limit: Duration::from_secs(4 * 60),
        gap: None,
    },
    BugHunt {
        bug: Bug::ForgetRequestTable,
        run: BugHuntRun::KillsOfLeaders,
        found_by: &["applied-once"],
        limit: Duration::from_secs(3 * 60),
        gap: None,
    },
    BugHunt {
        bug: Bug::BuyBeforeIntent,
        run: BugHuntRun::Simulation(50),
        found_by: &["intent-first"],
        limit: Duration::from_secs(4 * 60),
        gap: None,
    },
    BugHunt {
        bug: Bug::NodeClockExpiry,
        run: BugHuntRun::Clocks,
        found_by: &["healthy-kept"],
        limit: Duration::from_secs(2 * 60),
        gap: None,
    },
];

#[cfg(test)]
mod tests {
    use super::*;
    use crate::invariants;

    #[test]
    fn every_injected_bug_lists_existing_invariants_that_should_detect_it() {
        let hunted = HUNTS.map(|hunt| hunt.bug);
        assert_eq!(hunted, Bug::ALL);
        let names = invariants::all().map(|invariant| invariant.name());
        for BugHunt { bug, found_by, .. } in HUNTS {
            assert!(!found_by.is_empty(), "{bug:?}");
            assert!(found_by.iter().all(|name| names.contains(name)), "{bug:?}: {found_by:?}");
        }
    }
}
