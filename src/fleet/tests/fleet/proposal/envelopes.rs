//! Tests of log entries that this build cannot read.

use navarch_fleet::{ApplyFault, ENVELOPE_FORMAT, FleetState};
use navarch_proto::fleet::{Envelope, ForgetNode, Proposal, proposal::Kind};
use prost::Message as _;

fn envelope() -> Envelope {
    let kind = Kind::ForgetNode(ForgetNode { node_id: "node-1".to_owned() });
    Envelope {
        format: ENVELOPE_FORMAT,
        proposal: Some(Proposal { kind: Some(kind) }),
        ..Envelope::default()
    }
}

fn fault(payload: &[u8]) -> Option<ApplyFault> {
    FleetState::default().apply(7, payload).err()
}

#[test]
fn applying_a_log_entry_that_is_corrupt_or_of_unknown_format_or_kind_returns_an_error() {
    assert_eq!(fault(&envelope().encode_to_vec()), None);
    let newer = Envelope { format: 2, ..envelope() };
    assert_eq!(
        fault(&newer.encode_to_vec()),
        Some(ApplyFault::UnknownFormat { index: 7, format: 2, known: 1 })
    );
    let absent = Envelope { proposal: None, ..envelope() };
    let unknown = Some(ApplyFault::UnknownProposal { index: 7 });
    assert_eq!(fault(&absent.encode_to_vec()), unknown);
    // These bytes encode field 2000 of the proposal's `oneof`, a proposal kind that only a newer
    // build knows.
    let proposal = [0x3a, 0x03, 0x82, 0x7d, 0x00];
    let newer_kind: Vec<u8> = absent.encode_to_vec().into_iter().chain(proposal).collect();
    assert_eq!(fault(&newer_kind), unknown);
    assert!(matches!(fault(&[0xff; 9]), Some(ApplyFault::Undecodable { index: 7, .. })));
    assert!(fault(&[]).is_some());
}
