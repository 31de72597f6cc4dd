//! Externally observable safety properties, one per file. The simulation, process tests and
//! scenarios all use the same invariants.
//!
//! | file | claim |
//! |---|---|
//! | `acknowledged_kept` | no acknowledged write is lost |
//! | `applied_once` | no write is applied twice |
//! | `launched_once` | each launch request creates at most one instance |
//! | `commands_once` | each command is delivered at least once and takes effect once |
//! | `healthy_kept` | a failover never terminates a node that sends heartbeats, or declares it lost |
//! | `intent_first` | no instance is launched without a recorded decision |
//! | `journal_contiguous` | no event log has a gap |
//! | `journal_equal` | all replicas have the same event log |
//! | `launches_paused` | a pool launches nothing while its launches are paused |
//! | `no_mass_replacement` | disconnected nodes are replaced within the disruption budget, and never while a breaker is open |
//! | `no_phantom` | the state contains only data that clients sent |
//! | `nothing_leaks` | after recovery, cloud instances match instance records and pool targets |
//! | `one_session_acts` | a deposed leader acts only on decisions from its session |
//! | `ordered_within_target` | no instance is requested beyond a pool's target |
//! | `registers_linearizable` | each register's history is linearizable |
//! | `repaired_apart` | no node runs two repairs concurrently |
//! | `sessions_forward` | each client's reads are monotonic |
//! | `states_equal` | replicas at the same applied index have the same state |
//! | `terminate_reason` | every termination has a reason in the event log |
//! | `time_forward` | event timestamps never decrease |
//! | `watch_whole` | a watch delivers every event exactly once, across reconnects |
//! | `within_maximum` | a pool never has more instances than its maximum |
//!
//! Each invariant implements [`Invariant`], and [`all`] lists them.

mod acknowledged_kept;
mod applied_once;
mod commands_once;
mod healthy_kept;
mod intent_first;
mod invariant;
mod journal_contiguous;
mod journal_equal;
mod launched_once;
mod launches_paused;
mod no_mass_replacement;
mod no_phantom;
mod nothing_leaks;
mod one_session_acts;
mod ordered_within_target;
mod registers_linearizable;
mod repaired_apart;
mod sessions_forward;
mod states_equal;
mod terminate_reason;
mod time_forward;
mod watch_whole;
mod within_maximum;

pub use acknowledged_kept::AcknowledgedKept;
pub use applied_once::AppliedOnce;
pub use commands_once::CommandsOnce;
pub use healthy_kept::HealthyKept;
pub use intent_first::IntentFirst;
pub use invariant::{Invariant, judge, unmet, violation_messages};
pub use journal_contiguous::JournalContiguous;
pub use journal_equal::JournalEqual;
pub use launched_once::LaunchedOnce;
pub use launches_paused::LaunchesPaused;
pub use no_mass_replacement::NoMassReplacement;
pub use no_phantom::NoPhantom;
pub use nothing_leaks::NothingLeaks;
pub use one_session_acts::OneSessionActs;
pub use ordered_within_target::RequestedWithinTarget;
pub use registers_linearizable::RegistersLinearizable;
pub use repaired_apart::RepairsDoNotOverlap;
pub use sessions_forward::SessionsForward;
pub use states_equal::StatesEqual;
pub use terminate_reason::TerminateReason;
pub use time_forward::TimeForward;
pub use watch_whole::WatchComplete;
pub use within_maximum::WithinMaximum;

/// Returns all invariants, sorted by name.
pub const fn all() -> [&'static dyn Invariant; 22] {
    [
        &AcknowledgedKept,
        &AppliedOnce,
        &LaunchedOnce,
        &CommandsOnce,
        &HealthyKept,
        &IntentFirst,
        &JournalContiguous,
        &JournalEqual,
        &LaunchesPaused,
        &NoMassReplacement,
        &NoPhantom,
        &NothingLeaks,
        &OneSessionActs,
        &RequestedWithinTarget,
        &RegistersLinearizable,
        &RepairsDoNotOverlap,
        &SessionsForward,
        &StatesEqual,
        &TerminateReason,
        &TimeForward,
        &WatchComplete,
        &WithinMaximum,
    ]
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{evidence::Evidence, record::Verdict};

    #[test]
    fn invariant_names_are_unique_and_no_invariant_passes_without_data_to_check() {
        let names: Vec<_> = all().iter().map(|invariant| invariant.name()).collect();
        assert!(names.is_sorted_by(|one, next| one < next), "{names:?}");
        let records = judge(&all(), &Evidence::default());
        assert!(records.iter().all(|record| record.verdict == Verdict::Unknown), "{records:?}");
        assert!(violation_messages(&records).is_empty());
        assert_eq!(unmet(&records).len(), records.len());
    }
}
