//! Fleet states for this crate's tests.

use navarch_fleet::{ENVELOPE_FORMAT, FleetState, HIGHEST_LEVEL};
use navarch_proto::fleet::{Envelope, Proposal, SetLevel, proposal::Kind};
use prost::Message as _;

/// Returns a fleet that has applied `kind`.
pub(crate) fn fleet_after(kind: Kind) -> FleetState {
    let raises = (1..=HIGHEST_LEVEL).map(|level| Kind::SetLevel(SetLevel { level }));
    let mut fleet = FleetState::default();
    for (index, kind) in (1..).zip(raises.chain([kind])) {
        let (format, proposal) = (ENVELOPE_FORMAT, Some(Proposal { kind: Some(kind) }));
        let envelope = Envelope { format, log_time_ms: 5, proposal, ..Envelope::default() };
        fleet.apply(index, &envelope.encode_to_vec()).expect("known");
    }
    fleet
}
