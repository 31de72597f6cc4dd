use navarch_proto::fleet::{Accepted, RecordDigest};

use crate::{
    ids::NodeNumber, incident::apply::follow, limits::MAX_DIGEST_NUMBERS, node::liveness::LastSeen,
    outcome::Refusal, state::FleetState, time::LogTime, wording::wording,
};

const UNKNOWN_UTILIZATION: u8 = u8::MAX;

/// Updates nodes' last heartbeat times. Lost nodes stay lost, and node revisions do not change.
pub(crate) fn apply(proposal: &RecordDigest, state: &mut FleetState) -> Result<Accepted, Refusal> {
    check(proposal, state.level())?;
    let at = LogTime::from_ms(proposal.at_ms).min(state.log_time);
    let level = state.level();
    for (position, (number, age_ms)) in proposal.numbers.iter().zip(&proposal.ages_ms).enumerate() {
        let utilization = proposal
            .utilization
            .get(position)
            .filter(|percent| **percent != UNKNOWN_UTILIZATION)
            .map(|percent| (*percent).min(100));
        let seen = LastSeen { at: at.minus_ms(u64::from(*age_ms)), utilization };
        state.nodes.record_heartbeat(NodeNumber(*number), seen, level);
    }
    follow::touch_silent(state, proposal);
    Ok(Accepted::default())
}

fn check(proposal: &RecordDigest, level: u32) -> Result<(), Refusal> {
    let count = proposal.numbers.len();
    if count > MAX_DIGEST_NUMBERS {
        return Err(Refusal::invalid(format!(
            "the digest has {count} nodes; the limit is {MAX_DIGEST_NUMBERS}, log it in chunks"
        )));
    }
    let utilizations = proposal.utilization.len();
    if proposal.ages_ms.len() != count || (utilizations != 0 && utilizations != count) {
        return Err(Refusal::invalid(wording!(
            level,
            digest_lengths_differ(count, proposal.ages_ms.len(), utilizations)
        )));
    }
    if !proposal.numbers.is_sorted_by(|left, right| left < right) {
        return Err(Refusal::invalid("the digest's node numbers are not ascending; sort them"));
    }
    Ok(())
}
