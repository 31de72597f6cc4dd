//! Feature level 0 has fewer kinds of launch failures.

use navarch_fleet::{Feature, FleetState};
use navarch_proto::fleet::FailureKind;

/// Returns `kind`, or the nearest kind that the group's feature level can store.
pub(crate) fn storable(fleet: &FleetState, kind: FailureKind) -> FailureKind {
    match kind {
        _ if fleet.supports(Feature::LaunchFailures) => kind,
        FailureKind::Withdrawn => FailureKind::LaunchTimeout,
        FailureKind::Ended => FailureKind::Vanished,
        FailureKind::Refused => FailureKind::Invalid,
        _ => kind,
    }
}
